//! `hikyaku export`: writes the queues, topics, buses and schedules of a tenant as a file that `apply` reads.

use super::event_state::{all_buses, read_bus, read_schedule, visit_schedules};
use super::public_api::PublicApi;
use super::public_events::PublicEvents;
use super::state::{QueueState, Sqs, list_names, read_tags};
use super::topic_state::{UNLISTED_TOPICS, all_topics, read_topic};
use crate::commands::block_on;
use crate::connection::TenantArgs;
use crate::connection::endpoint::{Rejection, is_missing_queue};
use crate::connection::sqs::TenantQueues;
use crate::definitions::event_rules::is_recurring;
use crate::definitions::file_entry::{DEAD_LETTER_QUEUE, MAX_RECEIVE_COUNT, Strings, TAGS};
use crate::definitions::home::{Home, ORIGIN};
use crate::definitions::place::{Kind, Place, subject};
use crate::definitions::queue_file::KEEP_OTHER_TOPICS;
use crate::definitions::subscriber::{precedence, short_attributes, short_endpoint};
use crate::definitions::tree::Definition;
use crate::output::{escape, note};
use anyhow::{Context, ensure};
use clap::Args;
use hikyaku_admin_api::attribute_table::TARGET;
use hikyaku_admin_api::topics::TopicDescription;
use hikyaku_events::arn::DEFAULT_BUS;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use hikyaku_sqs::queue_name::QueueName;
use std::collections::BTreeSet;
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

/// All definitions, with their tags and the attributes that differ from the defaults.
pub async fn export(sqs: &mut impl Sqs) -> anyhow::Result<String> {
    let (mut tables, mut home) = (Vec::new(), None);
    let mut exported = BTreeSet::from([Place::bus(DEFAULT_BUS).table]);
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
        exported.insert(name);
    }
    let topics = all_topics(sqs).await?;
    if topics.is_none() && sqs.is_admin() {
        omit("any topics, because the server runs a release before 0.7.0");
    } else if topics.is_none() {
        omit(UNLISTED_TOPICS);
    }
    let topics = topics.unwrap_or_default();
    if !topics.is_empty() && !sqs.is_admin() {
        // SNS does not describe every subscription, and scripts from before 0.10.0 expect this file to prune only queues.
        tables.insert(0, format!("{} = true\n", key(KEEP_OTHER_TOPICS)));
    }
    let mut trees = Vec::new();
    for summary in topics {
        home = home.or_else(|| Home::of_arn(&summary.arn));
        match read_topic(sqs, &summary.name).await {
            Err(error) if error.is::<Rejection>() => omit(&format!("a topic: {error:#}")),
            topic => trees.extend(topic?.map(topic_tree)),
        }
    }
    trees.extend(event_trees(sqs).await?);
    let mut events = sqs.public_events().await?;
    if let Some(error) = events.unreadable.take() {
        return Err(error);
    }
    home = home.or(Home::parse(&events.home));
    exported.extend(trees.iter().map(|(place, _)| place.table.clone()));
    trees.extend(public_trees(events, exported));
    for (place, tree) in trees {
        // The default bus has a table only if it is used.
        let is_empty = tree.attributes.is_empty() && tree.children.is_empty();
        if !(is_empty && place.table == Place::bus(DEFAULT_BUS).table) {
            tables.extend(nested_tables(&key(&place.table), &tree, place.kind));
        }
    }
    let file = tables.join("\n");
    match home.filter(|home| !sqs.is_admin() && home.occurs_in(&file)) {
        Some(home) => Ok(format!("{} = \"{home}\"\n\n{file}", key(ORIGIN))),
        None => Ok(file),
    }
}

fn omit(what: &str) {
    note(&escape::line(&format!("warning: the export omits {what}")));
}

/// Warns if there is more than the default bus without rules. Finding the tags that exist would take a request for each rule and group.
fn warn_of_tags(tables: &[(Place, Definition)]) {
    if tables.len() > 1 || tables.iter().any(|(_, tree)| !tree.children.is_empty()) {
        omit(
            "any tags of buses, rules and schedule groups, and any group without a recurring schedule",
        );
    }
}

