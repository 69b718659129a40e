//! What rots on one node's disk is served all the same, and repaired from the others.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_storage::{CrashKind, Fault, GroupId, LogConfig, Operation, SimDisk};
use hikyaku_test_node::{LinkState, address};
use tokio::time::Instant;

use crate::support::{Member, Setup, add_with, disks, leader_of, until};

const MESSAGES: u64 = 60;

/// So little is kept in memory that what was sent first is on the disk alone.
fn setup() -> Setup {
    let storage = LogConfig {
        cache_bytes: 4 << 10,
        ..LogConfig::small()
    };
    Setup {
        storage,
        ..Setup::default()
    }
}

/// The body of a message, which nothing else has.
fn body(number: u64) -> Bytes {
    format!("body {number} ").repeat(300).into()
}

/// A cluster in which every message stays needed, and the index of each.
async fn filled(setup: &Setup, disks: &[Arc<SimDisk>]) -> (Vec<Member>, Vec<u64>) {
    let members = setup.found(disks).await;
    let leader = leader_of(&members, 0).await;
    for number in 0..MESSAGES {
        let group = &members[leader].groups[0];
        add_with(group, 1, body(number)).await.expect("applied");
    }
    let live = |member: &Member| -> Vec<u64> {
        let group = &member.groups[0];
        group.with_machine(|sum| sum.live().iter().copied().collect())
    };
    let all = MESSAGES as usize;
    let whole = || members.iter().all(|member| live(member).len() == all);
    until("all have all", whole).await;
    let indexes = live(&members[0]);
    (members, indexes)
}

/// Flips a bit at this offset from the first place of these bytes on a disk.
fn flip(disk: &SimDisk, bytes: &[u8], offset: i64) {
    let found = disk.files().into_iter().find_map(|path| {
        let content = disk.content(&path)?;
        let at = content.windows(bytes.len()).position(|it| it == bytes)?;
        Some((path, at as i64 + offset))
    });
    let (path, at) = found.expect("it is on the disk");
    disk.flip_bit(&path, at as u64, 2);
}

