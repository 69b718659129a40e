//! The keys that wrap data keys: the sealing keys, and the port to a key service.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use hikyaku_metadata::{SealedSecret, SealingKeys, TenantId, WrappedKey, Wrapper};
use zeroize::Zeroizing;

use super::error::KeyError;

/// Key material, which is wiped when it is dropped.
pub type KeyBytes = Zeroizing<Vec<u8>>;

/// A service that holds one wrapping key per tenant, and never reveals it. Each call has a timeout.
pub trait KeyService: Send + Sync + 'static {
    /// The name of a tenant's key. It does not depend on the cluster.
    fn key_name(&self, tenant: TenantId) -> String;

    /// Encrypts with the key of this name, and creates that if it does not exist.
    fn wrap<'a>(
        &'a self,
        name: &'a str,
        plaintext: &'a [u8],
    ) -> BoxFuture<'a, Result<Vec<u8>, KeyError>>;

    /// Decrypts with the key of this name. It never creates a key.
    fn unwrap<'a>(
        &'a self,
        name: &'a str,
        wrapped: &'a [u8],
    ) -> BoxFuture<'a, Result<KeyBytes, KeyError>>;
}

/// The wrapping keys of this process. The default has none.
#[derive(Clone, Default)]
pub struct WrappingKeys {
    /// They wrap new data keys unless there is a service.
    pub sealing: Option<SealingKeys>,
    /// The key service.
    pub service: Option<Arc<dyn KeyService>>,
    /// Whether a cluster that this node bootstraps is to encrypt, if the node has a key.
    pub on_bootstrap: bool,
}

impl WrappingKeys {
    /// The key that would wrap a new data key of this tenant.
    pub fn wrapper_for(&self, tenant: TenantId) -> Option<Wrapper> {
        match (&self.service, &self.sealing) {
            (Some(service), _) => Some(Wrapper::Transit(service.key_name(tenant))),
            (None, sealing) => sealing.as_ref().map(|it| Wrapper::Sealing(it.current())),
        }
    }

    /// Whether a cluster that this node bootstraps encrypts from its start.
    pub fn encrypts_new_cluster(&self) -> bool {
        self.on_bootstrap && (self.sealing.is_some() || self.service.is_some())
    }

    /// The keys for a new data key in a cluster that uses this wrapper. A process with a wrong or outdated configuration
    /// must not wrap with a key that the others lack, or that is about to be destroyed. Only a reseal changes the wrapper.
    pub(super) fn following(
        &self,
        tenant: TenantId,
        in_use: Option<Wrapper>,
    ) -> Result<Self, KeyError> {
        let Some(wrapper) = in_use.filter(|_| self.service.is_none()) else {
            return Ok(self.clone());
        };
        let sealing = match (&wrapper, &self.sealing) {
            (Wrapper::Sealing(number), Some(keys)) => keys.sealing_with(*number),
            _ => None,
        };
        Ok(Self {
            sealing: Some(sealing.ok_or_else(|| not_configured(tenant, &wrapper))?),
            ..self.clone()
        })
    }

    /// Wraps a data key. The caller must have just unwrapped the tenant's other keys, or a service would silently replace a
    /// destroyed key.
    pub(crate) async fn wrap(
        &self,
        tenant: TenantId,
        id: u64,
        key: &[u8],
    ) -> Result<WrappedKey, KeyError> {
        if let Some(service) = &self.service {
            let name = service.key_name(tenant);
            let bound = Zeroizing::new([&binding(tenant, id), key].concat());
            let bytes = service.wrap(&name, &bound).await?;
            return Ok(WrappedKey {
                wrapper: Wrapper::Transit(name),
                bytes,
            });
        }
        let none = || {
            KeyError::Missing(
                "neither auth.sealing_key_file nor encryption.transit.address is set".to_owned(),
            )
        };
        let sealed = self
            .sealing
            .as_ref()
            .ok_or_else(none)?
            .wrap_data_key(tenant, id, key);
        Ok(WrappedKey {
            wrapper: Wrapper::Sealing(sealed.key),
            bytes: sealed.bytes,
        })
    }

    pub(crate) async fn unwrap(
        &self,
        tenant: TenantId,
        id: u64,
        wrapped: &WrappedKey,
    ) -> Result<KeyBytes, KeyError> {
        let WrappedKey { wrapper, bytes } = wrapped;
        let key = match (wrapper, &self.sealing, &self.service) {
            (Wrapper::Sealing(number), Some(sealing), _) if self.has(wrapper) => {
                let sealed = SealedSecret {
                    key: *number,
                    bytes: bytes.clone(),
                };
                sealing.unwrap_data_key(tenant, id, &sealed).ok()
            }
            (Wrapper::Transit(name), _, Some(service)) => {
                let bound = service.unwrap(name, bytes).await?;
                let key = bound.strip_prefix(&*binding(tenant, id));
                key.map(|it| Zeroizing::new(it.to_vec()))
            }
            _ => return Err(not_configured(tenant, wrapper)),
        };
        key.ok_or_else(|| {
            KeyError::Missing(format!(
                "{wrapper} does not unwrap data key {id:016x} of tenant {tenant}"
            ))
        })
    }

    /// Whether this process is configured for a wrapper.
    pub(super) fn has(&self, wrapper: &Wrapper) -> bool {
        match wrapper {
            Wrapper::Sealing(number) => self.sealing.as_ref().is_some_and(|it| it.has(*number)),
            Wrapper::Transit(_) => self.service.is_some(),
        }
    }
}

/// The error of a process that is not configured for a wrapper.
pub(super) fn not_configured(tenant: TenantId, wrapper: &Wrapper) -> KeyError {
    let cause = match wrapper {
        Wrapper::Sealing(_) => "auth.sealing_key_file does not have it",
        Wrapper::Transit(_) => "encryption.transit.address is not set",
    };
    KeyError::Missing(format!("tenant {tenant} needs {wrapper}, but {cause}"))
}

/// Wrapped together with a data key, so that it is of no use in another record.
fn binding(tenant: TenantId, id: u64) -> Vec<u8> {
    [tenant.number().to_be_bytes(), id.to_be_bytes()].concat()
}
