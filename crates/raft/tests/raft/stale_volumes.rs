//! Node 1 is down while nodes 2 and 3 acknowledge entries. Node 2 then starts from an older image, without node 3.

use std::sync::Arc;

use hikyaku_storage::{GroupId, SimDisk};
use hikyaku_test_node::LinkState;
use tokio::time::sleep;

use crate::old_copies::{LONG, REMEMBERED};
use crate::support::{Member, Setup, add, all_have, cut, disks, leader_of, open, total, until};

/// Group 1 has 10 on the first disk and on the image, and 70 on the third node, which runs but is isolated.
struct Scenario {
    setup: Setup,
    first: Arc<SimDisk>,
    image: Arc<SimDisk>,
    third: Member,
    third_disk: Arc<SimDisk>,
}

async fn add_to(members: &[Member], group: usize, entries: u64, number: u64) {
    let leader = &members[leader_of(members, group).await].groups[group];
    for _ in 0..entries {
        add(leader, number).await.expect("applied");
    }
}

/// With two groups, node 1 has seen group 2 advance beyond the image. With one, it cannot know that the image is stale.
async fn scenario(groups: u64) -> Scenario {
    let (mut setup, disks) = (Setup::checkpointing_every(100), disks());
    setup.groups = groups;
    let mut members = setup.found(&disks).await;
    add_to(&members, 0, 10, 1).await;
    sleep(REMEMBERED).await;
    let image = Arc::new(disks[1].image());
    if groups == 2 {
        add_to(&members, 1, 5, 1).await;
        sleep(REMEMBERED).await;
    }
    let first = cut(&setup, 1, members.remove(0), &disks[0]);
    add_to(&members, 0, 60, 1).await;
    // A commit index is flushed with the next entry.
    sleep(REMEMBERED).await;
    add_to(&members, 0, 1, 0).await;
    sleep(REMEMBERED).await;
    setup.set_links(3, LinkState::Drops);
    cut(&setup, 2, members.remove(0), &disks[1]);
    Scenario {
        setup,
        first,
        image,
        third: members.remove(0),
        third_disk: Arc::clone(&disks[2]),
    }
}

