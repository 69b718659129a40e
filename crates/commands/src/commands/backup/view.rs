//! Shows backups, and the progress and results of the commands on them.

use std::time::{Duration, Instant};

use hikyaku_admin_api::v1::time;
use hikyaku_backup::{Backup, LeftOut, Progress, Pruned, Restored};
use serde_json::{Value, json};

use crate::output::table::{Cell, Table};
use crate::output::{is_interactive, note, progress};
use crate::times::ms_to_second;

/// How often progress is shown on a terminal, and in a log.
const TERMINAL_INTERVAL: Duration = Duration::from_millis(250);
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Shows the progress of a command on standard error, until it is dropped.
pub fn progress() -> impl FnMut(Progress) {
    let interval = if is_interactive() {
        TERMINAL_INTERVAL
    } else {
        LOG_INTERVAL
    };
    let (mut line, mut shown_at) = (progress::Progress::new(), Instant::now());
    move |Progress {
              stage,
              done,
              total,
              bytes,
          }| {
        if shown_at.elapsed() >= interval {
            shown_at = Instant::now();
            let steps = (total > 0).then(|| format!(" {done}/{total}"));
            line.show(&format!(
                "{stage}{}, {} MiB",
                steps.unwrap_or_default(),
                bytes >> 20
            ));
        }
    }
}

pub fn warn(warnings: &[String]) {
    const SHOWN: usize = 50;
    warnings
        .iter()
        .take(SHOWN)
        .for_each(|it| note(&format!("warning: {it}")));
    if warnings.len() > SHOWN {
        note(&format!(
            "{} more warnings are in the JSON output",
            warnings.len() - SHOWN
        ));
    }
}

/// A table of backups, with the bytes that were written if one is new.
pub fn backups(all: &[Backup], written_bytes: Option<u64>) -> Table {
    let headings = [
        "ID", "STARTED", "CLUSTER", "TENANTS", "QUEUES", "TOPICS", "MESSAGES", "SIZE", "WRITTEN",
    ];
    let mut table = Table::new(&headings[..headings.len() - usize::from(written_bytes.is_none())]);
    for Backup { id, manifest } in all {
        let it = &manifest.contents;
        let texts = [
            id.clone(),
            ms_to_second(manifest.started_at_ms),
            manifest.cluster.clone(),
        ];
        let counts = [it.tenants, it.queues, it.topics, it.messages].map(|it| it.to_string());
        let sizes = [manifest.size()]
            .into_iter()
            .chain(written_bytes)
            .map(Cell::Bytes);
        table.row(texts.into_iter().chain(counts).map(Cell::from).chain(sizes));
    }
    table
}

pub fn json(Backup { id, manifest }: &Backup) -> Value {
    let mut value = json!(manifest.contents);
    value["id"] = json!(id);
    value["cluster"] = json!(manifest.cluster);
    value["format_level"] = json!(manifest.format_level);
    value["started_at"] = json!(time::format(manifest.started_at_ms));
    value["finished_at"] = json!(time::format(manifest.finished_at_ms));
    value["size_bytes"] = json!(manifest.size());
    value
}

pub fn restored(it: &Restored) -> Table {
    let mut table = Table::new(&[
        "BACKUP",
        "TENANTS",
        "QUEUES",
        "TOPICS",
        "SUBSCRIPTIONS",
        "MESSAGES",
        "HISTORY",
        "LEFT OUT",
    ]);
    let counts = [
        it.tenants,
        it.queues,
        it.topics,
        it.subscriptions,
        it.messages,
        it.history,
    ];
    table.row(
        [it.backup.clone()]
            .into_iter()
            .chain(counts.map(|it| it.to_string()))
            .chain([left_out(&it.left_out)]),
    );
    table
}

fn left_out(left_out: &LeftOut) -> String {
    let counts = [
        ("tenant", left_out.tenants.len()),
        ("access key", left_out.access_keys.len()),
        ("issuer", left_out.issuers.len()),
        ("IAM role", left_out.iam_roles.len()),
        ("queue", left_out.queues.len()),
        ("topic", left_out.topics.len()),
        ("event bus", left_out.event_buses.len()),
        ("schedule group", left_out.schedule_groups.len()),
        ("subscription", left_out.subscriptions.len()),
        ("message", left_out.messages as usize),
        ("corrupted object", left_out.objects.len()),
        ("unfinished restore", left_out.unfinished_restores.len()),
    ];
    let parts = counts.into_iter().filter_map(|(noun, count)| match count {
        0 => None,
        1 => Some(format!("1 {noun}")),
        _ if noun.ends_with('s') => Some(format!("{count} {noun}es")),
        _ => Some(format!("{count} {noun}s")),
    });
    let text = parts.reduce(|text, part| format!("{text}, {part}"));
    text.unwrap_or_else(|| "nothing".to_owned())
}

pub fn pruned(it: &Pruned) -> Table {
    let mut table = Table::new(&["DELETED", "KEPT", "FREED"]);
    table.row([
        it.deleted.len().to_string().into(),
        it.kept.to_string().into(),
        Cell::Bytes(it.freed_bytes),
    ]);
    table
}
