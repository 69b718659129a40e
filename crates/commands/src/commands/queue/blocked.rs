//! `hikyaku queue blocked`: the message groups of a FIFO queue that deliver nothing.

use crate::connection::TenantArgs;
use crate::connection::sqs::TenantQueues;
use crate::output::note;
use crate::output::table::{Cell, Table};
use clap::Args;
use hikyaku_admin_api::operations::{BlockedGroup, ListBlockedGroups};
use serde_json::json;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::time::{Duration, UNIX_EPOCH};

/// The longest user agent in a table, in characters.
const USER_AGENT_WIDTH: usize = 30;

#[derive(Debug, Args)]
pub struct Blocked {
    /// The name of the FIFO queue.
    queue: String,

    /// The maximum number of groups to list.
    #[arg(long, value_name = "GROUPS", default_value = "1000")]
    max: NonZeroUsize,

    /// Continue a truncated listing from the position it printed.
    #[arg(long, value_name = "POSITION")]
    from: Option<String>,
}

impl Blocked {
    pub async fn run(self, args: &TenantArgs) -> anyhow::Result<()> {
        let mut queues = TenantQueues::open(args).await?;
        let mut request = ListBlockedGroups {
            queue_url: self.queue,
            max_results: Some(self.max),
            position: self.from,
        };
        let (mut groups, mut seen) = (Vec::new(), BTreeSet::new());
        loop {
            let page = queues.operate(&request).await?;
            let unseen = |it: &BlockedGroup| seen.insert(it.message_group_id.clone());
            groups.extend(page.groups.into_iter().filter(unseen));
            request.max_results = NonZeroUsize::new(self.max.get().saturating_sub(groups.len()));
            request.position = page.position;
            if request.max_results.is_none() || request.position.is_none() {
                break;
            }
        }
        args.connection
            .output
            .print(&table(&groups), || json!(groups))?;
        if let Some(position) = request.position {
            note(&format!(
                "more groups may be blocked; continue with --from {position}"
            ));
        }
        Ok(())
    }
}

fn table(groups: &[BlockedGroup]) -> Table {
    let columns = [
        "GROUP",
        "CAUSE",
        "WAITING",
        "MESSAGE",
        "RECEIVED",
        "AGE",
        "VISIBLE IN",
        "CONSUMER",
        "USER AGENT",
    ];
    let mut table = Table::new(&columns).cut("USER AGENT", USER_AGENT_WIDTH);
    groups.iter().for_each(|group| table.row(row(group)));
    table
}

fn row(group: &BlockedGroup) -> [Cell; 9] {
    let oldest = group.oldest_message.as_ref();
    let in_flight = oldest.filter(|it| it.in_flight);
    let in_backoff = oldest.filter(|it| !it.in_flight && !group.paused);
    let cause = match (group.paused, in_flight) {
        (true, Some(_)) => "paused, in flight",
        (true, None) => "paused",
        (false, _) if in_backoff.is_some() => "backoff",
        (false, _) => "in flight",
    };
    let sent_at = oldest.map(|it| UNIX_EPOCH + Duration::from_millis(it.sent_timestamp));
    let age = sent_at.map(|it| it.elapsed().unwrap_or_default());
    let hidden = in_flight.or(in_backoff);
    let visible_in = hidden.map(|it| Duration::from_secs(it.visible_in_seconds));
    let consumer = in_flight.and_then(|it| it.consumer.as_ref());
    let client = match consumer {
        Some(it) => format!("{} {}", it.address, it.access_key_id),
        None if in_flight.is_some() => "unknown".to_owned(),
        None => String::new(),
    };
    let seconds =
        |time: Option<Duration>| time.map_or("".into(), |it| Cell::Seconds(it.as_secs_f64()));
    [
        group.message_group_id.as_str().into(),
        cause.into(),
        group.waiting.to_string().into(),
        oldest.map_or("unknown", |it| &it.message_id).into(),
        oldest
            .map_or_else(String::new, |it| it.receive_count.to_string())
            .into(),
        seconds(age),
        seconds(visible_in),
        client.trim_end().into(),
        consumer.map_or("", |it| &it.user_agent).into(),
    ]
}

#[cfg(test)]
mod tests {
    use super::table;
    use serde_json::json;

    #[test]
    fn a_consumer_or_message_that_the_leader_cannot_name_is_unknown() {
        let group = json!({ "MessageGroupId": "a", "Paused": false, "InFlight": 1, "Waiting": 2 });
        let mut after_failover = group.clone();
        after_failover["OldestMessage"] = json!({
            "MessageId": "id", "InFlight": true, "SentTimestamp": 0, "ReceiveCount": 3, "VisibleInSeconds": 7,
        });
        let groups = [after_failover, group].map(|it| serde_json::from_value(it).unwrap());
        let columns = ["cause", "message", "visible_in", "consumer"].map(str::to_owned);
        let csv = table(&groups).select(&columns).unwrap().csv(false).unwrap();
        assert_eq!(csv, "in flight,id,7,unknown\nin flight,unknown,,\n");
    }
}
