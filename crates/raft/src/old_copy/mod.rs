//! Replicas whose log is an old copy: found before they vote, and made anew.
//!
//! An operator puts back an image of a node's disk. Its replicas have forgotten votes and entries that
//! they confirmed since, and that others counted on. The copy itself does not show that: it is like the disk
//! of a node that just lost its power. So the other nodes remember.
//!
//! **What is remembered.** Of each replica its progress: the highest term in which it voted, and the last
//! entry that it has on disk *and* knows to be committed. Neither can ever go back without a loss, unlike
//! the end of the log, whose uncommitted tail a new leader may cut off. So an ordinary restart, a killed
//! process, a power cut and a new volume raise no alarm, and no start needs a number of its own.
//!
//! **Where it is remembered.** Each node reports its replicas' progress to the nodes of their groups once a second
//! while it changes, and they keep it in a note beside the log, written every few seconds. A node that was
//! away hears what it missed when it starts: others answer its questions with the progress of their own
//! replicas too. A leader knows more: what each follower confirmed to it, to the entry.
//!
//! **What is not remembered.** If the other nodes crash, they forget the last seconds, and an image may go unnoticed.
//! [`candidates`] keeps the votes of such an image from electing a leader that lacks a committed entry.
//!
//! **When a replica is opened** it takes part in nothing ([`participation`]) until the nodes of the other voters
//! have said what they remember of it: all of them, or after [`ANSWER_TIMEOUT`] so many that they make a
//! majority with it, which it needs in any case to be of use. If the voters have changed meanwhile, a majority of the
//! new ones is enough. Nodes of the first release remember nothing
//! and answer so at once. A node without any peers does not ask.
//!
//! **A replica that is old** while the group has a majority without it is given up like one whose records are
//! damaged: it leaves its group and is made anew, under another id, from the others. The members that it
//! knows may be those of before, so the word of a leader that has such a majority is enough.
//!
//! **Where a majority is old**, as in a cluster restored from images of different moments, nothing is given
//! up. When the replicas of all voters are there, the group starts from the most complete copy by itself:
//! the old ones vote only for a candidate whose log reaches as far as the furthest of all, and in a term
//! above all that any node remembers, so that no term and no log position is used twice. What was confirmed
//! beyond that copy is on no disk any longer; the log of each node says how much that may be. While a voter
//! is missing the group waits for it: it may have more. A forced recovery stops such a start before it chooses a replica.
//!
//! **One stale replica makes the volume stale** ([`volume`]). The nodes that respond may have missed the latest entries
//! of a group, and still know from another group that the volume is an image. So every query covers all replicas of the
//! volume and goes to all nodes, and the finding is on disk before any replica is replaced.
//!
//! **A damaged log** is stale from the start ([`salvage`]). Its group restarts by itself only if every majority includes
//! an intact voter. Otherwise the group waits for a forced recovery, which reuses no index of a lost entry.
//!
//! **If no responding node knows**, a stale replica votes, and its group may reuse the indexes of committed entries. It
//! first skips many terms, so that the two histories share no log id. A replica that returns with the other history
//! detects the conflict ([`divergence`]), stays out of the group and keeps its data.
//!
//! The rules are in `decision`, without clock or network.

pub mod candidates;
mod decision;
pub mod divergence;
pub mod exchange;
pub mod participation;
pub mod progress;
mod rejoining;
pub mod remembered;
pub mod salvage;
pub mod volume;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hikyaku_proto::node as wire;
use hikyaku_storage::GroupLog;
use tokio::time::Instant;

use crate::blocking::all_durable;
use crate::config::FLUSH_TIMEOUT;
use crate::group::GroupCore;
use crate::group::directory::Directory;
use crate::tick::until_tick;
use crate::transport::clocks::Clocks;
use crate::transport::peers::Peers;
use candidates::{Candidates, LongestLog};
use decision::{Answer, Decision, Evidence};
use exchange::{Answered, answer_for, send, voters_in};
use participation::CopyStatus;
use progress::Progress;
use rejoining::{restart, skip_to_term};
use remembered::{Mark, ProgressByGroup, RememberedReplicas, ReplicaKey};
use volume::Volume;
use voters::Voters;

/// How often the progress of replicas is reported while it changes.
const TELL_INTERVAL: Duration = Duration::from_secs(1);

