//! `hikyaku export`: writes the queues, topics, buses and schedules of a tenant as a file that `apply` reads.

use super::event_state::{all_buses, read_bus, read_schedule, visit_schedules};
use super::public_api::PublicApi;
use super::state::{QueueState, Sqs, list_names, read_tags};
use super::topic_state::{all_topics, read_topic};
use crate::commands::block_on;
use crate::connection::TenantArgs;
use crate::connection::endpoint::{SnsRejection, is_missing_queue};
use crate::connection::sqs::TenantQueues;
use crate::definitions::event_file::{
    BUS_LEVELS, BUS_PREFIX, Definition, Level, SCHEDULE_LEVELS, SCHEDULE_PREFIX,
};
use crate::definitions::event_rules::is_recurring;
use crate::definitions::file_entry::{DEAD_LETTER_QUEUE, MAX_RECEIVE_COUNT, Strings, TAGS};
use crate::definitions::home::{Home, ORIGIN};
use crate::definitions::queue_file::KEEP_OTHER_TOPICS;
use crate::definitions::subscriber::{precedence, short_attributes, short_endpoint};
use crate::definitions::topic_file::{SUBSCRIPTIONS, table_name};
use crate::output::{escape, note};
use anyhow::{Context, ensure};
use clap::Args;
use hikyaku_admin_api::topics::TopicDescription;
use hikyaku_events::arn::DEFAULT_BUS;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use hikyaku_sqs::queue_name::QueueName;
use std::collections::BTreeMap;
use std::io::{Write, stdout};

#[derive(Debug, Args)]
pub struct Export {
    #[command(flatten)]
    args: TenantArgs,
}

impl Export {
    pub fn run(self) -> anyhow::Result<()> {
        ensure!(
            self.args.connection.output.is_text(),
            "export always writes TOML: omit --output"
        );
        block_on(async {
            // Written only when complete: `apply --delete-others` would delete the queues missing from a partial file.
            let file = match TenantQueues::open(&self.args).await? {
                TenantQueues::Endpoint(endpoint) => export(&mut PublicApi::new(endpoint)).await?,
                mut admin @ TenantQueues::Operator { .. } => export(&mut admin).await?,
            };
            stdout()
                .write_all(file.as_bytes())
                .context("cannot write the export")
        })
    }
}

/// All queues and topics, with their tags and the attributes that differ from the defaults.
pub async fn export(sqs: &mut impl Sqs) -> anyhow::Result<String> {
    let (mut tables, mut home) = (Vec::new(), None);
    for name in list_names(sqs).await? {
        let parsed = QueueName::parse(&name).with_context(|| format!("queue {name:?}"))?;
        // A queue may be deleted during the export.
        let Some(mut queue) = QueueState::read(sqs, &name).await? else {
            continue;
        };
        queue.tags = match read_tags(sqs, &name).await {
            Err(error) if is_missing_queue(&error) => continue,
            tags => tags?,
        };
        home = home.or_else(|| Home::of_arn(queue.value(Attribute::QueueArn)));
        tables.push(table(&parsed, &queue));
    }
    let topics = all_topics(sqs).await?;
    if topics.is_none() {
        let cause = match sqs.is_admin() {
            true => "the server runs a release before 0.7.0",
            false => "the endpoint has no SNS or denies ListTopics",
        };
        note(&format!(
            "warning: the export omits any topics, because {cause}"
        ));
    }
    let topics = topics.unwrap_or_default();
    if !topics.is_empty() && !sqs.is_admin() {
        // SNS does not describe every subscription, and scripts from before 0.10.0 expect this file to prune only queues.
        tables.insert(0, format!("{} = true\n", key(KEEP_OTHER_TOPICS)));
    }
    for summary in topics {
        home = home.or_else(|| Home::of_arn(&summary.arn));
        match read_topic(sqs, &summary.name).await {
            Err(error) if error.is::<SnsRejection>() => {
                note(&format!("warning: the export omits a topic: {error:#}"));
            }
            topic => tables.extend(topic?.iter().flat_map(topic_tables)),
        }
    }
    tables.extend(event_tables(sqs).await?);
    let file = tables.join("\n");
    match home.filter(|home| !sqs.is_admin() && home.occurs_in(&file)) {
        Some(home) => Ok(format!("{} = \"{home}\"\n\n{file}", key(ORIGIN))),
        None => Ok(file),
    }
}

