//! Where backups are kept: a directory, or a prefix in an S3-compatible bucket.

use std::fmt;
use std::fs::{DirBuilder, DirEntry};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_client::read_ca_bundle;
use hikyaku_net::malformed_proxy_variables;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{Certificate, ClientConfigKey, ObjectStore, RetryConfig};

use crate::error::{BackupError, Result};
use crate::object::{Digest, OBJECTS};
use crate::profile::{self, ProfileKey, Variables};
use crate::transport::RetryingConnector;

/// How long one request to S3 may take: a pack at about 20 KiB per second.
const REQUEST_LIMIT: Duration = Duration::from_secs(240);

/// The variables from which the library takes a proxy.
const PROXY_VARIABLES: &[&str] = &["HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "AWS_PROXY_URL"];

/// A directory, or `s3://BUCKET[/PREFIX]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// A local or mounted directory.
    Directory(PathBuf),
    /// A bucket and a prefix in it. The `AWS_*` variables or the AWS profile give the endpoint and the credentials.
    S3(String, Path),
}

impl FromStr for Location {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        const EXPECTED: &str = "expected a directory or s3://BUCKET[/PREFIX]";
        let Some((scheme, rest)) = text.split_once("://") else {
            let is_mistyped = text.is_empty() || text.to_ascii_lowercase().starts_with("s3:");
            return (!is_mistyped)
                .then(|| Self::Directory(text.into()))
                .ok_or(EXPECTED.to_owned());
        };
        if !scheme.eq_ignore_ascii_case("s3") {
            return Err(format!(
                "{EXPECTED}; set an S3 endpoint with AWS_ENDPOINT_URL"
            ));
        }
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        // In a request's URL, `.` and `..` would vanish, and the prefix would name the bucket.
        if matches!(bucket, "" | "." | "..") || !bucket.bytes().all(is_allowed) {
            return Err(format!(
                "{EXPECTED}, with a bucket of letters, digits, `.`, `_` and `-`"
            ));
        }
        let prefix = Path::parse(prefix).map_err(|error| format!("invalid prefix: {error}"))?;
        Ok(Self::S3(bucket.to_owned(), prefix))
    }
}

impl fmt::Display for Location {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => path.display().fmt(formatter),
            Self::S3(bucket, prefix) => write!(formatter, "s3://{bucket}/{prefix}"),
        }
    }
}

impl Location {
    /// The files and sizes of objects whose writing was interrupted. The library names them `NAME#NUMBER`, and neither
    /// lists nor deletes them.
    pub(crate) fn partial_objects(&self) -> Vec<(PathBuf, u64)> {
        let Self::Directory(path) = self else {
            return Vec::new();
        };
        let partial = |entry: std::io::Result<DirEntry>| {
            let path = entry.ok()?.path();
            let (digest, number) = path.file_name()?.to_str()?.split_once('#')?;
            Digest::parse(digest).and(number.parse::<u64>().ok())?;
            let size = path.metadata().ok()?.len();
            Some((path, size))
        };
        let entries = path.join(OBJECTS).read_dir().into_iter().flatten();
        entries.filter_map(partial).collect()
    }

    /// With `creates`, a missing directory is created, readable only by its owner.
    pub(crate) fn open(&self, creates: bool, note: fn(&str)) -> Result<Arc<dyn ObjectStore>> {
        match self {
            Self::Directory(path) => {
                if creates {
                    let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
                    created
                        .map_err(|it| BackupError::Store(format!("cannot create {self}: {it}")))?;
                }
                let exists = path
                    .try_exists()
                    .map_err(|error| BackupError::Store(format!("{self}: {error}")))?;
                if !exists {
                    return Err(BackupError::Store(format!(
                        "{self} does not exist: check the path, and that the volume with the backups is mounted there \
                         (on Kubernetes, a new claim gets an empty volume unless it names the retained one)"
                    )));
                }
                if !path.is_dir() {
                    return Err(BackupError::Store(format!("{self} is not a directory")));
                }
                Ok(Arc::new(
                    LocalFileSystem::new_with_prefix(path)?.with_fsync(true),
                ))
            }
            Self::S3(bucket, prefix) => {
                for variable in malformed_proxy_variables(PROXY_VARIABLES) {
                    note(&format!(
                        "warning: {variable} is malformed, so requests to S3 bypass that proxy or fail; \
                         expected http://[USER:PASSWORD@]HOST[:PORT], with percent-encoded credentials"
                    ));
                }
                let environment = std::env::vars_os().filter_map(|(name, value)| {
                    Some((name.into_string().ok()?, value.into_string().ok()?))
                });
                let mut variables = aws_variables(environment);
                let builder = s3_builder(&mut variables)?;
                let authorities = authorities(&variables, &builder)?;
                // It fails only if a provider is installed already.
                rustls::crypto::aws_lc_rs::default_provider()
                    .install_default()
                    .ok();
                let no_retries = RetryConfig {
                    max_retries: 0,
                    ..RetryConfig::default()
                };
                let store = builder
                    .with_bucket_name(bucket)
                    .with_retry(no_retries)
                    .with_http_connector(RetryingConnector { note, authorities })
                    .build()?;
                Ok(Arc::new(PrefixStore::new(store, prefix.clone())))
            }
        }
    }
}

