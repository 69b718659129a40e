//! Compares one topic and its subscriptions with their declaration. No I/O.
//!
//! Values are compared as the server would store them, so that applying a file twice changes nothing.

use super::diff::{Change, compare_tags, is_same};
use crate::definitions::file_entry::{DEAD_LETTER_QUEUE, Problem, Strings};
use crate::definitions::subscriber::{
    DELETED, REDRIVE_POLICY, full_attributes, full_endpoint, is_masked, is_queue_name, is_redacted,
    short_attributes, short_endpoint, subscriptions_of, used_queues,
};
use crate::definitions::topic_file::{WantedTopic, subscription_key, table_name};
use crate::definitions::topic_rules::{THROUGHPUT_SCOPE, updated_subscription, updated_topic};
use hikyaku_admin_api::topics::{TopicDescription, UpdateTopic};
use hikyaku_sns::archive::{ARCHIVE_POLICY, REPLAY_POLICY};
use std::collections::BTreeSet;

/// The changes that make one topic match its declaration.
#[derive(Debug, Default)]
pub struct TopicDiff {
    /// The name of the topic's table.
    pub table: String,
    /// `None` if the topic does not exist.
    pub arn: Option<String>,
    /// What to set on the topic, or to create it with.
    pub update: UpdateTopic,
    /// The endpoints to subscribe, with their attributes as declared.
    pub subscribe: Vec<(String, Strings)>,
    /// The ARNs of the subscriptions to update, with the attributes to set.
    pub update_subscriptions: Vec<(String, Strings)>,
    /// The ARN and the endpoint of each subscription that the file omits.
    pub undeclared: Vec<(String, String)>,
    /// The names of the queues that the declared subscriptions deliver to.
    pub queues: BTreeSet<String>,
    /// Queues that are newly referred to by name, and so have to exist, each with the key that names it.
    pub required: Vec<(String, String)>,
    /// The changes as rows of the output, except for the topic's creation.
    pub changes: Vec<Change>,
    /// Settings that the file omits and that are not reset.
    pub omitted: Vec<Change>,
    /// The declared endpoints that have unsubscribed themselves.
    pub deactivated: Vec<String>,
    pub problems: Vec<Problem>,
    /// Whether omitted settings return to their defaults.
    reset: bool,
    /// Whether the topic is known to have no archive afterwards.
    lacks_archive: bool,
}

impl TopicDiff {
    /// Compares a topic. For a new one, `current` has only its name and a provisional ARN.
    pub fn new(
        wanted: &WantedTopic,
        current: &TopicDescription,
        exists: bool,
        reset: bool,
    ) -> Self {
        let mut diff = Self {
            table: table_name(&current.name),
            arn: exists.then(|| current.arn.clone()),
            reset,
            ..Self::default()
        };
        diff.update.name.clone_from(&current.name);
        diff.compare_attributes(&wanted.attributes, current);
        let no_tags = Strings::new();
        let tags = wanted.tags.as_ref().or(reset.then_some(&no_tags));
        let (changes, omitted) = (&mut diff.changes, &mut diff.omitted);
        (diff.update.tags, diff.update.remove_tags) =
            compare_tags(&diff.table, tags, &current.tags, changes, omitted);
        let mut declared = BTreeSet::new();
        for (endpoint, attributes) in &wanted.subscriptions {
            if declared.insert(short_endpoint(&current.arn, endpoint)) {
                diff.compare_subscription(endpoint, attributes, current);
            } else {
                diff.report(
                    &subscription_key(endpoint, ""),
                    "the endpoint is declared twice",
                );
            }
        }
        for subscription in &current.subscriptions {
            let endpoint = short_endpoint(&current.arn, &subscription.endpoint);
            if !declared.contains(&endpoint) {
                diff.undeclared.push((subscription.arn.clone(), endpoint));
            }
        }
        diff
    }

    fn compare_attributes(&mut self, declared: &Strings, topic: &TopicDescription) {
        let mut resettable = topic.attributes.clone();
        resettable.remove(THROUGHPUT_SCOPE);
        let wanted = self.with_resets(declared, &resettable, str::to_owned);
        let result = validate(&wanted, |it| updated_topic(topic, it));
        self.lacks_archive = result
            .as_ref()
            .is_ok_and(|it| !it.contains_key(ARCHIVE_POLICY));
        match result {
            Ok(result) if self.list_changes(&topic.attributes, &result, str::to_owned) => {
                self.update.attributes = wanted;
            }
            Ok(_) => {}
            Err((key, cause)) => self.report(key, &cause),
        }
    }