async fn read(member: &Member, index: u64) -> Option<Bytes> {
    let read = member.groups[0].read_bodies(&[(index, 0)]).await;
    read.into_iter().next().expect("one was asked for").ok()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_body_that_rots_comes_from_another_node_and_is_here_again_afterwards() {
    let (setup, disks) = (setup(), disks());
    let (members, indexes) = filled(&setup, &disks).await;
    for (place, (member, disk)) in members.iter().zip(&disks).enumerate() {
        // So far from each other that none is read ahead with the one before.
        let message = 10 + 20 * place;
        flip(disk, &body(message as u64), 100);
        let index = indexes[message];
        assert_eq!(read(member, index).await, Some(body(message as u64)));
        assert!(member.log.damages().bodies.is_empty());
        assert_eq!(member.log.stats().damage.repaired, 1);
    }
    // The other nodes are gone: there is no second fetch.
    (1..=3).for_each(|node| setup.wires.unplug(node));
    for (place, member) in members.iter().enumerate() {
        let message = 10 + 20 * place;
        let again = read(member, indexes[message]).await;
        assert_eq!(again, Some(body(message as u64)));
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_body_that_nobody_can_be_asked_for_is_not_served_and_waits_to_be_mended() {
    let (setup, disks) = (setup(), disks());
    let (members, indexes) = filled(&setup, &disks).await;
    (1..=3).for_each(|node| setup.wires.unplug(node));
    flip(&disks[0], &body(10), 100);
    assert_eq!(read(&members[0], indexes[10]).await, None);
    assert!(!members[0].log.damages().bodies.is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn what_the_scrub_finds_is_mended_without_a_reader() {
    let (setup, disks) = (setup(), disks());
    let (members, indexes) = filled(&setup, &disks).await;
    for message in [10, 11, 30] {
        flip(&disks[1], &body(message), 100);
    }
    members[1].log.scrub();
    assert!(!members[1].log.damages().bodies.is_empty());
    until("repaired", || members[1].log.damages().bodies.is_empty()).await;
    assert_eq!(members[1].log.stats().damage.found[1], 3);
    (1..=3).for_each(|node| setup.wires.unplug(node));
    for message in [10, 11, 30] {
        let again = read(&members[1], indexes[message as usize]).await;
        assert_eq!(again, Some(body(message)));
    }
}

/// Node 9 was decommissioned, say. It has no replica, and nothing answers at its address.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_body_that_no_member_has_is_no_longer_listed_whatever_other_nodes_are_known() {
    let (setup, disks) = (setup(), disks());
    let (members, _) = filled(&setup, &disks).await;
    members[0].node.peers().set_address(9, address(9));
    // The others cannot ask node 1, which would find the damage again.
    setup.wires.unplug(1);
    for disk in &disks {
        flip(disk, &body(10), 100);
    }
    let log = &members[0].log;
    log.scrub();
    assert!(!log.damages().bodies.is_empty());
    until("it is given up", || log.damages().bodies.is_empty()).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_body_that_no_member_has_stays_listed_until_all_members_have_answered() {
    let (setup, disks) = (setup(), disks());
    let (members, _) = filled(&setup, &disks).await;
    setup.wires.between(1, 3, LinkState::Drops);
    // The others cannot ask node 1, which would find the damage again.
    setup.wires.unplug(1);
    for disk in &disks {
        flip(disk, &body(10), 100);
    }
    let log = &members[0].log;
    log.scrub();
    for _ in 0..300 {
        assert!(!log.damages().bodies.is_empty(), "node 3 may have it");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    setup.wires.between(1, 3, LinkState::Up);
    until("it is given up", || log.damages().bodies.is_empty()).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_body_counts_as_lost_only_while_all_members_confirm_it() {
    let setup = setup();
    let disks = disks();
    let (members, indexes) = filled(&setup, &disks).await;
    for disk in &disks {
        flip(disk, &body(10), 100);
    }
    let unreadable = members[0].groups[0].unreadable();
    let is_lost = || unreadable.is_lost_for((indexes[10], 0), Duration::ZERO);
    assert_eq!(read(&members[0], indexes[10]).await, None);
    assert!(is_lost());

    setup.wires.between(1, 3, LinkState::Drops);
    assert_eq!(read(&members[0], indexes[10]).await, None);
    assert!(!is_lost(), "node 3 may be able to read it again");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_last_copy_of_a_body_does_not_count_as_lost_after_a_read_error() {
    let setup = setup();
    let disks = disks();
    let (members, indexes) = filled(&setup, &disks).await;
    for disk in &disks[1..] {
        flip(disk, &body(10), 100);
    }
    // The others cannot repair their copies from node 1.
    setup.wires.unplug(1);
    for _ in 0..100 {
        disks[0].inject(Fault {
            operation: Operation::Read,
            after: 0,
            error: std::io::ErrorKind::Other,
        });
    }
    assert_eq!(read(&members[0], indexes[10]).await, None);
    let unreadable = members[0].groups[0].unreadable();
    assert!(!unreadable.is_lost_for((indexes[10], 0), Duration::ZERO));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_body_does_not_count_as_lost_after_a_read_error_of_a_peer() {
    let setup = setup();
    let disks = disks();
    let (members, indexes) = filled(&setup, &disks).await;
    // This loads the segment's footer, so that only the read of the body fails.
    assert_eq!(read(&members[2], indexes[11]).await, Some(body(11)));
    for disk in &disks[..2] {
        flip(disk, &body(10), 100);
    }
    for _ in 0..100 {
        disks[2].inject(Fault {
            operation: Operation::Read,
            after: 0,
            error: std::io::ErrorKind::Other,
        });
    }
    assert_eq!(read(&members[0], indexes[10]).await, None);
    let unreadable = members[0].groups[0].unreadable();
    assert!(!unreadable.is_lost_for((indexes[10], 0), Duration::ZERO));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_recovery_fetches_a_body_that_only_other_failed_replicas_have() {
    let setup = setup();
    let disks = disks();
    let (members, indexes) = filled(&setup, &disks).await;
    for member in &members {
        member.log.group(GroupId(1)).give_up("injected");
        member.node.close_group(1).await;
    }
    flip(&disks[0], &body(10), 100);
    let log = members[0].log.group(GroupId(1));
    let entries = log.read_entries_to_apply(indexes[10]..indexes[11], usize::MAX);
    let entry = entries.expect("its head is intact")[0].id;
    assert!(log.read_body(entry, 0).is_err());

    members[0].recover().await;
    assert_eq!(log.read_body(entry, 0).ok(), Some(body(10)));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_recovery_fetches_a_corrupted_body_that_nothing_has_read() {
    let setup = setup();
    let disks = disks();
    let (members, indexes) = filled(&setup, &disks).await;
    for member in &members {
        member.log.group(GroupId(1)).give_up("injected");
        member.node.close_group(1).await;
    }
    flip(&disks[0], &body(10), 100);
    let intact = members[1].log.group(GroupId(1));
    let entries = intact.read_entries(indexes[10]..indexes[11], usize::MAX);
    let entry = entries.expect("it is intact there")[0].id;

    members[0].recover().await;
    let log = members[0].log.group(GroupId(1));
    assert_eq!(log.read_body(entry, 0).ok(), Some(body(10)));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_recovery_fails_and_names_a_node_that_does_not_respond() {
    let setup = setup();
    let (members, _) = filled(&setup, &disks()).await;
    setup.set_links(3, LinkState::Drops);
    let node = &members[0].node;
    let order = hikyaku_proto::node::ContinueAloneRequest {
        group: 1,
        replica: node.replicas()[&1].expect("claimed"),
        above_term: 0,
        nodes: vec![1, 2, 3],
    };
    let error = node.recover_replica(order).await.expect_err("blocked");
    assert!(error.contains("--lost 0000000000000003"), "{error}");
}

/// Each node that is asked finds its own damage, and asks the others.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn nodes_that_all_lack_a_body_do_not_ask_each_other_without_a_pause() {
    let (setup, disks) = (setup(), disks());
    let (members, _) = filled(&setup, &disks).await;
    for disk in &disks {
        flip(disk, &body(10), 100);
    }
    let reports = || *members[0].log.watch_damages().borrow();
    let before = reports();
    members[0].log.scrub();
    let over = Instant::now() + Duration::from_secs(30);
    while Instant::now() < over {
        let reported = reports() - before;
        assert!(reported <= 60, "{reported} reports");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_start_with_a_body_that_rotted_meanwhile_gets_it_from_the_others() {
    let (setup, mut disks) = (setup(), disks());
    let (mut members, _) = filled(&setup, &disks).await;
    let stopped = members.pop().expect("three");
    setup.wires.unplug(3);
    drop(stopped);
    disks[2] = Arc::new(disks[2].crash(CrashKind::PowerCut));
    flip(&disks[2], &body(10), 100);
    let member = setup.start(3, &disks[2]).await;
    let live = || member.groups[0].with_machine(|sum| sum.live().len());
    until("it has applied all", || live() == MESSAGES as usize).await;
    until("repaired", || member.log.stats().damage.repaired > 0).await;
    assert!(member.log.damages().bodies.is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_follower_never_gets_an_entry_without_its_damaged_body() {
    let setup = setup();
    let disks = disks();
    let mut members = setup.found(&disks).await;
    leader_of(&members, 0).await;
    setup.wires.unplug(3);
    drop(members.pop());
    let returning_disk = Arc::new(disks[2].crash(CrashKind::ProcessDeath));
    let leader = leader_of(&members, 0).await;
    let group = &members[leader].groups[0];
    for number in 0..MESSAGES {
        add_with(group, 1, body(number)).await.expect("applied");
    }
    flip(&disks[leader], &body(10), 100);

    let back = setup.start(3, &returning_disk).await;
    let live = || back.groups[0].with_machine(|sum| Vec::from_iter(sum.live().iter().copied()));
    until("it has applied all", || live().len() == MESSAGES as usize).await;
    assert_eq!(read(&back, live()[10]).await, Some(body(10)));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replica_starts_without_a_body_that_nobody_has() {
    let (setup, mut disks) = (setup(), disks());
    let (mut members, indexes) = filled(&setup, &disks).await;
    let stopped = members.pop().expect("three");
    setup.wires.unplug(3);
    drop(stopped);
    disks[2] = Arc::new(disks[2].crash(CrashKind::ProcessDeath));
    for disk in &disks {
        flip(disk, &body(20), 100);
    }
    let back = setup.start(3, &disks[2]).await;
    let live = || back.groups[0].with_machine(|sum| sum.live().len());
    until("it has applied all", || live() == MESSAGES as usize).await;
    assert_eq!(read(&back, indexes[20]).await, None);
    assert_eq!(read(&back, indexes[21]).await, Some(body(21)));
    assert!(back.node.damaged().is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replica_with_a_damaged_entry_stops_wherever_it_is_and_the_others_go_on() {
    for damaged_leads in [true, false] {
        let (setup, disks) = (setup(), disks());
        let (members, _) = filled(&setup, &disks).await;
        let leader = leader_of(&members, 0).await;
        let victim = if damaged_leads {
            leader
        } else {
            (leader + 1) % 3
        };
        // The record's header, before the table of its one body and the head: eight bytes of number and one of kind.
        flip(&disks[victim], &body(10), -(9 + 8 + 20));
        members[victim].log.scrub();
        let node = &members[victim].node;
        assert!(node.damaged().contains_key(&1));
        let group = &members[victim].groups[0];
        until("it stops", || !group.leadership().serving).await;
        let log = members[victim].log.group(GroupId(1));
        let before = log.state();

        let others: Vec<&Member> = (0..3)
            .filter(|place| *place != victim)
            .map(|place| &members[place])
            .collect();
        let serving = || {
            let mut serving = others.iter();
            serving.position(|member| member.groups[0].leadership().serving)
        };
        until("another leads", || serving().is_some()).await;
        let led = &others[serving().expect("one serves")].groups[0];
        add_with(led, 1, body(1_000)).await.expect("applied");
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert_eq!(log.state(), before, "it votes and takes nothing any more");
    }
}

/// Nothing is applied meanwhile that would have made a new one necessary anyway.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn each_checkpoint_that_rots_is_replaced_in_a_quiet_group() {
    let (mut setup, disks) = (setup(), disks());
    setup.config.checkpoint_every_entries = 10;
    let (members, _) = filled(&setup, &disks).await;
    let log = &members[0].log;
    let checkpoints = || {
        let files = disks[0].files().into_iter();
        let files = files.filter(|path| path.ends_with(".ckpt"));
        files.collect::<Vec<String>>()
    };
    until("there is one", || checkpoints().len() == 1).await;
    let leader = leader_of(&members, 0).await;
    for number in 0..20 {
        let group = &members[leader].groups[0];
        add_with(group, 1, body(number)).await.expect("applied");
    }
    until("there are two", || checkpoints().len() == 2).await;
    // The older one first: the newer has everything that was applied.
    for _ in 0..3 {
        disks[0].flip_bit(&checkpoints()[0], 50, 2);
        log.scrub();
        assert!(!log.damages().checkpoints.is_empty());
        until("it is replaced", || log.damages().checkpoints.is_empty()).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn only_the_leader_caches_applied_bodies() {
    let setup = Setup::default();
    let (members, indexes) = filled(&setup, &disks()).await;
    let (leader, recent) = (leader_of(&members, 0).await, MESSAGES - 5);
    let index = indexes[recent as usize];
    // A follower may apply an entry before its own flush. It then frees it with the next one.
    tokio::time::sleep(Duration::from_millis(500)).await;
    let added = add_with(&members[leader].groups[0], 1, body(MESSAGES)).await;
    added.expect("applied");
    tokio::time::sleep(Duration::from_secs(2)).await;
    for (place, member) in members.iter().enumerate() {
        assert_eq!(
            member.log.group(GroupId(1)).body_cached(index),
            place == leader
        );
        assert_eq!(read(member, index).await, Some(body(recent)));
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_follower_catches_up_past_a_body_that_no_member_has() {
    for needs_snapshot in [false, true] {
        let setup = setup();
        let disks = disks();
        let mut members = setup.found(&disks).await;
        leader_of(&members, 0).await;
        setup.wires.unplug(3);
        drop(members.pop());
        let returning_disk = Arc::new(disks[2].crash(CrashKind::ProcessDeath));
        let leader = &members[leader_of(&members, 0).await];
        for number in 0..MESSAGES {
            add_with(&leader.groups[0], 1, body(number))
                .await
                .expect("applied");
        }
        for disk in &disks[..2] {
            flip(disk, &body(10), 100);
        }
        if needs_snapshot {
            crate::snapshots::fill_until_purged(leader, 0).await;
        }

        let live = |member: &Member| {
            member.groups[0].with_machine(|sum| Vec::from_iter(sum.live().iter().copied()))
        };
        let indexes = live(leader);
        let back = setup.start(3, &returning_disk).await;
        until("it has applied all", || live(&back) == indexes).await;
        assert_eq!(read(&back, indexes[10]).await, Some(Bytes::new()));
        assert_eq!(read(&back, indexes[11]).await, Some(body(11)));
        assert_eq!(read(leader, indexes[10]).await, None);

        // The leader can read the body again, as after a read error that has passed.
        let mut corrupted = body(10).to_vec();
        corrupted[100] ^= 1 << 2;
        for disk in &disks[..2] {
            flip(disk, &corrupted, 100);
        }
        assert_eq!(read(&back, indexes[10]).await, Some(body(10)));
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_follower_waits_for_a_body_whose_last_copy_has_a_read_error() {
    const READ_ERRORS: usize = 5_000;
    let setup = setup();
    let disks = disks();
    let mut members = setup.found(&disks).await;
    leader_of(&members, 0).await;
    setup.wires.unplug(3);
    drop(members.pop());
    let returning_disk = Arc::new(disks[2].crash(CrashKind::ProcessDeath));
    let leader = leader_of(&members, 0).await;
    let peer = 1 - leader;
    for number in 0..MESSAGES {
        let group = &members[leader].groups[0];
        add_with(group, 1, body(number)).await.expect("applied");
    }
    let live = |member: &Member| {
        member.groups[0].with_machine(|sum| Vec::from_iter(sum.live().iter().copied()))
    };
    let indexes = live(&members[leader]);
    until("the peer has applied all", || {
        live(&members[peer]) == indexes
    })
    .await;
    flip(&disks[leader], &body(10), 100);
    let leader_log = members[leader].log.group(GroupId(1));
    let entries = leader_log.read_entries_to_apply(indexes[10]..indexes[11], usize::MAX);
    let entry = entries.expect("its head is intact")[0].id;
    // This loads the segment's footer, so that only the read of the body fails.
    assert_eq!(read(&members[peer], indexes[11]).await, Some(body(11)));
    for _ in 0..READ_ERRORS {
        disks[peer].inject(Fault {
            operation: Operation::Read,
            after: 0,
            error: std::io::ErrorKind::Other,
        });
    }

    let back = setup.start(3, &returning_disk).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    // A replica without the body could take the peer's place, which would discard the last copy.
    assert!(!leader_log.is_beyond_repair((entry, 0)));

    // These reads use up the remaining errors.
    let peer_log = members[peer].log.group(GroupId(1));
    assert!((0..=READ_ERRORS).any(|_| peer_log.read_body(entry, 0).is_ok()));
    until("node 3 has applied all", || live(&back) == indexes).await;
    assert_eq!(read(&back, indexes[10]).await, Some(body(10)));
}
