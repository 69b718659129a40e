//! A group grows from one voter to two, and the new replica fails.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_storage::{GroupId, SimDisk};
use hikyaku_test_node::LinkState;
use tokio::time::{Instant, sleep};

use crate::old_copies::LONG;
use crate::support::{Member, Setup, add, cut, disks, leader_of, open, total, until};
use crate::voters;

/// Three nodes. Replica 1 is the only voter, and has a sum of 7.
async fn one_voter(setup: &Setup, disks: &[Arc<SimDisk>]) -> Vec<Member> {
    let members = setup.start_all(disks).await;
    let group = &members[0].groups[0];
    group.found([(1, 1)].into()).await.expect("done");
    leader_of(&members, 0).await;
    add(group, 7).await.expect("applied");
    members
}

async fn set_voters<const N: usize>(leader: &Member, voters: [(u64, u64); N]) -> bool {
    let change = voters::set_voters(
        &leader.groups[0],
        BTreeMap::from(voters),
        Instant::now() + LONG,
    );
    change.await.is_ok()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_first_voter_continues_whenever_the_second_is_corrupted() {
    let mut during_change = 0;
    for corrupted_after_ms in (0..300).step_by(20) {
        let setup = Setup::default();
        let members = one_voter(&setup, &disks()).await;
        let group = &members[0].groups[0];
        sleep(Duration::from_secs(2)).await;
        let slow = LinkState::Slow(Duration::from_millis(10));
        setup.wires.between(1, 2, slow);
        let corrupt = async {
            sleep(Duration::from_millis(corrupted_after_ms)).await;
            members[1].log.group(GroupId(1)).give_up("corrupted");
            let seen = group.members();
            during_change += usize::from(seen.changing && seen.voters.len() == 2);
            members[1].node.close_group(1).await;
        };
        tokio::join!(set_voters(&members[0], [(1, 1), (2, 2)]), corrupt);
        until("one voter leads", || {
            group.members().voters.len() == 1 && group.leadership().serving
        })
        .await;
        assert_eq!(add(group, 1).await.expect("applied"), 8);

        members[1].node.drop_group(1, 2).await.expect("dropped");
        open(&members[1].node, 1, 20).await.expect("opens");
        assert!(set_voters(&members[0], [(1, 1), (20, 2)]).await);
    }
    assert!(during_change > 0, "never corrupted during the change");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_second_voter_that_is_down_or_not_open_yet_stays_a_voter() {
    let (setup, disks) = (Setup::default(), disks());
    let mut members = one_voter(&setup, &disks).await;
    assert!(set_voters(&members[0], [(1, 1), (2, 2)]).await);
    let disk = cut(&setup, 2, members.remove(1), &disks[1]);
    sleep(LONG).await;
    let _second = setup.start_empty(2, &disk).await;
    sleep(LONG).await;
    assert_eq!(members[0].groups[0].members().voters.len(), 2);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_image_does_not_continue_a_group_that_has_moved_away() {
    let (setup, disks) = (Setup::default(), disks());
    let mut members = one_voter(&setup, &disks).await;
    assert!(set_voters(&members[0], [(1, 1), (2, 2)]).await);
    sleep(LONG).await;
    let image = Arc::new(disks[0].image());
    assert!(set_voters(&members[0], [(1, 1), (3, 3)]).await);
    assert!(set_voters(&members[0], [(3, 3)]).await);
    cut(&setup, 1, members.remove(0), &disks[0]);
    members[0].node.drop_group(1, 2).await.expect("dropped");
    sleep(LONG).await;
    let first = setup.start(1, &image).await;
    sleep(LONG).await;
    assert!(!first.groups[0].leadership().serving);
    assert_eq!(total(&members[1]), 7);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_image_does_not_continue_a_group_that_has_moved_to_a_replica_that_then_failed() {
    let (setup, disks) = (Setup::default(), disks());
    let mut members = one_voter(&setup, &disks).await;
    assert!(set_voters(&members[0], [(1, 1), (2, 2)]).await);
    sleep(LONG).await;
    let image = Arc::new(disks[0].image());
    assert!(set_voters(&members[0], [(1, 1), (3, 3)]).await);
    assert!(set_voters(&members[0], [(3, 3)]).await);
    cut(&setup, 1, members.remove(0), &disks[0]);
    members[0].node.drop_group(1, 2).await.expect("dropped");
    sleep(LONG).await;
    assert_eq!(add(&members[1].groups[0], 1).await.expect("applied"), 8);
    members[1].log.group(GroupId(1)).give_up("corrupted");
    members[1].node.close_group(1).await;

    let first = setup.start(1, &image).await;
    sleep(LONG).await;

    assert!(!first.groups[0].leadership().serving);
}
