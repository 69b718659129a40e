//! Compares one queue with its declaration. No I/O.

use super::diff::{Change, Diff, is_same, locate};
use super::state::QueueState;
use super::tag_steps::TagSteps;
use crate::definitions::file_entry::{Problem, Strings, TAGS};
use crate::definitions::place::Place;
use crate::definitions::queue_attributes::{ONLY_FIFO, explain, redrive_policy};
use crate::definitions::queue_file::WantedQueue;
use crate::definitions::subscriber::REDRIVE_POLICY;
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_attributes::QueueAttributes;
use hikyaku_sqs::queue_attributes::changes::AttributeChanges;
use hikyaku_sqs::queue_attributes::option_tags::{changes_of, merge};
use hikyaku_sqs::queue_attributes::table::{DEAD_LETTER, QueueAttributeName as Attribute};
use hikyaku_sqs::queue_name::QueueName;
use serde_json::Value;

const ON_EXPIRY: &str = Attribute::OnExpiry.as_str();

/// The region and account for validation, while the tenant's own are unknown.
pub const PROVISIONAL_HOME: &str = "us-east-1:000000000000";

/// The changes that make one queue match its declaration.
#[derive(Debug)]
pub struct QueueDiff {
    /// The attributes to create the queue with, if it does not exist.
    pub create: Option<Strings>,
    /// Attributes to set once all queues exist.
    pub set: Strings,
    /// The redrive policy to set after that, with the attributes that depend on it.
    pub redrive: Strings,
    pub tags: TagSteps,
    /// The attributes afterwards. The ARN of a dead-letter queue that the file names is provisional.
    pub result: QueueAttributes,
}

impl QueueDiff {
    /// Compares a queue, `None` if it does not exist, and adds its rows to `diff`.
    pub fn new(
        diff: &mut Diff,
        queue: &str,
        wanted: &WantedQueue,
        current: Option<&QueueState>,
    ) -> Result<Self, Problem> {
        let place = &Place::of_table(queue);
        let name = QueueName::try_new(queue).expect("the names in a parsed file are valid");
        let (is_new, empty) = (current.is_none(), QueueState::default());
        let current = current.unwrap_or(&empty);
        let (tag, untag) = diff
            .changed_tags(wanted.tags.as_ref(), &current.tags)
            .unwrap_or_default();
        let (mut tagged, mut after_untag) = (current.option_tags(&name), current.clone());
        for key in &untag {
            if tagged.remove(key).is_some() {
                check_history(queue, key, wanted)?;
                if wanted
                    .attributes
                    .get(key)
                    .is_some_and(|value| !value.is_empty())
                {
                    let text = format!("{key} is briefly off while an attribute replaces its tag");
                    diff.warn(place, &text);
                }
                after_untag.attributes.remove(key);
            }
        }
        tagged.extend(tag.clone());
        let tag_problem = |error| Problem::new(queue, TAGS, explain(error));
        let tagged = changes_of(&tagged).map_err(tag_problem)?;
        let before = current.typed(&name);
        let (tags, typed) =
            TagSteps::new(tag, untag, &before, &current.tags).map_err(tag_problem)?;
        let mut attributes = untagged_attributes(queue, wanted, &tagged)?;
        for (attribute, default) in current.non_default(&name) {
            if is_declared(wanted, attribute) || tagged.mentions(attribute) {
                continue;
            }
            if diff.pruning.reset_omitted {
                attributes.insert(attribute.as_str().to_owned(), default);
            } else {
                diff.omitted.push(Change::new(
                    place,
                    attribute.as_str(),
                    current.value(attribute),
                    &default,
                ));
            }
        }
        let mut provisional = attributes.clone();
        if let Some((target, receives)) = &wanted.dead_letters {
            provisional.extend(redrive_policy(
                &format!("arn:aws:sqs:{PROVISIONAL_HOME}:{target}"),
                *receives,
            ));
        }
        let result = validate(queue, &typed, &provisional)?;
        let result = result.with(&tagged).map_err(tag_problem)?;
        let mut set = changed_attributes(diff, place, &attributes, &after_untag, &result);
        let mut redrive = Strings::from_iter(set.remove_entry(REDRIVE_POLICY));
        if let Some((target, receives)) = &wanted.dead_letters
            && wanted.dead_letters != current.dead_letters()
        {
            let before = dead_letters(current.value(Attribute::RedrivePolicy));
            let after = format!("{target} after {receives} receives");
            diff.changes
                .push(Change::new(place, "dead letters to", &before, &after));
            redrive = redrive_policy(target, *receives);
        }
        diff.list_tags(place, wanted.tags.as_ref(), &current.tags);
        if is_new {
            // Redrive policies name queues that may not exist yet.
            attributes.retain(|key, value| {
                !(key.starts_with("Redrive") || (key == ON_EXPIRY && value == DEAD_LETTER))
            });
            set.retain(|key, _| !attributes.contains_key(key));
        } else {
            check_losses(diff, place, &before, &result);
        }
        if !redrive.is_empty() {
            redrive.extend(set.remove_entry(ON_EXPIRY));
        }
        Ok(Self {
            create: is_new.then_some(attributes),
            set,
            redrive,
            tags,
            result,
        })
    }
}