async fn assert_no_leader(members: [&Member; 2]) {
    sleep(LONG).await;
    for member in members {
        assert!(!member.groups[0].leadership().serving);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stale_volume_does_not_vote_in_groups_that_were_quiet() {
    let it = scenario(2).await;
    let first = it.setup.start(1, &it.first).await;
    // The replica that proves the volume stale opens late.
    let mut second = it.setup.start_empty(2, &it.image).await;
    for group in [1, 2] {
        let opened = open(&second.node, group, 2).await;
        second.groups.push(opened.expect("opens"));
        assert_no_leader([&first, &second]).await;
    }
    assert_eq!(second.node.old_copies(), [1, 2]);

    it.setup.set_links(3, LinkState::Up);
    let intact = [first, it.third];
    all_have(&intact, 70).await;
    until("both are replaced", || second.node.damaged().len() == 2).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_volume_stays_stale_after_a_restart_without_the_replica_that_proved_it() {
    let it = scenario(2).await;
    let first = it.setup.start(1, &it.first).await;
    let second = it.setup.start(2, &it.image).await;
    until("detected", || second.node.old_copies().contains(&2)).await;
    second.node.drop_group(2, 2).await.expect("dropped");
    let disk = cut(&it.setup, 2, second, &it.image);

    let mut second = it.setup.start_empty(2, &disk).await;
    for (group, replica) in [(1, 2), (2, 20)] {
        let opened = open(&second.node, group, replica).await;
        second.groups.push(opened.expect("opens"));
    }
    assert_no_leader([&first, &second]).await;
    assert_eq!(second.node.old_copies(), [1], "the new replica is intact");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn no_stale_replica_is_replaced_until_the_stale_marks_are_durable() {
    let it = scenario(2).await;
    it.setup.set_links(3, LinkState::Up);
    let _first = it.setup.start(1, &it.first).await;
    let mut second = it.setup.start_empty(2, &it.image).await;
    it.image.set_capacity(Some(it.image.used_bytes()));
    for group in [1, 2] {
        let opened = open(&second.node, group, 2).await;
        second.groups.push(opened.expect("opens"));
    }
    sleep(LONG).await;
    assert_eq!(second.node.damaged().len(), 0);
    assert_eq!(second.node.old_copies(), [1, 2]);

    it.image.set_capacity(None);
    until("both are replaced", || second.node.damaged().len() == 2).await;
}

/// Starts nodes 1 and 2, which commit `entries` of their own.
async fn diverge(it: &Scenario, entries: u64) -> [Member; 2] {
    let majority = [
        it.setup.start(1, &it.first).await,
        it.setup.start(2, &it.image).await,
    ];
    add_to(&majority, 0, entries, 2).await;
    sleep(LONG).await;
    majority
}

/// The log of the majority is shorter than that of node 3, longer, or purged beyond its end.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_diverged_replica_is_reported_and_keeps_its_data() {
    for (entries, restarts) in [0, 70, 300]
        .into_iter()
        .flat_map(|n| [(n, true), (n, false)])
    {
        let it = scenario(1).await;
        let majority = diverge(&it, entries).await;
        add_to(&majority, 0, entries, 2).await;
        sleep(LONG).await;
        let mut third = it.third;
        let last = third.log.group(GroupId(1)).state().last;
        if restarts {
            let disk = cut(&it.setup, 3, third, &it.third_disk);
            third = it.setup.start(3, &disk).await;
        }
        it.setup.set_links(3, LinkState::Up);
        sleep(LONG).await;

        let case = format!("{entries} entries, restart: {restarts}");
        assert_eq!(third.node.old_copies(), [1], "{case}");
        assert_eq!(third.node.diverged_replicas(), [1], "{case}");
        assert_eq!(total(&third), 70, "{case}");
        assert_eq!(third.log.group(GroupId(1)).state().last, last, "{case}");
        assert!(third.node.damaged().is_empty(), "{case}");
        add_to(&majority, 0, 1, 1).await;
        all_have(&majority, 11 + 4 * entries).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_diverged_replica_stays_so_across_a_restart_until_it_is_recovered() {
    let it = scenario(1).await;
    let _majority = diverge(&it, 5).await;
    it.setup.set_links(3, LinkState::Up);
    sleep(LONG).await;
    it.setup.set_links(3, LinkState::Drops);
    let disk = cut(&it.setup, 3, it.third, &it.third_disk);
    let third = [it.setup.start(3, &disk).await];
    until("reported", || third[0].node.old_copies() == [1]).await;

    third[0].recover().await;
    add_to(&third, 0, 1, 1).await;
    assert_eq!(total(&third[0]), 71);
    until("cleared", || third[0].node.diverged_replicas().is_empty()).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_majority_prevails_when_it_starts_after_the_diverged_replica() {
    let it = scenario(1).await;
    let [first, second] = diverge(&it, 5).await;
    let first = cut(&it.setup, 1, first, &it.first);
    let second = cut(&it.setup, 2, second, &it.image);
    it.setup.set_links(3, LinkState::Up);
    let first = it.setup.start(1, &first).await;
    sleep(LONG).await;
    let majority = [first, it.setup.start(2, &second).await];
    sleep(LONG).await;
    add_to(&majority, 0, 1, 1).await;
    all_have(&majority, 21).await;
    assert_eq!(it.third.node.old_copies(), [1]);
    assert_eq!(total(&it.third), 70);
}

/// Node 3 stands for one that joined after the images were taken: they do not know its address at first.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn stale_replicas_elect_nobody_who_lacks_what_an_unknown_node_has_committed() {
    let it = scenario(1).await;
    let disk = cut(&it.setup, 3, it.third, &it.third_disk);
    it.setup.set_links(3, LinkState::Up);
    let unaware = Setup {
        nodes: 2,
        ..it.setup.clone()
    };
    let members = [
        unaware.start(1, &it.first).await,
        unaware.start(2, &it.image).await,
        it.setup.start(3, &disk).await,
    ];
    all_have(&members, 70).await;
}
