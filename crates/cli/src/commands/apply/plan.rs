//! Plans all changes for a queues file, and validates references between queues. Planning only reads.

use super::diff::{Change, QueueDiff, Redrive};
use super::event_diff::EventDiff;
use super::event_plan::{plan_events, used_tables};
use super::state::{QueueState, Sqs, any_arn, list_names, read_tags};
use super::topic_plan::TopicPlan;
use crate::connection::admin::RefusedAction;
use crate::definitions::file_entry::{DEAD_LETTER_QUEUE, Problem};
use crate::definitions::queue_file::{QueueFile, WantedQueue};
use crate::definitions::topic_file::table_name;
use anyhow::{Context, ensure};
use clap::Args;
use hikyaku_sqs::arn::QueueArn;
use hikyaku_sqs::queue_attributes::redrive::{
    RedriveAllowPolicy, RedrivePermission, RedrivePolicy,
};
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use hikyaku_sqs::queue_name::FIFO_SUFFIX;
use std::collections::{BTreeMap, BTreeSet};

const REDRIVE_POLICY: &str = Attribute::RedrivePolicy.as_str();
const ALLOW_POLICY: &str = Attribute::RedriveAllowPolicy.as_str();

/// The validated changes for a file.
#[derive(Debug, Default)]
pub struct Plan {
    /// The declared queues, by name.
    pub queues: BTreeMap<String, QueueDiff>,
    /// Queues to delete.
    pub deleted: Vec<String>,
    /// The tables of undeclared queues and topics that are not deleted, each with a table that refers to it.
    pub kept: BTreeMap<String, String>,
    pub topics: TopicPlan,
    pub events: EventDiff,
}

// How to treat queues and settings that the file omits.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct Pruning {
    /// Delete queues that are not in the file, including their messages. Dead-letter queues in use are kept. If the file
    /// has topics, also delete the topics and subscriptions that are not in it; likewise buses, rules and targets, and the
    /// recurring schedules of the groups that it uses.
    #[arg(long)]
    pub delete_others: bool,

    /// Reset attributes that the file omits to their defaults, and remove tags that it omits.
    #[arg(long)]
    pub reset_omitted: bool,
}

/// The existing queues that a file declares or uses as dead-letter queues.
type Existing = BTreeMap<String, QueueState>;

impl Plan {
    /// Compares the file with the tenant's queues. The error lists every problem.
    pub async fn new(
        sqs: &mut impl Sqs,
        file: &QueueFile,
        pruning: Pruning,
    ) -> anyhow::Result<Self> {
        let existing = read_existing(sqs, file, pruning).await?;
        // SQS reveals the tenant's region and account only in the ARN of a queue.
        let home = match existing.values().find_map(QueueState::arn) {
            Some(arn) => Some(arn),
            None => any_arn(sqs).await,
        };
        let mut plan = Self::default();
        let mut problems = Vec::new();
        for (name, wanted) in &file.queues {
            match QueueDiff::new(name, wanted, existing.get(name), pruning.reset_omitted) {
                Ok(diff) => {
                    plan.queues.insert(name.clone(), diff);
                }
                Err(problem) => problems.push(problem),
            }
        }
        for (name, diff) in &plan.queues {
            if let Err(cause) = check_sources(diff, home.as_ref()) {
                problems.push(Problem::new(name, ALLOW_POLICY, cause));
            }
            let key = match diff.redrive {
                Some(Redrive::Policy(_)) => REDRIVE_POLICY,
                Some(Redrive::Target(..)) => DEAD_LETTER_QUEUE,
                None => continue,
            };
            if let Err(cause) = plan.check_target(name, file, &existing, home.as_ref()) {
                problems.push(Problem::new(name, key, cause));
            }
        }
        plan.topics = TopicPlan::new(
            sqs,
            file,
            home.as_ref(),
            pruning.reset_omitted,
            &mut problems,
        )
        .await?;
        plan.events = plan_events(sqs, file, pruning.reset_omitted, pruning.delete_others).await?;
        problems.append(&mut plan.events.problems);
        file.reject(problems)?;
        if pruning.delete_others {
            let mut used = used_tables(&plan.events);
            plan.topics.delete_others(sqs, file, &used).await?;
            for topic in &plan.topics.kept {
                plan.kept.extend(used.remove_entry(&table_name(topic)));
            }
            plan.delete_others(sqs, file, used).await?;
        }
        Ok(plan)
    }