/// The certificates of `AWS_CA_BUNDLE`. A store without TLS needs none, so a missing file does not stop it.
fn authorities(variables: &Variables, builder: &AmazonS3Builder) -> Result<Vec<Certificate>> {
    let is_plain = endpoint_of(builder).is_some_and(|url| url.starts_with("http://"));
    let Some(file) = variables.get("AWS_CA_BUNDLE") else {
        return Ok(Vec::new());
    };
    let bundle = match read_ca_bundle(file.as_ref()) {
        Ok(bundle) => bundle,
        Err(_) if is_plain => Vec::new(),
        Err(error) => return Err(BackupError::Store(error.to_string())),
    };
    let certificates = bundle.iter().map(|der| Ok(Certificate::from_der(der)?));
    certificates.collect()
}

/// Configures the library from the variables. If they have no credentials, the profile's settings are added to them.
fn s3_builder(variables: &mut Variables) -> Result<AmazonS3Builder> {
    let builder = configure(variables)?;
    let has = |key| builder.get_config_value(&key).is_some();
    // Half a key is a mistake, which the key of a profile must not hide.
    let has_part_of_key =
        has(AmazonS3ConfigKey::AccessKeyId) || has(AmazonS3ConfigKey::SecretAccessKey);
    if has_part_of_key || has_credentials(&builder, variables) {
        return complete(variables, None);
    }
    let key = profile::apply(variables)?;
    configure(variables).map_err(profile::invalid)?;
    complete(variables, key)
}

fn endpoint_of(builder: &AmazonS3Builder) -> Option<String> {
    let endpoint = builder.get_config_value(&AmazonS3ConfigKey::S3Endpoint);
    endpoint.or_else(|| builder.get_config_value(&AmazonS3ConfigKey::Endpoint))
}

fn aws_variables(environment: impl Iterator<Item = (String, String)>) -> Variables {
    // Secrets that were made from files often end with a line break.
    let trim = |value: String| value.trim_start_matches('\u{feff}').trim().to_owned();
    environment
        .map(|(name, value)| (name, trim(value)))
        .filter(|(name, value)| name.starts_with("AWS_") && !value.is_empty())
        .collect()
}

fn configure(variables: &Variables) -> Result<AmazonS3Builder> {
    let limit = format!("{}s", REQUEST_LIMIT.as_secs());
    // Not every store has DeleteObjects, and it reports failures with a status of 200.
    let mut builder = AmazonS3Builder::new()
        .with_disable_bulk_delete(true)
        .with_config(AmazonS3ConfigKey::Client(ClientConfigKey::Timeout), limit);
    for (name, value) in variables {
        if let Ok(key) = name.to_ascii_lowercase().parse() {
            if let Some(form) = violated_form(key, value) {
                return Err(BackupError::Store(format!(
                    "{name} is malformed: expected {form}"
                )));
            }
            builder = builder.with_config(key, value);
        }
    }
    Ok(builder)
}

fn is_set_to(variables: &Variables, name: &str, wanted: &str) -> bool {
    let value = variables.get(name);
    value.is_some_and(|value| value.eq_ignore_ascii_case(wanted))
}

/// Without credentials, the library would contact the instance metadata service. That needs an explicit setting.
fn has_credentials(builder: &AmazonS3Builder, variables: &Variables) -> bool {
    use AmazonS3ConfigKey as Key;
    let has = |key| builder.get_config_value(&key).is_some();
    (has(Key::AccessKeyId) && has(Key::SecretAccessKey))
        || (has(Key::WebIdentityTokenFile) && has(Key::RoleArn))
        || has(Key::ContainerCredentialsRelativeUri)
        || (has(Key::ContainerCredentialsFullUri) && has(Key::ContainerAuthorizationTokenFile))
        || is_set_to(variables, "AWS_EC2_METADATA_DISABLED", "false")
}

