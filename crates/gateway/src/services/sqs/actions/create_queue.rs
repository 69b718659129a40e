//! `CreateQueue`: creates a queue, or finds one with the same name and attributes.
//!
//! The metadata compares attributes as texts, but AWS compares policies as JSON. So an existing queue is compared
//! here, also when the metadata reports that it is different.

use std::sync::Arc;

use hikyaku_aws::sigv4::refusal::Refusal;
use hikyaku_cluster::ControlError;
use hikyaku_metadata::{self as metadata, CreateQueueError, QueueRecord};
use hikyaku_sqs::action::Action;
use hikyaku_sqs::actions::create_queue::{CreateQueue, CreateQueueResponse};
use hikyaku_sqs::error::{ErrorCode, SqsError};
use hikyaku_sqs::queue_attributes::changes::AttributeChanges;
use hikyaku_sqs::queue_attributes::{QueueAttributes, option_tags};
use hikyaku_sqs::queue_url::QueueRef;
use hikyaku_sqs::request::{Request, Target};
use hikyaku_sqs::tags::Tags;

use crate::limits::quotas;
use crate::services::sqs::actions::{attributes, dead_letter_target, queue_policy};
use crate::services::sqs::call::Call;
use crate::services::sqs::errors;

pub(super) async fn run(request: CreateQueue, call: &Call<'_>) -> Result<Vec<u8>, SqsError> {
    let (tenant, name) = (call.tenant.id, request.name.as_str());
    // Looked up first, so that clients that create their queue at every start cause no log entry.
    let known = call.node.catalogue().find(tenant, name).is_some();
    let existing = if known {
        read(&request, call).await?
    } else {
        None
    };
    match existing {
        Some(existing) => check(&request, &existing, call)?,
        None => create(&request, call).await?,
    }
    let queue_url = call.queue_url(&request.name);
    Ok(call.answer(&CreateQueueResponse { queue_url }))
}

/// Creates the queue that a request is about to use, with default attributes, if it is the caller's and does not exist.
pub(crate) async fn on_first_use(request: &Request<'_>, call: &Call<'_>) -> Result<(), SqsError> {
    let Target::Queue(QueueRef { account, name }) = request.target() else {
        return Ok(());
    };
    let is_own = account
        .as_ref()
        .is_none_or(|account| *account == call.tenant.account);
    let exists = call
        .node
        .catalogue()
        .find(call.tenant.id, name.as_str())
        .is_some();
    if exists || !is_own || call.action == Action::DeleteQueue {
        return Ok(());
    }
    let fifo = name.is_fifo().then_some(("FifoQueue", "true"));
    let asked = AttributeChanges::parse(fifo)?;
    let request = CreateQueue {
        name: name.clone(),
        attributes: QueueAttributes::create(name, &asked)?,
        tags: Tags::default(),
        asked,
    };
    match create(&request, call).await {
        // During the cooldown, the request fails as it does for any deleted queue.
        Err(error) if error.code == ErrorCode::QueueDeletedRecently => Ok(()),
        created => created,
    }
}

async fn read(
    request: &CreateQueue,
    call: &Call<'_>,
) -> Result<Option<Arc<QueueRecord>>, SqsError> {
    let found = call.node.read_queue(call.tenant.id, request.name.as_str());
    found.await.map_err(errors::of_control)
}

/// Refuses an existing queue with other attributes or tags.
fn check(request: &CreateQueue, existing: &QueueRecord, call: &Call<'_>) -> Result<(), SqsError> {
    let current = attributes::of_record(existing);
    request
        .check_existing(&current, &existing.tags)
        .or_else(|error| {
            // The client may repeat the policy as `GetQueueAttributes` has returned it.
            let shown = with_shown_policy(&current, call).ok_or(error)?;
            request.check_existing(&shown, &existing.tags)
        })?;
    dead_letter_target::check_regions(call, &request.asked, Some(&current))
}

/// The attributes with the ARNs in their policy as the caller sees them; `None` without a valid policy.
fn with_shown_policy(attributes: &QueueAttributes, call: &Call<'_>) -> Option<QueueAttributes> {
    let policy = call.document_in_shown_region(attributes.policy()?);
    let changes = AttributeChanges::parse([("Policy", policy.as_str())]).ok()?;
    attributes.with(&changes).ok()
}

async fn create(request: &CreateQueue, call: &Call<'_>) -> Result<(), SqsError> {
    quotas::admit_queue(call)?;
    queue_policy::check(call, &request.asked, None)?;
    dead_letter_target::check(call, &request.name, &request.asked, None).await?;
    queue_policy::warn_if_unprotected(call, &call.arn(&request.name), &request.asked);
    let by_tags = option_tags::changes_of(request.tags.as_map())?;
    let given = option_tags::merge(&request.asked, &by_tags)?;
    let result = request.attributes.with(&by_tags)?;
    if by_tags.mentions_option() {
        let supported = call.node.check_option_tags().await;
        supported.map_err(attributes::of_change)?;
    }
    let command = metadata::CreateQueue {
        tenant: call.tenant.id,
        name: request.name.as_str().to_owned(),
        fifo: request.name.is_fifo(),
        attributes: attributes::to_metadata(&given, &result),
        tags: request.tags.as_map().clone(),
    };
    let limit = call.limits.tenant_queues.map(|it| it.get().into());
    match call.node.create_queue_within(command, limit).await {
        // If another request created the queue just now, its tags may differ: the metadata does not compare them.
        Ok(_) => Ok(()),
        Err(ControlError::Unavailable(unavailable)) => Err(errors::of_control(unavailable)),
        Err(ControlError::Refused(refused)) => match refused {
            CreateQueueError::ExistsWithDifferent(attribute) => {
                let different = SqsError::queue_name_exists(&attribute.to_string());
                let existing = read(request, call).await?.ok_or(different)?;
                check(request, &existing, call)
            }
            CreateQueueError::DeletedRecently { wait_ms: _ } => {
                Err(SqsError::queue_deleted_recently())
            }
            CreateQueueError::Attributes(error) => Err(attributes::refusal(error)),
            CreateQueueError::NotFounded => Err(SqsError::service_unavailable()),
            CreateQueueError::TooManyQueues { limit } => {
                Err(quotas::too_many_queues(call, limit).into())
            }
            // This node will soon refuse the tenant's keys as well.
            CreateQueueError::TenantNotActive => Err(Refusal::InactiveAccessKey.to_error().into()),
        },
    }
}
