//! Commands of routers on their way to the node that leads.

use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_proto::node as wire;
use hikyaku_test_node::LinkState;

use crate::support::{Setup, disks, until};

/// Longer than anything here takes.
const LIMIT: Duration = Duration::from_secs(60);

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_receive_that_nobody_waits_for_any_more_is_given_up_where_it_is_parked() {
    let members = Setup::default().found(&disks()).await;
    let peers = members[0].node.peers().clone();
    let park = || {
        let peers = peers.clone();
        tokio::spawn(async move { peers.park(2, wire::ParkRequest::default(), LIMIT).await })
    };
    let (kept, given_up) = (park(), park());
    until("both wait", || members[1].parked() == 2).await;
    given_up.abort();
    until("one waits", || members[1].parked() == 1).await;
    assert!(!kept.is_finished());
    // The others are answered meanwhile, all over one stream.
    let calls = (0..500).map(|_| peers.submit(2, wire::SubmitRequest::default(), LIMIT));
    for answer in join_all(calls).await {
        answer.expect("answered");
    }
    assert_eq!(members[0].node.transport_stats().forward.opened, 1);
    kept.abort();
    until("none waits", || members[1].parked() == 0).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn receives_that_wait_keep_no_other_command_out() {
    /// More than one stream may have.
    const POLLS: usize = 66_000;
    let members = Setup::default().found(&disks()).await;
    let peers = members[0].node.peers().clone();
    let park = || peers.park(2, wire::ParkRequest::default(), LIMIT);
    let polls = join_all((0..POLLS).map(|_| park()));
    let polls = tokio::time::timeout(LIMIT / 2, polls);
    let beside = async {
        until("many wait", || members[1].parked() > 65_000).await;
        assert!(members[1].parked() < POLLS);
        let answer = peers.submit(2, wire::SubmitRequest::default(), LIMIT / 4);
        answer.await.expect("there is room for what does not wait");
    };
    let (polls, ()) = tokio::join!(polls, beside);
    assert!(polls.is_err(), "some wait for ever");
    until("none waits", || members[1].parked() == 0).await;
    let again = tokio::time::timeout(LIMIT / 4, park()).await;
    assert!(again.is_err(), "there is room again: {again:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_that_vanishes_leaves_nobody_waiting_at_either_end() {
    let setup = Setup::default();
    let members = setup.found(&disks()).await;
    let peers = members[0].node.peers().clone();
    let waiting = {
        let peers = peers.clone();
        tokio::spawn(async move { peers.park(2, wire::ParkRequest::default(), LIMIT).await })
    };
    until("it waits", || members[1].parked() == 1).await;
    setup.wires.between(1, 2, LinkState::Drops);
    let began = tokio::time::Instant::now();
    assert!(waiting.await.expect("no panic").is_err());
    assert!(began.elapsed() < LIMIT / 4);
    until("nobody waits", || members[1].parked() == 0).await;
    assert!(
        began.elapsed() < LIMIT / 4,
        "the silent caller is suspected"
    );
    setup.wires.between(1, 2, LinkState::Up);
    let mut answered = false;
    for _ in 0..100 {
        let limit = Duration::from_secs(1);
        let again = peers.submit(2, wire::SubmitRequest::default(), limit);
        answered |= again.await.is_ok();
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(answered, "not reached again");
}
