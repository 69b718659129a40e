//! Compares one topic and its subscriptions with their declaration. No I/O.

use super::diff::{Change, Diff, is_same, locate, value};
use crate::definitions::file_entry::{DEAD_LETTER_QUEUE, Problem, Strings};
use crate::definitions::place::Place;
use crate::definitions::subscriber::{
    DELETED, REDRIVE_POLICY, full_attributes, full_endpoint, is_masked, is_queue_name, is_redacted,
    masked, short_attributes, short_endpoint, subscriptions_of, used_queues,
};
use crate::definitions::topic_rules::{THROUGHPUT_SCOPE, updated_subscription, updated_topic};
use crate::definitions::tree::Definition;
use hikyaku_admin_api::topics::{
    CreateTopic, Subscribe, TopicDescription, UpdateSubscription, UpdateTopic,
};
use hikyaku_sns::archive::{ARCHIVE_POLICY, REPLAY_POLICY, retention_seconds};
use std::collections::BTreeSet;

/// Returns the queues that the declared subscriptions use. A new topic has only its name and a provisional ARN.
pub fn compare_topic(
    diff: &mut Diff,
    wanted: &Definition,
    topic: &TopicDescription,
    is_new: bool,
) -> BTreeSet<String> {
    let place = &Place::topic(&topic.name);
    if is_new {
        diff.list_creation(place);
    }
    let mut resettable = topic.attributes.clone();
    resettable.remove(THROUGHPUT_SCOPE);
    let mut attributes = diff.with_resets(place, &wanted.attributes, &resettable);
    let mut lacks_archive = false;
    match locate(&attributes, |changes| updated_topic(topic, changes)) {
        Ok(result) => {
            let [before, after] = [&topic.attributes, &result].map(archive_seconds);
            diff.check_retention(place, "archive", before, after);
            lacks_archive = after == 0;
            if !list_changes(diff, place, &topic.attributes, &result) {
                attributes.clear();
            }
        }
        Err((key, cause)) => diff
            .problems
            .push(place.problem(key, without_key(key, &cause))),
    }
    let (tags, remove_tags) = diff.list_tags(place, wanted.tags.as_ref(), &topic.tags);
    let name = topic.name.clone();
    if is_new {
        let attributes = non_empty(attributes);
        diff.update(
            place,
            &CreateTopic {
                name,
                attributes,
                tags,
            },
        );
    } else if !(attributes.is_empty() && tags.is_empty() && remove_tags.is_empty()) {
        diff.update(
            place,
            &UpdateTopic {
                name,
                attributes,
                tags,
                remove_tags,
            },
        );
    }
    let (mut declared, mut queues) = (BTreeSet::new(), BTreeSet::new());
    for (endpoint, subscription) in &wanted.children {
        let place = &place.child(endpoint);
        let compared = if declared.insert(short_endpoint(&topic.arn, endpoint)) {
            compare_subscription(diff, place, &subscription.attributes, topic, lacks_archive)
        } else {
            Err(place.problem("", "the endpoint is declared twice"))
        };
        match compared {
            Ok(used) => queues.extend(used),
            Err(problem) => diff.problems.push(problem),
        }
    }
    queues
}

