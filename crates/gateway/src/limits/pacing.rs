//! Delays publishes and events that have many copies.

use std::time::Duration;

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::error::AwsError;
use hikyaku_metadata::TenantId;
use tokio::time::timeout;

use crate::context::RequestContext;

/// Waits until the owner of a topic may add so many deliveries.
pub(crate) async fn pace_copies<A: ApiAction, G>(
    context: &RequestContext<'_, A, G>,
    owner: TenantId,
    copies: u32,
) -> Result<(), AwsError> {
    let paced = context.node.pace_copies(owner, copies);
    let delay = paced.map_err(|_| AwsError::throttled())?;
    wait_for_copies(context, delay).await;
    Ok(())
}

/// Waits for the delay that pacing has imposed on a request.
pub(crate) async fn wait_for_copies<A: ApiAction, G>(
    context: &RequestContext<'_, A, G>,
    delay: Duration,
) {
    if !delay.is_zero() {
        context.turn.lapse();
        // A graceful shutdown ends the wait.
        Box::pin(timeout(delay, context.stopping())).await.ok();
    }
}
