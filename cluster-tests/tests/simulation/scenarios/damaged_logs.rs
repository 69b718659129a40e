//! Nodes that start with a corrupted or shortened log: one of them, a majority, or all.

use std::collections::BTreeSet;
use std::time::Duration;

use hikyaku_admin::status::problems;
use hikyaku_cluster::RecoveryOrder;
use hikyaku_proto::admin::SurveyRequest;
use hikyaku_storage::{Disk, SimDisk};
use rand::RngExt;

use super::driver::{Driver, EVENTUALLY};
use crate::admin_port;
use crate::bit_rot::{Loss, copy_extent, newest_segment};
use crate::runner::Outcome;
use crate::site::{Topology, host};
use crate::tenants::{Load, Queue, TENANT_A, Tenants};

const BACKLOG: Queue<'static> = (TENANT_A, "backlog");

/// Long enough for requests to end, and for the file `extent` to be synced.
const SETTLE: Duration = Duration::from_secs(3);

/// Long enough for several elections.
const ELECTIONS: Duration = Duration::from_secs(8);

/// All writes fit into one segment, so nothing is purged.
const ONE_SEGMENT: Topology = Topology {
    entry_bytes: 256 << 10,
    purge_budget_bytes: 64 << 20,
    ..Topology::THREE_REPLICAS
};

/// A backlog fills more than half of a volume whose log then loses its end.
pub fn one_log_on_a_half_full_volume(seed: u64) -> Outcome {
    let mut cluster = idle_cluster(seed, Topology::THREE_REPLICAS);
    cluster.fill(1, BACKLOG, (160, 1), 12_000);
    let victim = cluster.rng.random_range(1..=3);
    let before = cluster.machine(victim).disk().image();
    cluster.fill(1, BACKLOG, (1, 1), 0);
    cluster.run_for(SETTLE);
    cluster.kill(victim);

    let disk = cluster.machine(victim).disk();
    disk.set_capacity(Some(disk.used_bytes() * 3 / 2));
    let loss = Loss::ALL[seed as usize % Loss::ALL.len()];
    lose_writes(&disk, &before, loss);
    cluster.start(victim);
    cluster.expect_replicated(EVENTUALLY);
    cluster.expect_equal_bodies(victim, victim % 3 + 1, 161);
    expect_empty_quarantine(&mut cluster, victim);
    cluster.drain(1, BACKLOG);
    cluster.finish()
}

/// Two of three logs lose their last write. The third has it, so the recovery loses nothing.
pub fn two_logs(seed: u64) -> Outcome {
    let mut cluster = idle_cluster(seed, ONE_SEGMENT);
    let ledger = cluster.site.tenants.clone();
    lose_last_send(&mut cluster, &[2, 3], ledger);
    cluster.start(2);
    cluster.start(3);
    recover_as_advised(&mut cluster);
    cluster.drain(1, BACKLOG);
    cluster.finish()
}

/// Two of three logs lose their last write, which the third node has missed too. That node runs the recovery.
pub fn two_logs_and_a_lagging_node(seed: u64) -> Outcome {
    let mut cluster = idle_cluster(seed, ONE_SEGMENT);
    cluster.kill(1);
    lose_last_send(&mut cluster, &[2, 3], Tenants::default());
    for node in 1..=3 {
        cluster.start(node);
    }
    recover_as_advised(&mut cluster);
    cluster.drain(1, BACKLOG);
    cluster.finish()
}

/// Two of three volumes lose every trace of a write that the third node has missed. The third log thus looks complete.
pub fn two_logs_and_a_write_that_no_node_remembers(seed: u64) -> Outcome {
    let mut cluster = idle_cluster(seed, ONE_SEGMENT);
    cluster.fill(2, BACKLOG, (3, 10), 0);
    cluster.run_for(SETTLE);
    let images = [2, 3].map(|node| (node, cluster.machine(node).disk().image()));
    // Node 1 receives all that the images have.
    cluster.run_for(SETTLE);
    cluster.kill(1);
    cluster.run_for(ELECTIONS);
    cluster.call(2, async |node, _| {
        Tenants::default().send(&node, BACKLOG, 1, 0).await
    });
    cluster.run_for(SETTLE);
    for (node, image) in images {
        cluster.kill(node);
        let machine = cluster.machine(node);
        assert!(copy_extent(&machine.disk(), &image), "{node} wrote nothing");
        machine.replace_disk(image);
    }
    for node in 1..=3 {
        cluster.start(node);
    }
    recover_as_advised(&mut cluster);
    cluster.drain(1, BACKLOG);
    cluster.finish()
}

