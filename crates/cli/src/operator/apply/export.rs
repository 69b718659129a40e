//! `hikyaku export`: writes the queues of a tenant as a file that `apply` reads.

use super::state::{QueueState, Sqs, list_names, read_tags};
use crate::operator::endpoint::is_missing_queue;
use crate::operator::escape;
use crate::operator::queue_file::{DEAD_LETTER_QUEUE, MAX_RECEIVE_COUNT, TAGS};
use crate::operator::sqs::TenantQueues;
use crate::operator::{TenantArgs, block_on};
use anyhow::{Context, ensure};
use clap::Args;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use hikyaku_sqs::queue_name::QueueName;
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
            let file = export(&mut TenantQueues::open(&self.args).await?).await?;
            stdout()
                .write_all(file.as_bytes())
                .context("cannot write the export")
        })
    }
}

/// All queues, with their tags and the attributes that differ from the defaults.
pub async fn export(sqs: &mut impl Sqs) -> anyhow::Result<String> {
    let mut tables = Vec::new();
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
        tables.push(table(&parsed, &queue));
    }
    Ok(tables.join("\n"))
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
    for (tag, value) in &queue.tags {
        lines.push(format!("{TAGS}.{} = {}", key(tag), string(value)));
    }
    lines.join("\n") + "\n"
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
