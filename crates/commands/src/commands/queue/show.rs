//! `hikyaku queue show`.

use super::{consumption, groups, replay};
use crate::connection::TenantArgs;
use crate::connection::sqs::TenantQueues;
use crate::output::note;
use crate::output::table::Table;
use hikyaku_admin_api::Handover;
use hikyaku_admin_api::replays::ReplayDescription;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use serde_json::{Value, json};

pub async fn show(args: &TenantArgs, queue: &str, groups: Option<u8>) -> anyhow::Result<()> {
    let mut queues = TenantQueues::open(args).await?;
    let input = json!({ "QueueUrl": queue, "AttributeNames": ["All"] });
    let mut answer = queues.run("GetQueueAttributes", &input).await?;
    let attributes = answer["Attributes"].take();
    let input = json!({ "QueueUrl": queue });
    let answer = queues.run("ListQueueTags", &input).await?;
    let tags = answer.get("Tags").cloned().unwrap_or_else(|| json!({}));
    let mut table = Table::new(&["ATTRIBUTE", "VALUE"]).about(queue);
    for (name, value) in attributes.as_object().into_iter().flatten() {
        table.row([name.as_str(), value.as_str().unwrap_or_default()]);
    }
    for (name, value) in tags.as_object().into_iter().flatten() {
        table.row([&*format!("tag {name}"), value.as_str().unwrap_or_default()]);
    }
    let stats = queues.stats(queue).await?.unwrap_or_default();
    if let Some(encrypted) = stats.encrypted {
        let shown = match (encrypted, stats.may_have_plaintext) {
            (false, _) => "no",
            (true, Some(false)) => "yes",
            (true, _) => "only messages sent since encryption was enabled",
        };
        table.row(["encrypted", shown]);
    }
    if let Some(percent) = stats.limit_used_percent {
        table.row(["limit", &*format!("{percent} % used")]);
    }
    if stats.paused == Some(true) {
        table.row(["paused", "yes"]);
    }
    if let Some(backup) = &stats.restoring_from {
        table.row(["restoring from", backup.as_str()]);
    }
    for group in stats.paused_message_groups.iter().flatten() {
        table.row(["paused group", group.as_str()]);
    }
    if let Some(partitions) = stats.partitions {
        table.row(["partitions in use", &*partitions.to_string()]);
    }
    for handover in stats.handovers.iter().flatten() {
        let Handover {
            from_partitions,
            to_partitions,
            waits_for,
            ..
        } = handover;
        let change = format!("from {from_partitions} to {to_partitions}, waiting for {waits_for}");
        table.row(["changing partitions", &*change]);
    }
    if let Some(reason) = &stats.keeps_width {
        table.row(["keeps its width", reason.as_str()]);
    }
    let history = read_history(&mut queues, queue, &attributes).await;
    if let Some(history) = &history {
        replay::add_rows(&mut table, history);
    }
    let held = groups::held(&attributes, &stats);
    if let Some(held) = held {
        table.row(["held messages", &*held.to_string()]);
    }
    let largest = groups::read(&mut queues, queue, groups, held).await?;
    if let Some(largest) = &largest {
        groups::add_rows(&mut table, largest);
    }
    let consumption = consumption::read(&mut queues, queue).await;
    if let Some(consumption) = &consumption {
        consumption::add_rows(&mut table, consumption);
    }
    let json = || {
        let mut all = json!({
            "Attributes": attributes,
            "Tags": tags,
            "Encrypted": stats.encrypted,
            "MayHavePlaintext": stats.may_have_plaintext,
            "Paused": stats.paused,
            "PausedMessageGroups": stats.paused_message_groups,
        });
        if let Some(percent) = stats.limit_used_percent {
            all["LimitUsedPercent"] = json!(percent);
        }
        if let Some(backup) = &stats.restoring_from {
            all["RestoringFrom"] = json!(backup);
        }
        if let Some(partitions) = stats.partitions {
            all["Partitions"] = json!(partitions);
        }
        if let Some(handovers) = &stats.handovers {
            all["Handovers"] = json!(handovers);
        }
        if let Some(reason) = &stats.keeps_width {
            all["KeepsWidth"] = json!(reason);
        }
        if let Some(history) = &history {
            all["HistoryStartMs"] = json!(history.history_start_ms);
            all["Replay"] = json!(history.replay);
        }
        if let Some(consumption) = &consumption {
            all["Consumption"] = json!(consumption);
        }
        if let Some(held) = held {
            all["Held"] = json!(held);
        }
        if let Some(largest) = &largest {
            all["QueueHeldBy"] = json!(largest.queue_held_by);
            all["LargestGroups"] = json!(largest.groups);
        }
        all
    };
    args.connection.output.print(&table, json)
}

/// The history of a queue that has one. Only the admin port reports it, and only while the queue's partitions are available.
async fn read_history(
    queues: &mut TenantQueues,
    queue: &str,
    attributes: &Value,
) -> Option<ReplayDescription> {
    attributes.get(Attribute::HistorySeconds.as_str())?;
    if matches!(queues, TenantQueues::Endpoint(_)) {
        return None;
    }
    let described = replay::describe(queues, queue).await;
    let warn = |error: &_| note(&format!("warning: cannot read the history: {error}"));
    described.inspect_err(warn).ok()
}
