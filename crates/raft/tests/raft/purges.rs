//! How much log is kept, and for whom.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_raft::Group;
use hikyaku_storage::{GroupId, LogConfig};

use crate::support::{Member, Setup, Sum, add, add_with, disks, leader_of, until};

const BODY_BYTES: usize = 4_096;

/// Entries whose bodies are not needed once they are applied.
async fn write(group: &Group<Sum>, entries: u64) {
    for _ in 0..entries {
        let body = Bytes::from(vec![7; BODY_BYTES]);
        add_with(group, 2, body).await.expect("applied");
    }
}

fn unpurged(member: &Member) -> u64 {
    member.log.stats().unpurged_bytes
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_idle_group_lets_go_of_log_beyond_the_budget() {
    let setup = Setup::checkpointing_every(20);
    let budget = setup.storage.purge_budget_bytes;
    let members = setup.found(&disks()).await;
    let leader = leader_of(&members, 0).await;
    let group = &members[leader].groups[0];
    write(group, 20).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    // More than the budget after the newest checkpoint, at once.
    write(group, 3 * budget / BODY_BYTES as u64).await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    let kept: Vec<u64> = members.iter().map(unpurged).collect();
    assert!(kept.iter().all(|kept| *kept <= budget), "{kept:?}");
    let applied = || group.watch_applied().borrow().index;
    let before = applied();
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(applied(), before, "nothing is written any longer");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_alone_keeps_no_log_for_others() {
    let setup = Setup {
        nodes: 1,
        storage: LogConfig {
            purge_budget_bytes: 64 << 20,
            ..LogConfig::small()
        },
        ..Setup::default()
    };
    let member = setup.start(1, &disks()[0]).await;
    let group = &member.groups[0];
    let founded = group.found(BTreeMap::from([(1, 1)])).await;
    founded.expect("founded");
    until("it leads", || group.leadership().serving).await;
    for _ in 0..10 {
        write(group, 100).await;
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    let written = 1_000 * BODY_BYTES as u64;
    let kept = unpurged(&member);
    assert!(kept < written / 4, "{kept} of {written} bytes are kept");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_few_large_entries_are_checkpointed_so_that_a_restart_replays_little() {
    let mut setup = Setup::default();
    setup.storage.purge_budget_bytes = 64 << 20;
    setup.config.replay_bytes_max = 10_000;
    let members = setup.found(&disks()).await;
    let group = &members[leader_of(&members, 0).await].groups[0];
    let checkpoints = || -> Vec<u64> {
        let stats = members.iter().map(|member| member.log.stats());
        stats.map(|stats| stats.checkpoints).collect()
    };
    for expected in [0, 1, 1, 2] {
        write(group, 20).await;
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(checkpoints(), [expected; 3]);
    }
}

/// The reserve of the disk follows the last checkpoint, so the state must not outgrow that checkpoint unnoticed.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_checkpoint_is_written_before_the_state_can_outgrow_the_free_space() {
    const FREE_BYTES: u64 = 300 << 10;
    let setup = Setup::checkpointing_every(1_000_000);
    let disks = disks();
    let members = setup.found(&disks).await;
    let leader = leader_of(&members, 0).await;
    let member = &members[leader];
    let checkpoints = || member.log.group(GroupId(1)).checkpoint_ids();
    for _ in 0..800 {
        add(&member.groups[0], 1).await.expect("applied");
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(checkpoints(), []);

    let disk = &disks[leader];
    disk.set_capacity(Some(disk.used_bytes() + FREE_BYTES));
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(member.log.has_room());
    assert_eq!(*member.log.wanted_checkpoints().borrow(), []);
    assert_eq!(checkpoints().len(), 1);
}

/// The second group's checkpoint may be the one that frees the disk.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_checkpoint_that_does_not_fit_does_not_delay_those_of_other_groups() {
    let setup = Setup {
        groups: 2,
        ..Setup::checkpointing_every(2_000)
    };
    let disks = disks();
    let members = setup.found(&disks).await;
    let large = &members[leader_of(&members, 0).await].groups[0];
    let small = &members[leader_of(&members, 1).await].groups[1];
    // Only odd numbers enlarge the state.
    for _ in 0..1_990 {
        add(large, 1).await.expect("applied");
        add(small, 2).await.expect("applied");
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    let checkpoints = |group| members[0].log.group(GroupId(group)).checkpoint_ids();
    let before = [checkpoints(1), checkpoints(2)];

    disks[0].set_capacity(Some(disks[0].used_bytes() + (8 << 10)));
    for _ in 0..20 {
        add(large, 1).await.expect("applied");
        add(small, 2).await.expect("applied");
    }
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(checkpoints(1), before[0]);
    assert_ne!(checkpoints(2), before[1]);
}