/// The buses and schedules from an endpoint that apply beside the `exported` tables. Warns of the rest.
fn public_trees(
    mut events: PublicEvents,
    mut exported: BTreeSet<String>,
) -> Vec<(Place, Definition)> {
    for what in events.unlisted.iter().chain(&events.omissions) {
        omit(what);
    }
    warn_of_tags(&events.tables);
    exported.extend(events.tables.iter().map(|(place, _)| place.table.clone()));
    events
        .tables
        .retain_mut(|(place, tree)| retain_deliverable(place, tree, &exported));
    events.tables
}

/// Removes what sends to a destination that is not exported, which `apply` would reject. Returns whether the root stays.
fn retain_deliverable(
    place: &Place,
    definition: &mut Definition,
    exported: &BTreeSet<String>,
) -> bool {
    let destinations = [TARGET, DEAD_LETTER_QUEUE].map(|key| definition.attributes.get(key));
    // Queues and topics of other accounts may allow the tenant, but their buses cannot.
    let is_foreign = |name: &str| name.starts_with("arn:") && !name.contains(":event-bus/");
    let is_missing = |name: &&String| !is_foreign(name) && !exported.contains(*name);
    if let Some(missing) = destinations.into_iter().flatten().find(is_missing) {
        omit(&format!(
            "{}: {} is not in the export",
            place.subject(),
            subject(missing)
        ));
        return false;
    }
    definition
        .children
        .retain(|name, child| retain_deliverable(&place.child(name), child, exported));
    true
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

fn topic_tree(mut topic: TopicDescription) -> (Place, Definition) {
    let mut tree = Definition::new(topic.attributes);
    tree.tags = Some(topic.tags);
    // URLs that differ only in their passwords share a table. `apply` compares it with the same one of them.
    topic.subscriptions.sort_by_key(precedence);
    for subscription in topic.subscriptions {
        let endpoint = short_endpoint(&topic.arn, &subscription.endpoint);
        let attributes = short_attributes(&topic.arn, &subscription.attributes);
        tree.children
            .entry(endpoint)
            .or_insert(Definition::new(attributes));
    }
    (Place::topic(&topic.name), tree)
}

/// The buses and the recurring schedules, from an admin port.
async fn event_trees(sqs: &mut impl Sqs) -> anyhow::Result<Vec<(Place, Definition)>> {
    let (mut trees, mut schedules) = (Vec::new(), Vec::new());
    let Some(existing) = all_buses(sqs).await? else {
        return Ok(trees);
    };
    for name in existing.buses.into_iter().map(|bus| bus.name) {
        trees.extend(
            read_bus(sqs, &name)
                .await?
                .map(|bus| (Place::bus(&name), bus)),
        );
    }
    let mut omitted = 0_u64;
    visit_schedules(sqs, "", |schedule| match is_recurring(&schedule) {
        true => schedules.push(schedule.name),
        false => omitted += 1,
    })
    .await?;
    if omitted > 0 {
        omit(&format!(
            "one-time and ended schedules ({omitted}); `hikyaku backup` saves them"
        ));
    }
    for name in schedules {
        let schedule = read_schedule(sqs, &name).await?;
        trees.extend(schedule.map(|schedule| (Place::schedule(&name), schedule)));
    }
    warn_of_tags(&trees);
    Ok(trees)
}

fn nested_tables(header: &str, tree: &Definition, kind: Kind) -> Vec<String> {
    let line = |(name, value): (&String, &String)| format!("{} = {}\n", key(name), scalar(value));
    let attributes: String = tree.attributes.iter().map(line).collect();
    let tags = tree.tags.as_ref().map(tag_lines).unwrap_or_default();
    let mut tables = vec![format!("[{header}]\n{attributes}{tags}")];
    if let Some((children, kind)) = kind.children() {
        for (name, child) in &tree.children {
            tables.extend(nested_tables(
                &format!("{header}.{children}.{}", key(name)),
                child,
                kind,
            ));
        }
    }
    tables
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