/// How often nodes are asked when a replica was opened, so that a restart takes no longer for it.
const ASK_INTERVAL: Duration = Duration::from_millis(50);

/// How often they are asked when it has waited for a while, for a node that is down.
const ASK_AGAIN_INTERVAL: Duration = Duration::from_millis(250);

/// How long the answer of a node is waited for when a majority has answered: a node that is down must not
/// keep the others from serving.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// A replica that has waited this long for other nodes is logged.
const WARN_AFTER: Duration = Duration::from_secs(10);

/// How often what is remembered of others is written to the disk while it changes.
const KEEP_INTERVAL: Duration = Duration::from_secs(5);

/// The least number of terms that an unverified replica skips: more than the elections that an image is likely to have
/// missed.
const SKIPPED_TERMS_MIN: u64 = 1_000;

/// Up to so many more are skipped, depending on the clock, so that two starts from one image use different terms.
const SKIPPED_TERMS_SPREAD: u64 = 1_000;

/// Reports the replicas here to the other nodes, asks these when one is opened, and decides.
#[derive(Clone)]
pub struct Checker {
    pub directory: Directory,
    pub peers: Peers,
    pub remembered: RememberedReplicas,
    pub volume: Volume,
    pub clocks: Clocks,
}

/// What was reported to a node since it was reached last: a restart may have lost some of it.
#[derive(Default)]
struct Reported {
    reached: Option<Instant>,
    progress: ProgressByGroup,
}

/// The answers for a replica that waits.
struct Inquiry {
    since: Instant,
    /// The nodes that have responded, or failed to.
    called: BTreeSet<u64>,
    answers: BTreeMap<u64, Answer>,
    reported_voters: BTreeMap<u64, Vec<BTreeSet<u64>>>,
    candidates: Candidates,
}

/// A request to one node, and what came of it.
struct Call {
    node: u64,
    asked: BTreeSet<ReplicaKey>,
    told: ProgressByGroup,
    /// `None` when the node did not answer.
    answer: Option<Answered>,
}

impl Checker {
    /// Runs until it is aborted.
    pub async fn run(self) {
        let mut calls = FuturesUnordered::new();
        let mut called: BTreeMap<u64, Instant> = BTreeMap::new();
        let mut calling = BTreeSet::new();
        // The nodes whose call began before the wait of a replica ended. No pause follows such a call.
        let mut outdated_calls = BTreeSet::new();
        let mut told: BTreeMap<u64, Reported> = BTreeMap::new();
        let mut inquiries: BTreeMap<ReplicaKey, Inquiry> = BTreeMap::new();
        let mut kept = Instant::now();
        let mut unresponsive = Vec::new();
        loop {
            if self.decide_all(&mut inquiries).await {
                // Report at once: a power cut may have taken what the others remembered.
                called.clear();
                outdated_calls.clone_from(&calling);
            }
            self.warn_of_unresponsive_nodes(&inquiries, &mut unresponsive);
            let newest = inquiries.values().map(|it| it.since).max();
            let pause = match newest.map(|since| since.elapsed()) {
                None => until_tick(TELL_INTERVAL),
                Some(waited) if waited <= 2 * ANSWER_TIMEOUT => ASK_INTERVAL,
                Some(_) => ASK_AGAIN_INTERVAL,
            };
            let mut due = self.peers.nodes();
            due.retain(|node| {
                let rested = called.get(node).is_none_or(|at| at.elapsed() >= pause);
                rested && !calling.contains(node)
            });
            let groups = if due.is_empty() {
                Vec::new()
            } else {
                self.groups()
            };
            for node in due {
                let told = told.entry(node).or_default();
                let reached = self.peers.reached(node);
                if told.reached != reached {
                    let progress = ProgressByGroup::new();
                    *told = Reported { reached, progress };
                }
                if let Some(call) = self.call(node, &groups, &told.progress) {
                    calling.insert(node);
                    calls.push(call);
                }
            }
            // Losing a wait loses nothing: calls stay where they are.
            tokio::select! {
                Some(call) = calls.next(), if !calls.is_empty() => {
                    let call: Call = call;
                    calling.remove(&call.node);
                    if !outdated_calls.remove(&call.node) {
                        called.insert(call.node, Instant::now());
                    }
                    self.remembered.note_own(&call.told);
                    if call.answer.is_some() {
                        let told = told.entry(call.node).or_default();
                        told.progress.extend(call.told.iter());
                    }
                    self.record_call(&mut inquiries, call).await;
                }
                () = self.directory.opened() => {}
                () = tokio::time::sleep(pause) => {}
            }
            if kept.elapsed() >= KEEP_INTERVAL {
                kept = Instant::now();
                self.remembered.keep(&self.directory).await;
            }
        }
    }

