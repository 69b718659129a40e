//! Announces this node to the cluster at each start: its address and its certificate. A new node joins by it.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::{JoinNode, JoinNodeError, Joined, NodeState};
use tokio::sync::watch;

use crate::metadata::cluster_view::ClusterView;
use crate::metadata::control_plane::ControlPlane;

/// The pause between two attempts to announce this node.
const ANNOUNCE_PAUSE: Duration = Duration::from_secs(1);

/// Announces this node until the cluster has taken it in, and then waits until it is decommissioned.
pub async fn announce(
    view: Arc<ClusterView>,
    mut place: JoinNode,
    refusal: watch::Sender<Option<JoinNodeError>>,
) {
    let (control, catalogue) = (&view.control, &view.catalogue);
    let mut joined = join(control, &place).await;
    if let Err(JoinNodeError::OtherCertificate(_)) = joined {
        // The certificate of a node that has moved must also name its old host, since the metadata know it by
        // that name. Its requests are refused otherwise.
        let cluster = catalogue.cluster();
        let known = cluster
            .as_ref()
            .and_then(|cluster| cluster.node(place.node));
        place.certificate_name = known.and_then(|record| record.certificate_name.clone());
        joined = join(control, &place).await;
    }
    match joined {
        Ok(joined) => tracing::info!(
            ?joined,
            address = place.address,
            "registered with the cluster"
        ),
        Err(error) => {
            refusal.send_replace(Some(error));
            return;
        }
    }
    let mut placed = catalogue.watch_placed();
    loop {
        let cluster = catalogue.cluster();
        match cluster.and_then(|cluster| Some(cluster.node(place.node)?.state)) {
            Some(NodeState::Decommissioned) => break,
            Some(_) => {}
            // The metadata was rolled back to before this node joined.
            None => {
                if let Err(error) = join(control, &place).await {
                    refusal.send_replace(Some(error));
                    return;
                }
            }
        }
        // The sender belongs to the catalogue, so it is never gone.
        placed.changed().await.ok();
    }
    refusal.send_replace(Some(JoinNodeError::Decommissioned(place.node)));
}

async fn join(control: &ControlPlane, place: &JoinNode) -> Result<Joined, JoinNodeError> {
    loop {
        match control.execute(place.clone()).await {
            Ok(Err(JoinNodeError::NotFounded)) | Err(_) => {}
            Ok(result) => return result,
        }
        tokio::time::sleep(ANNOUNCE_PAUSE).await;
    }
}
