//! A node's disk is put back from an image, and its replicas have forgotten what they confirmed.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_storage::SimDisk;
use hikyaku_test_node::LinkState;

use crate::support::{Member, Setup, add, all_have, cut, disks, leader_of, open, total, until};

/// As long as it takes until the others know, and have it on their disks.
pub const REMEMBERED: Duration = Duration::from_secs(8);

/// Longer than any election.
pub const LONG: Duration = Duration::from_secs(20);

/// Three members, of which node 1 leads.
async fn led_by_the_first(setup: &Setup, disks: &[Arc<SimDisk>]) -> Vec<Member> {
    let members = setup.found(disks).await;
    let leader = leader_of(&members, 0).await;
    if leader != 0 {
        let group = &members[leader].groups[0];
        until("node 1 has all", || {
            group.members().voters[&1].is_caught_up()
        })
        .await;
        group.transfer_leader(1).await.expect("asked");
    }
    until("node 1 leads", || members[0].groups[0].leadership().serving).await;
    members
}

async fn add_some(member: &Member, count: u64) {
    for _ in 0..count {
        add(&member.groups[0], 1).await.expect("applied");
    }
}

/// An image of this disk that has the first ten of the twenty that all members have.
async fn half_an_image(members: &[Member], disk: &SimDisk) -> Arc<SimDisk> {
    add_some(&members[0], 10).await;
    all_have(members, 10).await;
    let image = Arc::new(disk.image());
    add_some(&members[0], 10).await;
    all_have(members, 20).await;
    image
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replica_on_an_old_image_is_given_up_and_the_others_go_on() {
    let (setup, disks) = (Setup::default(), disks());
    let mut members = led_by_the_first(&setup, &disks).await;
    let image = half_an_image(&members, &disks[2]).await;
    let gone = members.pop().expect("three");
    cut(&setup, 3, gone, &disks[2]);
    let back = setup.start(3, &image).await;
    until("it is given up", || back.node.damaged().contains_key(&1)).await;
    assert!(total(&back) <= 10, "it has heard nobody");
    add_some(&members[0], 10).await;
    all_have(&members, 30).await;
}

/// What was confirmed is on nodes 1 and 3 alone. Node 1 is away, and node 3 has forgotten it.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_old_image_gives_no_majority_even_when_all_others_were_restarted() {
    let (setup, disks) = (Setup::default(), disks());
    let mut members = led_by_the_first(&setup, &disks).await;
    add_some(&members[0], 10).await;
    all_have(&members, 10).await;
    let image = Arc::new(disks[2].image());
    setup.wires.between(1, 2, LinkState::Drops);
    add_some(&members[0], 10).await;
    until("node 3 has it", || total(&members[2]) == 20).await;
    tokio::time::sleep(REMEMBERED).await;
    assert_eq!(total(&members[1]), 10);
    let mut survivors = Vec::new();
    for id in (1..=3).rev() {
        let member = members.pop().expect("three");
        survivors.push(cut(&setup, id, member, &disks[id as usize - 1]));
    }
    setup.wires.between(1, 2, LinkState::Up);
    let second = setup.start(2, &survivors[1]).await;
    let third = setup.start(3, &image).await;
    tokio::time::sleep(LONG).await;
    let two = [second, third];
    assert!(
        two.iter()
            .all(|member| !member.groups[0].leadership().serving),
        "together they lack what was confirmed"
    );
    assert_eq!(two[1].node.old_copies(), [1], "node 2 remembers");
    assert!(two[1].node.damaged().is_empty(), "it may be needed yet");
    let first = setup.start(1, &survivors[2]).await;
    until("node 2 has it all", || total(&two[0]) == 20).await;
    until("node 3 is given up", || {
        two[1].node.damaged().contains_key(&1)
    })
    .await;
    assert_eq!(total(&first), 20);
}

