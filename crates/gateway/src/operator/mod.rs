//! Handlers of the admin operations on a tenant's queues, which `hikyaku-admin-api` declares.
//!
//! The admin port has authorised the caller's role. Queue policies do not apply, so that a `Deny` cannot keep an operator
//! from unblocking a queue. A handler finds queues only through its [`Call`], which confines it to one tenant.

pub(crate) mod advice;
mod buses;
mod call;
mod consumption;
mod describe_bus;
mod describe_topic;
pub(crate) mod edit_locks;
mod error;
mod events;
mod groups;
mod list_queue_numbers;
mod messages;
mod move_messages;
mod pause_queue;
mod replays;
mod schedules;
mod selection;
pub(crate) mod summaries;
mod test_filter;
mod tick_status;
mod topics;

use hikyaku_admin_api::{QueueRequest, QueueResponse, tenant_actions};
use hikyaku_sqs::error::SqsError;

use self::call::Call;
use self::error::AdminError;
use crate::services::sqs;

macro_rules! dispatch {
    (queue { $($name:ident -> $response:ty, $permission:ident, $kind:ident, $rule:ident, $target:tt, $redaction:ident, $handler:path;)+ } sqs $sqs:tt) => {
        /// Runs the handler in the operation's row.
        pub(crate) async fn run(request: QueueRequest<'_>, call: &Call<'_>) -> Result<QueueResponse, SqsError> {
            match request {
                $(QueueRequest::$name(request) => {
                    let response = Box::pin($handler(request, call)).await;
                    response.map(QueueResponse::$name).map_err(AdminError::into_admin)
                })+
                QueueRequest::Sqs(action, json) => sqs::operate(action, json, call).await.map(QueueResponse::Sqs),
            }
        }
    };
}

tenant_actions!(dispatch);
