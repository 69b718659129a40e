use std::sync::Weak;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use hikyaku_storage::LiveRun;

use super::*;
use crate::machine::Encoder;

/// Is encoded only once another task has run.
struct Slow {
    begun: Sender<()>,
    other_ran: Receiver<()>,
}

impl Machine for Slow {
    type Reply = ();

    fn apply(&mut self, _: u64, _: &[u8]) -> Result<(), MachineError> {
        Ok(())
    }
    fn live_runs(&self) -> Vec<LiveRun> {
        Vec::new()
    }
    fn encode(&self) -> Vec<u8> {
        self.begun.send(()).expect("is waited for");
        let ran = self.other_ran.recv_timeout(Duration::from_secs(60));
        ran.expect("the only thread goes on");
        Vec::new()
    }
    fn restore(&mut self, _: &[u8]) -> Result<(), MachineError> {
        Ok(())
    }
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 1)]
async fn other_tasks_run_while_one_waits_for_a_checkpoint() {
    let (machine, begins, ran) = slow_machine();
    let encoded = Arc::clone(&machine);
    let encoded = tokio::task::spawn_blocking(move || encoded.checkpoint());
    let waiting = tokio::spawn(async move {
        begins.recv().expect("a checkpoint is encoded");
        // It cannot run before this task lets go of the thread.
        tokio::spawn(async move { ran.send(()) });
        machine.with_machine(|_| ());
    });
    waiting.await.expect("no panic");
    assert!(encoded.await.expect("no panic").is_some());
}

/// Its encoder applies the next entry, of a new term, to the machine that hosts it.
struct Overtaken(Weak<HostedMachine<Self>>);

impl Machine for Overtaken {
    type Reply = ();

    fn apply(&mut self, _: u64, _: &[u8]) -> Result<(), MachineError> {
        Ok(())
    }
    fn live_runs(&self) -> Vec<LiveRun> {
        Vec::new()
    }
    fn encode(&self) -> Vec<u8> {
        Vec::new()
    }
    fn capture(&self) -> Encoder {
        let hosted = self.0.upgrade().expect("it is hosted");
        Box::new(move || {
            assert!(hosted.state.try_lock().is_ok(), "the lock is free");
            hosted.apply(0, &first_of_term(2)).expect("applied");
            (Vec::new(), b"captured".to_vec())
        })
    }
    fn restore(&mut self, _: &[u8]) -> Result<(), MachineError> {
        Ok(())
    }
}

#[test]
fn entries_are_applied_while_a_checkpoint_is_encoded_and_stay_out_of_it() {
    let machine = Arc::new_cyclic(|hosted: &Weak<HostedMachine<Overtaken>>| {
        let hosted = Weak::clone(hosted);
        HostedMachine::new(Box::new(move || Overtaken(Weak::clone(&hosted))))
    });
    machine.apply(0, &first_of_term(1)).expect("applied");

    let checkpoint = machine.checkpoint().expect("an entry was applied");

    assert_eq!(checkpoint.state, "captured");
    assert_eq!((checkpoint.id.index, checkpoint.leaders.len()), (1, 1));
    assert_eq!(machine.leader_of(2).map(|leader| leader.term), Some(2));
}

fn first_of_term(term: u64) -> Entry {
    Entry {
        log_id: LogId::new(CommittedLeaderId::new(term), term),
        payload: EntryPayload::Blank,
    }
}

/// A machine with one entry, the signal that its encoding began, and the signal that lets it finish.
fn slow_machine() -> (Arc<HostedMachine<Slow>>, Receiver<()>, Sender<()>) {
    let (begun, begins) = channel();
    let (ran, other_ran) = channel();
    let parts = Mutex::new(Some(Slow { begun, other_ran }));
    let take = move || parts.lock().expect("no panic").take().expect("made once");
    let machine = Arc::new(HostedMachine::new(Box::new(take)));
    machine.apply(0, &first_of_term(1)).expect("applied");
    (machine, begins, ran)
}