/// Returns the queues that the subscription uses afterwards.
fn compare_subscription(
    diff: &mut Diff,
    place: &Place,
    declared: &Strings,
    topic: &TopicDescription,
    lacks_archive: bool,
) -> Result<Vec<String>, Problem> {
    let endpoint = &place.name;
    let mut matching = subscriptions_of(topic, endpoint).into_iter();
    let existing = matching.next();
    if existing.is_none() && is_masked(endpoint) {
        return Err(place.problem(
            "",
            "an export has no secrets: replace **** by the password or path",
        ));
    }
    diff.has_uncompared_password |= existing.is_some() && masked(endpoint) != *endpoint;
    let mut shown = topic.subscriptions.iter();
    if existing.is_none()
        && endpoint.contains("://")
        && shown.any(|other| is_redacted(&other.endpoint))
    {
        return Err(place.problem("", "the token's role cannot read URLs to compare them"));
    }
    let current = existing
        .map(|existing| existing.attributes.clone())
        .unwrap_or_default();
    let conflict = |cause| place.problem(REDRIVE_POLICY, cause);
    let full = full_attributes(&topic.arn, declared.clone()).map_err(conflict)?;
    let mut wanted = diff.with_resets(place, &full, &current);
    let address = full_endpoint(&topic.arn, endpoint);
    let result = locate(&wanted, |changes| {
        updated_subscription(topic, &address, &current, changes)
    });
    let result = result.map_err(|(key, cause)| {
        let is_short = key == REDRIVE_POLICY && declared.contains_key(DEAD_LETTER_QUEUE);
        place.problem(
            if is_short { DEAD_LETTER_QUEUE } else { key },
            without_key(key, &cause),
        )
    })?;
    let replay = value(&result, REPLAY_POLICY);
    if is_same(value(&current, REPLAY_POLICY), replay) {
        // Setting it would start the replay again.
        wanted.remove(REPLAY_POLICY);
    } else if !replay.is_empty() && lacks_archive {
        return Err(place.problem(
            REPLAY_POLICY,
            format!("requires a FIFO topic with an {ARCHIVE_POLICY}"),
        ));
    }
    let [before, after] = [&current, &result].map(|full| short_attributes(&topic.arn, full));
    if let Some(queue) = declared.get(DEAD_LETTER_QUEUE)
        && before.get(DEAD_LETTER_QUEUE) != Some(queue)
    {
        diff.required
            .push(Change::new(place, DEAD_LETTER_QUEUE, "", queue));
    }
    if existing.is_none() {
        diff.list_creation(place);
        diff.required
            .extend(is_queue_name(endpoint).then(|| Change::new(place, "", "", endpoint)));
        // The topic's ARN may be provisional, so the step gets the name of the dead-letter queue.
        let attributes = full_attributes("", non_empty(declared.clone())).map_err(conflict)?;
        let (topic, endpoint) = (topic.name.clone(), endpoint.clone());
        diff.update(
            place,
            &Subscribe {
                topic,
                endpoint,
                attributes,
            },
        );
    }
    if existing.is_some_and(|existing| existing.state == DELETED) {
        let endpoint = short_endpoint(&topic.arn, endpoint);
        let warning = format!("{endpoint} has used its unsubscribe link, and gets no messages");
        diff.warn(&Place::topic(&topic.name), &warning);
    }
    if list_changes(diff, place, &before, &after)
        && let Some(existing) = existing
    {
        if let Some(owner) = &existing.other_owner {
            return Err(place.problem(
                "",
                format!("it belongs to tenant {owner}, so it cannot be changed"),
            ));
        }
        let (arn, attributes) = (existing.arn.clone(), wanted);
        diff.update(place, &UpdateSubscription { arn, attributes });
    }
    // Those that differ only in their passwords remain unchanged.
    let others =
        matching.flat_map(|other| used_queues(&topic.arn, &other.endpoint, &other.attributes));
    Ok(others
        .chain(used_queues(&topic.arn, &address, &result))
        .collect())
}

/// Adds a row for each attribute that differs, and returns whether there is one.
fn list_changes(diff: &mut Diff, place: &Place, before: &Strings, after: &Strings) -> bool {
    let keys = BTreeSet::from_iter(before.keys().chain(after.keys()).map(String::as_str));
    !diff.list_changes(place, keys, before, after).is_empty()
}

fn archive_seconds(attributes: &Strings) -> u32 {
    let seconds = retention_seconds(value(attributes, ARCHIVE_POLICY));
    seconds.ok().flatten().unwrap_or_default()
}

/// A problem names the key, and so do most messages of SNS.
fn without_key<'a>(key: &str, cause: &'a str) -> &'a str {
    cause.strip_prefix(&format!("{key}: ")).unwrap_or(cause)
}

/// An empty value means the default, which a new topic or subscription has anyway.
fn non_empty(mut attributes: Strings) -> Strings {
    attributes.retain(|_, value| !value.is_empty());
    attributes
}
