//! Compares one queue with its declaration. No I/O.

use super::state::QueueState;
use super::tag_steps::TagSteps;
use crate::definitions::file_entry::{Problem, Strings, TAGS};
use crate::definitions::queue_file::{WantedQueue, explain};
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_attributes::QueueAttributes;
use hikyaku_sqs::queue_attributes::changes::AttributeChanges;
use hikyaku_sqs::queue_attributes::option_tags::{changes_of, merge};
use hikyaku_sqs::queue_attributes::table::{DEAD_LETTER, QueueAttributeName as Attribute};
use hikyaku_sqs::queue_name::QueueName;
use serde_json::{Value, json};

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
    /// The redrive policy to set after that.
    pub redrive: Option<Redrive>,
    /// Attributes that depend on the redrive policy, to set in the same request.
    pub with_redrive: Strings,
    pub tags: TagSteps,
    /// The attributes afterwards. The ARN of a dead-letter queue that the file names is provisional.
    pub result: QueueAttributes,
    /// The changes as rows of the output, except for the creation.
    pub changes: Vec<Change>,
    /// Settings that the file omits and that are not reset.
    pub omitted: Vec<Change>,
}

/// A new redrive policy.
#[derive(Debug)]
pub enum Redrive {
    /// The policy as JSON; empty to remove it.
    Policy(String),
    /// The name of the dead-letter queue, and the maximum receive count.
    Target(String, u32),
}

/// A difference between the file and the tenant's queues or topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The name of the file's table.
    pub table: String,
    pub what: String,
    pub before: String,
    pub after: String,
}

impl Change {
    pub fn new(table: &str, what: &str, before: &str, after: &str) -> Self {
        Self {
            table: table.to_owned(),
            what: what.to_owned(),
            before: before.to_owned(),
            after: after.to_owned(),
        }
    }
}

impl QueueDiff {
    /// Compares a queue, `None` if it does not exist. With `reset`, omitted settings return to their defaults.
    pub fn new(
        queue: &str,
        wanted: &WantedQueue,
        current: Option<&QueueState>,
        reset: bool,
    ) -> Result<Self, Problem> {
        let name = QueueName::try_new(queue).expect("the names in a parsed file are valid");
        let (is_new, empty) = (current.is_none(), QueueState::default());
        let current = current.unwrap_or(&empty);
        let (mut tag_changes, mut omitted_tags) = (Vec::new(), Vec::new());
        let tags = wanted.tags.as_ref().or(reset.then_some(&empty.tags));
        let (tag, untag) = compare_tags(
            queue,
            tags,
            &current.tags,
            &mut tag_changes,
            &mut omitted_tags,
        );
        let (mut tagged, mut after_untag) = (current.option_tags(&name), current.clone());
        for key in &untag {
            if tagged.remove(key).is_some() {
                check_history(queue, key, wanted)?;
                after_untag.attributes.remove(key);
            }
        }
        tagged.extend(tag.clone());
        let tag_problem = |error| Problem::new(queue, TAGS, explain(error));
        let tagged = changes_of(&tagged).map_err(tag_problem)?;
        let (tags, typed) =
            TagSteps::new(tag, untag, &current.typed(&name), &current.tags).map_err(tag_problem)?;
        let mut attributes = untagged_attributes(queue, wanted, &tagged)?;
        let mut omitted = Vec::new();
        for (attribute, default) in current.non_default(&name) {
            if is_declared(wanted, attribute) || tagged.mentions(attribute) {
                continue;
            }
            if reset {
                attributes.insert(attribute.as_str().to_owned(), default);
            } else {
                omitted.push(Change::new(
                    queue,
                    attribute.as_str(),
                    current.value(attribute),
                    &default,
                ));
            }
        }
        omitted.extend(omitted_tags);
        let result = validate(queue, &typed, &with_provisional_policy(&attributes, wanted))?;
        let mut diff = Self {
            result: result.with(&tagged).map_err(tag_problem)?,
            create: None,
            set: Strings::new(),
            redrive: None,
            with_redrive: Strings::new(),
            tags,
            changes: Vec::new(),
            omitted,
        };
        if is_new {
            // Redrive policies name queues that may not exist yet.
            let initial = attributes.extract_if(.., |key, value| {
                !(key.starts_with("Redrive") || (key == ON_EXPIRY && value == DEAD_LETTER))
            });
            diff.create = Some(initial.collect());
        }
        diff.compare_attributes(queue, attributes, &after_untag);
        if let Some((target, receives)) = &wanted.dead_letters
            && wanted.dead_letters != current.dead_letters()
        {
            let before = dead_letters(current.value(Attribute::RedrivePolicy));
            let after = format!("{target} after {receives} receives");
            diff.changes
                .push(Change::new(queue, "dead letters to", &before, &after));
            diff.redrive = Some(Redrive::Target(target.clone(), *receives));
        }
        if diff.redrive.is_some() {
            diff.with_redrive.extend(diff.set.remove_entry(ON_EXPIRY));
        }
        diff.changes.extend(tag_changes);
        Ok(diff)
    }

