//! Asks for the delivery turn of queues whose partitions take turns, and responds to the job that passes it.

use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_queue::{Operation, QueueId, Reply, TurnCommand};
use tokio::time::{sleep, timeout};

use super::LeaderTask;
use crate::partition::call::Call;
use crate::router::Request;

/// The least time between two requests for a queue.
const ASK_PAUSE: Duration = Duration::from_millis(10);
/// How long a request may take. A lost one is repeated.
const ASK_LIMIT: Duration = Duration::from_secs(2);
/// Once in so many housekeepings, even messages that no poll waits for ask: slots freed elsewhere count as occupied until a handover.
const UNPOLLED_INTERVAL: u64 = 15;

impl LeaderTask {
    /// Has the turn of a queue looked at, if its partitions take turns.
    pub(super) fn ask_for_turn(&mut self, queue: QueueId) {
        let home = self.group.with_machine(|machine| {
            let descriptor = machine
                .0
                .descriptor(queue)
                .filter(|_| machine.0.takes_turns(queue));
            descriptor?.spread.first().copied()
        });
        let Some(home) = home.filter(|_| self.serving) else {
            return;
        };
        match self.turn_asks.repeats.entry(queue) {
            Entry::Occupied(mut repeats) => *repeats.get_mut() = true,
            Entry::Vacant(repeats) => {
                repeats.insert(false);
                let router = Arc::clone(&self.view.router);
                self.turn_asks.in_progress.push(Box::pin(async move {
                    let request = Request::new(home, queue, Operation::Turn(TurnCommand::Ask));
                    timeout(ASK_LIMIT, router.call(&request)).await.ok();
                    sleep(ASK_PAUSE).await;
                    queue
                }));
            }
        }
    }

    pub(super) fn asked_for_turn(&mut self, queue: QueueId) {
        if self.turn_asks.repeats.remove(&queue) == Some(true) {
            self.ask_for_turn(queue);
        }
    }

    /// Covers messages that time has made visible, and requests that were lost.
    pub(super) fn ask_for_awaited_turns(&mut self) {
        self.turn_asks.housekeepings += 1;
        let includes_unpolled = self
            .turn_asks
            .housekeepings
            .is_multiple_of(UNPOLLED_INTERVAL);
        let queues: Vec<QueueId> = self.group.with_machine(|machine| {
            let awaiting = machine.0.awaiting_turn();
            awaiting
                .filter(|queue| includes_unpolled || self.long_polls.has_queue(*queue))
                .collect()
        });
        queues
            .into_iter()
            .for_each(|queue| self.ask_for_turn(queue));
    }

    pub(super) fn admit_ask(&self, call: Call) {
        self.view
            .turn_requests
            .add(call.command.queue, self.partition);
        call.answer(Reply::Recorded, self.now_ms());
    }

    /// A missing or older slice gets its descriptor through the log.
    pub(super) fn admit_read_turn(&mut self, call: Call) {
        let (queue, version, now_ms) = (
            call.command.queue,
            call.command.descriptor_version,
            self.now_ms(),
        );
        match self
            .group
            .with_machine(|machine| machine.0.read_turn(queue, version, now_ms))
        {
            Some(reply) => call.answer(reply, now_ms),
            None => self.enqueue(call),
        }
    }
}
