//! What releases have stored opens whole.
//!
//! `fixtures` has the data directories, as they were left by an orderly stop after clients had filled them:
//! messages of ten bytes to 70 kB, some of them delayed, received once, dead, in message groups.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;
use hikyaku_chaos::client::{Connection, Wanted};
use hikyaku_cluster_tests::operator::{operate, run};
use hikyaku_cluster_tests::process::Server;
use serde_json::json;
use sha2::{Digest, Sha256};

use curl::curl;
use queue_url::url;

mod curl;
mod dead_letter_order;
mod events;
mod flow_control;
mod grants;
mod handovers;
mod identities;
mod identity_policies;
mod large_batches;
mod length_limits;
mod options;
mod plans;
mod queue_url;
mod restored;
mod tenancy;
mod tenant_shares;
mod topics;
mod undone_receives;
mod upgrade;
mod waiting;
/// Makes the fixture of a release.
mod write;

/// The queues of a fixture and the numbers of their messages, but for delayed ones.
const STORED: [(&str, Range<u32>); 5] = [
    ("old-orders.fifo", 0..120),
    ("old-wide.fifo", 0..120),
    ("old-fair", 0..60),
    ("old-purged", 0..0),
    // A part of these were received as often as they may be, and go to `old-dead` as they are received.
    ("old-work", 60..200),
];

/// Half of its ten messages were sent with a delay of 15 minutes.
const DELAYED: &str = "old-delayed";

/// Lengths of the bodies' random part, by the message's number.
const LENGTHS: [usize; 4] = [10, 200, 3_000, 70_000];

/// The body of message `number` of a queue.
fn body(queue: &str, number: u32) -> String {
    let digest = Sha256::digest(format!("{queue}/{number}"));
    let digits: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    let length = LENGTHS[number as usize % LENGTHS.len()];
    let random = &digits.repeat(length.div_ceil(digits.len()))[..length];
    format!("{queue}/{number} \u{2709} {random}")
}

/// Unpacks a fixture into `folder`, which gets the fixture's own folder.
fn unpack(fixture: &str, folder: &Path) -> anyhow::Result<()> {
    let fixtures = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../fixtures");
    let mut tar = Command::new("tar");
    let unpacked = tar
        .arg("xzf")
        .arg(fixtures.join(fixture))
        .arg("-C")
        .arg(folder);
    ensure!(unpacked.status()?.success(), "{fixture} cannot be unpacked");
    Ok(())
}

/// Takes all visible messages of a queue: their numbers by the queue that they were sent to, in order.
async fn drain(
    connection: &mut Connection,
    queue_url: &str,
) -> anyhow::Result<BTreeMap<String, Vec<u32>>> {
    let mut found: BTreeMap<String, Vec<u32>> = BTreeMap::new();
    let wanted = Wanted {
        max: 10,
        visibility_timeout: Some(600),
        wait: Some(1),
    };
    loop {
        let messages = connection.receive(queue_url, wanted).await?;
        if messages.is_empty() {
            return Ok(found);
        }
        for message in &messages {
            let named = message.body.split_once('/');
            let named = named.and_then(|(queue, rest)| Some((queue, rest.split_once(' ')?.0)));
            let (queue, number) = named.unwrap_or_default();
            let number: u32 = number.parse()?;
            ensure!(
                message.body == body(queue, number),
                "{queue}/{number} differs"
            );
            found.entry(queue.to_owned()).or_default().push(number);
        }
        let handles: Vec<String> = messages.into_iter().map(|it| it.receipt_handle).collect();
        for deleted in connection.delete(queue_url, &handles).await? {
            deleted?;
        }
    }
}