/// Fails unless the variables or the profile's `key` give credentials.
fn complete(variables: &Variables, key: Option<ProfileKey>) -> Result<AmazonS3Builder> {
    use AmazonS3ConfigKey as Key;
    let mut builder = configure(variables)?;
    let omits_checksums = is_set_to(
        variables,
        "AWS_REQUEST_CHECKSUM_CALCULATION",
        "when_required",
    );
    // Object Lock requires a checksum. The signature needs this digest anyway.
    if !omits_checksums && builder.get_config_value(&Key::Checksum).is_none() {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(key) = key {
        builder = builder.with_credentials(Arc::new(key));
    } else if !has_credentials(&builder, variables) {
        return Err(BackupError::Store(
            "no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS_PROFILE, or \
             AWS_EC2_METADATA_DISABLED=false for the role of an EC2 instance"
                .to_owned(),
        ));
    }
    match endpoint_of(&builder) {
        Some(url) if url.starts_with("http://") => Ok(builder.with_allow_http(true)),
        Some(url) if !url.starts_with("https://") => Err(BackupError::Store(
            "AWS_ENDPOINT_URL must begin with https:// or http://".to_owned(),
        )),
        Some(_) | None => Ok(builder),
    }
}

/// The form that a value must have, if it lacks it. The library panics on a value that does not fit into a URL or a header.
fn violated_form(key: AmazonS3ConfigKey, value: &str) -> Option<&'static str> {
    use AmazonS3ConfigKey as Key;
    let (is_valid, form) = match key {
        // A missing scheme has its own error.
        Key::Endpoint | Key::S3Endpoint if value.contains("://") => (
            value.parse::<http::Uri>().is_ok() && value.parse::<reqwest::Url>().is_ok(),
            "a URL such as https://s3.example:9000",
        ),
        Key::Region | Key::DefaultRegion => (
            value
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte)),
            "only ASCII letters, digits, dots, hyphens and underscores",
        ),
        Key::AccessKeyId | Key::Token => (
            !value.contains(char::is_control),
            "no line break or other control character",
        ),
        _ => return None,
    };
    (!is_valid).then_some(form)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn builder(variables: &[(&str, &str)]) -> Result<AmazonS3Builder> {
        let variables = variables.iter();
        let variables = variables.map(|(name, value)| (name.to_string(), value.to_string()));
        complete(&aws_variables(variables), None)
    }

    #[test]
    fn a_mistyped_url_is_not_taken_for_a_directory() {
        for text in [
            "",
            "s3:/bucket",
            "S3:bucket",
            "s3://",
            "s3://a b/c",
            "s3://./backups",
            "https://host/bucket",
            "s3://b/x/../y",
        ] {
            assert!(text.parse::<Location>().is_err(), "{text}");
        }
        assert_eq!(
            "s3://b/x/y/".parse(),
            Ok(Location::S3("b".to_owned(), "x/y".into()))
        );
        assert_eq!("./s3".parse(), Ok(Location::Directory("./s3".into())));
    }

    #[test]
    fn incomplete_credentials_do_not_fall_back_to_instance_metadata() {
        for variables in [
            &[][..],
            &[("AWS_ACCESS_KEY_ID", "")],
            &[("AWS_ROLE_ARN", "arn")],
        ] {
            let error = builder(variables).unwrap_err().to_string();
            assert!(error.contains("no S3 credentials"), "{error}");
        }
    }

    #[test]
    fn a_missing_directory_suggests_the_wrong_volume() {
        let location = Location::Directory("/nonexistent/backups".into());
        let error = location.open(false, |_| {}).unwrap_err().to_string();
        assert!(error.contains("the volume with the backups"), "{error}");
    }

    #[test]
    fn a_malformed_variable_is_named() {
        for (name, value) in [
            ("AWS_ENDPOINT_URL", "http://127.0.0.1:99999"),
            ("AWS_ENDPOINT_URL_S3", "http://127.0.0.1/a b"),
            ("AWS_REGION", "US East"),
            ("AWS_SESSION_TOKEN", "two\nlines"),
        ] {
            let error = builder(&[(name, value)]).unwrap_err().to_string();
            assert!(
                error.contains(&format!("{name} is malformed: expected")),
                "{error}"
            );
        }
    }

    #[test]
    fn credentials_lose_their_line_breaks() {
        let variables = [
            ("AWS_ACCESS_KEY_ID", "\u{feff}id\r\n"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
        ];
        let id = builder(&variables)
            .unwrap()
            .get_config_value(&AmazonS3ConfigKey::AccessKeyId);
        assert_eq!(id.as_deref(), Some("id"));
    }
}
