//! SNS errors for the failures of the cluster.

use hikyaku_aws::error::{AwsError, CommonCode};
use hikyaku_aws::sigv4::refusal::Refusal;
use hikyaku_cluster::{CallError, ControlError};
use hikyaku_metadata::{CreateQueueError, TopicError};
use hikyaku_sns::action::Action;
use hikyaku_sns::error::{ErrorCode, SnsError};

use super::call::Call;
use crate::limits::quotas::{self, Quota, QuotaExceeded};
use crate::services::sqs::errors::KEY_UNAVAILABLE;

impl From<QuotaExceeded> for SnsError {
    fn from(exceeded: QuotaExceeded) -> Self {
        let (QuotaExceeded::Queues(quota) | QuotaExceeded::StoredBytes(quota)) = exceeded;
        let Quota { name, value } = quota;
        let (code, what) = match exceeded {
            QuotaExceeded::Queues(_) => (
                ErrorCode::TopicLimitExceeded,
                "queues, topics and HTTP subscriptions",
            ),
            QuotaExceeded::StoredBytes(_) => (ErrorCode::OverLimit, "stored bytes"),
        };
        Self::new(
            code,
            format!("The account has reached its limit of {what} ({name} = {value})."),
        )
    }
}

/// A change of the metadata that failed.
pub(super) fn of_change(call: &Call<'_>, error: ControlError<TopicError>) -> SnsError {
    let ControlError::Refused(error) = error else {
        return unavailable();
    };
    let limit = |code| SnsError::new(code, format!("Could not complete request: {error}"));
    match error {
        TopicError::NotFinalized => {
            SnsError::new(ErrorCode::InvalidState, format!("Invalid state: {error}"))
        }
        TopicError::NoSuchTopic => SnsError::no_topic(call.action),
        TopicError::NoSuchSubscription => SnsError::no_subscription(),
        TopicError::Changed => AwsError::throttled().into(),
        TopicError::TooManyTopics { .. } => limit(ErrorCode::TopicLimitExceeded),
        TopicError::TooManySubscriptions { .. } => limit(ErrorCode::SubscriptionLimitExceeded),
        TopicError::TooManyFilters { .. } | TopicError::TooManyBytes { .. } => {
            limit(ErrorCode::FilterPolicyLimitExceeded)
        }
        TopicError::LargeMessages => SnsError::invalid(format_args!("MaximumMessageSize: {error}")),
        TopicError::Queue(CreateQueueError::TooManyQueues { limit }) => {
            let error = SnsError::from(quotas::too_many_queues(call, limit));
            match call.action {
                Action::Subscribe => {
                    SnsError::new(ErrorCode::SubscriptionLimitExceeded, error.message)
                }
                _ => error,
            }
        }
        TopicError::Queue(CreateQueueError::TenantNotActive) => {
            Refusal::InactiveAccessKey.to_error().into()
        }
        TopicError::Queue(CreateQueueError::Attributes(error)) => {
            SnsError::invalid_attribute(error)
        }
        TopicError::Queue(
            CreateQueueError::NotFounded
            | CreateQueueError::ExistsWithDifferent(_)
            | CreateQueueError::DeletedRecently { .. },
        ) => unavailable(),
    }
}

/// Whether a change has to be made again from the current record.
pub(super) fn is_conflict<T>(result: &Result<T, ControlError<TopicError>>) -> bool {
    matches!(result, Err(ControlError::Refused(TopicError::Changed)))
}

/// A call of the data plane that failed.
pub(super) fn of_call(error: CallError) -> SnsError {
    match error {
        CallError::Unavailable { .. } => unavailable(),
        CallError::Overloaded | CallError::NoRoom { .. } => AwsError::throttled().into(),
        CallError::MemoryFull => {
            SnsError::new(ErrorCode::Throttled, format!("Try again later: {error}."))
        }
        CallError::DiskFull => AwsError::new(
            CommonCode::ServiceUnavailable,
            "The service has no room for new messages.",
        )
        .into(),
        CallError::Restoring => AwsError::new(
            CommonCode::ServiceUnavailable,
            format!("Try again later: {error}."),
        )
        .into(),
        CallError::KeyUnavailable => {
            AwsError::new(CommonCode::ServiceUnavailable, KEY_UNAVAILABLE).into()
        }
        CallError::QueueGone => SnsError::no_topic(Action::Publish),
    }
}

pub(super) fn unavailable() -> SnsError {
    AwsError::service_unavailable().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_errors_have_statuses_that_sdks_retry() {
        let status = |error: SnsError| error.code.shape().status;
        assert_eq!(status(unavailable()), 503);
        assert_eq!(status(of_call(CallError::DiskFull)), 503);
        assert_eq!(status(of_call(CallError::Overloaded)), 429);
        assert_eq!(status(of_call(CallError::MemoryFull)), 429);
        let internal = SnsError::from(AwsError::new(CommonCode::InternalError, "failed"));
        assert_eq!(internal.code.shape().query_code, "InternalError");
        assert_eq!(status(internal), 500);
    }
}