/// Adds a row for each attribute that differs, and returns those.
fn changed_attributes(
    diff: &mut Diff,
    place: &Place,
    wanted: &Strings,
    current: &QueueState,
    result: &QueueAttributes,
) -> Strings {
    let mut changed = Strings::new();
    // The name says whether a queue is FIFO.
    for (key, value) in wanted.iter().filter(|(key, _)| *key != "FifoQueue") {
        let attribute = Attribute::from_name(key).expect("the attributes were validated");
        let before = current.value(attribute);
        // The server normalizes values: `True` reads back as `true`.
        let normalized = result.value(attribute).unwrap_or_default();
        if !(is_same(before, value) || is_same(before, &normalized)) {
            diff.changes.push(Change::new(place, key, before, value));
            changed.insert(key.clone(), value.clone());
        }
    }
    changed
}

/// Warns of the changes that delete messages.
fn check_losses(diff: &mut Diff, place: &Place, before: &QueueAttributes, after: &QueueAttributes) {
    for (attribute, store) in [
        (Attribute::MessageRetentionPeriod, "retention"),
        (Attribute::HistorySeconds, "history"),
    ] {
        let [before, after] =
            [before, after].map(|queue| queue.integer(attribute).unwrap_or_default());
        diff.check_retention(place, store, before, after);
    }
    let [before, after] =
        [before, after].map(|queue| queue.value(Attribute::OnExpiry).unwrap_or_default());
    if before == DEAD_LETTER && after == "Drop" {
        diff.warn(
            place,
            "expired messages are dropped instead of dead-lettered",
        );
    }
}

/// Rejects the removal of an option's tag if that would delete a history that the file still declares.
fn check_history(queue: &str, tag: &str, wanted: &WantedQueue) -> Result<(), Problem> {
    let is_wanted = wanted
        .attributes
        .get(tag)
        .is_some_and(|value| !value.is_empty());
    if is_wanted && tag == Attribute::HistorySeconds.as_str() {
        let cause = "removing the tag of this name would delete the history; keep the tag";
        return Err(Problem::new(queue, tag, cause));
    }
    Ok(())
}

/// The declared attributes that no tag sets. The others must agree with their tags.
fn untagged_attributes(
    queue: &str,
    wanted: &WantedQueue,
    tagged: &AttributeChanges,
) -> Result<Strings, Problem> {
    let mut attributes = Strings::new();
    for (key, value) in &wanted.attributes {
        if Attribute::from_name(key).is_some_and(|attribute| tagged.mentions(attribute)) {
            AttributeChanges::parse([(&**key, &**value)])
                .and_then(|declared| merge(&declared, tagged))
                .map_err(|error| Problem::new(queue, key, explain(error)))?;
        } else {
            attributes.insert(key.clone(), value.clone());
        }
    }
    Ok(attributes)
}

/// Whether the file determines an attribute, directly or through another key.
fn is_declared(wanted: &WantedQueue, attribute: Attribute) -> bool {
    let value = |attribute: Attribute| wanted.attributes.get(attribute.as_str());
    let key = value(Attribute::KmsMasterKeyId);
    let is_implied = match attribute {
        Attribute::RedrivePolicy => wanted.dead_letters.is_some(),
        // Each kind of encryption replaces the other.
        Attribute::SqsManagedSseEnabled => key.is_some_and(|key| !key.is_empty()),
        Attribute::KmsMasterKeyId | Attribute::KmsDataKeyReusePeriodSeconds => {
            let managed = value(Attribute::SqsManagedSseEnabled);
            key.is_some_and(String::is_empty)
                || managed.is_some_and(|it| it.eq_ignore_ascii_case("true"))
        }
        _ => false,
    };
    is_implied || value(attribute).is_some()
}

/// Applies attributes as the server would.
fn validate(
    queue: &str,
    current: &QueueAttributes,
    attributes: &Strings,
) -> Result<QueueAttributes, Problem> {
    let update = |attributes: &Strings| {
        current.with(&AttributeChanges::parse(
            attributes.iter().map(|(key, value)| (&**key, &**value)),
        )?)
    };
    locate(attributes, update).map_err(|(key, error)| {
        let is_fifo_only =
            Attribute::from_name(key).is_some_and(|it| !it.definition().is_settable(false));
        // SQS reports most FIFO attributes as unknown on a standard queue.
        if is_fifo_only && error == SqsError::unknown_attribute(key) {
            return Problem::new(queue, key, ONLY_FIFO);
        }
        Problem::new(queue, key, explain(error))
    })
}

/// A redrive policy in words.
fn dead_letters(policy: &str) -> String {
    let policy: Value = serde_json::from_str(policy).unwrap_or_default();
    let target = policy["deadLetterTargetArn"].as_str();
    let target = target.and_then(|arn| arn.rsplit(':').next());
    target.map_or_else(String::new, |target| {
        format!("{target} after {} receives", policy["maxReceiveCount"])
    })
}

#[cfg(test)]
mod tests {
    use super::{dead_letters, is_same};

    #[test]
    fn policies_are_compared_by_their_meaning() {
        assert!(is_same(r#"{"a": 1, "b": 2}"#, r#"{"b":2,"a":1}"#));
        assert!(!is_same(r#"{"a":1}"#, r#"{"a":2}"#) && !is_same("1", "1.0"));
        let policy =
            r#"{"deadLetterTargetArn":"arn:aws:sqs:eu:000000000000:failed","maxReceiveCount":5}"#;
        assert_eq!(dead_letters(policy), "failed after 5 receives");
        assert_eq!(dead_letters(""), "");
    }
}