    /// Logs the nodes that replicas have long been waiting for, whenever these differ from those `logged`.
    fn warn_of_unresponsive_nodes(
        &self,
        inquiries: &BTreeMap<ReplicaKey, Inquiry>,
        logged: &mut Vec<u64>,
    ) {
        let mut nodes = self.peers.nodes();
        nodes.retain(|node| {
            inquiries.iter().any(|((group, _), inquiry)| {
                let is_opening = || {
                    let core = self.directory.group(*group);
                    let here = core.and_then(|core| core.log.state().last);
                    inquiry.candidates.longest_log(here) == LongestLog::Opening(*node)
                };
                inquiry.since.elapsed() >= WARN_AFTER
                    && (!inquiry.answers.contains_key(node) || is_opening())
            })
        });
        if nodes != *logged && !nodes.is_empty() {
            tracing::warn!(
                nodes = format_args!("{nodes:016x?}"),
                "replicas do not vote until enough of these nodes confirm that this volume is not stale"
            );
        }
        *logged = nodes;
    }

    fn groups(&self) -> Vec<(Arc<GroupCore>, Voters)> {
        let groups = self.directory.all().into_iter();
        groups
            .map(|core| {
                let voters = Voters::of(&core);
                (core, voters)
            })
            .collect()
    }

    /// A request with what is to be asked of a node and reported to it; `None` when there is neither.
    fn call(
        &self,
        node: u64,
        groups: &[(Arc<GroupCore>, Voters)],
        told: &ProgressByGroup,
    ) -> Option<impl Future<Output = Call> + Send + use<>> {
        let (mut asked, mut news) = (BTreeSet::new(), ProgressByGroup::new());
        let mut log = None;
        let mut committed = Vec::new();
        for (core, group) in groups {
            if waits(core) {
                // Of every node: the members may have changed since the copy was taken.
                asked.insert(key(core));
                // An image does not query a node that joined after it was taken.
                if core.participation.status() == CopyStatus::Checking {
                    committed.push(Progress::confirmed(&core.log).to_wire(core.id, core.replica));
                }
            } else if group.nodes.values().any(|it| *it == node) {
                let progress = (core.replica, Progress::confirmed(&core.log));
                if told.get(&core.id) != Some(&progress) {
                    news.insert(core.id, progress);
                    log = Some(core.log.clone());
                }
            }
        }
        if asked.is_empty() && news.is_empty() {
            return None;
        }
        if asked.iter().any(|it| self.volume.had(*it)) {
            let is_closed = |it: &ReplicaKey| groups.iter().all(|(core, _)| core.id != it.0);
            asked.extend(self.volume.unchanged().into_keys().filter(is_closed));
        }
        let peers = self.peers.clone();
        Some(async move {
            // Only what no power cut can take back is reported.
            if let Some(log) = log
                && !is_durable(&log).await
            {
                news.clear();
            }
            let asks = asked.iter().map(|(group, replica)| {
                let nothing = Progress::default();
                nothing.to_wire(*group, *replica)
            });
            let tells = news
                .iter()
                .map(|(group, (replica, progress))| progress.to_wire(*group, *replica));
            let replicas = asks.chain(tells).collect();
            let answer = send(
                &peers,
                node,
                wire::ProgressRequest {
                    replicas,
                    committed,
                },
            )
            .await;
            Call {
                node,
                asked,
                told: news,
                answer,
            }
        })
    }

