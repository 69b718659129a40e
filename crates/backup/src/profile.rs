//! The settings of an AWS profile, as the variables and credentials that the S3 library takes.
//!
//! Variables precede the profile. If they hold credentials, no profile is read at all: the profile then describes another
//! account, often the cluster itself, and must not redirect backups.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use futures_util::future::BoxFuture;
use hikyaku_client::check_token_for_amazon;
use hikyaku_client::profile::{AccessKey, Profile};
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use tokio::task::spawn_blocking;

use crate::error::{BackupError, Result};
use crate::transport::PATIENCE;

/// Variables, and the settings that stand in for them.
const SETTINGS: [(&str, &str); 3] = [
    ("AWS_CA_BUNDLE", "ca_bundle"),
    ("AWS_DEFAULT_REGION", "region"),
    (
        "AWS_REQUEST_CHECKSUM_CALCULATION",
        "request_checksum_calculation",
    ),
];
const IDENTITY_SETTINGS: [(&str, &str); 3] = [
    ("AWS_WEB_IDENTITY_TOKEN_FILE", "web_identity_token_file"),
    ("AWS_ROLE_ARN", "role_arn"),
    ("AWS_ROLE_SESSION_NAME", "role_session_name"),
];

/// The variables from which the library takes the store's URL.
const ENDPOINT_VARIABLES: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];

/// A key is renewed this long before it expires, because a retry keeps its signature.
const RENEWAL_MARGIN: Duration = PATIENCE;

/// Environment variables by name. None is empty.
pub(crate) type Variables = BTreeMap<String, String>;

/// The access key of a profile. One from `credential_process` is renewed.
#[derive(Clone)]
pub(crate) struct ProfileKey {
    profile: Arc<Profile>,
    current: Arc<Mutex<AccessKey>>,
}

/// Adds the profile's settings to `variables`, which have no credentials. Returns its key, unless it has a web identity.
pub(crate) fn apply(variables: &mut Variables) -> Result<Option<ProfileKey>> {
    let named = variables.get("AWS_PROFILE").map(String::as_str);
    let profile = Profile::read(named).map_err(invalid)?;
    add_settings(variables, &profile, &SETTINGS)?;
    let s3 = profile.endpoint("s3", |name| variables.get(name).cloned());
    let sts = profile.endpoint("sts", |name| variables.get(name).cloned());
    if !ENDPOINT_VARIABLES
        .iter()
        .any(|name| variables.contains_key(*name))
    {
        replace(variables, "AWS_ENDPOINT_URL_S3", s3.map_err(invalid)?);
    }
    if profile.text("web_identity_token_file").is_some() {
        add_settings(variables, &profile, &IDENTITY_SETTINGS)?;
        let sts = sts.map_err(invalid)?;
        if sts.is_none() {
            check_token_for_amazon(Path::new(&variables["AWS_WEB_IDENTITY_TOKEN_FILE"]))
                .map_err(invalid)?;
        }
        replace(variables, "AWS_ENDPOINT_URL_STS", sts);
        return Ok(None);
    }
    Ok(load(&profile)?.map(|key| ProfileKey {
        profile: Arc::new(profile),
        current: Arc::new(Mutex::new(key)),
    }))
}

fn add_settings(
    variables: &mut Variables,
    profile: &Profile,
    settings: &[(&str, &str)],
) -> Result<()> {
    for (name, setting) in settings {
        if !variables.contains_key(*name) {
            replace(variables, name, profile.checked(setting).map_err(invalid)?);
        }
    }
    Ok(())
}

fn replace(variables: &mut Variables, name: &str, value: Option<String>) {
    variables.remove(name);
    variables.extend(value.map(|value| (name.to_owned(), value)));
}

/// The profile rejects a key with control characters, on which the library would panic.
fn load(profile: &Profile) -> Result<Option<AccessKey>> {
    profile.key().map_err(invalid)
}

pub(crate) fn invalid(cause: impl fmt::Display) -> BackupError {
    BackupError::Store(format!("cannot use the AWS profile: {cause:#}"))
}

impl ProfileKey {
    /// Blocks while `credential_process` runs. Concurrent requests wait for the same run.
    fn credential(&self) -> Result<AwsCredential> {
        let mut key = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let limit = SystemTime::now() + RENEWAL_MARGIN;
        if key.expires_at.is_some_and(|expiry| expiry < limit) {
            *key = load(&self.profile)?.ok_or_else(|| invalid("it has no credentials"))?;
        }
        Ok(AwsCredential {
            key_id: key.id.clone(),
            secret_key: key.secret.to_string(),
            token: key.session_token.as_deref().cloned(),
        })
    }
}

impl CredentialProvider for ProfileKey {
    type Credential = AwsCredential;

    fn get_credential<'a, 'future>(
        &'a self,
    ) -> BoxFuture<'future, object_store::Result<Arc<AwsCredential>>>
    where
        'a: 'future,
        Self: 'future,
    {
        let key = self.clone();
        Box::pin(async move {
            let credential = spawn_blocking(move || key.credential()).await?;
            credential
                .map(Arc::new)
                .map_err(|error| object_store::Error::Generic {
                    store: "S3",
                    source: error.to_string().into(),
                })
        })
    }
}

/// Leaves out the key.
impl fmt::Debug for ProfileKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ProfileKey").finish_non_exhaustive()
    }
}
