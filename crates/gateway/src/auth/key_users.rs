//! The principals of stored access keys that have a policy, with that policy parsed once for all requests.

use std::collections::HashMap;
use std::sync::{Arc, MutexGuard};

use hikyaku_aws::policy::{IdentityPolicy, PolicyFault, Principal};
use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;

use crate::auth::tenant::Tenant;

/// The number of keys in the cache; most policies take about a kibibyte.
const CACHED_MAX: usize = 20_000;

/// By access key id: the policy's text, and the user that has it.
type Users = HashMap<String, (Arc<str>, Arc<Tenant>)>;

/// A key with a policy acts as an IAM user whose name is the key's id.
#[derive(Default)]
pub(super) struct KeyUsers(Mutex<Users>);

impl KeyUsers {
    fn lock(&self) -> MutexGuard<'_, Users> {
        self.0.lock_ignoring_poison()
    }

    /// The user of a key. `None` if this release cannot read the policy, in which case the key must be rejected.
    pub(super) fn get(&self, tenant: TenantId, key: &str, text: &Arc<str>) -> Option<Arc<Tenant>> {
        if let Some((cached, user)) = self.lock().get(key)
            && user.id == tenant
            && (Arc::ptr_eq(cached, text) || cached == text)
        {
            return Some(Arc::clone(user));
        }
        let policy = IdentityPolicy::parse(text);
        let policy = policy.inspect_err(
            |fault| tracing::warn!(key, %fault, "failed to read the policy of an access key"),
        );
        let mut user = Tenant::new(tenant);
        user.policy = Some(policy.ok()?);
        user.principal = Principal::user(user.account.clone(), key)?;
        if let Some(fault) = mistake(text) {
            tracing::warn!(%tenant, key, %fault, "a stored policy has a mistake, and may restrict less than it says");
        }
        let user = Arc::new(user);
        let mut users = self.lock();
        if users.len() >= CACHED_MAX {
            // Each is parsed again on its next use. That is rare, and simpler than evicting the oldest.
            users.clear();
        }
        users.insert(key.to_owned(), (Arc::clone(text), Arc::clone(&user)));
        Some(user)
    }
}

/// Why a new key or role could not have this policy. An earlier release or a restore may have stored it.
fn mistake(text: &str) -> Option<PolicyFault> {
    let known = [
        hikyaku_sqs::policy::known_actions(),
        hikyaku_sns::policy::known_actions(),
        hikyaku_events::action::known_actions(),
    ];
    IdentityPolicy::submitted(text, &known.concat()).err()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allow(action: &str) -> Arc<str> {
        format!(r#"{{"Statement":{{"Effect":"Allow","Action":"sqs:{action}","Resource":"*"}}}}"#)
            .into()
    }

    #[test]
    fn a_stored_policy_with_a_mistake_is_found_and_still_applies() {
        assert_eq!(mistake(&allow("PurgeQueue")), None);
        let misspelt = allow("PurgeQeue");
        assert!(mistake(&misspelt).is_some());
        let user = KeyUsers::default().get(TenantId::DEFAULT, "HIKYKEY", &misspelt);
        assert!(user.is_some());
    }

    #[test]
    fn a_changed_policy_replaces_the_cached_one() {
        let users = KeyUsers::default();
        let get = |text| users.get(TenantId::DEFAULT, "HIKYKEY", &text);
        let first = get(allow("SendMessage")).unwrap();
        assert_eq!(first.principal.user_name(), Some("HIKYKEY"));
        assert!(Arc::ptr_eq(&first, &get(allow("SendMessage")).unwrap()));
        assert_ne!(first.policy, get(allow("PurgeQueue")).unwrap().policy);
        assert!(get("{}".into()).is_none());
    }
}
