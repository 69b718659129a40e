//! `hikyaku queue create` and `hikyaku queue set`.
//!
//! The server decides which attributes are valid, because a newer release or another SQS endpoint may accept more than this
//! client knows. The parser's findings explain a rejection.

use super::arn::arn;
use super::show::show;
use crate::connection::TenantArgs;
use crate::connection::admin::RefusedAction;
use crate::connection::sqs::TenantQueues;
use crate::definitions::file_entry::{DEAD_LETTER_QUEUE, MAX_RECEIVE_COUNT, Strings};
use crate::definitions::queue_attributes::{ONLY_FIFO, ParsedAttributes, explain, redrive_policy};
use crate::output::{escape, note};
use anyhow::{Context, ensure};
use hikyaku_sqs::queue_attributes::redrive::RedrivePolicy;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use serde_json::{Value, json};

/// Keys that only this client understands.
const SHORT_FORMS: [&str; 2] = [DEAD_LETTER_QUEUE, MAX_RECEIVE_COUNT];

/// The attributes of a request.
struct Given {
    attributes: Strings,
    /// What the parser found wrong with them, each as `KEY: CAUSE`.
    problems: Vec<String>,
}

impl Given {
    /// Parses the arguments, and replaces the name of a dead-letter queue by a redrive policy with its ARN.
    async fn resolve(
        queues: &mut TenantQueues,
        queue: &str,
        arguments: Vec<(String, String)>,
    ) -> anyhow::Result<Self> {
        let mut given = Strings::from_iter(arguments);
        let table = given
            .iter()
            .map(|(key, value)| (key.clone(), value.as_str().into()));
        let parsed = ParsedAttributes::parse(table.collect(), &[]);
        let problems = parsed.problems.iter();
        let mut problems: Vec<_> = problems
            .map(|(key, cause)| format!("{key}: {cause}"))
            .collect();
        if SHORT_FORMS.iter().any(|key| given.contains_key(*key)) {
            ensure!(problems.is_empty(), escape::line(&problems.join("; ")));
            given = parsed.attributes;
        }
        if !queue.ends_with(".fifo") {
            let misplaced = given.keys().filter(|key| is_only_for_fifo(key));
            problems.extend(misplaced.map(|key| format!("{key}: {ONLY_FIFO}")));
        }
        if let Some((target, receives)) = parsed.dead_letters {
            let found = arn(queues, &target).await;
            let found = found.with_context(|| format!("{DEAD_LETTER_QUEUE} {target}"))?;
            given.extend(redrive_policy(found.as_str().unwrap_or_default(), receives));
        }
        Ok(Self {
            attributes: given,
            problems,
        })
    }

    /// Runs an action with the attributes. If it rejects one, the error keeps its code and gets the parser's text.
    async fn send(
        &self,
        queues: &mut TenantQueues,
        action: &str,
        mut input: Value,
    ) -> anyhow::Result<()> {
        input["Attributes"] = json!(self.attributes);
        let Err(mut error) = queues.run(action, &input).await else {
            return Ok(());
        };
        if let Some(RefusedAction { code, message }) = error.downcast_mut()
            && code.starts_with("InvalidAttribute")
            && !self.problems.is_empty()
        {
            *message = self.problems.join("; ");
        }
        Err(error)
    }
}

/// `FifoQueue=false` is valid for a standard queue.
fn is_only_for_fifo(key: &str) -> bool {
    Attribute::from_name(key).is_some_and(|attribute| {
        let definition = attribute.definition();
        attribute != Attribute::FifoQueue
            && definition.is_settable(true)
            && !definition.is_settable(false)
    })
}

pub async fn create(
    args: &TenantArgs,
    queue: &str,
    arguments: Vec<(String, String)>,
) -> anyhow::Result<()> {
    let mut queues = TenantQueues::open(args).await?;
    let mut given = Given::resolve(&mut queues, queue, arguments).await?;
    if queue.ends_with(".fifo") {
        let is_fifo = given.attributes.entry("FifoQueue".to_owned());
        is_fifo.or_insert_with(|| "true".to_owned());
    }
    let input = json!({ "QueueName": queue });
    given.send(&mut queues, "CreateQueue", input).await?;
    drop(queues);
    show(args, queue, None).await
}

pub async fn set(
    args: &TenantArgs,
    queue: &str,
    mut arguments: Vec<(String, String)>,
) -> anyhow::Result<()> {
    let mut queues = TenantQueues::open(args).await?;
    let kept = kept_redrive_setting(&mut queues, queue, &arguments).await?;
    arguments.extend(kept);
    let given = Given::resolve(&mut queues, queue, arguments).await?;
    let warnings = loss_warnings(&mut queues, queue, &given.attributes).await;
    let input = json!({ "QueueUrl": queue });
    given.send(&mut queues, "SetQueueAttributes", input).await?;
    for warning in &warnings {
        note(warning);
    }
    Ok(())
}

/// If the arguments change only the dead-letter queue or only the count, the current value of the other, as an argument.
async fn kept_redrive_setting(
    queues: &mut TenantQueues,
    queue: &str,
    arguments: &[(String, String)],
) -> anyhow::Result<Option<(String, String)>> {
    let policy_name = Attribute::RedrivePolicy.as_str();
    let given = Strings::from_iter(arguments.iter().cloned());
    let target = given.get(DEAD_LETTER_QUEUE);
    let is_partial = target.is_some() != given.contains_key(MAX_RECEIVE_COUNT);
    if !is_partial || target.is_some_and(String::is_empty) || given.contains_key(policy_name) {
        return Ok(None);
    }
    let input = json!({ "QueueUrl": queue, "AttributeNames": [policy_name] });
    let current = queues.run("GetQueueAttributes", &input).await?;
    let Some(text) = current["Attributes"][policy_name].as_str() else {
        return Ok(None);
    };
    let policy = RedrivePolicy::parse(text).map_err(explain)?;
    let (key, value) = match target {
        Some(_) => (MAX_RECEIVE_COUNT, policy.max_receive_count().to_string()),
        None => (DEAD_LETTER_QUEUE, policy.target().name.as_str().to_owned()),
    };
    Ok(Some((key.to_owned(), value)))
}

/// A warning for each of these attributes that deletes messages; none if the caller may not read the current ones.
async fn loss_warnings(queues: &mut TenantQueues, queue: &str, wanted: &Strings) -> Vec<String> {
    let periods = [Attribute::MessageRetentionPeriod, Attribute::HistorySeconds];
    let names = periods.map(Attribute::as_str);
    if !names.iter().any(|name| wanted.contains_key(*name)) {
        return Vec::new();
    }
    let input = json!({ "QueueUrl": queue, "AttributeNames": ["All"] });
    let Ok(current) = queues.run("GetQueueAttributes", &input).await else {
        return Vec::new();
    };
    let warnings = names.into_iter().filter_map(|name| {
        let before: u32 = current["Attributes"][name].as_str()?.parse().ok()?;
        // An empty value turns the history off, and an invalid one fails the request.
        let after: u32 = wanted.get(name)?.parse().unwrap_or(0);
        (after < before).then(|| {
            format!("warning: lowering {name} from {before} s to {after} s deletes older messages")
        })
    });
    warnings.collect()
}
