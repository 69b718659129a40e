//! Describes the operations that prove a violation.

use crate::history::{Action, Operation, Outcome};

/// One line for an operation. Of a batch it shows the entries that `violation` mentions, or else all.
pub fn describe(operation: &Operation, violation: &str) -> String {
    let (action, entries) = match &operation.action {
        Action::Send { entries } | Action::Publish { entries, .. } => {
            let entries = entries.iter().map(|entry| {
                let label = &entry.content.label;
                let Outcome::Ok(sent) = &entry.outcome else {
                    return (
                        label.clone(),
                        format!("{label} {}", outcome(&entry.outcome)),
                    );
                };
                let sequence = sequence(sent.sequence);
                (
                    sent.message_id.clone(),
                    format!("{label} acknowledged as {}{sequence}", sent.message_id),
                )
            });
            match operation.action {
                Action::Publish { .. } => ("PublishBatch", entries.collect()),
                _ => ("SendMessageBatch", entries.collect()),
            }
        }
        Action::Receive(receive) => {
            let deliveries = receive.outcome.ok().into_iter().flatten().map(|it| {
                let (id, label, count) = (&it.message_id, &it.content.label, it.receive_count);
                (
                    id.clone(),
                    format!(
                        "{label} delivered as {id}{}, receive count {count}",
                        sequence(it.sequence)
                    ),
                )
            });
            ("ReceiveMessage", deliveries.collect())
        }
        Action::Delete { entries } => {
            let entries = entries.iter().map(|it| {
                (
                    it.message_id.clone(),
                    format!("{} {}", it.message_id, outcome(&it.outcome)),
                )
            });
            ("DeleteMessageBatch", entries.collect())
        }
        Action::ChangeVisibility { entries } => {
            let entries = entries.iter().map(|it| {
                let (id, timeout) = (&it.message_id, it.visibility_timeout_ms);
                (
                    id.clone(),
                    format!("{id} to {timeout} ms {}", outcome(&it.outcome)),
                )
            });
            ("ChangeMessageVisibility", entries.collect())
        }
        other => ("other", vec![(String::new(), format!("{other:?}"))]),
    };
    let is_mentioned = |(id, _): &&(String, String)| violation.contains(id.as_str());
    let shows_all = !entries.iter().any(|it| is_mentioned(&it));
    let shown = entries.iter().filter(|it| shows_all || is_mentioned(it));
    let shown: Vec<&str> = shown.map(|(_, text)| text.as_str()).collect();
    let seconds = |us: u64| us as f64 / 1e6;
    format!(
        "{:.3}-{:.3} s, {}, {}, {action}: {}",
        seconds(operation.invoked_us),
        seconds(operation.returned_us),
        operation.tenant,
        operation.queue,
        shown.join("; ")
    )
}

fn outcome<T>(outcome: &Outcome<T>) -> &'static str {
    match outcome {
        Outcome::Ok(_) => "acknowledged",
        Outcome::Fail => "rejected",
        Outcome::Info => "with unknown outcome",
    }
}

fn sequence(number: Option<u128>) -> String {
    number.map_or_else(String::new, |it| format!(", sequence number {it}"))
}
