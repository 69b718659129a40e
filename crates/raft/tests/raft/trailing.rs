//! A follower that commits do not wait for gets its entries in batches, and takes over when it is needed.

use std::time::Duration;

use hikyaku_test_node::LinkState;
use tokio::time::{Instant, sleep};

use crate::support::{Member, Setup, add, all_have, disks, leader_of};

const MS: Duration = Duration::from_millis(1);

/// The pause between two entries. It is longer than a round trip to either follower.
const PAUSE: Duration = Duration::from_millis(10);

/// A leader with a near follower, and a far one that is 1 ms further away in each direction.
struct Trio {
    setup: Setup,
    members: Vec<Member>,
    leader: usize,
    near: usize,
    far: usize,
    sum: u64,
}

impl Trio {
    async fn start() -> Self {
        let setup = Setup::default();
        let members = setup.found(&disks()).await;
        let leader = leader_of(&members, 0).await;
        let mut trio = Self {
            setup,
            members,
            leader,
            near: (leader + 1) % 3,
            far: (leader + 2) % 3,
            sum: 0,
        };
        trio.set_link(trio.far, LinkState::Slow(MS));
        trio.commit(5).await;
        trio
    }

    fn set_link(&self, follower: usize, state: LinkState) {
        let node = |place: usize| place as u64 + 1;
        self.setup
            .wires
            .between(node(self.leader), node(follower), state);
    }

    /// Commits entries one at a time, and returns how long each took.
    async fn commit(&mut self, entries: usize) -> Vec<Duration> {
        let mut durations = Vec::new();
        for _ in 0..entries {
            let began = Instant::now();
            let group = &self.members[self.leader].groups[0];
            self.sum = add(group, 1).await.expect("the leader commits");
            durations.push(began.elapsed());
            sleep(PAUSE).await;
        }
        durations
    }

    fn flushes(&self, place: usize) -> u64 {
        self.members[place].log.stats().batches
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_trailing_follower_flushes_several_entries_at_once_and_delays_none() {
    let mut trio = Trio::start().await;
    let near_before = trio.flushes(trio.near);
    let far_before = trio.flushes(trio.far);
    let durations = trio.commit(100).await;
    assert!(durations.iter().all(|took| *took < MS), "{durations:?}");
    assert_eq!(trio.flushes(trio.near) - near_before, 100);
    let far_flushes = trio.flushes(trio.far) - far_before;
    assert!(far_flushes <= 30, "{far_flushes}");
    all_have(&trio.members, trio.sum).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_loss_of_the_near_follower_delays_one_commit() {
    let mut trio = Trio::start().await;
    trio.set_link(trio.near, LinkState::Drops);
    let durations = trio.commit(20).await;
    assert!(durations[0] <= 6 * MS, "{durations:?}");
    assert!(
        durations[1..].iter().all(|took| *took == 2 * MS),
        "{durations:?}"
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_trailing_follower_that_has_become_the_nearer_one_takes_over() {
    let mut trio = Trio::start().await;
    trio.set_link(trio.near, LinkState::Slow(MS));
    trio.set_link(trio.far, LinkState::Up);
    let durations = trio.commit(120).await;
    assert!(
        durations[100..].iter().all(|took| *took < MS),
        "{durations:?}"
    );
}
