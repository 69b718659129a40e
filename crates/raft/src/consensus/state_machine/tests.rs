use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use hikyaku_storage::LiveRun;

use super::*;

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

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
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

#[tokio::test]
async fn a_task_can_do_other_work_while_it_waits_for_a_checkpoint() {
    let (machine, begins, ran) = slow_machine();
    let encoded = Arc::clone(&machine);
    let encoded = tokio::task::spawn_blocking(move || encoded.checkpoint());
    begins.recv().expect("a checkpoint is encoded");
    let read = async {
        machine.wait_for_encoding().await;
        machine.with_machine(|_| ());
    };
    futures_util::future::join(read, async { ran.send(()).expect("awaited") }).await;
    assert!(encoded.await.expect("no panic").is_some());
}

/// A machine with one entry, the signal that its encoding began, and the signal that lets it finish.
fn slow_machine() -> (Arc<HostedMachine<Slow>>, Receiver<()>, Sender<()>) {
    let (begun, begins) = channel();
    let (ran, other_ran) = channel();
    let parts = Mutex::new(Some(Slow { begun, other_ran }));
    let take = move || parts.lock().expect("no panic").take().expect("made once");
    let machine = Arc::new(HostedMachine::new(Box::new(take)));
    let entry = Entry {
        log_id: LogId::new(CommittedLeaderId::new(1), 1),
        payload: EntryPayload::Blank,
    };
    machine.apply(0, &entry).expect("applied");
    (machine, begins, ran)
}
