//! Plans the changes to topics. Planning only reads.
//!
//! A file without topics leaves all topics unchanged: it may be older than they are.

use super::diff::{Change, PROVISIONAL_HOME};
use super::state::{QueueState, Sqs};
use super::topic_diff::TopicDiff;
use super::topic_state::{all_topics, read_topic};
use crate::definitions::file_entry::Problem;
use crate::definitions::queue_file::QueueFile;
use crate::definitions::subscriber::used_queues;
use crate::definitions::topic_file::{subscription_key, table_name};
use crate::definitions::topic_rules::check_deletable;
use anyhow::Context;
use hikyaku_admin_api::topics::TopicDescription;
use hikyaku_sqs::arn::QueueArn;
use std::collections::BTreeMap;

/// The changes for the topics of a file.
#[derive(Debug, Default)]
pub struct TopicPlan {
    /// The declared topics.
    pub declared: Vec<TopicDiff>,
    /// The ARN of each subscription to delete from a declared topic, with its row of the output.
    pub unsubscribed: Vec<(String, Change)>,
    /// Topics to delete.
    pub deleted: Vec<String>,
    /// Undeclared topics that stay because rules or schedules send to them.
    pub kept: Vec<String>,
}

impl TopicPlan {
    /// Compares the declared topics, and adds what is wrong with them to `problems`. `home` is any queue of the tenant.
    pub async fn new(
        sqs: &mut impl Sqs,
        file: &QueueFile,
        home: Option<&QueueArn>,
        reset: bool,
        problems: &mut Vec<Problem>,
    ) -> anyhow::Result<Self> {
        let home = home.map_or_else(
            || PROVISIONAL_HOME.to_owned(),
            |it| format!("{}:{}", it.region, it.account.as_str()),
        );
        let mut plan = Self::default();
        for (name, wanted) in &file.topics {
            let current = read_topic(sqs, name).await?;
            let exists = current.is_some();
            let current = current.unwrap_or_else(|| TopicDescription {
                name: name.clone(),
                arn: format!("arn:aws:sns:{home}:{name}"),
                ..TopicDescription::default()
            });
            let mut diff = TopicDiff::new(wanted, &current, exists, reset);
            problems.append(&mut diff.problems);
            for (queue, key) in &diff.required {
                if !file.queues.contains_key(queue) && QueueState::read(sqs, queue).await?.is_none()
                {
                    let cause = format!("queue {queue} does not exist and is not in the file");
                    problems.push(Problem::new(&diff.table, key, cause));
                }
            }
            plan.declared.push(diff);
        }
        Ok(plan)
    }

    /// Plans to delete the topics and subscriptions that the file omits, except topics whose tables are in `used`.
    pub async fn delete_others(
        &mut self,
        sqs: &mut impl Sqs,
        file: &QueueFile,
        used: &BTreeMap<String, String>,
    ) -> anyhow::Result<()> {
        if !file.declares_all_topics() {
            return Ok(());
        }
        let topics = all_topics(sqs).await?.unwrap_or_default();
        self.deleted = topics.into_iter().map(|it| it.name).collect();
        self.deleted.retain(|name| !file.topics.contains_key(name));
        self.kept = self
            .deleted
            .extract_if(.., |name| used.contains_key(&table_name(name)))
            .collect();
        for name in &self.deleted {
            if let Some(topic) = read_topic(sqs, name).await? {
                check_deletable(&topic).context("nothing was changed")?;
            }
        }
        for diff in &self.declared {
            for (arn, endpoint) in &diff.undeclared {
                let change =
                    Change::new(&diff.table, &subscription_key(endpoint, "deleted"), "", "");
                self.unsubscribed.push((arn.clone(), change));
            }
        }
        Ok(())
    }

    /// The queues that the remaining subscriptions use, each with the table of the topic.
    pub async fn references(
        &self,
        sqs: &mut impl Sqs,
        file: &QueueFile,
    ) -> anyhow::Result<Vec<(String, String)>> {
        let mut references = Vec::new();
        for diff in &self.declared {
            references.extend(
                diff.queues
                    .iter()
                    .map(|it| (it.clone(), diff.table.clone())),
            );
        }
        if file.declares_all_topics() && self.kept.is_empty() {
            return Ok(references);
        }
        let topics = all_topics(sqs).await?.unwrap_or_default();
        // SNS lists topics without their numbers of subscriptions.
        let has_counts = sqs.is_admin();
        for summary in topics
            .iter()
            .filter(|topic| topic.subscriptions > 0 || !has_counts)
            .filter(|topic| !file.declares_all_topics() || self.kept.contains(&topic.name))
        {
            let Some(topic) = read_topic(sqs, &summary.name).await? else {
                continue;
            };
            for subscription in &topic.subscriptions {
                let queues =
                    used_queues(&topic.arn, &subscription.endpoint, &subscription.attributes);
                references.extend(queues.into_iter().map(|it| (it, table_name(&topic.name))));
            }
        }
        Ok(references)
    }

    /// The creations and updates.
    pub fn updates(&self) -> impl Iterator<Item = Change> {
        self.declared.iter().flat_map(|diff| {
            let created = diff
                .arn
                .is_none()
                .then(|| Change::new(&diff.table, "created", "", ""));
            created.into_iter().chain(diff.changes.clone())
        })
    }

    pub fn deletions(&self) -> impl Iterator<Item = Change> {
        let subscriptions = self.unsubscribed.iter().map(|(_, change)| change.clone());
        let topic = |name: &String| Change::new(&table_name(name), "deleted", "", "");
        subscriptions.chain(self.deleted.iter().map(topic))
    }
}
