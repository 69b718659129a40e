//! Changes of options. Both attributes and tags set them, so each change is conditional on the record that it was checked
//! against.

use std::collections::BTreeMap;

use hikyaku_cluster::ControlError;
use hikyaku_metadata::{ChangeOptions, ChangeOptionsError, Feature, QueueRecord};
use hikyaku_sqs::action::Action;
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_attributes::QueueAttributes;
use hikyaku_sqs::queue_attributes::changes::AttributeChanges;
use hikyaku_sqs::queue_attributes::option_tags::option_of;
use hikyaku_sqs::queue_url::QueueRef;
use hikyaku_sqs::tags::Tags;

use crate::services::sqs::actions::attributes;
use crate::services::sqs::authorise::authorise_part;
use crate::services::sqs::call::{Call, NO_OUTPUT};
use crate::services::sqs::errors;

/// How often a change is tried before the request is throttled. An attempt fails only if another change succeeded.
const ATTEMPTS: usize = 32;

/// Whether the format level lets tags control options. A router learns the level shortly after the records, so it waits
/// for it if the queue has such a tag.
pub(super) async fn tags_apply(call: &Call<'_>, record: &QueueRecord) -> Result<bool, SqsError> {
    if record.tags.keys().any(|key| option_of(key).is_some()) {
        let confirmed = call.node.confirm_level(Feature::OptionTags.level()).await;
        return confirmed.map_err(errors::of_control);
    }
    let level = call.node.catalogue().formats();
    Ok(level.supports(Feature::OptionTags))
}

/// Stores the tags as `edit` leaves them, and the attributes that it returns. After a concurrent change of the queue,
/// `edit` is repeated on the result.
pub(super) async fn edit(
    call: &Call<'_>,
    queue: &QueueRef,
    edit: impl Fn(&QueueAttributes, &mut BTreeMap<String, String>) -> Result<AttributeChanges, SqsError>,
) -> Result<Vec<u8>, SqsError> {
    for _ in 0..ATTEMPTS {
        let record = call.read_queue(queue).await?;
        let (current, mut tags) = (attributes::of_record(&record), record.tags.clone());
        let changes = edit(&current, &mut tags)?;
        if changes.mentions_option() {
            authorise_part(call, Action::SetQueueAttributes, &record)?;
        }
        let tags = Tags::from_stored(tags);
        tags.check_count(&record.name)?;
        let changed = current.with(&changes)?;
        let change = ChangeOptions {
            queue: record.descriptor.id,
            revision: record.revision,
            attributes: attributes::to_update(&changes, &changed),
            tags: tags.into_map(),
        };
        match call.node.change_options(change).await {
            Ok(()) => {
                warn_if_history_shrinks(&record, &changed);
                return Ok(NO_OUTPUT);
            }
            Err(ControlError::Refused(ChangeOptionsError::Outdated)) => {}
            Err(ControlError::Refused(ChangeOptionsError::Attributes(error))) => {
                return Err(attributes::refusal(error));
            }
            Err(ControlError::Unavailable(unavailable)) => {
                return Err(errors::of_control(unavailable));
            }
        }
    }
    Err(SqsError::throttled())
}

/// The response has no room for a warning, and Terraform removes a tag that is not declared without being asked to.
pub(super) fn warn_if_history_shrinks(record: &QueueRecord, changed: &QueueAttributes) {
    let before_seconds = record.options().history_seconds.unwrap_or(0);
    let after_seconds = changed.options().history_seconds.unwrap_or(0);
    if after_seconds < before_seconds {
        tracing::warn!(
            tenant = %record.tenant,
            queue = record.name.as_str(),
            before_seconds,
            after_seconds,
            "Hikyaku.HistorySeconds was lowered or removed, which deletes the older history"
        );
    }
}
