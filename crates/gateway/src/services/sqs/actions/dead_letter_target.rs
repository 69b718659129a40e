//! Checks redrive policies against the queues that they name.

use hikyaku_sqs::arn::QueueArn;
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_attributes::QueueAttributes;
use hikyaku_sqs::queue_attributes::changes::AttributeChanges;
use hikyaku_sqs::queue_name::QueueName;
use hikyaku_sqs::queue_url::QueueRef;

use crate::services::sqs::actions::attributes;
use crate::services::sqs::call::Call;

/// Refuses a redrive policy whose dead-letter queue is in another region, does not exist, is of the other type, or does
/// not allow this source queue; and a redrive allow policy that names source queues of another region.
pub(crate) async fn check(
    call: &Call<'_>,
    source: &QueueName,
    changes: &AttributeChanges,
    current: Option<&QueueAttributes>,
) -> Result<(), SqsError> {
    check_regions(call, changes, current)?;
    let Some(policy) = changes.values().redrive_policy() else {
        return Ok(());
    };
    let refuse = |reason: &str| {
        Err(SqsError::invalid_parameter(
            "RedrivePolicy",
            policy.submitted(),
            reason,
        ))
    };
    let target = policy.target();
    let target = QueueRef {
        account: Some(target.account.clone()),
        name: target.name.clone(),
    };
    let Ok(record) = call.read_queue(&target).await else {
        return Err(SqsError::dead_letter_target_does_not_exist(
            policy.submitted(),
        ));
    };
    if record.is_fifo() != source.is_fifo() {
        // AWS's text has two full stops.
        return refuse("Dead-letter queue must be same type of queue as the source..");
    }
    match attributes::of_record(&record).redrive_allow_policy() {
        Some(allow) if !allow.allows(&call.arn(source)) => {
            let count = policy.max_receive_count();
            let target = policy.target();
            let shown =
                format!("RedrivePolicy(maxReceiveCount={count}, deadLetterTargetArn={target})");
            let reason = "The value for the dead-letter queue's RedriveAllowPolicy attribute prevents \
                          you from completing this request.";
            Err(SqsError::invalid_parameter("RedrivePolicy", shown, reason))
        }
        Some(_) | None => Ok(()),
    }
}

/// Rejects ARNs of other regions. Those that the queue already has are accepted, so that a client can write back what a
/// client of another region has set.
pub(crate) fn check_regions(
    call: &Call<'_>,
    changes: &AttributeChanges,
    current: Option<&QueueAttributes>,
) -> Result<(), SqsError> {
    let Some(regions) = call.accepted_regions else {
        return Ok(());
    };
    let redrive = current.and_then(|it| it.redrive_policy());
    let allow = current.and_then(|it| it.redrive_allow_policy());
    let is_accepted = |arn: &QueueArn| {
        regions.contains(&arn.region)
            || redrive.is_some_and(|it| it.target() == arn)
            || allow.is_some_and(|it| it.sources().contains(arn))
    };
    if let Some(policy) = changes.values().redrive_allow_policy()
        && !policy.sources().iter().all(is_accepted)
    {
        let reason = "Amazon SQS can't create the redrive allow policy. All source queue ARNs must \
                      be in the same region as the current SQS queue.";
        let name = "RedriveAllowPolicy";
        return Err(SqsError::invalid_parameter(name, policy.as_str(), reason));
    }
    if let Some(policy) = changes.values().redrive_policy()
        && !is_accepted(policy.target())
    {
        let reason = "Dead-letter target must be in same region as the source.";
        return Err(SqsError::invalid_parameter(
            "RedrivePolicy",
            policy.submitted(),
            reason,
        ));
    }
    Ok(())
}
