//! Several nodes while they are killed, restarted, cut off and paused under load.
//!
//! Two kinds of clients are at work. *Callers* use AWS's SDK as it comes, with its default retries, and
//! must see no error. *Recording clients* try nothing twice and write a history, which is checked
//! afterwards: nothing lost, nothing twice, nothing stale, nothing out of order.
//!
//! `HIKYAKU_KILLS=50` makes a long run of the kills, and prints the gap in service of each.

use std::time::Duration;

use anyhow::{Context, ensure};
use hikyaku_chaos::links::Links;
use hikyaku_cluster_tests::process::Server;
use hikyaku_test_support::wait::{Wait, retry, retry_unless};
use tokio::time::{Instant, sleep};

mod callers;
pub mod recording_clients;

use callers::Callers;
use recording_clients::{DEADLINE, RecordingClients};

/// Kills of a leader; 50 by hand.
const DEFAULT_KILLS: usize = 5;

/// Calls of callers that are answered between two faults.
const CALLS_BETWEEN: u64 = 80;

/// How long a node is cut off or paused: longer than any lease, election and stream deadline.
const AWAY: Duration = Duration::from_secs(10);

const WAIT: Wait = Wait::for_secs(DEADLINE.as_secs()).every_ms(50);

/// Three nodes, a router, and clients of the router.
struct LoadedCluster {
    servers: Vec<Server>,
    links: Option<Links>,
    router: Server,
    callers: Callers,
    recording: RecordingClients,
}

impl LoadedCluster {
    async fn new() -> anyhow::Result<Self> {
        Self::over(Server::start_cluster(3).await?, None).await
    }

    /// With links that can be cut.
    async fn linked() -> anyhow::Result<Self> {
        let (mut servers, links) = Server::linked_cluster(3)?;
        Server::restart_all(&mut servers).await?;
        for (node, server) in servers.iter().enumerate() {
            links.run_by(node, server.pid());
        }
        Self::over(servers, Some(links)).await
    }

    async fn over(servers: Vec<Server>, links: Option<Links>) -> anyhow::Result<Self> {
        let router = Server::start_router(&servers).await?;
        let callers = Callers::start(router.address()).await?;
        let recording = RecordingClients::start(router.address()).await?;
        Ok(Self {
            servers,
            links,
            router,
            callers,
            recording,
        })
    }

    fn links(&self) -> &Links {
        self.links.as_ref().expect("these tests have links")
    }

    /// Waits until callers have had so many more calls answered.
    async fn calls(&self, more: u64) -> anyhow::Result<()> {
        let goal = self.callers.answered() + more;
        WAIT.until("calls", async || Ok(self.callers.answered() >= goal))
            .await
    }

    /// The node that leads the partition that the callers load: the one whose log grows most.
    async fn loaded_leader(&self) -> anyhow::Result<usize> {
        WAIT.poll(async || {
            let before = self.servers[0].by_partition(APPLIED).await?;
            self.calls(20).await?;
            let after = self.servers[0].by_partition(APPLIED).await?;
            let grown = after.iter().map(|(partition, index)| {
                (index - before.get(partition).unwrap_or(index), *partition)
            });
            let (_, loaded) = grown.max().context("a node has partitions")?;
            for (node, server) in self.servers.iter().enumerate() {
                if server.by_partition(LEADS).await?.get(&loaded) == Some(&1) {
                    return Ok(node);
                }
            }
            Err(retry(format_args!("nobody leads {loaded}")))
        })
        .await
    }

    /// The term of each partition, as the node that is furthest has it.
    async fn terms(&self) -> anyhow::Result<Vec<u64>> {
        let mut terms = Vec::new();
        for server in &self.servers {
            let seen = server.by_partition(TERM).await?.into_values();
            terms = match terms.is_empty() {
                true => seen.collect(),
                false => terms.into_iter().zip(seen).map(|(a, b)| a.max(b)).collect(),
            };
        }
        Ok(terms)
    }

    /// Ends the load, checks that all nodes come to the same log, and that clients saw nothing wrong.
    async fn settle(self) -> anyhow::Result<()> {
        self.callers.stop().await?;
        self.recording.settle().await?;
        WAIT.poll(async || {
            let mut applied = Vec::new();
            for server in &self.servers {
                applied.push(server.by_partition(APPLIED).await?);
            }
            let agree = applied.iter().all(|indexes| *indexes == applied[0]);
            retry_unless(agree, format!("not all caught up: {applied:?}"))
        })
        .await?;
        drop(self.router);
        Ok(())
    }
}

