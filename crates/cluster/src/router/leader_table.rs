//! Who leads each group, as this node knows it.
//!
//! A group with a replica here is known from that replica. Of the others, the leaders tell every node that
//! follows them (see `metadata/dissemination.rs`). Routers use this table alone.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hikyaku_raft::{DatedTime, Group, GroupClock, Leadership, Machine};
use hikyaku_tasks::RwLock;
use tokio::sync::watch;

use crate::clock::LogClock;
use crate::metadata::notifier::ChangeNotifier;
use crate::ports::Clock;

/// A leader that has heard from no majority for so long counts as none, and stops telling that it leads.
/// Longer than an election, so that a short interruption has no effect.
pub const CUT_OFF_AFTER: Duration = Duration::from_secs(3);

/// The leader of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leader {
    /// The term in which it leads.
    pub term: u64,
    /// Its node, if known.
    pub node: Option<u64>,
}

/// What is known of one group, and its replica here, if there is one.
pub struct GroupRoute<H> {
    group: u64,
    leader: watch::Sender<Leader>,
    clock: Arc<LogClock>,
    replica: RwLock<Option<H>>,
    is_diverged: AtomicBool,
    is_stalled: AtomicBool,
}

impl<H: Clone> GroupRoute<H> {
    /// A group of which nothing is known.
    pub fn new(group: u64, clock: Arc<dyn Clock>) -> Self {
        Self {
            group,
            leader: watch::Sender::default(),
            clock: Arc::new(LogClock::new(clock)),
            replica: RwLock::default(),
            is_diverged: AtomicBool::new(false),
            is_stalled: AtomicBool::new(false),
        }
    }

    /// The group's id.
    pub fn group(&self) -> u64 {
        self.group
    }

    /// Who leads.
    pub fn leader(&self) -> Leader {
        *self.leader.borrow()
    }

    /// Watches who leads.
    pub fn watch(&self) -> watch::Receiver<Leader> {
        self.leader.subscribe()
    }