/// Finds everything that the fixtures hold, and takes it.
async fn check(connection: &mut Connection) -> anyhow::Result<()> {
    for (queue, numbers) in STORED {
        let queue_url = url(connection, queue).await?;
        let mut found = drain(connection, &queue_url).await?;
        if queue == "old-work" {
            let dead = url(connection, "old-dead").await?;
            let dead = drain(connection, &dead).await?;
            ensure!(!dead.is_empty(), "no message became a dead letter");
            for (source, numbers) in dead {
                found.entry(source).or_default().extend(numbers);
            }
        }
        let found = found.remove(queue).unwrap_or_default();
        let is_fifo = queue.ends_with(".fifo");
        ensure!(
            !is_fifo || in_order(&found),
            "{queue} is out of order: {found:?}"
        );
        let distinct: BTreeSet<u32> = found.iter().copied().collect();
        ensure!(distinct.len() == found.len(), "{queue} has messages twice");
        ensure!(
            distinct == numbers.clone().collect(),
            "{queue} has {found:?}"
        );
    }
    let delayed = url(connection, DELAYED).await?;
    let still_delayed = connection.counts(&delayed).await?.delayed;
    let visible = drain(connection, &delayed).await?;
    let visible: u64 = visible.values().map(|it| it.len() as u64).sum();
    ensure!(
        visible >= 5 && visible + still_delayed == 10,
        "{visible} and {still_delayed} delayed"
    );
    let work = url(connection, "old-work").await?;
    let attributes = connection.attributes(&work).await?;
    ensure!(attributes["VisibilityTimeout"] == "45", "{attributes:?}");
    Ok(())
}

/// Messages of one group, every seventh, come in the order of their sends.
fn in_order(numbers: &[u32]) -> bool {
    (0..7).all(|group| {
        let of_group = numbers.iter().filter(|number| *number % 7 == group);
        of_group.is_sorted()
    })
}

/// The nodes of a fixture, not yet started. The volumes know their founders' addresses, where nothing is, as
/// after a restore on other machines.
fn cluster_of(fixture: &str) -> anyhow::Result<Vec<Server>> {
    let mut servers = Server::cluster(3)?;
    unpack(fixture, servers[0].folder())?;
    let stored = servers[0].folder().join("cluster");
    let sealing_key = stored.join("sealing.key").display().to_string();
    for (node, server) in (1..).zip(&mut servers) {
        server.place(stored.join(format!("node{node}")));
        server.argue(&["--auth-sealing-key-file", &sealing_key]);
    }
    Ok(servers)
}

/// Starts the cluster of a fixture and takes everything in it.
async fn check_cluster(fixture: &str) -> anyhow::Result<Vec<Server>> {
    let mut servers = cluster_of(fixture)?;
    Server::restart_all(&mut servers).await?;
    check(&mut servers[1].connect().await?).await?;
    Ok(servers)
}

