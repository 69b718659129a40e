//! Starts elections as soon as a leader's process is known to have exited, without waiting for the election timeout.
//!
//! The kernel closes the connections of a process that exits, and refuses new ones. A follower that sees both drops the
//! leader's lease and asks for pre-votes. They succeed only if a majority has seen the same, or has timed out. A slow or
//! unreachable leader refuses nothing, so it is replaced by the election timeout alone.
//!
//! The followers take turns, because a split vote would cost an election timeout.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use tokio::time::{Instant, sleep, timeout};

use crate::consensus::types::Vote;
use crate::group::GroupCore;
use crate::group::directory::Directory;
use crate::transport::connection::{ConnectError, StreamKind};
use crate::transport::inbound_streams::StreamCounts;
use crate::transport::peers::Peers;

/// A connection attempt that takes longer says nothing about the process.
const REFUSAL_TIMEOUT: Duration = Duration::from_millis(250);

/// The wait before the first pre-vote, so that the other followers have noticed too.
const FIRST_TURN: Duration = Duration::from_millis(10);

/// The time between the pre-votes of two followers: more than a round trip between zones.
const TURN: Duration = Duration::from_millis(40);

/// After so many turns the election timeout is about to take over.
const TURNS: usize = 20;

/// Watches the peers of one node.
pub struct FastFailover {
    pub directory: Directory,
    pub peers: Peers,
    /// Set while this node must not campaign because of its clock.
    pub clock_is_far_off: Arc<AtomicBool>,
}

/// A leader as its follower knows it.
#[derive(Clone, Copy)]
struct Leader {
    vote: Vote,
    replica: u64,
    /// The follower's position among the other voters, and their number; `None` for a learner.
    turn: Option<(usize, usize)>,
}

impl FastFailover {
    /// Runs until it is aborted.
    pub async fn run(self) {
        let mut streams = self.peers.inbound_streams().watch();
        let mut connected = StreamCounts::new();
        let mut failovers = FuturesUnordered::new();
        loop {
            let current = streams.borrow_and_update().clone();
            for node in connected.keys().filter(|it| !current.contains_key(it)) {
                failovers.push(self.replace_leaders_on(*node, Instant::now()));
            }
            connected = current;
            tokio::select! {
                changed = streams.changed() => if changed.is_err() { return },
                Some(()) = failovers.next() => {}
            }
        }
    }

    async fn replace_leaders_on(&self, node: u64, disconnected_at: Instant) {
        let mut groups = self.directory.all();
        groups.retain(|core| leader_on(core, node).is_some());
        if groups.is_empty() || !self.refuses_connections(node).await {
            return;
        }
        tracing::info!(
            node = format_args!("{node:016x}"),
            groups = groups.len(),
            "a leader has exited; starting elections"
        );
        let elections = groups
            .iter()
            .map(|it| self.elect(it, node, disconnected_at));
        // A core that is stuck on its disk must not keep this future alive.
        timeout(TURN * TURNS as u32, join_all(elections)).await.ok();
    }

    async fn refuses_connections(&self, node: u64) -> bool {
        let destination = self.peers.destination(node);
        let opened = timeout(REFUSAL_TIMEOUT, destination.open(StreamKind::Control)).await;
        matches!(opened, Ok(Err(ConnectError::Failed { .. })))
    }

    /// Campaigns in this replica's turns, until the group has another leader or the old one is heard again.
    async fn elect(&self, core: &GroupCore, node: u64, disconnected_at: Instant) -> Option<()> {
        for number in 0..TURNS {
            let leader = leader_on(core, node)?;
            let (position, followers) = leader.turn?;
            if !core.leader_contact.forget_unless_after(disconnected_at) {
                break;
            }
            // A transfer to another replica only ends the lease. It is repeated, since a request that was still queued
            // in the core renews the lease.
            let transfer = TransferLeaderRequest::new(leader.vote, leader.replica, None);
            core.raft()
                .handle_transfer_leader(transfer)
                .await
                .ok()?
                .ok()?;
            sleep(if number == 0 { FIRST_TURN } else { TURN }).await;
            if number % followers == position && self.may_campaign(core, node) {
                let pre_vote = true;
                core.raft().trigger().elect(pre_vote).await.ok()?;
            }
        }
        Some(())
    }

    fn may_campaign(&self, core: &GroupCore, node: u64) -> bool {
        let next_term = leader_on(core, node).map(|it| it.vote.leader_id.term + 1);
        next_term.is_some_and(|term| !core.leader_contact.has_pre_voted(term))
            && core.participation.campaigns()
            && !self.clock_is_far_off.load(Ordering::Relaxed)
    }
}

/// The leader that a replica follows, if it is on `node`.
fn leader_on(core: &GroupCore, node: u64) -> Option<Leader> {
    let metrics = core.raft().server_metrics();
    let metrics = metrics.borrow_watched();
    let replica = metrics.current_leader?;
    let membership = metrics.membership_config.membership();
    if metrics.state == ServerState::Leader || membership.get_node(&replica)?.node != node {
        return None;
    }
    let followers: Vec<u64> = membership.voter_ids().filter(|it| *it != replica).collect();
    let own = followers.iter().position(|it| *it == core.replica);
    // Rotated by group, which spreads the new leaders.
    let rotated =
        |own: usize| (own + (core.id % followers.len() as u64) as usize) % followers.len();
    Some(Leader {
        vote: metrics.vote,
        replica,
        turn: own.map(|own| (rotated(own), followers.len())),
    })
}
