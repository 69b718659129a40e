//! The configured access keys and rules of authentication.
//!
//! A key is written `TENANT:ACCESS_KEY_ID:SECRET`, or with `@FILE` in place of the secret; in a configuration file, as a table of
//! `[[auth.keys]]`. Neither the shown configuration nor an error contains a secret.

use std::fmt;
use std::path::PathBuf;

use hikyaku_aws::sigv4::key::AccessKey;
use hikyaku_metadata::TenantId;
use toml::Value as Toml;
use zeroize::Zeroizing;

use super::users::ConfiguredUser;
use super::value::Value;

/// Access keys and rules of authentication.
#[derive(Clone, Debug, Default)]
pub struct AuthConfig {
    /// Signatures are not checked, and every request is the default tenant's.
    pub accept_any_credentials: bool,
    /// The account that replaces the default tenant in a development server. No key sets it.
    pub account: Option<TenantId>,
    /// The server is `hikyaku dev`. No key sets it.
    pub is_development: bool,
    /// A client's first use of a queue creates it, if any credentials are accepted. No key sets it.
    pub creates_queues: bool,
    /// Only signatures for the configured region are accepted.
    pub strict_region: bool,
    /// Requests without a signature may do what the policies of queues allow everyone.
    pub anonymous: bool,
    /// The organisation that all accounts belong to, as `aws:PrincipalOrgID` has it in policies.
    pub organisation_id: Option<String>,
    /// The file of the key that encrypts the secrets of access keys in the metadata. `None`: this node neither creates nor accepts
    /// such access keys.
    pub sealing_key_file: Option<PathBuf>,
    /// The keys that requests may be signed with.
    pub keys: Vec<ConfiguredKey>,
    /// Which of the keys are users with a policy; the others are their accounts' roots.
    pub users: Vec<ConfiguredUser>,
}

impl AuthConfig {
    /// The tenant of all requests when any credentials are accepted.
    #[must_use]
    pub fn default_tenant(&self) -> TenantId {
        self.account.unwrap_or(TenantId::DEFAULT)
    }
}

/// An access key and its tenant.
#[derive(Clone, Debug)]
pub struct ConfiguredKey {
    /// The tenant whose root or user has this key.
    pub tenant: TenantId,
    /// Its id, which requests contain.
    pub access_key_id: String,
    /// The secret, or the file that has it.
    pub secret: Secret,
}

/// A secret, or the file that has it.
#[derive(Clone)]
pub enum Secret {
    /// This text.
    Given(Zeroizing<String>),
    /// The contents of this file, without the line break at the end.
    File(PathBuf),
}

/// The shortest secret, in bytes: enough for 256 random bits. Those of AWS have 40.
pub const SECRET_MIN_BYTES: usize = 32;

/// The text that is shown in place of a secret.
pub(crate) const HIDDEN: &str = "(hidden)";

const EXPECTED: &str = "expected TENANT:ACCESS_KEY_ID:SECRET or TENANT:ACCESS_KEY_ID:@FILE, with no commas in any part";

const EXPECTED_TABLE: &str = "expected { tenant = \"12 DIGITS\", access_key_id = \"ID\", \
                              secret = \"SECRET\" or secret_file = \"PATH\" }";

impl Secret {
    fn show(&self) -> String {
        match self {
            Self::Given(_) => HIDDEN.to_owned(),
            Self::File(path) => format!("@{}", path.display()),
        }
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.show())
    }
}

/// Checks the length and the characters of a secret.
pub(crate) fn check_secret(secret: &str) -> Result<(), String> {
    if secret.len() < SECRET_MIN_BYTES {
        return Err(format!(
            "a secret must be at least {SECRET_MIN_BYTES} bytes long and should be randomly generated"
        ));
    }
    if !secret.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(
            "a secret may contain only printable ASCII characters, without spaces".to_owned(),
        );
    }
    Ok(())
}

impl Value for ConfiguredKey {
    fn parse(text: &str) -> Result<Self, String> {
        let mut parts = text.splitn(3, ':');
        let (Some(tenant), Some(id), Some(secret)) = (parts.next(), parts.next(), parts.next())
        else {
            return Err(EXPECTED.to_owned());
        };
        let tenant = TenantId::parse_unreserved(tenant).map_err(|error| error.to_string())?;
        let access_key_id = id.to_owned();
        if let Some(path) = secret.strip_prefix('@') {
            let path = PathBuf::parse(path)?;
            // Checks the id before the file is read.
            AccessKey::new(id, Zeroizing::default()).map_err(|error| error.to_string())?;
            return Ok(Self {
                tenant,
                access_key_id,
                secret: Secret::File(path),
            });
        }
        check_secret(secret)?;
        let secret = Zeroizing::new(secret.to_owned());
        AccessKey::new(id, secret.clone()).map_err(|error| error.to_string())?;
        Ok(Self {
            tenant,
            access_key_id,
            secret: Secret::Given(secret),
        })
    }

    fn show(&self) -> String {
        let Self {
            tenant,
            access_key_id,
            secret,
        } = self;
        format!("{tenant}:{access_key_id}:{}", secret.show())
    }
}

/// Converts tables of keys to the text form that all sources have.
pub(super) fn key_list(keys: &[Toml]) -> Result<String, String> {
    let texts: Option<Vec<String>> = keys.iter().map(key_text).collect();
    texts
        .map(|texts| texts.join(","))
        .ok_or_else(|| EXPECTED_TABLE.to_owned())
}

fn key_text(key: &Toml) -> Option<String> {
    let fields = key.as_table()?;
    let text = |name: &str| fields.get(name).and_then(Toml::as_str);
    let secret = match (text("secret"), text("secret_file")) {
        (Some(secret), None) if !secret.starts_with('@') => secret.to_owned(),
        (None, Some(path)) => format!("@{path}"),
        (Some(_), _) | (None, None) => return None,
    };
    let text = format!("{}:{}:{secret}", text("tenant")?, text("access_key_id")?);
    (fields.len() == 3 && !text.contains(',')).then_some(text)
}