    /// Awaits a request to `leader`, but only until another node is known to lead: the connection to a frozen or
    /// unreachable leader stays open for seconds. The request may have had its effect then.
    pub async fn unless_replaced<T>(
        &self,
        leader: u64,
        request: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            biased;
            response = request => Some(response),
            () = self.replaced(leader) => None,
        }
    }

    /// Completes once another node than `leader` is known to lead.
    pub async fn replaced(&self, leader: u64) {
        let mut changes = self.watch();
        let is_replaced = |known: &Leader| known.node.is_some_and(|node| node != leader);
        // The sender belongs to this route, so it is never gone.
        changes.wait_for(is_replaced).await.ok();
    }

    /// Log time as this node knows it; `None` when it has heard none since its start.
    pub fn now_ms(&self) -> Option<u64> {
        self.clock.now_ms()
    }

    /// The group's log time on this node.
    pub fn clock(&self) -> &Arc<LogClock> {
        &self.clock
    }

    /// The replica here.
    pub fn replica(&self) -> Option<H> {
        self.read()
            .clone()
            .filter(|_| !self.is_diverged.load(Ordering::Relaxed))
    }

    /// Whether there is a replica here.
    pub fn is_hosted(&self) -> bool {
        self.read().is_some() && !self.is_diverged.load(Ordering::Relaxed)
    }

    /// While the local replica is diverged, the group is routed as if there were none.
    pub fn set_diverged(&self, is_diverged: bool) {
        self.is_diverged.store(is_diverged, Ordering::Relaxed);
    }

    /// While the local disk stalls, the local replica may miss its leader, so announcements count as on a router.
    pub fn set_stalled(&self, is_stalled: bool) {
        self.is_stalled.store(is_stalled, Ordering::Relaxed);
    }

    /// Sets or removes the replica here.
    pub fn set_replica(&self, replica: Option<H>) {
        *self.replica.write() = replica;
    }

    /// Learns from the replica here who leads, until the replica is closed. Nodes that follow this one are
    /// notified.
    pub async fn follow<M: Machine>(self: Arc<Self>, group: Group<M>, notifier: ChangeNotifier) {
        let mut leadership = group.watch_leadership();
        loop {
            let Leadership {
                term, leader_node, ..
            } = *leadership.borrow_and_update();
            let leader = Leader {
                term,
                node: leader_node,
            };
            // An empty replica knows less than what the leader has announced.
            if leader_node.is_some() || group.watch_applied().borrow().index > 0 {
                self.learn(|now| std::mem::replace(now, leader) != leader);
            }
            notifier.notify();
            if leadership.changed().await.is_err() {
                return;
            }
        }
    }

    /// A node tells that it leads the group in `term`, and the log time. A replica here knows better, unless
    /// it has not heard of the term or of its leader: it may be joining or leaving the group.
    pub fn announced(&self, node: u64, term: u64, now_ms: u64) {
        let known = self.leader();
        let hosted = self.is_hosted() && !self.is_stalled.load(Ordering::Relaxed);
        let knows = hosted && known.term == term && known.node.is_some();
        // Any leader is better than none: a restore from disk images turns terms back, and a replica that was removed may
        // keep a term that its group never had. The term of a diverged replica belongs to another history.
        let is_diverged = self.is_diverged.load(Ordering::Relaxed);
        let is_outranked = |known: &Leader| {
            known.term > term && !is_diverged && known.node.is_some_and(|it| hosted || it != node)
        };
        if is_outranked(&known) || knows {
            return;
        }
        if now_ms > 0 && !hosted {
            let day_ms = 0;
            self.clock.heard_leader(
                term,
                DatedTime {
                    time_ms: now_ms,
                    day_ms,
                },
            );
        }
        let leader = Leader {
            term,
            node: Some(node),
        };
        self.learn(|now| !is_outranked(now) && std::mem::replace(now, leader) != leader);
    }

    /// A node no longer tells that it leads the group.
    pub fn no_longer_announced(&self, node: u64) {
        if !self.is_hosted() {
            self.learn(|now| now.node.take_if(|leader| *leader == node).is_some());
        }
    }

    fn learn(&self, change: impl FnOnce(&mut Leader) -> bool) {
        self.leader.send_if_modified(change);
    }

    fn read(&self) -> std::sync::RwLockReadGuard<'_, Option<H>> {
        self.replica.read()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ports::SystemClock;

    fn route() -> GroupRoute<()> {
        GroupRoute::new(1, Arc::new(SystemClock::new()))
    }

    #[tokio::test(crate = "seeded")]
    async fn an_older_leader_is_ignored() {
        let route = route();
        route.announced(7, 3, 50_000);
        route.announced(8, 2, 90_000);
        assert_eq!(route.leader().node, Some(7));
        assert!(route.now_ms().is_some_and(|now| now < 90_000));
        route.announced(8, 4, 0);
        assert_eq!(
            route.leader(),
            Leader {
                term: 4,
                node: Some(8)
            }
        );
    }

    #[tokio::test(crate = "seeded")]
    async fn a_leader_that_falls_silent_is_forgotten() {
        let route = route();
        route.announced(7, 3, 50_000);
        route.no_longer_announced(8);
        assert_eq!(route.leader().node, Some(7));
        route.no_longer_announced(7);
        assert_eq!(
            route.leader(),
            Leader {
                term: 3,
                node: None
            }
        );
    }

    #[tokio::test(crate = "seeded")]
    async fn a_leader_of_a_lower_term_is_accepted_once_the_known_one_is_gone() {
        let route = route();
        route.announced(7, 30, 50_000);
        route.no_longer_announced(7);
        route.announced(8, 2, 40_000);
        assert_eq!(route.leader().node, Some(8));
    }

    #[tokio::test(crate = "seeded")]
    async fn the_higher_term_of_a_diverged_replica_hides_no_leader() {
        let route = route();
        route.set_replica(Some(()));
        route.announced(7, 1_900, 0);
        route.set_diverged(true);
        route.announced(8, 1_200, 40_000);
        assert_eq!(route.leader().node, Some(8));
        assert!(route.now_ms().is_some());
    }

    /// The replica skipped terms at a start, and was replaced before it won an election. It is dropped only after the
    /// leader has confirmed that.
    #[tokio::test(crate = "seeded")]
    async fn the_higher_term_of_a_replica_without_a_leader_hides_none() {
        let route = route();
        route.set_replica(Some(()));
        route.leader.send_replace(Leader {
            term: 1_297,
            node: None,
        });
        route.announced(8, 5, 40_000);
        assert_eq!(route.leader().node, Some(8));
        route.announced(7, 4, 40_000);
        assert_eq!(route.leader().node, Some(8));
    }

    #[tokio::test(crate = "seeded")]
    async fn a_replica_here_knows_better() {
        let route = route();
        route.announced(6, 3, 50_000);
        route.set_replica(Some(()));
        route.announced(7, 3, 50_000);
        assert_eq!(route.leader().node, Some(6));
        route.announced(7, 4, 50_000);
        assert_eq!(
            route.leader().node,
            Some(7),
            "it has not heard of this term"
        );
    }

    #[tokio::test(crate = "seeded")]
    async fn a_replica_that_hears_no_leader_takes_the_one_that_is_announced() {
        let route = route();
        route.announced(6, 3, 50_000);
        route.no_longer_announced(6);
        route.set_replica(Some(()));
        route.announced(7, 3, 50_000);
        assert_eq!(route.leader().node, Some(7), "a term has one leader");
    }
}
