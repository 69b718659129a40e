//! The endpoints that the AWS SDKs would use, from the environment and the user's profile.

use crate::amazon::amazon_region;
use crate::environment::variable;
use crate::profile::Profile;

/// The URL that is configured for a service, `sqs` or `sns`. `profile` defaults to `AWS_PROFILE`.
///
/// As in the SDKs, the first of these wins: `AWS_ENDPOINT_URL_<SERVICE>`, `AWS_ENDPOINT_URL`, the profile's `services`
/// section, and its `endpoint_url`.
pub fn configured(service: &str, profile: Option<&str>) -> anyhow::Result<Option<String>> {
    Profile::selected(profile)?.endpoint(service, variable)
}

/// The URL that a profile itself has for a service, whatever the environment says.
pub fn of_profile(service: &str, name: &str) -> anyhow::Result<Option<String>> {
    Profile::read(Some(name))?.endpoint(service, |_| None)
}

/// The endpoint of a service that belongs to an SQS endpoint. Amazon has a host for each service; other servers have one for all.
pub fn beside(service: &str, sqs_url: &str) -> String {
    match amazon_region(sqs_url) {
        Some(_) => sqs_url.replacen("://sqs", &format!("://{service}"), 1),
        None => sqs_url.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::proptest;

    use super::{Profile, amazon_region, beside};

    const CONFIG: &str = "[default]\nendpoint_url = profile\nservices = local\ns3 =\n  endpoint_url = s3\n\
        [services local]\nsqs =\n  # ours\n  endpoint_url = section\ns3 =\n\tendpoint_url = s3\n";

    fn url(service: &str, config: &str, variables: &[(&str, &str)]) -> Option<String> {
        let variable = |name: &str| {
            let found = variables.iter().find(|(key, _)| *key == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        Profile::of_config(config)
            .endpoint(service, variable)
            .unwrap()
    }

    #[test]
    fn endpoints_have_the_precedence_of_the_sdks() {
        let variables = [
            ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "True"),
            ("AWS_ENDPOINT_URL_SQS", "specific"),
            ("AWS_ENDPOINT_URL", "global"),
        ];
        for (skipped, sqs, sns) in [
            (0, None, None),
            (1, Some("specific"), Some("global")),
            (2, Some("global"), Some("global")),
            (3, Some("section"), Some("profile")),
        ] {
            assert_eq!(url("sqs", CONFIG, &variables[skipped..]).as_deref(), sqs);
            assert_eq!(url("sns", CONFIG, &variables[skipped..]).as_deref(), sns);
        }
        let ignoring = "[default]\nignore_configured_endpoint_urls = true";
        assert_eq!(url("sqs", ignoring, &variables[1..]), None);
        assert_eq!(url("sqs", "", &[]), None);
    }

    #[test]
    fn a_malformed_true_is_not_read_as_false() {
        let endpoint = |value: &str| {
            let config = format!("[default]\nignore_configured_endpoint_urls = {value}");
            Profile::of_config(&config).endpoint("sqs", |_| None)
        };
        for value in ["true # comment", "\"true\""] {
            let error = endpoint(value).unwrap_err().to_string();
            assert!(
                error.contains("in line 2 of config is malformed"),
                "{error}"
            );
        }
        assert!(endpoint("false # comment").is_ok());
    }

    #[test]
    fn a_missing_services_section_is_an_error() {
        let profile = Profile::of_config("[default]\nservices = typo");
        let error = profile.endpoint("sqs", |_| None).unwrap_err();
        assert!(error.to_string().contains("[services typo]"));
    }

    #[test]
    fn only_amazon_has_a_region_in_its_host_and_another_host_for_sns() {
        let amazon = "https://sqs.eu-west-1.amazonaws.com";
        assert_eq!(amazon_region(amazon), Some("eu-west-1"));
        assert_eq!(beside("sns", amazon), "https://sns.eu-west-1.amazonaws.com");
        for other in ["https://sqs.eu.example.com", "http://127.0.0.1:9324"] {
            assert_eq!(amazon_region(other), None);
            assert_eq!(beside("sns", other), other);
        }
    }

    proptest! {
        #[test]
        fn other_sections_do_not_change_an_endpoint(noise in "([ \t\u{a0}é=#\n]|sqs|endpoint_url){0,30}") {
            let config = format!("[other]\n{noise}\n{CONFIG}[other]\n{noise}");
            assert_eq!(url("sqs", &config, &[]).as_deref(), Some("section"));
        }
    }
}
