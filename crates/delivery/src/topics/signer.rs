//! The key with which this process signs envelopes.
//!
//! It is generated at its first use and never leaves the process. Only its certificate is stored, in the metadata, so
//! that any node can serve it, also after this process has exited.

use std::sync::Arc;

use hikyaku_aws::error::AwsError;
use hikyaku_cluster::Node;
use hikyaku_metadata::{AddCertificate, CertificateRecord};
use hikyaku_sns::envelope::{Signature, Signer, certificate_url};
use tokio::sync::Mutex;

use super::signing_key::SigningKey;
use crate::ports::{EnvelopeKey, Ports};

const DAY_MS: u64 = 86_400_000;

/// How long a key signs. Its certificate is valid for twice as long, so it outlives every message.
const KEY_LIFE_MS: u64 = 180 * DAY_MS;

/// The current key, once there is one.
#[derive(Default)]
pub struct SigningKeys {
    supplied: Option<fn() -> Box<dyn EnvelopeKey>>,
    current: Arc<Mutex<Option<Arc<Key>>>>,
}

struct Key {
    id: String,
    created_at_ms: u64,
    key: Box<dyn EnvelopeKey>,
}

/// Signs the envelopes of one request. A signature takes milliseconds, so it belongs in a signing slot.
pub struct EnvelopeSigner {
    key: Arc<Key>,
    uses_sha256: bool,
    certificate_url: String,
}

impl SigningKeys {
    pub(crate) fn new(ports: &Ports) -> Self {
        Self {
            supplied: ports.signing_key,
            ..Self::default()
        }
    }

    /// A signer whose certificate can be fetched from `base_url`.
    pub async fn signer(
        &self,
        node: &Node,
        base_url: &str,
        uses_sha256: bool,
    ) -> Result<EnvelopeSigner, AwsError> {
        let key = self.current(node).await?;
        Ok(EnvelopeSigner {
            certificate_url: certificate_url(base_url, &key.id),
            key,
            uses_sha256,
        })
    }

    async fn current(&self, node: &Node) -> Result<Arc<Key>, AwsError> {
        let mut current = Arc::clone(&self.current).lock_owned().await;
        let now_ms = node.clock().wall_ms();
        // A certificate starts a day early, for verifiers whose clocks are behind.
        let is_usable = |it: &Arc<Key>| {
            (it.created_at_ms.saturating_sub(DAY_MS)..it.created_at_ms + KEY_LIFE_MS)
                .contains(&now_ms)
        };
        let draw_id = || format!("{:032x}", node.entropy().draw_u128());
        let key = match (current.clone().filter(is_usable), self.supplied) {
            (Some(key), _) => key,
            (None, Some(supplied)) => Arc::clone(current.insert(Arc::new(Key {
                id: draw_id(),
                created_at_ms: now_ms,
                key: supplied(),
            }))),
            (None, None) => {
                let id = draw_id();
                // The lock moves along, so that a cancelled request neither loses the key nor lets another one start.
                let generating = tokio::task::spawn_blocking(move || {
                    let key = Arc::new(Key {
                        key: Box::new(SigningKey::generate(
                            now_ms.saturating_sub(DAY_MS),
                            now_ms + 2 * KEY_LIFE_MS,
                        )),
                        created_at_ms: now_ms,
                        id,
                    });
                    *current = Some(Arc::clone(&key));
                    (current, key)
                });
                let generated = generating
                    .await
                    .map_err(|_| AwsError::service_unavailable())?;
                current = generated.0;
                generated.1
            }
        };
        if node.catalogue().certificate(&key.id).is_none() {
            let record = CertificateRecord {
                id: key.id.clone(),
                pem: key.key.certificate_pem().to_owned(),
                expires_at_ms: key.created_at_ms + 2 * KEY_LIFE_MS,
                revision: 0,
            };
            let added = node.execute(AddCertificate { record }).await;
            added.map_err(|_| AwsError::service_unavailable())?;
        }
        drop(current);
        Ok(key)
    }
}

impl Signer for EnvelopeSigner {
    fn sign(&self, text: &[u8]) -> Signature {
        Signature {
            uses_sha256: self.uses_sha256,
            value: self.key.key.sign(self.uses_sha256, text),
            certificate_url: self.certificate_url.clone(),
        }
    }
}