/// What the others remember of the old copy is not about the replica that takes its place, and may be on its way then.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replica_made_anew_in_place_of_an_old_copy_is_not_old() {
    let (setup, disks) = (Setup::default(), disks());
    let mut members = led_by_the_first(&setup, &disks).await;
    let image = half_an_image(&members, &disks[2]).await;
    tokio::time::sleep(REMEMBERED).await;
    for id in [3, 2] {
        let member = members.pop().expect("three");
        cut(&setup, id, member, &disks[id as usize - 1]);
    }
    tokio::time::sleep(LONG).await;
    let third = setup.start(3, &image).await;
    let delay = Duration::from_millis(20);
    setup.wires.between(1, 3, LinkState::Slow(delay));
    tokio::time::sleep(LONG).await;
    assert_eq!(third.node.old_copies(), [1], "node 1 remembers");
    assert!(third.node.damaged().is_empty(), "it may be needed yet");
    third.node.drop_group(1, 3).await.expect("dropped");
    open(&third.node, 1, 30).await.expect("opens");
    tokio::time::sleep(LONG).await;
    assert!(third.node.old_copies().is_empty());
    assert!(third.node.damaged().is_empty());
}

/// Nodes 1 and 3 had confirmed it while node 2 was away. That is back for a moment only when node 1 goes and node 3
/// forgets.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_hears_at_its_start_what_others_confirmed_while_it_was_away() {
    let (setup, disks) = (Setup::default(), disks());
    let mut members = led_by_the_first(&setup, &disks).await;
    add_some(&members[0], 10).await;
    all_have(&members, 10).await;
    let image = Arc::new(disks[2].image());
    let away = members.remove(1);
    let disk = cut(&setup, 2, away, &disks[1]);
    add_some(&members[0], 10).await;
    until("node 3 has it", || total(&members[1]) == 20).await;
    tokio::time::sleep(REMEMBERED).await;
    setup.wires.between(1, 2, LinkState::Drops);
    let second = setup.start(2, &disk).await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    for id in [3, 1] {
        let member = members.pop().expect("two");
        cut(&setup, id, member, &disks[id as usize - 1]);
    }
    let third = setup.start(3, &image).await;
    tokio::time::sleep(LONG).await;
    assert_eq!(third.node.old_copies(), [1], "node 2 has heard of it");
    let serves = |member: &Member| member.groups[0].leadership().serving;
    assert!(!serves(&second) && !serves(&third));
}

/// The images are of different moments; none has all that was confirmed, and the last has most.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_cluster_of_old_images_starts_from_the_most_complete_one() {
    let (setup, disks) = (Setup::default(), disks());
    let mut members = led_by_the_first(&setup, &disks).await;
    let mut images = Vec::new();
    for place in [1, 0, 2] {
        add_some(&members[0], 10).await;
        all_have(&members, 10 * (images.len() as u64 + 1)).await;
        tokio::time::sleep(REMEMBERED).await;
        images.push((place as u64 + 1, Arc::new(disks[place].image())));
    }
    add_some(&members[0], 10).await;
    for id in (1..=3).rev() {
        let member = members.pop().expect("three");
        cut(&setup, id, member, &disks[id as usize - 1]);
    }
    let mut restored = Vec::new();
    for (id, image) in &images {
        restored.push(setup.start(*id, image).await);
    }
    all_have(&restored, 30).await;
    let leader = leader_of(&restored, 0).await;
    add_some(&restored[leader], 10).await;
    all_have(&restored, 40).await;
    until("all take part", || {
        restored
            .iter()
            .all(|member| member.node.old_copies().is_empty())
    })
    .await;
    assert!(
        restored
            .iter()
            .all(|member| member.node.damaged().is_empty())
    );
    // What was remembered of the time before raises no alarm afterwards.
    tokio::time::sleep(REMEMBERED).await;
    let (id, image) = images.swap_remove(0);
    let first = restored.remove(0);
    let disk = cut(&setup, id, first, &image);
    let back = setup.start(id, &disk).await;
    until("it follows again", || total(&back) == 40).await;
}

