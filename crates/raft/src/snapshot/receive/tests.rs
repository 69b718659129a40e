//! Snapshots that must not replace what is here.

use std::pin::pin;

use hikyaku_storage::{Entry as StoredEntry, GroupId, LeaderId, Log, LogConfig, SimDisk, Work};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;

use super::*;
use crate::config::RaftConfig;
use crate::consensus::suite::Counter;
use crate::consensus::types::{CommittedLeaderId, Entry, LogId, TypeConfig};
use crate::group::open::GroupSpec;
use crate::node::RaftNode;
use crate::transport::tests::{Still, peers_alone};

fn id(index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(1), index)
}

/// What the leader sends: one entry, and that all is committed up to it.
fn append(index: u64) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: index.checked_sub(1).map(id),
        entries: vec![Entry {
            log_id: id(index),
            payload: EntryPayload::Blank,
        }],
        leader_commit: Some(id(index)),
    }
}

/// Lets another group write until the disk is full.
async fn fill(log: &Log, disk: &SimDisk) {
    let other = log.open_replica(GroupId(9), 1).expect("nobody's yet");
    disk.set_capacity(Some(disk.used_bytes()));
    for index in 0..1_000 {
        let leader = LeaderId { term: 1, node: 0 };
        let entry = StoredEntry {
            id: hikyaku_storage::LogId { leader, index },
            head: Bytes::new(),
            bodies: vec![Bytes::from(vec![7; 8 << 10])],
        };
        other.append(vec![entry], Box::new(|_| ()));
        tokio::time::sleep(Duration::from_millis(1)).await;
        if log.stats().full_disk_waits > 0 {
            return;
        }
    }
    panic!("the disk takes everything");
}

/// A replica that has committed entry 0, of term 1.
async fn follower(log: &Log) -> (RaftNode, Arc<GroupCore>) {
    let (peers, clock) = (peers_alone(), Arc::new(Still));
    let node = RaftNode::new(RaftConfig::default(), log.clone(), peers, clock, Work::Task);
    let node = node.expect("valid");
    let spec = GroupSpec {
        group: 1,
        replica: 2,
        clock: Arc::new(Still),
    };
    let group = node
        .open_group(spec, Counter::default)
        .await
        .expect("opens");
    let core = Arc::clone(group.core());
    core.raft()
        .append_entries(append(0))
        .await
        .expect("runs")
        .expect("on the disk");
    (node, core)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_snapshot_that_is_passed_over_is_confirmed_once_its_entries_are_on_the_disk() {
    let disk = Arc::new(SimDisk::new(1));
    let log = Log::open(Arc::clone(&disk) as _, LogConfig::small(), Work::Task).expect("opens");
    let (_node, core) = follower(&log).await;
    fill(&log, &disk).await;
    let raft = core.raft();
    let appended = tokio::spawn(async move { raft.append_entries(append(1)).await });
    tokio::time::sleep(Duration::from_millis(10)).await;
    let meta = SnapshotMeta {
        last_log_id: Some(id(1)),
        ..SnapshotMeta::default()
    };
    let snapshot = Snapshot {
        meta,
        snapshot: SnapshotData::Empty,
    };
    let mut installed = pin!(put(&core, Vote::new_committed(1, 1), snapshot));
    let early = tokio::time::timeout(Duration::from_secs(5), &mut installed).await;
    assert!(early.is_err(), "a power cut would take what it confirms");
    assert!(!appended.is_finished());
    disk.set_capacity(None);
    installed.await.expect("installed");
    let appended = appended.await.expect("no panic");
    appended.expect("runs").expect("on the disk");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn only_the_current_leader_of_the_same_history_releases_bodies() {
    let disk = Arc::new(SimDisk::new(1));
    let log = Log::open(Arc::clone(&disk) as _, LogConfig::small(), Work::Task).expect("opens");
    let (_node, core) = follower(&log).await;
    let mut applied = core.machine.applied();
    applied
        .wait_for(|point| point.term == 1)
        .await
        .expect("runs");
    let releases = |sender_term, history_term| {
        let leader = LeaderId {
            term: history_term,
            node: 0,
        };
        let snapshot = hikyaku_storage::Checkpoint {
            id: hikyaku_storage::LogId { leader, index: 9 },
            meta: Bytes::new(),
            leaders: vec![(0, leader)],
            live: Vec::new(),
            state: Bytes::new(),
        };
        let vote = codec::vote_to_wire(&Vote::new_committed(sender_term, 1));
        make_space(&core, vote, &mut core.log.begin_install(), &snapshot).ok();
        disk.files().iter().any(|path| path.ends_with(".released"))
    };
    core.admit().await;
    assert!(!releases(2, 2), "the histories conflict");
    assert!(!releases(0, 1), "the sender is deposed");
    assert!(releases(1, 1));
}