    /// All changes: creations, updates, deletions.
    pub fn changes(&self) -> Vec<Change> {
        let created = self.queues.iter().filter(|(_, diff)| diff.create.is_some());
        let created = created.map(|(name, _)| Change::new(name, "created", "", ""));
        let updated = self.queues.values().flat_map(|diff| diff.changes.clone());
        let deleted = self
            .deleted
            .iter()
            .map(|name| Change::new(name, "deleted", "", ""));
        let topics = self.topics.updates().chain(self.topics.deletions());
        created
            .chain(updated)
            .chain(topics)
            .chain(self.events.changes.clone())
            .chain(deleted)
            .collect()
    }

    /// The new queues, each after its dead-letter queue. One that is created with its redrive policy is placed beside that queue. It
    /// gets the policy later instead in a cycle, or if the dead-letter queue has yet to admit it.
    pub fn creations(&self) -> Vec<(&str, Option<&Redrive>)> {
        let new = self.queues.iter().filter(|(_, diff)| diff.create.is_some());
        let mut waiting: BTreeMap<&str, &QueueDiff> =
            new.map(|(name, diff)| (name.as_str(), diff)).collect();
        let target_of =
            |diff: &QueueDiff| Some(diff.result.redrive_policy()?.target().name.to_string());
        let mut creations = Vec::new();
        while let Some(mut next) = waiting.pop_first() {
            let mut chain = vec![next];
            while let Some(target) =
                target_of(next.1).and_then(|target| waiting.remove_entry(&*target))
            {
                chain.push(target);
                next = target;
            }
            while let Some((name, diff)) = chain.pop() {
                let is_ready = target_of(diff).is_some_and(|target| {
                    let is_pending =
                        target == name || chain.iter().any(|(source, _)| *source == target);
                    let changes_sources = |target: &QueueDiff| {
                        target.create.is_none() && target.set.contains_key(ALLOW_POLICY)
                    };
                    !is_pending && !self.queues.get(&target).is_some_and(changes_sources)
                });
                creations.push((name, diff.redrive.as_ref().filter(|_| is_ready)));
            }
        }
        creations
    }

    /// Settings that the file omits and that stay.
    pub fn omitted(&self) -> impl Iterator<Item = &Change> {
        let topics = self.topics.declared.iter().flat_map(|diff| &diff.omitted);
        self.queues
            .values()
            .flat_map(|diff| &diff.omitted)
            .chain(topics)
            .chain(&self.events.omitted)
    }

    /// Checks that the new dead-letter queue of `source` will exist and accept it.
    fn check_target(
        &self,
        source: &str,
        file: &QueueFile,
        existing: &Existing,
        home: Option<&QueueArn>,
    ) -> anyhow::Result<()> {
        let wanted = &file.queues[source];
        let Some(target) = declared_target(wanted) else {
            return Ok(());
        };
        let is_home = |arn: &QueueArn| {
            home.is_none_or(|it| it.region == arn.region && it.account == arn.account)
        };
        if let (Some(policy), Some(home)) = (declared_policy(wanted), home) {
            let QueueArn {
                region, account, ..
            } = home;
            ensure!(
                is_home(policy.target()),
                "the dead-letter queue must be in region {region} and account {account}"
            );
        }
        let allow_policy = if file.queues.contains_key(&target) {
            self.queues
                .get(&target)
                .and_then(|it| it.result.redrive_allow_policy().cloned())
        } else {
            let missing =
                || format!("dead-letter queue {target} does not exist and is not in the file");
            let queue = existing.get(&target).with_context(missing)?;
            RedriveAllowPolicy::parse(queue.value(Attribute::RedriveAllowPolicy)).ok()
        };
        ensure!(
            source.ends_with(FIFO_SUFFIX) == target.ends_with(FIFO_SUFFIX),
            "dead-letter queue {target} must have the same type, FIFO or standard"
        );
        let is_allowed = match allow_policy.as_ref().map(RedriveAllowPolicy::permission) {
            Some(RedrivePermission::AllowAll) | None => true,
            Some(RedrivePermission::DenyAll) => false,
            Some(RedrivePermission::ByQueue(arns)) => arns.iter().any(|arn| {
                arn.name.as_str() == source && home.is_none_or(|it| it.account == arn.account)
            }),
        };
        ensure!(
            is_allowed,
            "the {ALLOW_POLICY} of {target} denies this queue"
        );
        Ok(())
    }

