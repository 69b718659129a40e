//! Shrinks a group of two voters to one when the other replica is permanently lost.
//!
//! Every group that grows from one voter passes through two, where it cannot commit the removal of a corrupted
//! replica. But each of two voters is in every quorum: it has all committed entries, and nothing is committed without
//! it. So it can become the only voter without loss. An unreachable replica is never removed this way.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use crate::group::GroupCore;
use crate::group::directory::Directory;
use crate::members::view::View;
use crate::old_copy::progress::Progress;
use crate::recovery::Survivor;
use crate::transport::peers::Peers;

/// How often groups are checked, and how long one must have been without a quorum.
const INTERVAL: Duration = Duration::from_secs(3);

/// How long a node may take to list its replicas.
const RESPONSE_LIMIT: Duration = Duration::from_secs(2);

/// A group that cannot commit without its second voter.
struct Blocked {
    core: Arc<GroupCore>,
    view: View,
    other: u64,
}

/// Runs until it is aborted.
pub async fn run(directory: Directory, peers: Peers) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let groups = directory.all().into_iter();
        let blocked: Vec<Blocked> = groups.filter_map(Blocked::of).collect();
        if blocked.is_empty() {
            continue;
        }
        // All nodes must respond: if this volume is an image, the group may have moved to any of them.
        let nodes = peers.nodes();
        let calls = nodes.iter().map(|it| peers.survivors(*it, RESPONSE_LIMIT));
        let responses: Result<Vec<_>, _> = join_all(calls).await.into_iter().collect();
        let Ok(survivors) = responses.map(|it| it.concat()) else {
            continue;
        };
        let alone = blocked.iter().filter(|it| it.is_alone(&nodes, &survivors));
        join_all(alone.map(Blocked::shrink)).await;
    }
}

impl Blocked {
    fn of(core: Arc<GroupCore>) -> Option<Self> {
        let view = core.view();
        let mut others = view.sets.iter().flatten().filter(|it| **it != core.replica);
        let other = *others.next()?;
        let is_in_every_quorum = others.all(|it| *it == other)
            && view.sets.iter().all(|set| set.contains(&core.replica));
        let has_quorum = if view.leads {
            !core.is_cut_off(INTERVAL)
        } else {
            core.leader_contact.is_within(INTERVAL)
        };
        // Before the first election, the other replica may not have been created yet.
        let had_leader = core.log.state().last.is_some_and(|last| last.index > 0);
        (is_in_every_quorum && had_leader && !has_quorum).then_some(Self { core, view, other })
    }

    /// Whether the other voter is lost and the local replica is intact, given all replicas on `nodes`.
    fn is_alone(&self, nodes: &[u64], survivors: &[Survivor]) -> bool {
        let Self { core, view, other } = self;
        let last = core.log.state().last.map(|id| (id.leader.term, id.index));
        let forbids = |replica: &Survivor| {
            if replica.has_failed {
                // It never runs again, but it may have committed entries that a forced recovery can still save.
                return replica.has_moved_on_from(last, &view.sets);
            }
            replica.replica == *other || (replica.last > last && replica.voters != view.sets)
        };
        let mut replicas = survivors.iter().filter(|replica| replica.group == core.id);
        view.nodes.get(other).is_some_and(|it| nodes.contains(it))
            && !replicas.any(forbids)
            && core.view().log_id == view.log_id
            && core.participation.campaigns()
            && !core.log.is_lost()
    }

    async fn shrink(&self) {
        let (group, lost) = (self.core.id, self.other);
        tracing::warn!(
            group,
            lost,
            "one of two voters is lost; continuing with the other"
        );
        let term = Progress::end_of(&self.core.log).term;
        if let Err(error) = self.core.continue_alone(term).await {
            tracing::warn!(group, %error, "failed to remove the lost voter; retrying");
        }
    }
}
