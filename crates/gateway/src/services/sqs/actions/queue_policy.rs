//! Changes of a queue's policy: the check before one is stored, and edits of its statements.

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::policy::ResourcePolicy;
use hikyaku_cluster::ControlError;
use hikyaku_metadata::{ClusterRecord, Feature, QueueRecord, ReplacePolicy, ReplacePolicyError};
use hikyaku_sqs::action::Action;
use hikyaku_sqs::arn::QueueArn;
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_attributes::changes::AttributeChanges;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName;
use hikyaku_sqs::queue_url::QueueRef;

use crate::services::sqs::call::Call;
use crate::services::sqs::errors;

/// How often an edit is tried before the request is throttled. An attempt fails only when another edit was made in the
/// meantime, and a policy has at most twenty statements.
const ATTEMPTS: usize = 32;

/// Refuses a policy that names users of the account that do not exist, or, during an upgrade, one that nodes of the
/// previous release could not parse.
pub(super) fn check(
    call: &Call<'_>,
    changes: &AttributeChanges,
    stored: Option<&str>,
) -> Result<(), SqsError> {
    let Some(text) = changes.values().policy() else {
        return Ok(());
    };
    let policy = ResourcePolicy::parse(text)?;
    hikyaku_sqs::policy::check_restrictions(text, stored)?;
    if !policy.is_first(Action::SERVICE) && !is_understood(call) {
        let reason = "the policy uses features that nodes of the previous release do not support";
        return Err(SqsError::service_unavailable().because(reason));
    }
    let account = &call.tenant.account;
    // A stored access key with a policy is a user of its own.
    let record = call.node.catalogue().tenant(call.tenant.id);
    let is_key = |name: &str| {
        let key = record.as_ref().and_then(|it| it.keys.get(name));
        key.is_some_and(|key| key.restrictions.policy.is_some())
    };
    match policy
        .users_of(account)
        .find(|name| !is_key(name) && !call.access.has_user(call.tenant.id, name))
    {
        Some(name) => {
            let reason = format!("the account has no user {name}");
            Err(SqsError::invalid_attribute_value("Policy").because(reason))
        }
        None => Ok(()),
    }
}

/// Warns of a policy or an SSE attribute that does not protect the queue.
pub(super) fn warn_if_unprotected(call: &Call<'_>, queue: &QueueArn, changes: &AttributeChanges) {
    let values = changes.values();
    let key = values.string(QueueAttributeName::KmsMasterKeyId);
    let asks_for_encryption = key.is_some_and(|key| !key.is_empty())
        || values.boolean(QueueAttributeName::SqsManagedSseEnabled) == Some(true);
    call.warn_if_unprotected(&queue.to_string(), values.policy(), asks_for_encryption);
}

/// Whether all nodes parse policies as this one does. Until then SDKs retry the request.
fn is_understood(call: &Call<'_>) -> bool {
    let catalogue = call.node.catalogue();
    let is_alone = |cluster: ClusterRecord| cluster.nodes.len() == 1;
    catalogue.formats().supports(Feature::ExtendedPolicies)
        || catalogue.cluster().is_some_and(is_alone)
}

/// Replaces a queue's policy by what `edit` makes of it; an empty text removes it. If another edit is made at the same
/// time, this one is repeated on its result.
pub(super) async fn edit(
    call: &Call<'_>,
    queue: &QueueRef,
    edit: impl Fn(&QueueRecord) -> Result<String, SqsError>,
) -> Result<(), SqsError> {
    for _ in 0..ATTEMPTS {
        let record = call.read_queue(queue).await?;
        let change = ReplacePolicy {
            queue: record.descriptor.id,
            current: record.settings.policy.clone(),
            policy: edit(&record)?,
        };
        match call.node.replace_policy(change).await {
            Ok(()) => return Ok(()),
            Err(ControlError::Refused(ReplacePolicyError::Changed)) => {}
            Err(ControlError::Refused(ReplacePolicyError::NoSuchQueue(_))) => {
                return Err(SqsError::queue_does_not_exist());
            }
            Err(ControlError::Unavailable(unavailable)) => {
                return Err(errors::of_control(unavailable));
            }
        }
    }
    Err(SqsError::throttled())
}
