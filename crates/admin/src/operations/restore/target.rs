//! The cluster that a restore writes to.

use std::sync::Arc;

use hikyaku_cluster::Node;
use hikyaku_metadata::RestoreError;
use tonic::Status;

use crate::operations::request::unavailable;
use crate::service::Call;

/// This node, if its cluster can be restored into.
pub(super) async fn finalized_node(call: &Call<'_>) -> Result<Arc<Node>, Status> {
    let node = call.service.node()?;
    match node.supports_restore().await.map_err(unavailable)? {
        true => Ok(node),
        false => Err(Status::failed_precondition(
            RestoreError::NotFinalized.to_string(),
        )),
    }
}

/// Fails unless the cluster would encrypt the messages that it decrypts from a backup.
pub(super) fn require_encryption(node: &Node) -> Result<(), Status> {
    match node.catalogue().activation() {
        Some(_) => Ok(()),
        None => Err(Status::failed_precondition(
            "the backup is encrypted, but this cluster would store it as plaintext; run `hikyaku encryption enable` first",
        )),
    }
}