    fn compare_attributes(&mut self, queue: &str, attributes: Strings, current: &QueueState) {
        for (key, value) in attributes {
            let attribute = Attribute::from_name(&key).expect("the attributes were validated");
            let before = current.value(attribute);
            // The server normalizes values: `True` reads back as `true`.
            let normalized = self.result.value(attribute).unwrap_or_default();
            if is_same(before, &value) || is_same(before, &normalized) {
                continue;
            }
            self.changes.push(Change::new(queue, &key, before, &value));
            if attribute == Attribute::RedrivePolicy {
                self.redrive = Some(Redrive::Policy(value));
            } else {
                self.set.insert(key, value);
            }
        }
    }
}

/// The tags to set and to remove. Adds a row for each to `changes`, or for each tag to `omitted` if `wanted` is `None`.
pub fn compare_tags(
    table: &str,
    wanted: Option<&Strings>,
    current: &Strings,
    changes: &mut Vec<Change>,
    omitted: &mut Vec<Change>,
) -> (Strings, Vec<String>) {
    let change = |tag: &str, after: &str| {
        let before = current.get(tag).map_or("", String::as_str);
        Change::new(table, &format!("tag {tag}"), before, after)
    };
    let Some(wanted) = wanted else {
        omitted.extend(current.keys().map(|tag| change(tag, "")));
        return (Strings::new(), Vec::new());
    };
    let mut set = wanted.clone();
    set.retain(|tag, value| current.get(tag) != Some(&*value));
    let removed = current.keys().filter(|tag| !wanted.contains_key(*tag));
    changes.extend(set.iter().map(|(tag, value)| change(tag, value)));
    changes.extend(removed.clone().map(|tag| change(tag, "")));
    (set, removed.cloned().collect())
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

/// The attributes with a redrive policy for a dead-letter queue that the file names, whose ARN is not known yet.
fn with_provisional_policy(attributes: &Strings, wanted: &WantedQueue) -> Strings {
    let mut all = attributes.clone();
    if let Some((target, receives)) = &wanted.dead_letters {
        let arn = format!("arn:aws:sqs:{PROVISIONAL_HOME}:{target}");
        let policy = json!({ "deadLetterTargetArn": arn, "maxReceiveCount": receives });
        all.insert(
            Attribute::RedrivePolicy.as_str().to_owned(),
            policy.to_string(),
        );
    }
    all
}

/// Applies attributes as the server would.
fn validate(
    queue: &str,
    current: &QueueAttributes,
    attributes: &Strings,
) -> Result<QueueAttributes, Problem> {
    let without = |skipped: &str| {
        let pairs = attributes.iter().map(|(key, value)| (&**key, &**value));
        current.with(&AttributeChanges::parse(
            pairs.filter(|(key, _)| *key != skipped),
        )?)
    };
    without("").map_err(|error| {
        // The offending key is one without which this error disappears.
        let is_cause = |key: &&String| !without(key).is_err_and(|it| it.message == error.message);
        let key = attributes.keys().find(is_cause).map_or("", String::as_str);
        let is_fifo_only =
            Attribute::from_name(key).is_some_and(|it| !it.definition().is_settable(false));
        // SQS reports most FIFO attributes as unknown on a standard queue.
        if is_fifo_only && error == SqsError::unknown_attribute(key) {
            return Problem::new(queue, key, "only FIFO queues have this attribute");
        }
        Problem::new(queue, key, explain(error))
    })
}

/// Whether two texts of an attribute mean the same; those of policies are JSON.
pub fn is_same(one: &str, other: &str) -> bool {
    let json = |text: &str| {
        let value: Option<Value> = serde_json::from_str(text).ok();
        value.filter(Value::is_object)
    };
    one == other || json(one).is_some_and(|one| json(other) == Some(one))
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