/// The leader keeps running, so it still counts the entries that both followers have lost.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_running_leader_resends_what_two_old_images_lack() {
    let (setup, disks) = (Setup::default(), disks());
    let mut members = led_by_the_first(&setup, &disks).await;
    add_some(&members[0], 10).await;
    all_have(&members, 10).await;
    let images = [&disks[1], &disks[2]].map(|disk| Arc::new(disk.image()));
    add_some(&members[0], 10).await;
    all_have(&members, 20).await;
    tokio::time::sleep(REMEMBERED).await;
    let term = members[0].groups[0].leadership().term;
    for id in [3, 2] {
        let member = members.pop().expect("three");
        cut(&setup, id, member, &disks[id as usize - 1]);
    }
    tokio::time::sleep(LONG).await;

    for (id, image) in (2..).zip(&images) {
        members.push(setup.start(id, image).await);
    }

    all_have(&members, 20).await;
    // With debug assertions, a panic of the leader's core would also lead here, after an election.
    assert_eq!(members[0].groups[0].leadership().term, term);
    add_some(&members[0], 10).await;
    all_have(&members, 30).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn restarts_and_power_cuts_under_load_make_no_replica_old() {
    let (setup, mut disks) = (Setup::default(), disks());
    let mut members = setup.found(&disks).await;
    let mut sum = 0;
    for round in 0..12 {
        let leader = leader_of(&members, 0).await;
        let away = round % 3;
        let group = members[leader].groups[0].clone();
        let burst = (0..50).map(|_| add(&group, 1));
        // Some of them are under way when the power goes.
        let burst = futures_util::future::join_all(burst);
        let pause = Duration::from_millis(700 * (round as u64 % 4));
        tokio::time::sleep(pause).await;
        tokio::time::timeout(Duration::from_millis(round as u64), burst)
            .await
            .ok();
        let id = away as u64 + 1;
        let member = members.remove(away);
        disks[away] = cut(&setup, id, member, &disks[away]);
        members.insert(away, setup.start(id, &disks[away]).await);
        let leader = leader_of(&members, 0).await;
        until("the group takes entries", || {
            members[leader].groups[0].leadership().serving
        })
        .await;
        let mut attempts = 0..600;
        while let Err(error) = add(&members[leader_of(&members, 0).await].groups[0], 0).await {
            assert!(attempts.next().is_some(), "no entry is accepted: {error:?}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        sum = members.iter().map(total).max().unwrap_or(sum);
        until("all have the same", || {
            members.iter().all(|it| total(it) == total(&members[0]))
        })
        .await;
        for member in &members {
            assert!(member.node.damaged().is_empty(), "round {round}");
            assert!(member.node.old_copies().is_empty(), "round {round}");
        }
    }
    assert!(sum > 100, "{sum} is no load");
}

/// A power cut takes what the others had only in memory. Node 3 then runs for a moment before its image returns.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_reports_its_progress_as_soon_as_it_has_started() {
    let (setup, disks) = (Setup::default(), disks());
    let members = led_by_the_first(&setup, &disks).await;
    add_some(&members[0], 10).await;
    all_have(&members, 10).await;
    let image = Arc::new(disks[2].image());
    let group = &members[0].groups[0];
    group.transfer_leader(2).await.expect("asked");
    until("node 2 leads", || members[1].groups[0].leadership().serving).await;
    add_some(&members[1], 10).await;
    all_have(&members, 20).await;
    let survivors: Vec<_> = (1..)
        .zip(members)
        .zip(&disks)
        .map(|((id, member), disk)| cut(&setup, id, member, disk))
        .collect();

    let mut members = setup.start_all(&survivors).await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    cut(&setup, 3, members.remove(2), &survivors[2]);
    let back = setup.start(3, &image).await;
    until("it is given up", || back.node.damaged().contains_key(&1)).await;
}

/// The disks after a power cut that took what nodes 1 and 2 remember. Nodes 1 and 3 had the last of eleven entries,
/// but node 3's disk is an image without it, and node 1 has not stored its commit. The link between nodes 1 and 2 is down.
async fn disks_with_an_unnoticed_image(setup: &Setup) -> Vec<Arc<SimDisk>> {
    let disks = disks();
    let members = led_by_the_first(setup, &disks).await;
    add_some(&members[0], 10).await;
    all_have(&members, 10).await;
    let image = Arc::new(disks[2].image());
    setup.wires.between(1, 2, LinkState::Drops);
    add_some(&members[0], 1).await;
    let mut survivors: Vec<_> = (1..)
        .zip(members)
        .zip(&disks)
        .map(|((id, member), disk)| cut(setup, id, member, disk))
        .collect();
    survivors[2] = image;
    survivors
}

fn leads(member: &Member) -> bool {
    member.groups[0].leadership().serving
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_unnoticed_image_elects_no_leader_that_lacks_the_entries_of_a_running_voter() {
    let setup = Setup::default();
    let disks = disks_with_an_unnoticed_image(&setup).await;
    let members = setup.start_all(&disks).await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert!(members[2].node.old_copies().is_empty(), "nobody remembers");

    // Node 1 is too slow to win the first election.
    setup.set_links(1, LinkState::Drops);
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(!members[1..].iter().any(leads));

    setup.set_links(1, LinkState::Up);
    all_have(&members, 11).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_unnoticed_image_waits_for_a_voter_whose_node_is_still_opening_it() {
    let setup = Setup::default();
    let disks = disks_with_an_unnoticed_image(&setup).await;
    setup.set_links(1, LinkState::Up);
    let mut members = vec![
        setup.start_empty(1, &disks[0]).await,
        setup.start(2, &disks[1]).await,
        setup.start(3, &disks[2]).await,
    ];
    tokio::time::sleep(Duration::from_mins(2)).await;
    assert!(members[2].node.old_copies().is_empty(), "nobody remembers");
    assert!(!members[1..].iter().any(leads));

    let group = open(&members[0].node, 1, 1).await.expect("opens");
    members[0].groups.push(group);
    all_have(&members, 11).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_voter_with_a_longer_log_is_not_awaited_forever() {
    let setup = Setup::default();
    let disks = disks_with_an_unnoticed_image(&setup).await;
    let members = setup.start_all(&disks).await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    setup.set_links(1, LinkState::Drops);
    tokio::time::sleep(LONG).await;
    assert!(members[1..].iter().any(leads));
}

/// Node 1 still leads in the term of the image. Nodes 2 and 3 have committed entries in a later term.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_unnoticed_image_gives_a_deposed_leader_no_majority() {
    let (setup, disks) = (Setup::default(), disks());
    let mut members = led_by_the_first(&setup, &disks).await;
    add_some(&members[0], 10).await;
    all_have(&members, 10).await;
    let image = Arc::new(disks[2].image());
    setup.set_links(1, LinkState::Drops);
    let mut others = members.split_off(1);
    let leader = leader_of(&others, 0).await;
    add_some(&others[leader], 10).await;
    let survivor = cut(&setup, 2, others.remove(0), &disks[1]);
    cut(&setup, 3, others.remove(0), &disks[2]);

    setup.set_links(1, LinkState::Up);
    let _opening = setup.start_empty(2, &survivor).await;
    let restored = setup.start(3, &image).await;
    let write = add(&members[0].groups[0], 100);
    let written = tokio::time::timeout(Duration::from_secs(5), write).await;
    assert!(restored.node.old_copies().is_empty(), "nobody remembers");
    assert!(!matches!(written, Ok(Ok(_))), "{written:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_voter_that_never_opens_its_longer_log_is_not_awaited_forever() {
    for stops in [false, true] {
        let setup = Setup::default();
        let disks = disks_with_an_unnoticed_image(&setup).await;
        setup.set_links(1, LinkState::Up);
        let _opening = setup.start_empty(1, &disks[0]).await;
        let others = [
            setup.start(2, &disks[1]).await,
            setup.start(3, &disks[2]).await,
        ];
        tokio::time::sleep(Duration::from_secs(1)).await;
        if stops {
            setup.set_links(1, LinkState::Drops);
        } else {
            tokio::time::sleep(Duration::from_mins(5)).await;
        }
        tokio::time::sleep(LONG).await;
        assert!(others.iter().any(leads), "node 1 stops: {stops}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_voter_that_is_still_opening_is_not_awaited_if_an_open_log_is_as_long() {
    let setup = Setup::default();
    let disks = disks_with_an_unnoticed_image(&setup).await;
    setup.set_links(1, LinkState::Up);
    let _opening = setup.start_empty(2, &disks[1]).await;
    let others = [
        setup.start(1, &disks[0]).await,
        setup.start(3, &disks[2]).await,
    ];
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(others.iter().any(leads));
}