    /// Plans to delete all queues except those that the file names, those that remaining subscriptions use, those that
    /// are `used` as targets, and the dead-letter queues of those that stay.
    async fn delete_others(
        &mut self,
        sqs: &mut impl Sqs,
        file: &QueueFile,
        used: BTreeMap<String, String>,
    ) -> anyhow::Result<()> {
        let mut others = list_names(sqs).await?;
        others.retain(|name| !file.queues.contains_key(name));
        let mut references = Vec::from_iter(used);
        for (name, wanted) in &file.queues {
            let remaining = self.queues[name].result.redrive_policy();
            let target =
                declared_target(wanted).or(remaining.map(|it| it.target().name.to_string()));
            references.extend(target.map(|target| (target, name.clone())));
            for source in allowed_sources(wanted.attributes.get(ALLOW_POLICY)) {
                references.push((source.name.to_string(), name.clone()));
            }
        }
        self.keep(sqs, references, &mut others).await?;
        if !others.is_empty() {
            let references = self.topics.references(sqs, file).await?;
            self.keep(sqs, references, &mut others).await?;
        }
        self.deleted = others.into_iter().collect();
        Ok(())
    }

    /// Takes the referenced queues and their dead-letter queues out of `others`. A reference is a queue and its referrer.
    async fn keep(
        &mut self,
        sqs: &mut impl Sqs,
        mut references: Vec<(String, String)>,
        others: &mut BTreeSet<String>,
    ) -> anyhow::Result<()> {
        while let Some((name, referrer)) = references.pop() {
            if !others.remove(&name) {
                continue;
            }
            let queue = QueueState::read(sqs, &name).await?;
            if let Some((target, _)) = queue.and_then(|it| it.dead_letters()) {
                references.push((target, name.clone()));
            }
            self.kept.insert(name, referrer);
        }
        Ok(())
    }
}

async fn read_existing(
    sqs: &mut impl Sqs,
    file: &QueueFile,
    pruning: Pruning,
) -> anyhow::Result<Existing> {
    let mut names: BTreeSet<String> = file.queues.values().filter_map(declared_target).collect();
    names.extend(file.queues.keys().cloned());
    let mut existing = Existing::new();
    for name in names {
        let Some(mut queue) = QueueState::read(sqs, &name).await? else {
            continue;
        };
        if let Some(wanted) = file.queues.get(&name) {
            let manages_tags = wanted.tags.is_some() || pruning.reset_omitted;
            match read_tags(sqs, &name).await {
                Ok(tags) => queue.tags = tags,
                // A caller that does not manage tags needs no permission to read them.
                Err(error) if !manages_tags && error.is::<RefusedAction>() => {}
                Err(error) => return Err(error),
            }
        }
        existing.insert(name, queue);
    }
    Ok(existing)
}

fn check_sources(diff: &QueueDiff, home: Option<&QueueArn>) -> anyhow::Result<()> {
    let Some(QueueArn { region, .. }) = home else {
        return Ok(());
    };
    for source in allowed_sources(diff.set.get(ALLOW_POLICY)) {
        ensure!(
            source.region == *region,
            "{source} is not in region {region}"
        );
    }
    Ok(())
}

fn declared_policy(wanted: &WantedQueue) -> Option<RedrivePolicy> {
    RedrivePolicy::parse(wanted.attributes.get(REDRIVE_POLICY)?).ok()
}

/// The dead-letter queue that a declaration names, in either form.
fn declared_target(wanted: &WantedQueue) -> Option<String> {
    match &wanted.dead_letters {
        Some((target, _)) => Some(target.clone()),
        None => Some(declared_policy(wanted)?.target().name.to_string()),
    }
}

fn allowed_sources(allow_policy: Option<&String>) -> Vec<QueueArn> {
    let policy = allow_policy.and_then(|it| RedriveAllowPolicy::parse(it).ok());
    match policy.as_ref().map(RedriveAllowPolicy::permission) {
        Some(RedrivePermission::ByQueue(sources)) => sources.clone(),
        Some(RedrivePermission::AllowAll | RedrivePermission::DenyAll) | None => Vec::new(),
    }
}