/// Two logs have a corrupted entry. The third log has that entry, and lacks the last ten messages.
pub fn entries_behind_a_corrupted_one(seed: u64) -> Outcome {
    let mut cluster = idle_cluster(seed, ONE_SEGMENT);
    let images = [2, 3].map(|node| cluster.machine(node).disk().image());
    cluster.fill(2, BACKLOG, (20, 1), 0);
    cluster.run_for(SETTLE);
    cluster.kill(1);
    cluster.fill(2, BACKLOG, (10, 1), 0);
    cluster.run_for(SETTLE);
    for (node, image) in (2..).zip(&images) {
        cluster.kill(node);
        corrupt_send(&cluster.machine(node).disk(), image, 15);
    }
    for node in 1..=3 {
        cluster.start(node);
    }
    recover_as_advised(&mut cluster);
    cluster.drain(1, BACKLOG);
    cluster.finish()
}

/// Each log has a corrupted entry that the other two logs have.
pub fn another_entry_in_each_log(seed: u64) -> Outcome {
    let mut cluster = idle_cluster(seed, ONE_SEGMENT);
    let images = [1, 2, 3].map(|node| cluster.machine(node).disk().image());
    cluster.fill(1, BACKLOG, (30, 1), 0);
    cluster.run_for(SETTLE);
    for (node, image) in (1..).zip(&images) {
        cluster.kill(node);
        corrupt_send(&cluster.machine(node).disk(), image, 8 * node as usize);
    }
    for node in 1..=3 {
        cluster.start(node);
    }
    recover_as_advised(&mut cluster);
    cluster.drain(1, BACKLOG);
    cluster.finish()
}

/// The only log has a corrupted entry, which costs one message.
pub fn one_entry_on_the_only_node(seed: u64) -> Outcome {
    let topology = Topology {
        founders: 1,
        replication: 1,
        ..ONE_SEGMENT
    };
    let mut cluster = idle_cluster(seed, topology);
    let image = cluster.machine(1).disk().image();
    cluster.fill(1, BACKLOG, (15, 1), 0);
    // The cluster's ledger does not expect this message.
    let ledger = Tenants::default();
    cluster.call(1, async move |node, _| {
        ledger.send(&node, BACKLOG, 1, 0).await
    });
    cluster.fill(1, BACKLOG, (14, 1), 0);
    cluster.run_for(SETTLE);
    cluster.kill(1);
    corrupt_send(&cluster.machine(1).disk(), &image, 15);
    cluster.start(1);
    recover_as_advised(&mut cluster);
    cluster.drain(1, BACKLOG);
    cluster.finish()
}

/// Every log loses its last write. The status names the command that brings back all earlier messages.
pub fn all_logs(seed: u64, founders: u64, replication: u8) -> Outcome {
    let topology = Topology {
        founders,
        replication,
        ..ONE_SEGMENT
    };
    let mut cluster = idle_cluster(seed, topology);
    let nodes = Vec::from_iter(1..=founders);
    lose_last_send(&mut cluster, &nodes, Tenants::default());
    for node in &nodes {
        cluster.start(*node);
    }
    // The logs are consistent now, and the nodes must still know of their loss.
    for node in nodes {
        cluster.kill(node);
        cluster.start(node);
    }
    recover_as_advised(&mut cluster);
    cluster.drain(1, BACKLOG);
    cluster.finish()
}

/// All logs are damaged after their last checkpoint, and only one node still has the bodies that it names.
pub fn bodies_on_one_node(seed: u64) -> Outcome {
    let mut cluster = idle_cluster(seed, ONE_SEGMENT);
    let keeper = cluster.rng.random_range(1..=3);
    let mut images = [1, 2, 3].map(|node| cluster.machine(node).disk().image());
    cluster.fill(1, BACKLOG, (3, 10), 0);
    cluster.run_for(SETTLE);
    images[keeper as usize - 1] = cluster.machine(keeper).disk().image();
    // It stops first, so that its log is the shortest. A graceful shutdown writes checkpoints.
    for node in [keeper, keeper % 3 + 1, (keeper + 1) % 3 + 1] {
        cluster.machine(node).tell_to_stop();
        cluster.expect_exit(node);
    }
    for (node, image) in (1..).zip(images) {
        lose_writes(&cluster.machine(node).disk(), &image, Loss::Truncated);
        cluster.start(node);
    }
    recover_as_advised(&mut cluster);
    cluster.drain(1, BACKLOG);
    cluster.finish()
}

/// Release 0.20 has quarantined the logs of one or two of three nodes.
pub fn logs_in_quarantine(seed: u64, victims: &[u64]) -> Outcome {
    let mut cluster = idle_cluster(seed, ONE_SEGMENT);
    let ledger = cluster.site.tenants.clone();
    lose_last_send(&mut cluster, victims, ledger);
    for &node in victims {
        let disk = cluster.machine(node).disk();
        disk.create("lost-replicas").expect("the disk works");
        // This one is from an earlier incident.
        disk.create_dir("log.damaged-1").expect("the disk works");
        disk.create("log.damaged-1/1.seg").expect("the disk works");
        for name in ["log", "ckpt", "extent"] {
            let renamed = disk.rename(name, &format!("{name}.damaged-2"));
            renamed.expect("the disk works");
        }
        cluster.start(node);
    }
    match victims {
        [only] => expect_empty_quarantine(&mut cluster, *only),
        _ => recover_as_advised(&mut cluster),
    }
    cluster.drain(1, BACKLOG);
    cluster.finish()
}