const APPLIED: &str = "hikyaku_raft_applied_index";
const LEADS: &str = "hikyaku_raft_leader";
const TERM: &str = "hikyaku_raft_term";

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn no_caller_notices_that_leaders_are_killed() -> anyhow::Result<()> {
    let kills = std::env::var("HIKYAKU_KILLS").ok();
    let kills = kills.map_or(Ok(DEFAULT_KILLS), |text| text.parse())?;
    let mut cluster = LoadedCluster::new().await?;
    let mut gaps = Vec::new();
    for _ in 0..kills {
        cluster.calls(CALLS_BETWEEN).await?;
        let leader = cluster.loaded_leader().await?;
        cluster.callers.measure();
        cluster.servers[leader].kill()?;
        cluster.calls(CALLS_BETWEEN).await?;
        gaps.push(cluster.callers.longest_gap());
        cluster.servers[leader].restart().await?;
    }
    gaps.sort_unstable();
    let at = |part: usize| gaps[(gaps.len() * part / 100).min(gaps.len() - 1)];
    let (middle, late, longest) = (at(50), at(99), at(100));
    println!("gap in service over {kills} kills: p50 {middle:?}, p99 {late:?}, max {longest:?}");
    cluster.settle().await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn no_call_fails_while_all_nodes_are_restarted_in_turn() -> anyhow::Result<()> {
    let mut cluster = LoadedCluster::new().await?;
    cluster.calls(CALLS_BETWEEN).await?;
    let before = cluster.terms().await?;
    for node in 0..cluster.servers.len() {
        let status = cluster.servers[node].terminate().await?;
        ensure!(status.success(), "node {node} ended with {status}");
        cluster.servers[node].restart().await?;
        cluster.calls(CALLS_BETWEEN).await?;
    }
    let after = cluster.terms().await?;
    let moves: Vec<u64> = after.iter().zip(&before).map(|(a, b)| a - b).collect();
    ensure!(
        moves.iter().all(|moves| *moves <= 2),
        "leaders moved {moves:?} times"
    );
    ensure!(cluster.recording.uncertain() == 0, "a call failed");
    cluster.settle().await
}

/// Whatever way the leader is cut off, the others go on, and its return causes no error.
async fn cut_off(cut: impl Fn(&Links, usize)) -> anyhow::Result<()> {
    let cluster = LoadedCluster::linked().await?;
    cluster.calls(CALLS_BETWEEN).await?;
    let leader = cluster.loaded_leader().await?;
    let stranded = cluster.recording.also_at(cluster.servers[leader].address());
    cut(cluster.links(), leader);
    sleep(AWAY).await;
    let before = cluster.terms().await?;
    cluster.links().heal();
    cluster.calls(CALLS_BETWEEN).await?;
    let after = cluster.terms().await?;
    // Its vote counts again, and at most one election follows from its return.
    let risen = after
        .iter()
        .zip(&before)
        .map(|(after, before)| after - before);
    let risen: Vec<u64> = risen.collect();
    ensure!(
        risen.iter().all(|terms| *terms <= 1),
        "terms rose by {risen:?}"
    );
    stranded.stop().await?;
    cluster.settle().await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_cut_off_answers_nothing_stale_and_comes_back_quietly()
-> anyhow::Result<()> {
    cut_off(|links, node| {
        links.mute(node);
        links.deafen(node);
    })
    .await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_nobody_hears_is_replaced_and_comes_back_quietly() -> anyhow::Result<()> {
    cut_off(Links::mute).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_hears_nobody_is_replaced_and_comes_back_quietly() -> anyhow::Result<()> {
    cut_off(Links::deafen).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_was_paused_answers_nothing_stale_when_it_wakes() -> anyhow::Result<()> {
    let cluster = LoadedCluster::new().await?;
    cluster.calls(CALLS_BETWEEN).await?;
    let leader = cluster.loaded_leader().await?;
    let stranded = cluster.recording.also_at(cluster.servers[leader].address());
    cluster.servers[leader].pause(true)?;
    let paused = Instant::now();
    cluster.calls(CALLS_BETWEEN).await?;
    sleep(AWAY.saturating_sub(paused.elapsed())).await;
    cluster.servers[leader].pause(false)?;
    cluster.calls(CALLS_BETWEEN).await?;
    stranded.stop().await?;
    cluster.settle().await
}