fn table(name: &QueueName, queue: &QueueState) -> String {
    let mut lines = vec![format!("[{}]", key(name.as_str()))];
    for (attribute, _) in queue.non_default(name) {
        // The short form has no region or account, so it also applies to another cluster.
        if attribute == Attribute::RedrivePolicy
            && let Some((target, receives)) = queue.dead_letters()
        {
            lines.push(format!("{DEAD_LETTER_QUEUE} = {}", string(&target)));
            lines.push(format!("{MAX_RECEIVE_COUNT} = {receives}"));
        } else {
            lines.push(format!(
                "{} = {}",
                key(attribute.as_str()),
                scalar(queue.value(attribute))
            ));
        }
    }
    lines.join("\n") + "\n" + &tag_lines(&queue.tags)
}

/// The table of a topic, and one for each of its endpoints.
fn topic_tables(topic: &TopicDescription) -> Vec<String> {
    let header = key(&table_name(&topic.name));
    let mut endpoints = BTreeMap::new();
    // URLs that differ only in their passwords share a table. `apply` compares it with the same one of them.
    let mut subscriptions: Vec<_> = topic.subscriptions.iter().collect();
    subscriptions.sort_by_key(|it| precedence(it));
    for subscription in subscriptions {
        let endpoint = short_endpoint(&topic.arn, &subscription.endpoint);
        endpoints
            .entry(endpoint)
            .or_insert(&subscription.attributes);
    }
    let (attributes, tags) = (attribute_lines(&topic.attributes), tag_lines(&topic.tags));
    let mut tables = vec![format!("[{header}]\n{attributes}{tags}")];
    for (endpoint, attributes) in endpoints {
        let attributes = attribute_lines(&short_attributes(&topic.arn, attributes));
        tables.push(format!(
            "[{header}.{SUBSCRIPTIONS}.{}]\n{attributes}",
            key(&endpoint)
        ));
    }
    tables
}

/// The tables of the buses and of the recurring schedules. The default bus has one only if it is used.
async fn event_tables(sqs: &mut impl Sqs) -> anyhow::Result<Vec<String>> {
    let (mut tables, mut schedules) = (Vec::new(), Vec::new());
    let Some(existing) = all_buses(sqs).await? else {
        return Ok(tables);
    };
    for name in existing.buses.into_iter().map(|bus| bus.name) {
        if let Some(bus) = read_bus(sqs, &name).await?
            && !(name == DEFAULT_BUS && bus.attributes.is_empty() && bus.children.is_empty())
        {
            tables.extend(nested_tables(
                &key(&format!("{BUS_PREFIX}{name}")),
                &bus,
                BUS_LEVELS,
            ));
        }
    }
    visit_schedules(sqs, "", |schedule| {
        schedules.extend(is_recurring(&schedule).then_some(schedule.name));
    })
    .await?;
    for name in schedules {
        if let Some(schedule) = read_schedule(sqs, &name).await? {
            tables.extend(nested_tables(
                &key(&format!("{SCHEDULE_PREFIX}{name}")),
                &schedule,
                SCHEDULE_LEVELS,
            ));
        }
    }
    Ok(tables)
}

fn nested_tables(header: &str, definition: &Definition, levels: &[Level]) -> Vec<String> {
    let mut tables = vec![format!(
        "[{header}]\n{}",
        attribute_lines(&definition.attributes)
    )];
    if let [(_, Some(children_key)), below @ ..] = levels {
        for (name, child) in &definition.children {
            tables.extend(nested_tables(
                &format!("{header}.{children_key}.{}", key(name)),
                child,
                below,
            ));
        }
    }
    tables
}

fn attribute_lines(attributes: &Strings) -> String {
    let line = |(name, value): (&String, &String)| format!("{} = {}\n", key(name), scalar(value));
    attributes.iter().map(line).collect()
}

fn tag_lines(tags: &Strings) -> String {
    let line =
        |(tag, value): (&String, &String)| format!("{TAGS}.{} = {}\n", key(tag), string(value));
    tags.iter().map(line).collect()
}

fn key(name: &str) -> String {
    let is_bare = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    match !name.is_empty() && name.bytes().all(is_bare) {
        true => name.to_owned(),
        false => string(name),
    }
}

fn scalar(value: &str) -> String {
    let is_integer = value.parse::<u32>().is_ok_and(|it| it.to_string() == value);
    match is_integer || matches!(value, "true" | "false") {
        true => value.to_owned(),
        false => string(value),
    }
}

/// A TOML string that is safe on a terminal. The `toml` crate leaves C1 and bidirectional controls unescaped.
fn string(value: &str) -> String {
    let is_printable = |text: &str| escape::line(text) == text;
    if value.contains('"') && !value.contains('\'') && is_printable(value) {
        return format!("'{value}'");
    }
    let escape = |character: char| match character {
        '"' | '\\' | '\n' | '\r' | '\t' => character.escape_default().to_string(),
        _ if is_printable(&character.to_string()) => character.to_string(),
        _ => format!("\\U{:08X}", u32::from(character)),
    };
    format!("\"{}\"", value.chars().map(escape).collect::<String>())
}
