//! Stored access keys whose secret is decrypted, and whose signing key is derived, once for all requests.
//!
//! The cache does not decide whether a key is valid. The caller checks each request against the current catalogue.

use std::collections::HashMap;
use std::sync::Arc;

use hikyaku_aws::sigv4::key::AccessKey;
use hikyaku_aws::sigv4::refusal::Refusal;
use hikyaku_metadata::{SealedSecret, SealingKeys, TenantId};
use hikyaku_tasks::Mutex;

use crate::auth::key_holder::{KeyError, KeyHolder};
use crate::auth::tenant::Tenant;

/// The number of keys in the cache, each of under a kibibyte.
const CACHED_MAX: usize = 8_192;

/// The stored keys that requests have named, by access key id.
#[derive(Default)]
pub(super) struct OpenedKeys(Mutex<HashMap<String, Opened>>);

/// An access key as the catalogue has it.
pub(super) struct StoredKey<'a> {
    pub(super) tenant: TenantId,
    pub(super) id: &'a str,
    pub(super) sealed: &'a SealedSecret,
}

struct Opened {
    sealed: SealedSecret,
    holder: KeyHolder,
}

impl OpenedKeys {
    /// The key, with its tenant's root as the principal. Fails if the sealing keys do not decrypt the secret.
    pub(super) fn get(
        &self,
        stored: &StoredKey<'_>,
        sealing: &SealingKeys,
    ) -> Result<KeyHolder, KeyError> {
        if sealing.has(stored.sealed.key)
            && let Some(opened) = self.0.lock_ignoring_poison().get(stored.id)
            && opened.sealed == *stored.sealed
            && opened.holder.tenant.id == stored.tenant
        {
            return Ok(opened.holder.clone());
        }
        let holder = stored.open(sealing)?;
        let opened = Opened {
            sealed: stored.sealed.clone(),
            holder: holder.clone(),
        };
        let mut keys = self.0.lock_ignoring_poison();
        if keys.len() >= CACHED_MAX {
            // Each key is decrypted again on its next use.
            keys.clear();
        }
        keys.insert(stored.id.to_owned(), opened);
        Ok(holder)
    }
}

impl StoredKey<'_> {
    fn open(&self, sealing: &SealingKeys) -> Result<KeyHolder, KeyError> {
        let secret = sealing.open(self.tenant, self.id, self.sealed);
        let secret = secret.map_err(|error| {
            tracing::warn!(key = self.id, %error, "failed to decrypt the secret of an access key");
            KeyError::Unknown
        })?;
        let key = AccessKey::new(self.id, secret).map_err(|_| Refusal::UnknownAccessKey)?;
        Ok(KeyHolder {
            key: Arc::new(key),
            tenant: Arc::new(Tenant::new(self.tenant)),
            is_use_due: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use hikyaku_metadata::{SEALING_KEY_BYTES, SealingKey};
    use zeroize::Zeroizing;

    use super::*;

    fn sealing_keys(byte: u8) -> SealingKeys {
        SealingKeys::new(
            SealingKey::new(Zeroizing::new([byte; SEALING_KEY_BYTES])),
            None,
        )
    }

    #[test]
    fn a_key_is_reused_only_with_the_same_secret_tenant_and_sealing_key() {
        let id = "HIKYKEY";
        let owner = TenantId::DEFAULT;
        let sealing = sealing_keys(1);
        let keys = OpenedKeys::default();
        let get = |tenant: TenantId, sealed: &SealedSecret| {
            let stored = StoredKey { tenant, id, sealed };
            keys.get(&stored, &sealing).ok().map(|holder| holder.key)
        };
        let old_secret = sealing.seal(owner, id, "old");
        let new_secret = sealing.seal(owner, id, "new");

        let first = get(owner, &old_secret).unwrap();
        assert!(Arc::ptr_eq(&first, &get(owner, &old_secret).unwrap()));
        assert!(!Arc::ptr_eq(&first, &get(owner, &new_secret).unwrap()));
        assert!(get(TenantId::SYSTEM, &new_secret).is_none());

        sealing.replace(&sealing_keys(2));
        assert!(get(owner, &new_secret).is_none());
    }
}
