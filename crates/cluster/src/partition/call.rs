//! A command on its way through the leader's task, and its answer.

use bytes::Bytes;
use hikyaku_proto::node::Receivable;
use hikyaku_queue::{Command, Operation, Reply};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::pending_deliveries::Contention;
use super::reservations::Reservation;
use super::unconfirmed_deliveries::UnconfirmedDeliveries;
use crate::consumer::Consumer;
use crate::limits::refusals::Shortage;

/// A command that waits for the leader's task.
pub struct Call {
    /// The command.
    pub command: Command,
    /// One per message of a send.
    pub bodies: Vec<Bytes>,
    /// Until when a receive that finds nothing may wait.
    pub wait_until: Option<Instant>,
    /// The client of a receive, for operators.
    pub consumer: Option<Consumer>,
    /// Whether this is a release or a forced move; see `leader_task/forced.rs`.
    pub forced: bool,
    /// Whether this is a long poll whose receive is being tried.
    pub granted: bool,
    /// How many commands it counts as, in an entry and in its tenant's share. Set when it starts to wait for its turn.
    pub weight: usize,
    /// The room that a throttle has given to a receive.
    pub reservations: Vec<Reservation>,
    /// Where the answer goes; `None` for a command of the leader itself.
    pub answer: Option<oneshot::Sender<Result<Answered, SubmitError>>>,
}

impl Call {
    /// Whether its caller has gone. A command of the leader itself has no caller.
    pub fn is_abandoned(&self) -> bool {
        self.answer.as_ref().is_some_and(oneshot::Sender::is_closed)
    }

    /// The bytes that it adds to an entry, beyond those of an ordinary command.
    pub fn bytes(&self) -> usize {
        self.bodies.iter().map(Bytes::len).sum::<usize>() + self.command.operation.list_bytes()
    }

    /// Whether it only asks if its queue has something to hand out. See [`is_probe`].
    pub fn is_probe(&self) -> bool {
        is_probe(&self.command.operation)
    }

    /// Whether it emits the ticks of timers, rather than a client's events.
    pub fn fires_ticks(&self) -> bool {
        matches!(&self.command.operation, Operation::Emit(emit) if emit.events.iter().any(|event| event.guard.is_some()))
    }

    pub fn finish(self, result: Result<Answered, SubmitError>) {
        if let Some(answer) = self.answer {
            // Nothing is lost when the caller has gone: deliveries that are dropped return to their queue.
            drop(answer.send(result));
        }
    }

    /// Answers with an error.
    pub fn refuse(self, error: SubmitError) {
        self.finish(Err(error));
    }

    /// Answers with the machine's reply, at log time `now_ms`.
    pub fn answer(self, reply: Reply, now_ms: u64) {
        self.finish(Ok(Answered {
            receivable: None,
            reply,
            unconfirmed: None,
            contention: Contention::default(),
            now_ms,
        }));
    }

    /// Responds to a probe whose queue has messages.
    pub fn answer_probe(self, receivable: Receivable, now_ms: u64) {
        self.finish(Ok(Answered {
            reply: Reply::Received(Vec::new()),
            receivable: Some(receivable),
            unconfirmed: None,
            contention: Contention::default(),
            now_ms,
        }));
    }

    /// Answers a receive without messages.
    pub fn answer_empty(self, now_ms: u64) {
        self.answer(Reply::Received(Vec::new()), now_ms);
    }
}

/// Whether a receive only asks if there is something to receive: it wants no message and repeats no attempt.
/// It is answered, always without messages, and never proposed.
pub fn is_probe(operation: &Operation) -> bool {
    let Operation::Receive {
        max: 0, attempt_id, ..
    } = operation
    else {
        return false;
    };
    attempt_id.is_none()
}

/// The machine's reply, and the log time of it.
pub struct Answered {
    /// The reply. A receive's deliveries are in `unconfirmed` instead.
    pub reply: Reply,
    /// What a probe has found.
    pub receivable: Option<Receivable>,
    /// The messages that a receive handed out.
    pub unconfirmed: Option<UnconfirmedDeliveries>,
    /// For an empty receive, the deliveries that may yet return to its queue.
    pub(super) contention: Contention,
    /// Log time when the command was applied, or when a receive was found to be empty, in milliseconds.
    pub now_ms: u64,
}

/// A command of the leader itself, whose answer is not used.
pub fn own_call(command: Command) -> Call {
    Call {
        command,
        bodies: Vec::new(),
        wait_until: None,
        consumer: None,
        forced: false,
        granted: false,
        weight: 1,
        reservations: Vec::new(),
        answer: None,
    }
}

/// Why a command was not answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// This node does not lead the partition.
    #[error("not the leader; the leader is on node {leader_node:?}")]
    NotLeader {
        /// The leader's node, if known.
        leader_node: Option<u64>,
        /// Whether this attempt certainly had no effect.
        no_effect: bool,
    },
    /// Too many calls wait, or there is no memory for bodies. No effect.
    #[error("the partition is overloaded")]
    Overloaded,
    /// There is no space for new bodies, or for the records of further received messages. No effect.
    #[error("the disk is full")]
    DiskFull,
    /// The tenant has used its share of the memory for queue state. No effect.
    #[error("the tenant's share of limits.memory_bytes is exhausted")]
    MemoryFull,
}

impl From<Shortage> for SubmitError {
    fn from(shortage: Shortage) -> Self {
        match shortage {
            Shortage::Disk => Self::DiskFull,
            Shortage::Memory => Self::MemoryFull,
        }
    }
}
