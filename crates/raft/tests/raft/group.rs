//! One group on one node, over a simulated disk and a paused clock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use hikyaku_raft::{Group, GroupSpec, Identity, Peers, ProposeError, RaftConfig, RaftNode};
use hikyaku_storage::{CrashKind, GroupId, Log, LogConfig, SimDisk, Work};
use hikyaku_test_node::Wires;

use crate::support::{Hands, NoClock, Sum, add, add_with};

struct OneNode {
    node: RaftNode,
    group: Group<Sum>,
    fuse: Arc<AtomicBool>,
    log: Log,
}

async fn open(disk: &Arc<SimDisk>, config: RaftConfig, storage: LogConfig) -> OneNode {
    let log = Log::open(Arc::clone(disk) as _, storage, Work::Task).expect("opens");
    let peers = Peers::new(Arc::new(Wires::default()), Identity::new(1), []);
    let node = RaftNode::new(
        config,
        log.clone(),
        peers,
        Arc::new(Hands::default()),
        Work::Task,
    )
    .expect("valid");
    let fuse = Arc::new(AtomicBool::new(false));
    let spec = GroupSpec {
        group: 5,
        replica: 1,
        clock: Arc::new(NoClock),
    };
    let burning = Arc::clone(&fuse);
    let make = move || Sum::new(Arc::clone(&burning));
    let group = node.open_group(spec, make).await.expect("opens");
    group
        .found(BTreeMap::from([(1, 1)]))
        .await
        .expect("founded");
    group
        .watch_leadership()
        .wait_for(|now| now.serving)
        .await
        .expect("leads");
    node.start_maintenance();
    OneNode {
        node,
        group,
        fuse,
        log,
    }
}

async fn open_default(disk: &Arc<SimDisk>) -> OneNode {
    open(disk, RaftConfig::default(), LogConfig::small()).await
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn entries_are_answered_by_the_machine_in_order() {
    let one = open_default(&Arc::new(SimDisk::new(1))).await;
    let first = one
        .group
        .submit(1_u64.to_be_bytes().to_vec().into(), Vec::new())
        .await
        .unwrap();
    let second = one
        .group
        .submit(2_u64.to_be_bytes().to_vec().into(), Vec::new())
        .await
        .unwrap();
    assert_eq!(second.await.unwrap().reply, 3);
    assert_eq!(first.await.unwrap().reply, 1);
    one.node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_power_cut_loses_no_answered_entry() {
    let disk = Arc::new(SimDisk::new(2));
    let one = open_default(&disk).await;
    for number in 1..=10 {
        add(&one.group, number).await.expect("applied");
    }
    let disk = Arc::new(disk.crash(CrashKind::PowerCut));
    drop(one);
    let one = open_default(&disk).await;
    assert_eq!(add(&one.group, 0).await.expect("applied"), 55);
    one.node.stop().await;
}

/// Consumers without memory for their messages would take the disk from all others.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_body_that_is_refused_is_not_read_from_the_disk() {
    let storage = LogConfig {
        cache_bytes: 4 << 10,
        ..LogConfig::small()
    };
    let disk = Arc::new(SimDisk::new(4));
    let one = open(&disk, RaftConfig::default(), storage).await;
    let body = Bytes::from(vec![7; 2_000]);
    let head = Bytes::copy_from_slice(&1_u64.to_be_bytes());
    let mut names = Vec::new();
    for _ in 0..10 {
        let submitted = one.group.submit(head.clone(), vec![body.clone()]).await;
        let applied = submitted.expect("leads").await.expect("applied");
        names.push((applied.index, 0));
    }
    let reads = || one.log.stats().cache_misses;
    let before = reads();
    let mut left = 2;
    let admit = move |bytes| {
        assert_eq!(bytes, 2_000);
        let has_room = left > 0;
        left -= 1;
        has_room.then_some(())
    };
    let read = one.group.read_bodies_while(&names[..5], admit).await;
    let bodies: Vec<Bytes> = read.bodies.into_iter().map(|it| it.unwrap().0).collect();
    assert_eq!(bodies, [body.clone(), body]);
    assert_eq!(read.refused_bytes, Some(2_000));
    assert_eq!(reads() - before, 2);
    one.node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_reader_that_panics_leaves_the_machine_usable() {
    let one = open_default(&Arc::new(SimDisk::new(3))).await;
    let read = std::panic::AssertUnwindSafe(|| one.group.with_machine(|_| panic!("injected")));
    assert!(std::panic::catch_unwind(read).is_err());
    add(&one.group, 1).await.expect("applied");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_group_whose_core_died_is_opened_again() {
    let one = open_default(&Arc::new(SimDisk::new(3))).await;
    add(&one.group, 1).await.expect("applied");
    one.fuse.store(true, Ordering::SeqCst);
    let lost = add(&one.group, 2).await;
    assert!(
        matches!(lost, Err(ProposeError::Unknown { .. })),
        "{lost:?}"
    );
    let mut leadership = one.group.watch_leadership();
    for serving in [false, true] {
        let seen = leadership.wait_for(|now| now.serving == serving);
        let in_time = tokio::time::timeout(Duration::from_secs(30), seen).await;
        in_time.expect("in time").expect("the group is watched");
    }
    // The entry was in the log, so it took effect after all.
    assert_eq!(add(&one.group, 4).await.expect("applied"), 7);
    one.node.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_log_is_checkpointed_purged_and_reclaimed() {
    let disk = Arc::new(SimDisk::new(4));
    let config = RaftConfig {
        checkpoint_every_entries: 100,
        ..RaftConfig::default()
    };
    let one = open(&disk, config.clone(), LogConfig::small()).await;
    let sent = AtomicU64::new(0);
    let mut total = 0;
    while one.log.stats().segments_freed == 0 {
        assert!(total < 200_000, "no segment is freed");
        for _ in 0..50 {
            total += 2;
            let body = vec![Bytes::from(vec![0; 4_096])];
            let head = 2_u64.to_be_bytes().to_vec();
            let submitted = one.group.submit(head.into(), body).await.expect("leads");
            assert_eq!(submitted.await.expect("applied").reply, total);
            sent.fetch_add(1, Ordering::Relaxed);
        }
        tokio::time::sleep(Duration::from_millis(600)).await;
        assert!(total < 100_000, "nothing is ever reclaimed");
    }
    assert!(one.log.group(GroupId(5)).state().last_purged.is_some());
    let body = Bytes::from(vec![0; 4_096]);
    total = add_with(&one.group, 1, body).await.expect("applied");
    let index = one.group.watch_applied().borrow().index;
    let mut bodies = one.group.read_bodies(&[(index, 0)]).await;
    let body = bodies.remove(0).expect("the newest body is live");
    assert_eq!(body.len(), 4_096);
    one.node.stop().await;
    let disk = Arc::new(disk.crash(CrashKind::PowerCut));
    let one = open(&disk, config, LogConfig::small()).await;
    assert_eq!(add(&one.group, 0).await.expect("applied"), total);
    one.node.stop().await;
}
