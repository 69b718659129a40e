//! A new replica of a group whose state exceeds the peer message limit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_raft::{Group, GroupSpec, LiveRun, Machine, MachineError};
use hikyaku_storage::{GroupId, SimDisk};
use tokio::time::Instant;

use crate::support::{Member, NoClock, Setup, until};
use crate::voters::set_voters;

/// Each entry sets the size of the state.
#[derive(Default)]
struct Padding(usize);

impl Machine for Padding {
    type Reply = ();

    fn apply(&mut self, _: u64, head: &[u8]) -> Result<(), MachineError> {
        self.0 = usize::from_be_bytes(head.try_into().expect("a size"));
        Ok(())
    }

    fn live_runs(&self) -> Vec<LiveRun> {
        Vec::new()
    }

    fn encode(&self) -> Vec<u8> {
        // A prime period, so that a misplaced piece shows.
        let mut state = Vec::from_iter(0..251).repeat(self.0 / 251 + 1);
        state.truncate(self.0);
        state
    }

    fn restore(&mut self, state: &[u8]) -> Result<(), MachineError> {
        self.0 = state.len();
        assert!(state == self.encode(), "the state arrived corrupted");
        Ok(())
    }
}

async fn start(setup: &Setup, replica: u64) -> (Member, Group<Padding>) {
    let member = setup
        .start_empty(replica, &Arc::new(SimDisk::new(replica)))
        .await;
    let spec = GroupSpec {
        group: 1,
        replica,
        clock: Arc::new(NoClock),
    };
    let group = member.node.open_group(spec, Padding::default).await;
    (member, group.expect("opens"))
}

/// Adds node 2 to a group with a purged log and a state of `bytes`. Returns the bytes sent to it.
async fn join(mut setup: Setup, bytes: usize) -> usize {
    setup.nodes = 2;
    let ((first, group), (_second, joined)) = (start(&setup, 1).await, start(&setup, 2).await);
    group
        .found(BTreeMap::from([(1, 1)]))
        .await
        .expect("bootstrapped");
    until("a leader", || group.leadership().serving).await;
    for _ in 0..200 {
        let (head, body) = (bytes.to_be_bytes().to_vec(), Bytes::from(vec![7; 8 << 10]));
        let submitted = group.submit(head.into(), vec![body]).await;
        submitted.expect("leads").await.expect("applied");
    }
    let log = first.log.group(GroupId(1));
    until("a purge", || log.state().last_purged.is_some()).await;
    let deadline = Instant::now() + Duration::from_secs(900);
    let voters = BTreeMap::from([(1, 1), (2, 2)]);
    set_voters(&group, voters, deadline).await.expect("joined");
    assert_eq!(joined.with_machine(|it| it.0), bytes);
    setup.wires.carried(1, 2) as usize
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_state_over_the_message_limit_arrives_and_resumes_after_an_interruption() {
    let (setup, bytes) = (Setup::default(), 33 << 20);
    setup.wires.break_after(1, 2, 20 << 20);
    let sent = join(setup, bytes).await;
    assert!(sent < bytes + bytes / 10, "sent {sent} bytes");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_transfer_that_makes_progress_has_no_deadline() {
    let mut setup = Setup::default();
    setup.config.message_bytes_max = 64 << 10;
    setup.config.snapshot_bytes_per_second = 4 << 10;
    let (began, bytes) = (Instant::now(), 2_600 << 10);
    let sent = join(setup, bytes).await;
    assert!(began.elapsed() > Duration::from_secs(600));
    assert!(sent < bytes + bytes / 2, "sent {sent} bytes");
}
