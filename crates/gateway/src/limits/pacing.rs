//! Delays publishes and events that have many copies.

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::error::AwsError;
use hikyaku_cluster::LaneCopies;
use hikyaku_metadata::TenantId;
use tokio::time::timeout;

use crate::context::RequestContext;

/// Waits until the owner of a topic or a bus may add so many deliveries.
pub(crate) async fn pace_copies<A: ApiAction, G>(
    context: &RequestContext<'_, A, G>,
    owner: TenantId,
    copies: &[LaneCopies],
) -> Result<(), AwsError> {
    let paced = context.node.pace_copies(owner, copies);
    let delay = paced.map_err(|_| AwsError::throttled())?;
    if !delay.is_zero() {
        context.turn.lapse();
        // A graceful shutdown ends the wait.
        Box::pin(timeout(delay, context.stopping())).await.ok();
    }
    Ok(())
}
