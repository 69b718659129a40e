//! The part of `hikyaku queue show` about caps, rates and the largest message groups.

use crate::connection::sqs::TenantQueues;
use crate::output::note;
use crate::output::table::Table;
use hikyaku_admin_api::QueueStats;
use hikyaku_admin_api::operations::{LargestGroups, ListLargestGroups};
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use serde_json::Value;

/// The groups that are shown without `--groups`.
const DEFAULT_GROUPS: u8 = 10;

const LIMITS: [Attribute; 4] = [
    Attribute::MaxInFlight,
    Attribute::MaxInFlightPerGroup,
    Attribute::Rate,
    Attribute::RatePerGroup,
];

/// The held messages of a queue that has a cap or rate. Only the admin port reports them.
pub fn held(attributes: &Value, stats: &QueueStats) -> Option<u64> {
    let is_set = |limit: Attribute| attributes.get(limit.as_str()).is_some();
    stats.held.filter(|_| LIMITS.into_iter().any(is_set))
}

/// The `wanted` largest groups. By default they are read only while messages are held, and a failure is only a warning,
/// because not every role that may show a queue may read them.
pub async fn read(
    queues: &mut TenantQueues,
    queue: &str,
    wanted: Option<u8>,
    held: Option<u64>,
) -> anyhow::Result<Option<LargestGroups>> {
    let max = match (wanted, held) {
        (Some(0), _) | (None, None | Some(0)) => return Ok(None),
        (Some(max), _) => max,
        (None, Some(_)) => DEFAULT_GROUPS,
    };
    let request = ListLargestGroups {
        queue_url: queue.to_owned(),
    };
    match queues.operate(&request).await {
        Ok(mut largest) => {
            largest.groups.truncate(max.into());
            Ok(Some(largest))
        }
        Err(error) if wanted.is_some() => Err(error),
        Err(error) => {
            note(&format!("warning: cannot list the message groups: {error}"));
            Ok(None)
        }
    }
}

pub fn add_rows(table: &mut Table, largest: &LargestGroups) {
    if let Some(limit) = &largest.queue_held_by {
        table.row(["queue held by", limit.as_str()]);
    }
    for group in &largest.groups {
        let cause = match (group.paused, &group.held_by) {
            (true, _) => ", paused".to_owned(),
            (false, Some(limit)) => format!(", held by {limit}"),
            (false, None) => String::new(),
        };
        let (waiting, in_flight) = (group.waiting, group.in_flight);
        table.row([
            format!("group {}", group.message_group_id),
            format!("{waiting} waiting, {in_flight} in flight{cause}"),
        ]);
    }
}