    async fn record_call(&self, inquiries: &mut BTreeMap<ReplicaKey, Inquiry>, call: Call) {
        if let Some(Answered::Known(response)) = &call.answer {
            for it in &response.confirmed {
                self.remembered
                    .note(it.group, it.replica, Progress::from_wire(it));
            }
            if !call.asked.is_empty() {
                self.check_volume(response).await;
            }
        }
        for asked in call.asked {
            // Another replica may have taken its place during the call.
            let core = self.directory.group(asked.0).filter(|it| key(it) == asked);
            let (Some(core), Some(inquiry)) = (core, inquiries.get_mut(&asked)) else {
                continue;
            };
            inquiry.called.insert(call.node);
            let answer = match &call.answer {
                None => continue,
                Some(Answered::Unaware) => Answer::Unaware,
                Some(Answered::Known(response)) => {
                    let voters = voters_in(response, core.id);
                    inquiry.reported_voters.insert(call.node, voters);
                    if self.volume.had(asked) {
                        inquiry.candidates.record(&core, call.node, response);
                    }
                    answer_for(&core, response)
                }
            };
            inquiry.answers.insert(call.node, answer);
        }
    }

    /// Marks all replicas of the volume as stale if the response proves that one is.
    async fn check_volume(&self, response: &wire::ProgressResponse) {
        let replicas = self.volume.unchanged();
        let status = |group| {
            self.directory
                .group(group)
                .map(|it| it.participation.status())
        };
        let proof = response.remembered.iter().find(|it| {
            let replica = (it.group, it.replica);
            // A marked replica proves nothing about those that were rebuilt since.
            !self.remembered.has_mark(Mark::Stale, replica)
                && status(it.group).is_none_or(|it| it == CopyStatus::Checking)
                && replicas
                    .get(&replica)
                    .is_some_and(|end| end.lacks(Progress::from_wire(it)))
        });
        let Some(proof) = proof else {
            return;
        };
        tracing::error!(
            group = proof.group,
            "the volume is stale: its replicas do not vote"
        );
        tracing::trace!(target: "rare_path", "stale_volume_detected");
        for replica in replicas.into_keys() {
            self.remembered.set_mark(Mark::Stale, replica, true);
            let core = self.directory.group(replica.0);
            if let Some(core) = core.filter(|it| it.participation.campaigns()) {
                suspend(&core, CopyStatus::Old).await;
            }
        }
        self.remembered.keep(&self.directory).await;
    }

    /// Returns whether the wait of a replica has ended.
    async fn decide_all(&self, inquiries: &mut BTreeMap<ReplicaKey, Inquiry>) -> bool {
        let marks = self.remembered.marks();
        let waiting: Vec<Arc<GroupCore>> = self
            .directory
            .all()
            .into_iter()
            .filter(|it| waits(it))
            .collect();
        inquiries.retain(|asked, _| waiting.iter().any(|core| key(core) == *asked));
        for core in &waiting {
            inquiries.entry(key(core)).or_insert_with(|| Inquiry {
                since: Instant::now(),
                called: BTreeSet::new(),
                answers: BTreeMap::new(),
                reported_voters: BTreeMap::new(),
                candidates: Candidates::default(),
            });
        }
        // Concurrently, so that their votes share a flush.
        let decisions = waiting
            .iter()
            .map(|it| self.decide(it, &inquiries[&key(it)]));
        let decided = futures_util::future::join_all(decisions).await;
        for (core, _) in waiting.iter().zip(decided).filter(|(_, done)| *done) {
            inquiries.remove(&key(core));
        }
        self.remembered.clear_resolved_marks(&self.directory);
        if self.remembered.marks() != marks {
            self.remembered.keep(&self.directory).await;
        }
        waiting.iter().any(|core| !waits(core))
    }