    fn compare_subscription(
        &mut self,
        endpoint: &str,
        declared: &Strings,
        topic: &TopicDescription,
    ) {
        let label = |key: &str| subscription_key(endpoint, key);
        let mut matching = subscriptions_of(topic, endpoint).into_iter();
        let existing = matching.next();
        // Those that differ only in their passwords remain unchanged.
        self.queues
            .extend(matching.flat_map(|it| used_queues(&topic.arn, &it.endpoint, &it.attributes)));
        if existing.is_none() && is_masked(endpoint) {
            return self.report(
                &label(""),
                "an export has no secrets: replace **** by the password or path",
            );
        }
        let mut shown = topic.subscriptions.iter();
        if existing.is_none()
            && endpoint.contains("://")
            && shown.any(|other| is_redacted(&other.endpoint))
        {
            return self.report(
                &label(""),
                "the token's role cannot read URLs to compare them",
            );
        }
        let current = existing.map(|it| it.attributes.clone()).unwrap_or_default();
        let mut wanted = match full_attributes(&topic.arn, declared.clone()) {
            Ok(full) => self.with_resets(&full, &current, label),
            Err(cause) => return self.report(&label(REDRIVE_POLICY), &cause.to_string()),
        };
        let full = full_endpoint(&topic.arn, endpoint);
        let result = match validate(&wanted, |it| {
            updated_subscription(topic, &full, &current, it)
        }) {
            Ok(result) => result,
            Err((REDRIVE_POLICY, cause)) if declared.contains_key(DEAD_LETTER_QUEUE) => {
                return self.report(&label(DEAD_LETTER_QUEUE), &cause);
            }
            Err((key, cause)) => return self.report(&label(key), &cause),
        };
        let [old, new] =
            [&current, &result].map(|it| it.get(REPLAY_POLICY).map_or("", String::as_str));
        if is_same(old, new) {
            // Setting it would start the replay again.
            wanted.remove(REPLAY_POLICY);
        } else if !new.is_empty() && self.lacks_archive {
            let cause = format!("requires a FIFO topic with an {ARCHIVE_POLICY}");
            return self.report(&label(REPLAY_POLICY), &cause);
        }
        self.queues.extend(used_queues(&topic.arn, &full, &result));
        let [before, after] = [&current, &result].map(|it| short_attributes(&topic.arn, it));
        if let Some(queue) = declared.get(DEAD_LETTER_QUEUE)
            && before.get(DEAD_LETTER_QUEUE) != Some(queue)
        {
            self.required
                .push((queue.clone(), label(DEAD_LETTER_QUEUE)));
        }
        if existing.is_none() {
            self.changes
                .push(Change::new(&self.table, &label("created"), "", ""));
            self.subscribe.push((endpoint.to_owned(), declared.clone()));
            self.required
                .extend(is_queue_name(endpoint).then(|| (endpoint.to_owned(), label(""))));
        }
        if existing.is_some_and(|it| it.state == DELETED) {
            self.deactivated.push(short_endpoint(&topic.arn, endpoint));
        }
        if self.list_changes(&before, &after, label) {
            if let Some(owner) = existing.and_then(|it| it.other_owner.as_ref()) {
                let cause = format!("it belongs to tenant {owner}, so it cannot be changed");
                return self.report(&label(""), &cause);
            }
            self.update_subscriptions
                .extend(existing.map(|it| (it.arn.clone(), wanted)));
        }
    }

    /// The attributes to set. Those that are omitted get an empty value, or else are reported.
    fn with_resets(
        &mut self,
        declared: &Strings,
        current: &Strings,
        label: impl Fn(&str) -> String,
    ) -> Strings {
        let mut wanted = declared.clone();
        for (key, value) in current
            .iter()
            .filter(|(key, _)| !declared.contains_key(*key))
        {
            if self.reset {
                wanted.insert(key.clone(), String::new());
            } else {
                self.omitted
                    .push(Change::new(&self.table, &label(key), value, ""));
            }
        }
        wanted
    }

    /// Adds a row for each attribute that differs, and returns whether there is one.
    fn list_changes(
        &mut self,
        before: &Strings,
        after: &Strings,
        label: impl Fn(&str) -> String,
    ) -> bool {
        let listed = self.changes.len();
        for key in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
            let [before, after] = [before, after].map(|it| it.get(key).map_or("", String::as_str));
            if !is_same(before, after) {
                self.changes
                    .push(Change::new(&self.table, &label(key), before, after));
            }
        }
        self.changes.len() > listed
    }

    fn report(&mut self, key: &str, cause: &str) {
        self.problems.push(Problem::new(&self.table, key, cause));
    }
}

/// The attributes after an update, or the offending key with the error. The key is one without which the error disappears.
fn validate(
    wanted: &Strings,
    update: impl Fn(&Strings) -> Result<Strings, String>,
) -> Result<Strings, (&str, String)> {
    update(wanted).map_err(|error| {
        let is_cause = |key: &&String| {
            let mut others = wanted.clone();
            others.remove(*key);
            !update(&others).is_err_and(|it| it == error)
        };
        let key = wanted.keys().find(is_cause).map_or("", String::as_str);
        // The report names the key, and so do most messages of SNS.
        let cause = error.strip_prefix(&format!("{key}: ")).unwrap_or(&error);
        (key, cause.to_owned())
    })
}
