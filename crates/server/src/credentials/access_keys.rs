//! The configured access keys and users: their secrets and policies are read from files at the start and after SIGHUP.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use hikyaku_admin::{check_key_policy, is_stored_key_id};
use hikyaku_aws::policy::{IdentityPolicy, PolicyFault};
use hikyaku_aws::sigv4::key::{AccessKey, InvalidAccessKeyId};
use hikyaku_cluster::Clock;
use hikyaku_gateway::{Access, Gateway};
use hikyaku_metadata::SealingKeys;
use hikyaku_text::read_text;
use zeroize::Zeroizing;

use crate::config::{Config, ConfiguredUser, Secret, check_secret};
use crate::credentials::reload::Reload;

/// Why an access key cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// The file of its secret cannot be read.
    #[error("cannot read the access key secret from {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// The file of its secret holds something else.
    #[error("invalid access key secret in {}: {reason}", path.display())]
    Unusable {
        /// The file.
        path: PathBuf,
        /// Why.
        reason: String,
    },
    /// Its id is not valid.
    #[error(transparent)]
    Id(#[from] InvalidAccessKeyId),
    /// The file of a user's policy cannot be read.
    #[error("cannot read the user policy from {}: {source}", path.display())]
    ReadPolicy {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// The file of a user's policy holds something else.
    #[error("invalid user policy in {}: {fault}", path.display())]
    Policy {
        /// The file.
        path: PathBuf,
        /// Why.
        fault: PolicyFault,
    },
    /// A user's name is not valid.
    #[error("invalid user name {0:?}: expected 1 to 64 letters, digits or +=,.@_-")]
    UserName(String),
}

/// The configuration of access keys and users, which names their files.
pub(crate) struct AccessFiles {
    pub(crate) config: Arc<Config>,
    pub(crate) sealing: Option<SealingKeys>,
    pub(crate) clock: Arc<dyn Clock>,
}

/// The same for a gateway that serves already.
pub(crate) struct ReloadedAccess {
    pub(crate) files: AccessFiles,
    pub(crate) gateway: Arc<Gateway>,
}

impl AccessFiles {
    /// Reads the secrets and policies.
    pub(crate) fn read(&self) -> Result<Access, AccessError> {
        of(&self.config, self.sealing.clone(), Arc::clone(&self.clock))
    }
}

impl Reload for ReloadedAccess {
    fn reload(&mut self, forced: bool) {
        if !forced || self.files.config.auth.accept_any_credentials {
            return;
        }
        match self.files.read() {
            Ok(access) => {
                self.gateway.set_access(access);
                tracing::info!("reloaded access key secrets and user policies");
            }
            Err(error) => {
                tracing::warn!(%error, "failed to reload access keys; keeping the previous ones");
            }
        }
    }
}

fn of(
    config: &Config,
    sealing: Option<SealingKeys>,
    clock: Arc<dyn Clock>,
) -> Result<Access, AccessError> {
    let auth = &config.auth;
    if auth.accept_any_credentials {
        return Ok(Access::anyone_as(auth.default_tenant()));
    }
    let mut keys = Vec::new();
    for key in &auth.keys {
        if is_stored_key_id(&key.access_key_id) {
            tracing::warn!(
                key = key.access_key_id,
                "a configured key has the id of a stored key, whose policy, expiry and revocation do not apply to it; give it another id"
            );
        }
        let secret = match &key.secret {
            Secret::Given(secret) => secret.clone(),
            Secret::File(path) => read(path)?,
        };
        keys.push((key.tenant, AccessKey::new(&key.access_key_id, secret)?));
    }
    let region = auth.strict_region.then(|| config.region.clone());
    let mut access = Access::of_keys(keys, region, clock);
    if let Some(sealing) = sealing {
        access = access.with_sealing_keys(sealing);
    }
    if auth.anonymous {
        access = access.with_anonymous();
    }
    with_users(access, &auth.users, auth.organisation_id.is_some())
}

fn with_users(
    mut access: Access,
    users: &[ConfiguredUser],
    organisation: bool,
) -> Result<Access, AccessError> {
    for user in users {
        let path = user.policy_file.clone();
        let text = read_text(&path);
        let text = text.map_err(|source| AccessError::ReadPolicy {
            path: path.clone(),
            source,
        })?;
        let policy = IdentityPolicy::parse(&text);
        let policy = policy.map_err(|fault| AccessError::Policy { path, fault })?;
        // Not an error: earlier releases loaded such a file, and the node has to start after an upgrade.
        if let Err(fault) = check_key_policy(&text) {
            let file = user.policy_file.display();
            tracing::warn!(user = user.name, %file, %fault, "a user policy has a mistake");
            access = access.with_policy_mistake(format!("{file}: {fault}"));
        }
        for key in policy.undecidable(organisation) {
            tracing::warn!(
                user = user.name,
                key,
                "a policy condition can never be satisfied on this server"
            );
        }
        // The rules of the configuration make sure that every user has a key.
        let with_user = access.with_user(&user.access_key_id, &user.name, policy);
        access = with_user.ok_or_else(|| AccessError::UserName(user.name.clone()))?;
    }
    Ok(access)
}

fn read(path: &Path) -> Result<Zeroizing<String>, AccessError> {
    let text = read_text(path).map_err(|source| AccessError::Read {
        path: path.to_owned(),
        source,
    })?;
    let secret = Zeroizing::new(text.trim().to_owned());
    check_secret(&secret).map_err(|reason| AccessError::Unusable {
        path: path.to_owned(),
        reason,
    })?;
    Ok(secret)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hikyaku_aws::sigv4::key::AccessKey;
    use hikyaku_cluster::SystemClock;
    use hikyaku_gateway::Access;
    use hikyaku_metadata::TenantId;
    use zeroize::Zeroizing;

    use super::{AccessError, read, with_users};
    use crate::config::ConfiguredUser;

    const SECRET: &str = "cGxhbnRlZC1zZWNyZXQtb2YtdGhlLXRlc3Rz";

    #[test]
    fn a_user_has_the_policy_of_its_file() {
        let directory = tempfile::tempdir().unwrap();
        let policy_file = directory.path().join("policy.json");
        let user = |name: &str| ConfiguredUser {
            access_key_id: "AKIAONE".to_owned(),
            name: name.to_owned(),
            policy_file: policy_file.clone(),
        };
        let access = |user: ConfiguredUser| {
            let secret = Zeroizing::new(SECRET.to_owned());
            let key = (
                TenantId::DEFAULT,
                AccessKey::new("AKIAONE", secret).unwrap(),
            );
            let access = Access::of_keys([key], None, Arc::new(SystemClock::new()));
            with_users(access, &[user], false).err()
        };
        assert!(matches!(
            access(user("ann")),
            Some(AccessError::ReadPolicy { .. })
        ));
        let open = r#"{"Statement":{"Effect":"Allow","Action":"sqs:*","Resource":"*"}}"#;
        std::fs::write(&policy_file, open).unwrap();
        assert!(access(user("ann")).is_none());
        assert!(matches!(
            access(user("a b")),
            Some(AccessError::UserName(_))
        ));
        std::fs::write(&policy_file, open.replace("Allow", "Permit")).unwrap();
        let refusal = access(user("ann")).unwrap().to_string();
        let cause = r#"invalid Effect: expected Allow or Deny, found "Permit""#;
        assert!(refusal.ends_with(cause), "{refusal}");
    }

    #[test]
    fn a_policy_file_with_a_mistake_loads_and_is_reported() {
        let directory = tempfile::tempdir().unwrap();
        let users = [ConfiguredUser {
            access_key_id: "AKIAONE".to_owned(),
            name: "ann".to_owned(),
            policy_file: directory.path().join("policy.json"),
        }];
        for (action, mistakes) in [("sqs:PurgeQeue", 1), ("sqs:PurgeQueue", 0)] {
            let text = format!(
                r#"{{"Statement":{{"Effect":"Deny","Action":"{action}","Resource":"*"}}}}"#
            );
            std::fs::write(&users[0].policy_file, text).unwrap();
            let key = AccessKey::new("AKIAONE", Zeroizing::new(SECRET.to_owned())).unwrap();
            let access = Access::of_keys(
                [(TenantId::DEFAULT, key)],
                None,
                Arc::new(SystemClock::new()),
            );
            let access = with_users(access, &users, false).unwrap();
            assert_eq!(access.policy_mistakes().len(), mistakes, "{action}");
        }
    }

    #[test]
    fn a_secret_is_the_text_of_its_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("secret");
        for end in ["", "\n", "\r\n"] {
            std::fs::write(&path, format!("{SECRET}{end}")).unwrap();
            assert_eq!(*read(&path).unwrap(), SECRET);
        }
        for text in [
            "",
            "short",
            &format!("{SECRET} {SECRET}"),
            &format!("{SECRET}\n\n{SECRET}"),
        ] {
            std::fs::write(&path, text).unwrap();
            let refusal = read(&path).unwrap_err();
            assert!(matches!(refusal, AccessError::Unusable { .. }));
            assert!(!format!("{refusal} {refusal:?}").contains(SECRET));
        }
        let absent = read(&directory.path().join("absent"));
        assert!(matches!(absent, Err(AccessError::Read { .. })));
    }
}