/// The only node crashes with a flipped bit in a message that was deleted after the last checkpoint.
pub fn a_deleted_message_on_the_only_node(seed: u64) -> Outcome {
    let topology = Topology {
        founders: 1,
        replication: 1,
        ..ONE_SEGMENT
    };
    let mut cluster = idle_cluster(seed, topology);
    cluster.fill(1, BACKLOG, (1, 1), 0);
    cluster.drain(1, BACKLOG);
    cluster.fill(1, BACKLOG, (3, 10), 0);
    cluster.run_for(SETTLE);
    cluster.kill(1);

    let disk = cluster.machine(1).disk();
    let path = newest_segment(&disk).expect("there is a log");
    let content = disk.content(&path).expect("the segment exists");
    let label = b"/backlog/";
    let mut windows = content.windows(label.len());
    let first_body = windows.position(|bytes| bytes == label);
    disk.flip_bit(&path, first_body.expect("it is stored") as u64, 0);
    cluster.start(1);
    cluster.wait(
        "the end of the corrupted segment",
        EVENTUALLY,
        |cluster| match cluster.machine(1).disk().files().contains(&path) {
            true => Err(format!("{path} exists")),
            false => Ok(()),
        },
    );
    cluster.drain(1, BACKLOG);
    cluster.finish()
}

fn idle_cluster(seed: u64, topology: Topology) -> Driver {
    let cluster = Driver::new(seed, topology);
    cluster.site.tenants.set_load(Load::Idle);
    cluster
}

/// Sends 30 messages, stops `victims`, and cuts the last message from their logs. Only `ledger` expects that message.
fn lose_last_send(cluster: &mut Driver, victims: &[u64], ledger: Tenants) {
    cluster.fill(victims[0], BACKLOG, (29, 1), 0);
    cluster.run_for(SETTLE);
    let image_of = |node: &u64| cluster.machine(*node).disk().image();
    let images: Vec<SimDisk> = victims.iter().map(image_of).collect();
    cluster.call(victims[0], async move |node, _| {
        ledger.send(&node, BACKLOG, 1, 0).await
    });
    cluster.run_for(SETTLE);
    for (node, image) in victims.iter().zip(images) {
        cluster.kill(*node);
        let disk = cluster.machine(*node).disk();
        lose_writes(&disk, &image, Loss::Zeroed);
        remove_later_checkpoints(&disk, &image);
    }
}

/// Flips a bit in the command that sent one of 30 messages. Messages count from 0.
fn corrupt_send(disk: &SimDisk, before: &SimDisk, message: usize) {
    let path = newest_segment(disk).expect("there is a log");
    let content = disk.content(&path).expect("the segment exists");
    let label = b"/backlog/";
    let mut bodies = (0..content.len()).filter(|offset| content[*offset..].starts_with(label));
    // The label also occurs before the first message.
    let body = bodies.nth_back(29 - message).expect("it is stored");
    disk.flip_bit(&path, body as u64 - 30, 0);
    remove_later_checkpoints(disk, before);
}

/// A later checkpoint would keep the effect of a lost entry.
fn remove_later_checkpoints(disk: &SimDisk, before: &SimDisk) {
    for path in disk.files() {
        if path.ends_with(".ckpt") && before.content(&path).is_none() {
            disk.remove(&path).expect("the disk works");
        }
    }
}

fn lose_writes(disk: &SimDisk, before: &SimDisk, loss: Loss) {
    let path = newest_segment(disk).expect("there is a log");
    loss.apply(disk, &path, &before.content(&path).unwrap_or_default());
}

fn recover_as_advised(cluster: &mut Driver) {
    cluster.run_for(ELECTIONS);
    let status = cluster.call(1, async |_, _| {
        let mut client = admin_port::client(host(1));
        let survey = client.survey(SurveyRequest::default()).await;
        Some(problems(survey.expect("there is a status").get_ref()).join("\n"))
    });
    assert!(status.contains("lost acknowledged writes"), "{status}");
    assert!(status.contains("`hikyaku cluster recover`"), "{status}");
    assert!(!status.contains("start the nodes"), "{status}");
    let order = RecoveryOrder {
        lost: BTreeSet::new(),
        start_empty: false,
        plan_only: false,
    };
    cluster.call(1, async move |node, _| {
        let recovered = node.recover(&order).await;
        Some(recovered.expect("the cluster is recovered"))
    });
}

fn expect_empty_quarantine(cluster: &mut Driver, node: u64) {
    cluster.wait("an empty quarantine", EVENTUALLY, |cluster| {
        let mut files = cluster.machine(node).disk().files().into_iter();
        let left = files.find(|path| path.contains(".damaged-") || path == "lost-replicas");
        left.map_or(Ok(()), Err)
    });
}
