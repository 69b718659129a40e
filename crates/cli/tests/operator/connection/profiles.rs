//! Sources of credentials in AWS profiles.

use super::mocks::endpoint;
use super::{assert_exit, run};
use crate::Output;
use std::fs;

/// Lists queues with these settings in the default profile. Returns the headers that the endpoint received, too.
fn list(settings: &str, aws_profile: &str) -> (Output, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, format!("[default]\r\n{settings}\r\n")).unwrap();
    let (url, requests) = endpoint(&[]);
    let variables = [
        ("AWS_CONFIG_FILE", file.path().to_str().unwrap()),
        ("AWS_PROFILE", aws_profile),
    ];
    let output = run(&format!("queue list --endpoint-url {url}"), &variables);
    (output, requests.try_iter().collect())
}

#[test]
fn credential_process_provides_keys_and_renews_them() {
    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("get keys");
    let text = r#"
        if [ -e "$0.ran" ]; then id=NEW year=2999; else id=OLD year=2001; fi
        : > "$0.ran"
        printf '{"Version":1,"AccessKeyId":"%s","SecretAccessKey":"s","SessionToken":"t",' $id
        printf '"Expiration":"%s-01-01T00:00:00Z"}' $year"#;
    fs::write(&script, text).unwrap();
    let (output, headers) = list(
        &format!("credential_process = /bin/sh {script:?}"),
        "default",
    );
    assert_exit(&output, 0, &[]);
    assert!(headers.contains("Credential=NEW/"), "{headers}");
    assert!(headers.contains("x-amz-security-token: t"), "{headers}");
}

#[test]
fn unusable_sources_are_rejected_by_name() {
    for (settings, error) in [
        (
            "role_arn=r\naws_access_key_id=a\naws_secret_access_key=SECRET",
            "role_arn is not supported",
        ),
        ("sso_session=s", "sso_session is not"),
        ("sso_start_url=s", "sso_start_url is not"),
        (
            "credential_process=/nonexistent SECRET",
            "credential_process: cannot run",
        ),
        ("credential_process=/bin/sh -c 'exit 7'", "exit status: 7"),
        ("credential_process=/bin/echo 'SECRET", "unclosed quote"),
        ("credential_process=/bin/echo SECRET", "not JSON"),
        ("credential_process=/bin/echo []", "Version"),
        (
            "credential_process=/bin/echo '{\"Version\":1}'",
            "no AccessKeyId",
        ),
    ] {
        let (output, headers) = list(settings, "default");
        assert_exit(&output, 1, &["profile default", error]);
        assert!(headers.is_empty() && !output.notes.contains("SECRET"));
    }
}

#[test]
fn an_unusable_default_profile_is_only_a_warning_on_loopback() {
    assert_exit(&list("sso_session=s", "").0, 0, &["warning", "sso_session"]);
}

#[test]
fn a_malformed_setting_is_named_with_its_line_and_the_expected_form() {
    let key = "aws_access_key_id=a\naws_secret_access_key=SECRET";
    for (setting, advice) in [
        ("aws_access_key_id = SECRET # ours", "a line of its own"),
        ("aws_access_key_id = SECRET/1", "only ASCII letters, digits"),
        ("aws_session_token = SECRET\x01a", "control characters"),
        ("region = eu-west-1 # Ireland", "a line of its own"),
    ] {
        let (output, headers) = list(&format!("{key}\n{setting}"), "default");
        let name = setting.split(' ').next().unwrap();
        assert_exit(&output, 1, &[&format!("{name} in line 4 of /"), advice]);
        assert!(headers.is_empty() && !output.notes.contains("SECRET"));
    }
}

#[test]
fn a_malformed_variable_is_named_with_the_expected_form() {
    let (url, _requests) = endpoint(&[]);
    for (name, value, advice) in [
        (
            "AWS_ACCESS_KEY_ID",
            "SECRET 1",
            "only ASCII letters, digits",
        ),
        ("AWS_SESSION_TOKEN", "hidden\n", "without a line break"),
        ("AWS_REGION", "eu-west-1\r", "without a line break"),
    ] {
        let variables = [
            ("AWS_ACCESS_KEY_ID", "a"),
            ("AWS_SECRET_ACCESS_KEY", "SECRET"),
            (name, value),
        ];
        let output = run(&format!("queue list --endpoint-url {url}"), &variables);
        assert_exit(&output, 1, &[&format!("{name} is malformed"), advice]);
        assert!(!output.notes.contains(value.trim()));
    }
}

#[test]
fn a_secret_or_token_with_a_slip_is_used_with_a_warning() {
    let key = "aws_access_key_id=a\naws_secret_access_key=SECRET";
    for (setting, advice) in [
        ("aws_secret_access_key = SECRET ; old", "a line of its own"),
        ("aws_secret_access_key = \"SECRET\"", "without quotes"),
        ("aws_session_token = SECRET\t# old", "a line of its own"),
    ] {
        let (output, headers) = list(&format!("{key}\n{setting}"), "default");
        let name = setting.split(' ').next().unwrap();
        let warning = format!("warning: {name} in line 4 of /");
        assert_exit(&output, 0, &[&warning, advice]);
        assert!(headers.contains("Credential=a/") && !output.notes.contains("SECRET"));
    }

    let (url, _requests) = endpoint(&[]);
    for (name, value) in [
        ("AWS_SECRET_ACCESS_KEY", "\"b\""),
        ("AWS_SECRET_ACCESS_KEY", "b\n"),
        ("AWS_SESSION_TOKEN", "\"\""),
    ] {
        let variables = [
            ("AWS_ACCESS_KEY_ID", "a"),
            ("AWS_SECRET_ACCESS_KEY", "b"),
            (name, value),
        ];
        let output = run(&format!("queue list --endpoint-url {url}"), &variables);
        assert_exit(&output, 0, &[&format!("warning: {name} is malformed")]);
    }
}
