//! Three nodes as processes of their own: bootstrapped once, whatever the order of their starts and the volumes they lose.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context, ensure};
use hikyaku_chaos::recorder::Recorder;
use hikyaku_cluster_tests::assertions::assert_kept;
use hikyaku_cluster_tests::fifo_messages::{DRAIN_DEADLINE, message, take_rest};
use hikyaku_cluster_tests::process::Server;
use hikyaku_test_support::wait::{Wait, retry_unless};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep};

/// Shuffled starts; 100 by hand.
const DEFAULT_SHUFFLES: usize = 5;

const WAIT: Wait = Wait::for_secs(120).every_ms(50);

/// The founding record in a node's volume, which names the cluster; `None` before it is founded.
fn cluster_of(server: &Server) -> Option<String> {
    let text = fs::read_to_string(server.data_dir().join("cluster")).ok()?;
    let line = text.lines().find(|line| line.starts_with("member "))?;
    Some(line.to_owned())
}

/// Nodes start in any order, and die and start again meanwhile: they end up in one cluster.
/// `HIKYAKU_SHUFFLES=100` makes a long run of it.
#[tokio::test(crate = "seeded")]
async fn one_cluster_forms_whatever_the_order_of_the_starts() -> anyhow::Result<()> {
    let shuffles = std::env::var("HIKYAKU_SHUFFLES").ok();
    let shuffles = shuffles.map_or(Ok(DEFAULT_SHUFFLES), |text| text.parse())?;
    for seed in (seeded::seed()..).take(shuffles) {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut servers = Server::cluster(3)?;
        let mut order: Vec<usize> = (0..servers.len()).collect();
        order.shuffle(&mut rng);
        for node in order {
            servers[node].launch()?;
            sleep(Duration::from_millis(rng.random_range(0..400))).await;
            if rng.random_bool(0.5) {
                let victim = rng.random_range(0..servers.len());
                if servers[victim].kill().is_ok() {
                    sleep(Duration::from_millis(rng.random_range(0..200))).await;
                    servers[victim].launch()?;
                }
            }
        }
        for server in &servers {
            server
                .ready()
                .await
                .with_context(|| format!("seed {seed}"))?;
        }
        let clusters: BTreeSet<_> = servers.iter().map(cluster_of).collect();
        assert_eq!(clusters.len(), 1, "seed {seed}: {clusters:?}");
    }
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn a_repeated_rejection_of_a_bootstrap_request_is_logged_once() -> anyhow::Result<()> {
    let mut servers = Server::cluster(3)?;
    servers[2].argue(&["--cluster-replication", "5"]);
    for server in &mut servers {
        server.launch()?;
    }
    let rejections = |server: &Server| server.log().matches("rejected a bootstrap request").count();
    let has_rejected = async || Ok(servers.iter().any(|server| rejections(server) > 0));
    WAIT.until("a rejection", has_rejected).await?;

    // The request is repeated several times meanwhile.
    sleep(Duration::from_secs(3)).await;

    assert_eq!(servers.iter().map(rejections).max(), Some(1));
    Ok(())
}

/// A volume that was lost is a new node of the same cluster: it is not taken for the voter that lived
/// there, and new nodes found no second cluster, however many of them there are.
async fn lost_volumes_found_nothing(nodes: usize, lost: usize) -> anyhow::Result<()> {
    let mut servers = Server::start_cluster(nodes).await?;
    let founded = cluster_of(&servers[nodes - 1]).context("founded")?;
    for lost in 0..lost {
        servers[lost].kill()?;
        fs::remove_dir_all(servers[lost].data_dir())?;
        servers[lost].launch()?;
        if lost == 0 {
            servers[lost]
                .logged("replacing the replicas of node")
                .await?;
            let (status, reason) = servers[lost].connect().await?.get("/readyz").await?;
            assert_eq!(status, 503, "{reason}");
            let mut other = servers[1].connect().await?;
            other.create_queue("still-served", &[]).await?;
        }
    }
    sleep(Duration::from_secs(5)).await;
    // Of three nodes each has a replica of everything, and the one that is left cannot elect itself. If
    // it led before, it takes a moment to notice.
    let has_noticed = async || Ok(nodes != 3 || !servers[1].is_ready().await);
    WAIT.until("the loss of readiness", has_noticed).await?;
    for server in &servers[..lost] {
        let cluster = cluster_of(server);
        assert!(cluster.is_none_or(|cluster| cluster == founded));
    }
    assert_eq!(cluster_of(&servers[nodes - 1]), Some(founded));
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn two_emptied_volumes_of_three_neither_vote_nor_found_again() -> anyhow::Result<()> {
    lost_volumes_found_nothing(3, 2).await
}

#[tokio::test(crate = "seeded")]
async fn three_emptied_volumes_of_five_neither_vote_nor_found_again() -> anyhow::Result<()> {
    lost_volumes_found_nothing(5, 3).await
}

/// What a node's page of figures says of one, summed over its series.
pub async fn figure(server: &Server, name: &str) -> anyhow::Result<u64> {
    let mut connection = server.connect().await?;
    let (_, page) = connection.get("/metrics").await?;
    let values = page.lines().filter(|line| line.starts_with(name));
    let values =
        values.map(|line| Ok(line.rsplit(' ').next().context("a value")?.parse::<u64>()?));
    values.sum()
}

/// Whether a node has so many replicas, and all of them count. One that was just placed there is moved until it
/// counts, so what is moved is asked last, and of all nodes: one may know it later than another.
pub async fn has_replicas(servers: &[Server], node: usize, replicas: u64) -> anyhow::Result<bool> {
    if figure(&servers[node], "hikyaku_replicas ").await? != replicas {
        return Ok(false);
    }
    for server in servers {
        if figure(server, "hikyaku_moves ").await? != 0 {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Waits until every partition has a leader.
async fn led_everywhere(servers: &[Server]) -> anyhow::Result<()> {
    WAIT.poll(async || {
        let (mut partitions, mut led) = (0, 0);
        for server in servers {
            let leads = server.by_partition("hikyaku_raft_leader").await?;
            partitions = leads.len() as u64;
            led += leads.values().sum::<u64>();
        }
        retry_unless(led == partitions, format!("{led} of {partitions} are led"))
    })
    .await
}

/// A node that lost its volume comes back as another one, gets replicas of everything, and carries
/// the cluster when the next node dies.
#[tokio::test(crate = "seeded")]
async fn an_emptied_volume_comes_back_as_a_new_node_that_counts() -> anyhow::Result<()> {
    let mut servers = Server::cluster(3)?;
    for server in &mut servers {
        server.argue(&["--cluster-replace-after-ms", "10000"]);
    }
    Server::restart_all(&mut servers).await?;
    let attributes = [("FifoQueue", "true"), ("VisibilityTimeout", "60")];
    let mut first = servers[1].connect().await?;
    let recorder = Recorder::new(0);
    let target = recorder
        .create_queue(&mut first, "orders.fifo", &attributes)
        .await?;
    let all = figure(&servers[1], "hikyaku_replicas ").await?;
    // A group whose first leader is lost with its volume before another node knew of it was never founded.
    led_everywhere(&servers).await?;
    servers[0].kill()?;
    fs::remove_dir_all(servers[0].data_dir())?;
    servers[0].launch()?;
    servers[0].logged("registered with the cluster").await?;
    let deadline = Instant::now() + DRAIN_DEADLINE;
    let mut sent = 0;
    loop {
        if has_replicas(&servers, 0, all).await? {
            break;
        }
        let logs = || servers.iter().map(Server::log_tail).collect::<Vec<_>>();
        ensure!(Instant::now() < deadline, "{}", logs().join("\n\n"));
        for result in target.send(&mut first, &[message(sent)]).await? {
            ensure!(result.is_ok(), "message {sent} was not taken: {result:?}");
        }
        sent += 1;
        sleep(Duration::from_millis(200)).await;
    }
    servers[0].ready().await?;
    servers[1].kill()?;
    let mut other = servers[2].connect().await?;
    let drain_from = recorder.now_us();
    take_rest(&mut other, &target, sent).await?;
    target.drained(drain_from);
    assert_kept(&recorder.history());
    Ok(())
}
