//! The node that bootstraps a group loses its volume at any moment of the first election.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_storage::GroupId;
use hikyaku_test_node::LinkState;
use tokio::time::sleep;

use crate::support::{Member, Setup, add, all_have, cut, disks, leader_of};

fn has_only_voted(member: &Member) -> bool {
    let state = member.log.group(GroupId(1)).state();
    state.vote.is_some() && state.last.is_none()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_group_is_bootstrapped_whenever_its_first_node_is_lost() {
    let voters = BTreeMap::from([(1, 1), (2, 2), (3, 3)]);
    let mut only_voted = 0;
    for lost_after_ms in (0..120).step_by(10) {
        let (setup, disks) = (Setup::default(), disks());
        let mut members = setup.start_all(&disks).await;
        sleep(Duration::from_secs(2)).await;
        setup.set_links(1, LinkState::Slow(Duration::from_millis(10)));
        let first = members.remove(0);
        first.groups[0].found(voters.clone()).await.expect("done");
        sleep(Duration::from_millis(lost_after_ms)).await;
        setup.set_links(1, LinkState::Drops);
        cut(&setup, 1, first, &disks[0]);
        sleep(Duration::from_secs(5)).await;
        only_voted += usize::from(members.iter().all(has_only_voted));

        for member in &members {
            member.groups[0].found(voters.clone()).await.expect("done");
            sleep(Duration::from_secs(5)).await;
        }
        let leader = leader_of(&members, 0).await;
        add(&members[leader].groups[0], 1).await.expect("applied");
        all_have(&members, 1).await;
    }
    assert!(only_voted > 0, "never lost between vote and first entry");
}
