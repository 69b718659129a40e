//! Encrypts and decrypts the inputs of rule targets.

use hikyaku_cluster::{KeyError, Node};
use hikyaku_events::stored_target::StoredTarget;
use hikyaku_events::target::Target;
use hikyaku_metadata::TenantId;

/// The whole target.
pub async fn decrypt(node: &Node, stored: &StoredTarget) -> Result<Target, KeyError> {
    let Some(ciphertext) = &stored.encrypted_input else {
        return Ok(stored.target.clone());
    };
    let plaintext = node.open(ciphertext.clone().into()).await?;
    stored.with_input(&plaintext).ok_or(KeyError::Corrupt)
}

/// The whole target; without its input if that can never be decrypted, so that its rule can still be listed.
pub async fn decrypt_unless_lost(node: &Node, stored: StoredTarget) -> Result<Target, KeyError> {
    match decrypt(node, &stored).await {
        Err(error) if !error.is_temporary() => Ok(stored.target),
        result => result,
    }
}

/// The text to store for a target. One that is put again unchanged keeps its `current` ciphertext, so that a deployment
/// does not count as a change of access.
pub async fn encrypt(
    node: &Node,
    tenant: TenantId,
    target: Target,
    current: Option<&str>,
) -> Result<String, KeyError> {
    if let Some(current) = current.and_then(StoredTarget::decode)
        && current.encrypted_input.is_some()
        && decrypt(node, &current)
            .await
            .is_ok_and(|current| current == target)
    {
        return Ok(current.encode());
    }
    let mut stored = StoredTarget::from(target);
    if let Some(plaintext) = stored.plaintext_input()
        && let Some(ciphertext) = node.seal_target_input(tenant, &plaintext).await?
    {
        stored.set_encrypted_input(ciphertext);
    }
    Ok(stored.encode())
}
