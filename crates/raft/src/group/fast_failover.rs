//! Starts elections as soon as a leader's node is suspected to have failed, without waiting for the election timeout.
//!
//! - *It has exited:* the kernel has closed its connections, and rejects new ones.
//! - *It is frozen or unreachable:* all its groups have missed a heartbeat, and a probe gets no response in several times the
//!   observed latency. The probe uses another connection and needs no disk, so lost packets and slow flushes raise no suspicion.
//!
//! A follower then drops the leader's lease and requests pre-votes, which succeed only if a majority has done the same.
//! The followers take turns, because a split vote would cost an election timeout.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::consensus::types::Vote;
use crate::group::GroupCore;
use crate::group::election_timer::{Elections, countdown, end_lease};
use crate::tick::until_tick;
use crate::transport::connection::{ConnectError, StreamKind};
use crate::transport::inbound_streams::StreamCounts;

/// A probe may take this many times the observed latency.
const LATENCY_FACTOR: u32 = 6;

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
    pub elections: Arc<Elections>,
}

/// A leader as its follower knows it.
#[derive(Clone, Copy)]
struct Leader {
    vote: Vote,
    /// The follower's position among the other voters, and their number; `None` for a learner.
    turn: Option<(usize, usize)>,
}

impl FastFailover {
    /// Runs until it is aborted.
    pub async fn run(self) {
        tokio::join!(self.detect_exits(), self.detect_silence());
    }

    async fn detect_exits(&self) {
        let mut streams = self.elections.sessions.peers().inbound_streams().watch();
        let mut connected = StreamCounts::new();
        let mut failovers = FuturesUnordered::new();
        loop {
            let current = streams.borrow_and_update().clone();
            for node in connected.keys().filter(|it| !current.contains_key(it)) {
                failovers.push(self.confirm_exit(*node, Instant::now()));
            }
            connected = current;
            tokio::select! {
                changed = streams.changed() => if changed.is_err() { return },
                Some(()) = failovers.next() => {}
            }
        }
    }

    async fn confirm_exit(&self, node: u64, disconnected_at: Instant) {
        if !self.groups_led_by(node).is_empty() && self.refuses_connections(node).await {
            self.replace_leaders_on(node, disconnected_at, "has exited")
                .await;
        }
    }

    async fn detect_silence(&self) {
        // By node, the last contact before the silence that is being checked or was confirmed.
        let mut suspected = BTreeMap::new();
        let mut checks = FuturesUnordered::new();
        let mut next_check = Instant::now();
        loop {
            tokio::select! {
                Some((node, confirmed)) = checks.next() => {
                    if confirmed != Some(()) {
                        suspected.remove(&node);
                    }
                }
                () = sleep_until(next_check) => {
                    next_check = Instant::now() + until_tick(self.elections.settings.heartbeat());
                    let contacts = self.contacts();
                    suspected.retain(|node, contact| contacts.get(node) <= Some(&*contact));
                    for (node, contact) in contacts {
                        if contact.elapsed() >= self.elections.overdue_after() && !suspected.contains_key(&node) {
                            suspected.insert(node, contact);
                            let check = self.confirm_silence(node, contact);
                            checks.push(check.map(move |confirmed| (node, confirmed)));
                        }
                    }
                }
            }
        }
    }

    /// The last two-way contact with each node that leads a replica here.
    fn contacts(&self) -> BTreeMap<u64, Instant> {
        let mut contacts = BTreeMap::new();
        let own = self.elections.sessions.peers().identity().node();
        for core in self.elections.directory.all() {
            let leader = core.leadership.borrow().leader_node;
            if let Some(node) = leader.filter(|node| *node != own)
                && let Some(contact) = core.leader_contact.last_two_way()
            {
                let latest = contacts.entry(node).or_insert(contact);
                *latest = contact.max(*latest);
            }
        }
        contacts
    }

    /// Probes a node, and replaces its leaders. Returns `None` instead if it shows a sign of life.
    async fn confirm_silence(&self, node: u64, contact: Instant) -> Option<()> {
        let Elections {
            sessions, settings, ..
        } = &*self.elections;
        let control = sessions.with(node).control;
        let probed_at = Instant::now();
        control.probe();
        let silence = self.elections.observed_silence(contact);
        let limit = settings.silence_max().saturating_sub(silence);
        let limit = limit
            .max(settings.heartbeat())
            .max(LATENCY_FACTOR * control.latency().estimate());
        countdown(|| {
            let is_alive = control.latency().has_responded_since(probed_at)
                || *self.contacts().get(&node)? > contact;
            (!is_alive).then_some(limit)
        })
        .await?;
        self.replace_leaders_on(node, contact, "is unresponsive")
            .await;
        Some(())
    }

    fn groups_led_by(&self, node: u64) -> Vec<Arc<GroupCore>> {
        let mut groups = self.elections.directory.all();
        groups.retain(|core| leader_on(core, node).is_some());
        groups
    }

    async fn replace_leaders_on(&self, node: u64, failed_at: Instant, symptom: &str) {
        let groups = self.groups_led_by(node);
        tracing::info!(
            node = format_args!("{node:016x}"),
            groups = groups.len(),
            "a leader {symptom}; starting elections"
        );
        let elections = groups.iter().map(|core| self.elect(core, node, failed_at));
        // A core that is stuck on its disk must not keep this future alive.
        timeout(TURN * TURNS as u32, join_all(elections)).await.ok();
    }

    async fn refuses_connections(&self, node: u64) -> bool {
        let destination = self.elections.sessions.peers().destination(node);
        let opened = timeout(REFUSAL_TIMEOUT, destination.open(StreamKind::Control)).await;
        matches!(opened, Ok(Err(ConnectError::Failed { .. })))
    }

    /// Campaigns in this replica's turns, until the group has another leader or the old one is heard again.
    async fn elect(&self, core: &GroupCore, node: u64, failed_at: Instant) -> Option<()> {
        for number in 0..TURNS {
            let leader = leader_on(core, node)?;
            let (position, followers) = leader.turn?;
            if !core.leader_contact.forget_unless_after(failed_at) {
                break;
            }
            sleep(if number == 0 { FIRST_TURN } else { TURN }).await;
            if number % followers == position && self.may_campaign(core, node) {
                end_lease(core, leader.vote).await?;
                let pre_vote = true;
                core.raft().trigger().elect(pre_vote).await.ok()?;
            }
        }
        Some(())
    }

    fn may_campaign(&self, core: &GroupCore, node: u64) -> bool {
        let next_term = leader_on(core, node).map(|it| it.vote.leader_id.term + 1);
        next_term.is_some_and(|term| !core.leader_contact.has_pre_voted(term))
            && core.leader_contact.is_suspected()
            && self.elections.is_eligible(core)
            && !core.log.watchdog().is_hung()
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
        turn: own.map(|own| (rotated(own), followers.len())),
    })
}
