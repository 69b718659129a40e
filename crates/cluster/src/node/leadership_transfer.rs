//! Transfers the leadership of all groups before a node stops.
//!
//! The successor is the voter whose node was restarted last: when nodes are restarted one after another, that
//! one will not be restarted again, so leadership moves only once. If it lacks more than a moment's entries,
//! it gets some seconds to catch up while this node goes on leading. After that, a voter that has caught up
//! is taken. Nodes with a full or stalled disk come last. This is tried again until the time is over, or no majority is left
//! to elect a successor. The groups that are left elect a leader a second or two after this node has stopped.

use std::time::Duration;

use futures_util::future::OptionFuture;
use hikyaku_metadata::GroupKey;
use hikyaku_raft::{Group, Machine};
use tokio::time::{Instant, timeout_at};

use crate::metadata::cluster_view::ClusterView;
use crate::node::Node;
use crate::router::leader_table::CUT_OFF_AFTER;

/// How long a stop waits for the entries that record a jump of the clocks. The majority may be gone already.
const HELD_TIME_LIMIT: Duration = Duration::from_secs(1);

/// How long a successor may take before another attempt.
const SUCCESSOR_LIMIT: Duration = Duration::from_millis(500);

/// The pause when a group has no suitable successor.
const PAUSE: Duration = Duration::from_millis(50);

/// How long to wait for the preferred successor to catch up. Never more than half of the time that there is.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(5);

/// The result of a transfer of all leaderships.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransferReport {
    /// How many groups have another leader now, or are about to.
    pub handed_over: usize,
    /// How many groups have no other voter. They wait for this node.
    pub alone: usize,
    /// The groups that no other node has taken over in time.
    pub left: Vec<GroupKey>,
}

/// The result for one group.
enum Outcome {
    NotLed,
    Transferred,
    Alone,
    Left,
}

impl Node {
    /// Logs a jump of the clocks that idle groups have not recorded yet. The next start would count it as an outage.
    async fn log_held_times(&self, limit: Duration) {
        let partitions = self.partitions();
        let mut entries = Vec::with_capacity(partitions.len());
        for partition in &partitions {
            entries.push(partition.log_held_time(self.entropy()));
        }
        let entries = futures_util::future::join_all(entries);
        let logged = futures_util::future::join(entries, self.control().log_held_time());
        if tokio::time::timeout(limit, logged).await.is_err() {
            tracing::debug!("timed out logging a jump of the clocks");
        }
    }

    /// Transfers the leadership of all groups that this node leads, until none is left or `limit` is over.
    /// Other nodes may give leadership back afterwards, so the node should stop at once.
    pub async fn transfer_leadership(&self, limit: Duration) -> TransferReport {
        let deadline = Instant::now() + limit;
        Box::pin(self.log_held_times(HELD_TIME_LIMIT.min(limit / 2))).await;
        let view = self.view();
        let metadata = self.control().route().replica().map(|group| async move {
            let outcome = transfer_leadership(&group, view, deadline).await;
            (GroupKey::Metadata, outcome)
        });
        let partitions = self.partitions();
        let transfers = partitions.iter().map(|partition| async move {
            let outcome = transfer_leadership(partition.group(), view, deadline).await;
            (GroupKey::Partition(partition.partition()), outcome)
        });
        let (metadata, partitions) = tokio::join!(
            OptionFuture::from(metadata),
            futures_util::future::join_all(transfers)
        );
        let mut report = TransferReport::default();
        for (group, outcome) in metadata.into_iter().chain(partitions) {
            match outcome {
                Outcome::NotLed => {}
                Outcome::Transferred => report.handed_over += 1,
                Outcome::Alone => report.alone += 1,
                Outcome::Left => report.left.push(group),
            }
        }
        report.left.sort();
        report
    }
}

async fn transfer_leadership<M: Machine>(
    group: &Group<M>,
    view: &ClusterView,
    deadline: Instant,
) -> Outcome {
    let mut leadership = group.watch_leadership();
    if !leadership.borrow().serving {
        return Outcome::NotLed;
    }
    if group.voters().len() <= 1 {
        return Outcome::Alone;
    }
    let now = Instant::now();
    let catch_up_until = now + CATCH_UP_LIMIT.min((deadline - now) / 2);
    loop {
        if group.is_cut_off(CUT_OFF_AFTER) {
            return Outcome::Left;
        }
        let now = Instant::now();
        let preference = |node| {
            (
                !view.conditions.has_stalled_disk(node),
                view.peers.has_space(node),
                view.peers.reached(node),
            )
        };
        let successor = group.best_successor(now < catch_up_until, preference);
        if let Some(successor) = successor {
            // An error means that this node no longer leads the group, which the check below finds.
            drop(group.transfer_leader(successor).await);
        }
        let wait = if successor.is_some() {
            SUCCESSOR_LIMIT
        } else {
            PAUSE
        };
        let attempt = (now + wait).min(deadline);
        let gone = leadership.wait_for(|now| !now.serving);
        match timeout_at(attempt, gone).await {
            // An error means that the group is closed here, and no longer led.
            Ok(_) => return Outcome::Transferred,
            Err(_) if Instant::now() >= deadline => return Outcome::Left,
            Err(_) => {}
        }
    }
}
