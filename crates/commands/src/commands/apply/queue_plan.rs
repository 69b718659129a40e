//! Plans the changes to the declared queues, and validates the references between them. Planning only reads.

use super::diff::{Diff, Pruning, Step};
use super::queue_diff::QueueDiff;
use super::state::{QueueState, Sqs, any_arn, read_tags};
use crate::connection::admin::RefusedAction;
use crate::definitions::file_entry::{DEAD_LETTER_QUEUE, Problem};
use crate::definitions::place::Place;
use crate::definitions::queue_file::{QueueFile, WantedQueue};
use crate::definitions::subscriber::REDRIVE_POLICY;
use anyhow::{Context, ensure};
use hikyaku_sqs::arn::QueueArn;
use hikyaku_sqs::queue_attributes::redrive::{
    RedriveAllowPolicy, RedrivePermission, RedrivePolicy,
};
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use hikyaku_sqs::queue_name::FIFO_SUFFIX;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const ALLOW_POLICY: &str = Attribute::RedriveAllowPolicy.as_str();

/// The declared queues, by name.
pub type QueueDiffs = BTreeMap<String, QueueDiff>;

/// The existing queues that a file declares or uses as dead-letter queues.
type Existing = BTreeMap<String, QueueState>;

/// Compares the declared queues. Also returns the ARN of any queue of the tenant.
pub async fn plan_queues(
    sqs: &mut impl Sqs,
    file: &QueueFile,
    diff: &mut Diff,
) -> anyhow::Result<(QueueDiffs, Option<QueueArn>)> {
    let existing = read_existing(sqs, file, diff.pruning).await?;
    // SQS reveals the tenant's region and account only in the ARN of a queue.
    let home = match existing.values().find_map(QueueState::arn) {
        Some(arn) => Some(arn),
        None => any_arn(sqs).await,
    };
    for name in file
        .queues
        .keys()
        .filter(|name| !existing.contains_key(*name))
    {
        diff.list_creation(&Place::of_table(name));
    }
    let mut queues = QueueDiffs::new();
    for (name, wanted) in &file.queues {
        match QueueDiff::new(diff, name, wanted, existing.get(name)) {
            Ok(queue) => queues.extend([(name.clone(), queue)]),
            Err(problem) => diff.problems.push(problem),
        }
    }
    for (name, queue) in &queues {
        if let Err(cause) = check_sources(queue, home.as_ref()) {
            diff.problems.push(Problem::new(name, ALLOW_POLICY, cause));
        }
        if !queue.redrive.is_empty()
            && let Err(cause) = check_target(&queues, name, file, &existing, home.as_ref())
        {
            let is_short = file.queues[name].dead_letters.is_some();
            let key = if is_short {
                DEAD_LETTER_QUEUE
            } else {
                REDRIVE_POLICY
            };
            diff.problems.push(Problem::new(name, key, cause));
        }
    }
    add_steps(&queues, &mut diff.updates);
    Ok((queues, home))
}

/// The queues that the redrive settings of the declared queues name afterwards, each with its referrer.
pub fn redrive_references(file: &QueueFile, queues: &QueueDiffs) -> Vec<(String, String)> {
    let mut references = Vec::new();
    for (name, wanted) in &file.queues {
        let remaining = queues[name].result.redrive_policy();
        let target = declared_target(wanted).or(remaining.map(|it| it.target().name.to_string()));
        references.extend(target.map(|target| (target, name.clone())));
        for source in allowed_sources(wanted.attributes.get(ALLOW_POLICY)) {
            references.push((source.name.to_string(), name.clone()));
        }
    }
    references
}

/// Queues and their redrive allow policies come before the redrive policies that depend on them.
fn add_steps(queues: &QueueDiffs, steps: &mut Vec<Step>) {
    for (name, policy) in creations(queues) {
        let queue = &queues[name];
        let mut input = json!({ "QueueName": name, "Attributes": queue.create });
        if let Some(policy) = policy {
            input["Attributes"][REDRIVE_POLICY] = json!(policy);
        }
        if !queue.tags.early.is_empty() {
            input["tags"] = json!(queue.tags.early);
        }
        steps.push(Step::new(&Place::of_table(name), "CreateQueue", input));
    }
    let mut change = |name: &str, action, member: &str, values: Value| {
        if values != json!({}) && values != json!([]) {
            steps.push(Step::new(
                &Place::of_table(name),
                action,
                json!({ "QueueUrl": name, member: values }),
            ));
        }
    };
    for (name, queue) in queues {
        change(name, "UntagQueue", "TagKeys", json!(queue.tags.remove));
        if queue.create.is_none() {
            change(name, "TagQueue", "Tags", json!(queue.tags.early));
        }
        change(name, "SetQueueAttributes", "Attributes", json!(queue.set));
    }
    for (name, queue) in queues {
        change(
            name,
            "SetQueueAttributes",
            "Attributes",
            json!(queue.redrive),
        );
        change(name, "TagQueue", "Tags", json!(queue.tags.late));
    }
}

/// The new queues, each after its dead-letter queue. One that is created with its redrive policy is placed beside that queue. It
/// gets the policy later instead in a cycle, or if the dead-letter queue has yet to admit it.
fn creations(queues: &QueueDiffs) -> Vec<(&str, Option<&String>)> {
    let new = queues.iter().filter(|(_, diff)| diff.create.is_some());
    let mut waiting: BTreeMap<&str, &QueueDiff> =
        new.map(|(name, diff)| (name.as_str(), diff)).collect();
    let target_of =
        |diff: &QueueDiff| Some(diff.result.redrive_policy()?.target().name.to_string());
    let mut creations = Vec::new();
    while let Some(mut next) = waiting.pop_first() {
        let mut chain = vec![next];
        while let Some(target) = target_of(next.1).and_then(|target| waiting.remove_entry(&*target))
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
                !is_pending && !queues.get(&target).is_some_and(changes_sources)
            });
            creations.push((name, diff.redrive.get(REDRIVE_POLICY).filter(|_| is_ready)));
        }
    }
    creations
}

/// Checks that the new dead-letter queue of `source` will exist and accept it.
fn check_target(
    queues: &QueueDiffs,
    source: &str,
    file: &QueueFile,
    existing: &Existing,
    home: Option<&QueueArn>,
) -> anyhow::Result<()> {
    let wanted = &file.queues[source];
    let Some(target) = declared_target(wanted) else {
        return Ok(());
    };
    let is_home =
        |arn: &QueueArn| home.is_none_or(|it| it.region == arn.region && it.account == arn.account);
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
        queues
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