#[tokio::test(crate = "seeded")]
async fn a_directory_of_the_first_release_opens_whole() -> anyhow::Result<()> {
    let mut server = Server::alone(&[])?;
    unpack("first-release-dev.tar.gz", server.folder())?;
    server.place(server.folder().join("dev"));
    server.restart().await?;
    check(&mut server.connect().await?).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_the_first_release_opens_whole_at_other_addresses() -> anyhow::Result<()> {
    let servers = check_cluster("first-release-cluster.tar.gz").await?;
    let keys = operate(&[servers[2].admin()], &["key", "list"]).await?;
    let keys = keys.shown.to_string();
    ensure!(keys.contains("HIKYY2P5K6XAFQFADYSS"), "{keys}");
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_2_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-2-cluster.tar.gz").await?;
    let mut connection = servers[0].connect().await?;
    let wide = url(&mut connection, "old-wide.fifo").await?;
    let attributes = connection.attributes(&wide).await?;
    ensure!(
        attributes["DeduplicationScope"] == "messageGroup",
        "{attributes:?}"
    );
    let fair = url(&mut connection, "old-fair").await?;
    let attributes = connection.attributes(&fair).await?;
    let policy = attributes["Policy"].to_string();
    ensure!(policy.contains("aws:PrincipalOrgID"), "{policy}");
    let keys = operate(&[servers[2].admin()], &["key", "list"]).await?;
    let key = fs::read_to_string(servers[0].folder().join("cluster/key"))?;
    ensure!(keys.shown.to_string().contains(key.trim()), "no key {key}");
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_3_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-3-cluster.tar.gz").await?;
    let mut connection = servers[0].connect().await?;
    let kept = url(&mut connection, "old-kept").await?;
    let found = drain(&mut connection, &kept).await?;
    ensure!(found["old-kept"].len() == 10, "{found:?}");
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_4_opens_whole() -> anyhow::Result<()> {
    check_paused(&check_cluster("level-4-cluster.tar.gz").await?).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_5_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-5-cluster.tar.gz").await?;
    waiting::healthy_at(&servers[0], 5).await?;
    let location = servers[0].folder().join("backups").display().to_string();
    let backup = operate(&[servers[0].admin()], &["backup", "create", &location]).await?;
    ensure!(
        backup.code == 0 && format!("{backup:?}").contains("the metric of its age was not updated"),
        "{backup:?}"
    );
    check_paused(&servers).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_6_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-6-cluster.tar.gz").await?;
    waiting::healthy_at(&servers[0], 6).await?;
    tenancy::check(&servers[1]).await?;
    check_paused(&servers).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_7_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-7-cluster.tar.gz").await?;
    waiting::healthy_at(&servers[0], 7).await?;
    tenancy::check(&servers[1]).await?;
    let rejected = run(&servers[2], "topic create news").await.err();
    ensure!(
        format!("{rejected:?}").contains("cluster finalize"),
        "{rejected:?}"
    );
    check_paused(&servers).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_8_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-8-cluster.tar.gz").await?;
    waiting::healthy_at(&servers[0], 8).await?;
    topics::check(&servers[2]).await?;
    tenancy::check(&servers[1]).await?;
    options::check_rejected(&servers[0]).await?;
    check_paused(&servers).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_9_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-9-cluster.tar.gz").await?;
    waiting::healthy_at(&servers[0], 9).await?;
    topics::check(&servers[2]).await?;
    tenancy::check(&servers[1]).await?;
    check_paused(&servers).await?;
    options::check(&servers[1]).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_10_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-10-cluster.tar.gz").await?;
    waiting::healthy_at(&servers[0], 10).await?;
    restored::check(&servers[0]).await?;
    topics::check(&servers[2]).await?;
    tenancy::check(&servers[1]).await?;
    check_paused(&servers).await?;
    options::check(&servers[1]).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_11_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-11-cluster.tar.gz").await?;
    waiting::healthy_at(&servers[0], 11).await?;
    check_features_up_to_level_11(&servers).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_12_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-12-cluster.tar.gz").await?;
    waiting::healthy_at(&servers[0], 12).await?;
    large_batches::check(&servers[0]).await?;
    check_features_up_to_level_11(&servers).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_13_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-13-cluster.tar.gz").await?;
    waiting::healthy_at(&servers[0], 13).await?;
    check_features_up_to_level_13(&servers).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_14_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-14-cluster.tar.gz").await?;
    waiting::healthy_at(&servers[0], 14).await?;
    check_features_up_to_level_13(&servers).await?;
    plans::check_rejected(&servers[0]).await?;
    identities::check(&servers[2]).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_15_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-15-cluster.tar.gz").await?;
    waiting::healthy_at(&servers[0], 15).await?;
    check_features_up_to_level_13(&servers).await?;
    plans::check(&servers[0]).await?;
    identities::check(&servers[2]).await?;
    grants::check_warning(&servers[0]).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_16_opens_whole() -> anyhow::Result<()> {
    let servers = check_cluster("level-16-cluster.tar.gz").await?;
    waiting::healthy_at(&servers[0], 16).await?;
    check_features_up_to_level_13(&servers).await?;
    plans::check(&servers[0]).await?;
    identities::check(&servers[2]).await?;
    grants::check(&servers[0]).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_17_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(17).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_18_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(18).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_19_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(19).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_20_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(20).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_21_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(21).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_22_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(22).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_23_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(23).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_24_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(24).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_25_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(25).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_26_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(26).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_27_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(27).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_28_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(28).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_format_level_29_opens_whole() -> anyhow::Result<()> {
    check_cluster_of_level_17_or_later(29).await
}

async fn check_cluster_of_level_17_or_later(level: u32) -> anyhow::Result<()> {
    let servers = check_cluster(&format!("level-{level}-cluster.tar.gz")).await?;
    waiting::accept_outage(&servers[0]).await?;
    waiting::healthy_at(&servers[0], level).await?;
    check_features_up_to_level_13(&servers).await?;
    plans::check(&servers[0]).await?;
    identities::check(&servers[2]).await?;
    grants::check(&servers[0]).await?;
    match level {
        ..19 => identity_policies::check_rejected(&servers[0]).await?,
        19.. => {
            identity_policies::check(&servers[0]).await?;
            grants::check_namesakes(&servers[0], level).await?;
        }
    }
    if level >= 22 {
        undone_receives::check(&servers[0]).await?;
    }
    if level >= 25 {
        handovers::check(&servers[0]).await?;
    }
    if level >= 27 {
        length_limits::check(&servers[0]).await?;
    }
    events::check_extended(&servers[0]).await
}

async fn check_features_up_to_level_13(servers: &[Server]) -> anyhow::Result<()> {
    large_batches::check(&servers[0]).await?;
    check_features_up_to_level_11(servers).await?;
    // These send, so they follow the check of topics, which lifts the storage limit.
    flow_control::check(&servers[0]).await?;
    events::check(&servers[1]).await
}

async fn check_features_up_to_level_11(servers: &[Server]) -> anyhow::Result<()> {
    restored::check(&servers[0]).await?;
    topics::check(&servers[2]).await?;
    tenancy::check(&servers[1]).await?;
    check_paused(servers).await?;
    options::check(&servers[1]).await?;
    dead_letter_order::check(&servers[0]).await?;
    tenant_shares::check(&servers[2]).await
}

/// A key's state and its restrictions are two commands. Before finalization the second one fails, as it may at any time.
#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_key_is_disabled_before_its_policy_is_removed() -> anyhow::Result<()> {
    let mut servers = cluster_of("level-5-cluster.tar.gz")?;
    Server::restart_all(&mut servers).await?;
    waiting::healthy_at(&servers[0], 5).await?;
    let key = fs::read_to_string(servers[0].folder().join("cluster/key"))?;
    let (key, admin) = (key.trim(), servers[0].admin());
    let changes = json!({ "state": "disabled", "policy": null });
    let mut request = curl(&servers[0], "PATCH", &format!("/v1/keys/{key}"), &changes);
    let response = String::from_utf8(request.output()?.stdout)?;
    ensure!(response.contains("cluster finalize"), "{response}");
    let shown = operate(&[admin], &["key", "show", key]).await?.well()?;
    ensure!(shown["state"] == "disabled", "{shown}");
    Ok(())
}

/// Checks the paused queue that fixtures have from level 4 on.
async fn check_paused(servers: &[Server]) -> anyhow::Result<()> {
    let mut connection = servers[0].connect().await?;
    let paused = url(&mut connection, "old-paused").await?;
    let found = drain(&mut connection, &paused).await?;
    ensure!(found.is_empty(), "the queue is paused: {found:?}");
    let resume = ["queue", "resume", "old-paused"];
    operate(&[servers[2].admin()], &resume).await?.well()?;
    // One of six was deleted by its id.
    let mut messages = 0;
    for _ in 0..30 {
        let found = drain(&mut connection, &paused).await?;
        messages += found.values().map(Vec::len).sum::<usize>();
        if messages == 5 {
            return Ok(());
        }
    }
    let left = operate(&[servers[2].admin()], &["peek", "old-paused"]).await?;
    anyhow::bail!("{messages} messages came, and these wait: {}", left.shown)
}