    /// Whether the replica need not wait any longer.
    async fn decide(&self, core: &GroupCore, inquiry: &Inquiry) -> bool {
        let here = Progress::end_of(&core.log);
        let group = Voters::of(core);
        let evidence = Evidence {
            replica: core.replica,
            here,
            voters: &group.sets,
            nodes: &group.nodes,
            asked: &group.asked(core, &self.peers),
            answers: &inquiry.answers,
            reported_voters: &inquiry.reported_voters,
            waited: inquiry.since.elapsed() >= self.peers.highest_latency().extend(ANSWER_TIMEOUT),
            is_stale: self.remembered.has_mark(Mark::Stale, key(core)),
        };
        if let CopyStatus::Restarting { from } = core.participation.status() {
            core.participation.needs_comparison.send_replace(false);
            let caught_up = here.last >= Some(from) && is_durable(&core.log).await;
            let has_resumed = caught_up && core.participation.resume(CopyStatus::Current);
            if has_resumed {
                tracing::info!(group = core.id, "a stale replica has caught up");
                core.admit().await;
            } else if evidence.is_excluded() {
                core.participation.set(CopyStatus::Old);
            }
            return has_resumed;
        }
        let all_called = self
            .peers
            .nodes()
            .iter()
            .all(|it| inquiry.called.contains(it));
        let is_complete = all_called || evidence.waited;
        let Some(diverged) = self.update_divergence(core, &evidence).await else {
            return false;
        };
        if is_complete {
            core.participation.needs_comparison.send_replace(false);
        }
        if diverged {
            return false;
        }
        if core.participation.status() == CopyStatus::Current {
            return is_complete;
        }
        let remembered = evidence.remembered();
        let is_stale = evidence.is_stale || here.lacks(remembered);
        if is_stale && core.participation.status() == CopyStatus::Checking {
            core.participation.set(CopyStatus::Old);
            tracing::error!(
                group = core.id,
                has = %here,
                had_confirmed = %remembered,
                "the replica is stale and does not vote"
            );
        }
        if !is_complete {
            return false;
        }
        let longest_log = inquiry.candidates.longest_log(here.last);
        match evidence.decide() {
            Decision::Wait => false,
            Decision::Current if matches!(longest_log, LongestLog::Opening(_)) => false,
            Decision::Current => {
                let is_unverified = evidence.is_unverified()
                    || (longest_log == LongestLog::Unavailable && evidence.may_vote());
                if self.volume.had_entries(key(core)) && is_unverified {
                    let spread = self.clocks.wall_clock_ms() % SKIPPED_TERMS_SPREAD;
                    if !skip_to_term(core, here, here.term + SKIPPED_TERMS_MIN + spread).await {
                        return false;
                    }
                    tracing::trace!(target: "rare_path", "unverified_replica_skipped_terms");
                    self.volume.warn_unverified();
                }
                core.admit().await;
                true
            }
            Decision::Restart { .. } if core.participation.is_held() => false,
            Decision::Restart { .. } if core.log.is_in_salvaged_log() && !evidence.is_covered() => {
                false
            }
            // Both destroy the evidence that the volume is stale. Without the marks, its other replicas could vote after
            // a restart.
            Decision::Replace | Decision::Restart { .. }
                if !self.remembered.marks_are_durable() =>
            {
                false
            }
            Decision::Replace => {
                tracing::trace!(target: "rare_path", "stale_replica_given_up");
                core.log.give_up(
                    "the replica is stale: it lacks votes or entries that it had acknowledged",
                );
                true
            }
            Decision::Restart { from, term } => restart(core, here, remembered, from, term).await,
        }
    }

    /// Suspends a replica that has diverged, or lifts the suspension. Returns [`Evidence::has_diverged`].
    async fn update_divergence(&self, core: &GroupCore, evidence: &Evidence<'_>) -> Option<bool> {
        let status = core.participation.status();
        let is_marked = self.remembered.has_mark(Mark::Diverged, key(core));
        let diverged = evidence.has_diverged(is_marked && status != CopyStatus::Current)?;
        self.remembered
            .set_mark(Mark::Diverged, key(core), diverged);
        if diverged && status != CopyStatus::Diverged {
            tracing::error!(
                group = core.id,
                has = %evidence.here,
                "replica has diverged from its group; its data is kept"
            );
            suspend(core, CopyStatus::Diverged).await;
        } else if !diverged && status == CopyStatus::Diverged {
            tracing::info!(
                group = core.id,
                "replica is consistent with a majority again"
            );
            core.participation.set(CopyStatus::Checking);
        }
        Some(diverged)
    }
}

/// Takes a replica out of its group.
async fn suspend(core: &GroupCore, status: CopyStatus) {
    core.participation.set(status);
    if core.leads() {
        // The core is reopened as a follower, also if it has died already.
        core.raft().shutdown().await.ok();
    }
}

fn waits(core: &GroupCore) -> bool {
    let needs_comparison = *core.participation.needs_comparison.borrow();
    (needs_comparison || core.participation.status() != CopyStatus::Current) && !core.log.is_lost()
}

fn key(core: &GroupCore) -> ReplicaKey {
    (core.id, core.replica)
}

async fn is_durable(log: &GroupLog) -> bool {
    let durable = tokio::time::timeout(FLUSH_TIMEOUT, all_durable(log)).await;
    matches!(durable, Ok(Ok(())))
}
