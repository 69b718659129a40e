//! Makes waiting commands into one log entry.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use hikyaku_queue::{
    Command, Commands, FormatLevel, HeldTime, HoldHead, Operation, SHORT_DELAY_MAX_MS,
    encode_dated_head, encode_head, encode_head_with_level, encode_hold_head, encode_step_head,
};
use hikyaku_raft::SHARED_BODY_BYTES;

use super::call::Call;
use super::waiting_calls::WaitingCalls;
use crate::digest_prefix;

/// Most commands in one entry, by [`Call::weight`], so that applying it stays short.
pub const COMMANDS_MAX: usize = 256;

/// Most outbox items in a command of weight 1. An entry full of them has half as many messages as it can name.
pub const DELIVERED_MAX: usize = 128;

/// The size of a large command without its bodies: ten FIFO messages with the longest ids.
const COMMAND_BYTES: usize = 4 << 10;

/// Most bytes of bodies in one entry. A single command always fits.
pub const BODY_BYTES_MAX: usize = 1 << 20;

/// Bytes before the caller's part of a stored body: the time of day of its send, in ms since the epoch, big
/// endian.
pub const SENT_AT_BYTES: usize = 8;

/// When an entry is proposed.
#[derive(Clone, Copy)]
pub struct EntryTime {
    /// Log time, milliseconds.
    pub now_ms: u64,
    /// The time of day minus log time, milliseconds.
    pub day_offset_ms: i64,
    /// How much later the time of day may be, milliseconds.
    pub day_margin_ms: u64,
    /// Whether the entry has to set that difference in the machine.
    pub sets_day: bool,
    /// The format level, if the entry has to raise it in the machine.
    pub sets_level: Option<FormatLevel>,
    /// The format level, if that difference changes by a step of the wall clocks.
    pub step_at_level: Option<FormatLevel>,
    /// The held time and the format level, if the entry has to change the held time in the machine.
    pub sets_held: Option<(HeldTime, FormatLevel)>,
}

/// The delays of an operation's messages that end by the time of day, in ms.
pub fn long_delays(operation: &mut Operation) -> impl Iterator<Item = &mut u64> {
    let (sent, delivered): (&mut [_], &mut [_]) = match operation {
        Operation::Send { messages } => (messages, &mut []),
        Operation::Deliver(deliver) => (&mut [], &mut deliver.messages),
        _ => (&mut [], &mut []),
    };
    let delivered = delivered.iter_mut().map(|(_, message)| message);
    let messages = sent.iter_mut().chain(delivered);
    let delays = messages.filter_map(|message| message.delay_ms.as_mut());
    delays.filter(|delay_ms| **delay_ms > SHORT_DELAY_MAX_MS)
}

/// One entry, and the calls that it answers.
pub struct Batch {
    pub head: Bytes,
    pub bodies: Vec<Bytes>,
    pub calls: Vec<Call>,
}

impl Batch {
    /// Encodes the entry of these calls.
    pub fn new(calls: Vec<Call>, time: EntryTime) -> Self {
        let sent_at_ms = time.now_ms.saturating_add_signed(time.day_offset_ms);
        let mut bodies = Vec::with_capacity(calls.iter().map(|call| call.bodies.len()).sum());
        for call in &calls {
            match call.command.operation {
                Operation::Restore(_) => bodies.extend_from_slice(&call.bodies),
                _ => bodies.extend(stamp_all(&call.bodies, sent_at_ms)),
            }
        }
        let head = match time.day_margin_ms {
            0 => head_of(calls.iter().map(|call| &call.command), time),
            margin_ms => head_of(&with_longer_delays(&calls, margin_ms), time),
        };
        let head = head.into();
        Self {
            head,
            bodies,
            calls,
        }
    }
}

/// Copies of the calls' commands, with a margin added to each long delay.
fn with_longer_delays(calls: &[Call], margin_ms: u64) -> Vec<Command> {
    let mut commands: Vec<Command> = calls.iter().map(|call| call.command.clone()).collect();
    for command in &mut commands {
        for delay_ms in long_delays(&mut command.operation) {
            *delay_ms = delay_ms.saturating_add(margin_ms);
        }
    }
    commands
}

/// Encodes the head in the oldest version that has what the entry changes.
fn head_of<'a>(commands: impl Commands<'a>, time: EntryTime) -> Vec<u8> {
    if let Some((held, level)) = time.sets_held {
        let head = HoldHead {
            now: time.now_ms,
            day_offset_ms: time.day_offset_ms,
            is_step: time.step_at_level.is_some(),
            level,
            held,
        };
        encode_hold_head(head, commands)
    } else if let Some(level) = time.step_at_level {
        encode_step_head(time.now_ms, time.day_offset_ms, level, commands)
    } else if let Some(level) = time.sets_level {
        encode_head_with_level(time.now_ms, time.day_offset_ms, level, commands)
    } else if time.sets_day {
        encode_dated_head(time.now_ms, time.day_offset_ms, commands)
    } else {
        encode_head(time.now_ms, commands)
    }
}

/// What an entry has to fit into.
#[derive(Clone, Copy)]
pub struct BatchLimits {
    /// About the most bytes of commands, and of bodies, that fit into a peer message.
    pub batch_bytes: usize,
    /// The largest entry that the log accepts. Bodies may take half of it.
    pub entry_bytes: usize,
}

/// Takes the calls of the next entry off the front of `waiting`, up to a forced one; `None` if there are none.
/// Calls whose caller has gone are dropped: a log entry for them would be wasted.
pub fn next_batch(
    waiting: &mut WaitingCalls,
    time: EntryTime,
    limits: BatchLimits,
) -> Option<Batch> {
    let commands_max = COMMANDS_MAX.min(limits.batch_bytes / COMMAND_BYTES);
    let bytes_max = BODY_BYTES_MAX
        .min(limits.batch_bytes)
        .min(limits.entry_bytes / 2);
    let mut calls = Vec::new();
    let (mut commands, mut bytes) = (0, 0);
    while let Some(next) = waiting.front().filter(|it| !it.forced) {
        // The long polls count their grants, so a granted call has to come back to them.
        if next.is_abandoned() && !next.granted {
            waiting.pop_front();
            continue;
        }
        let more = next.bytes();
        let closed = commands + next.weight > commands_max || bytes + more > bytes_max;
        if closed && !calls.is_empty() {
            break;
        }
        commands += next.weight;
        bytes += more;
        calls.extend(waiting.pop_front());
    }
    (!calls.is_empty()).then(|| Batch::new(calls, time))
}

/// A stored body: its send time, then the caller's bytes.
pub fn stamp(body: &[u8], sent_at_ms: u64) -> Bytes {
    let mut stored = BytesMut::with_capacity(SENT_AT_BYTES + body.len());
    stored.put_u64(sent_at_ms);
    stored.put_slice(body);
    stored.freeze()
}

/// Like [`stamp`] for each. The small ones share one allocation, which the log's cache holds and frees as a whole.
fn stamp_all(bodies: &[Bytes], sent_at_ms: u64) -> impl Iterator<Item = Bytes> {
    let stored_bytes = |body: &Bytes| SENT_AT_BYTES + body.len();
    let is_small = move |body: &Bytes| stored_bytes(body) < SHARED_BODY_BYTES;
    let small = bodies.iter().filter(|body| is_small(body));
    let mut shared = Vec::with_capacity(small.clone().map(stored_bytes).sum());
    for body in small {
        shared.extend_from_slice(&sent_at_ms.to_be_bytes());
        shared.extend_from_slice(body);
    }
    let mut shared = Bytes::from(shared);
    bodies.iter().map(move |body| match is_small(body) {
        true => shared.split_to(stored_bytes(body)),
        false => stamp(body, sent_at_ms),
    })
}

/// The parts of a stored body: the time of day of its send, and the message.
pub fn unstamp(stored: Bytes) -> Option<(u64, Bytes)> {
    let (sent_at_ms, mut body) = unstamp_with_digest(stored)?;
    digest_prefix::take(&mut body);
    Some((sent_at_ms, body))
}

/// A stored body without its digest prefix.
pub fn without_digest(stored: Bytes) -> Bytes {
    match unstamp(stored.clone()) {
        Some((sent_at_ms, body)) if SENT_AT_BYTES + body.len() < stored.len() => {
            stamp(&body, sent_at_ms)
        }
        Some(_) | None => stored,
    }
}

/// Like [`unstamp`], but the message keeps its digest prefix.
pub fn unstamp_with_digest(mut stored: Bytes) -> Option<(u64, Bytes)> {
    let sent_at: [u8; SENT_AT_BYTES] = stored.get(..SENT_AT_BYTES)?.try_into().ok()?;
    stored.advance(SENT_AT_BYTES);
    Some((u64::from_be_bytes(sent_at), stored))
}

#[cfg(test)]
mod tests {
    use super::super::call::{Answered, SubmitError};
    use super::*;
    use hikyaku_metadata::TenantId;
    use hikyaku_queue::{Operation, QueueId, RequestId, decode_head};
    use tokio::sync::oneshot;

    const FIVE: EntryTime = EntryTime {
        now_ms: 5,
        day_offset_ms: 0,
        day_margin_ms: 0,
        sets_day: false,
        sets_level: None,
        step_at_level: None,
        sets_held: None,
    };

    const UNLIMITED: BatchLimits = BatchLimits {
        batch_bytes: usize::MAX,
        entry_bytes: usize::MAX,
    };

    type Waiting = oneshot::Receiver<Result<Answered, SubmitError>>;

    fn call(body_bytes: &[usize]) -> (Call, Waiting) {
        let (answer, waiting) = oneshot::channel();
        let command = Command {
            request_id: RequestId(1),
            not_after: 1,
            queue: QueueId(1),
            descriptor_version: 1,
            operation: Operation::Housekeep,
        };
        let bodies = body_bytes
            .iter()
            .map(|bytes| Bytes::from(vec![0; *bytes]))
            .collect();
        let call = Call {
            command,
            bodies,
            wait_until: None,
            consumer: None,
            forced: false,
            granted: false,
            weight: 1,
            reservations: Vec::new(),
            answer: Some(answer),
        };
        (call, waiting)
    }

    fn waiting_of(calls: impl IntoIterator<Item = Call>) -> WaitingCalls {
        let mut waiting = WaitingCalls::default();
        for call in calls {
            waiting.push(call, QueueId(1), TenantId::DEFAULT, || 1);
        }
        waiting
    }

    fn calls_of(waiting: &mut WaitingCalls) -> usize {
        let batch = next_batch(waiting, FIVE, UNLIMITED);
        batch.map_or(0, |batch| batch.calls.len())
    }

    #[test]
    fn closes_an_entry_before_it_is_too_large_for_the_log() {
        let (calls, _callers): (Vec<Call>, Vec<Waiting>) = (0..8).map(|_| call(&[2_048])).unzip();
        let limits = BatchLimits {
            entry_bytes: 16 << 10,
            ..UNLIMITED
        };
        let batch = next_batch(&mut waiting_of(calls), FIVE, limits).expect("not empty");
        let body_bytes: usize = batch.bodies.iter().map(Bytes::len).sum();
        assert!(batch.calls.len() > 1);
        assert!(batch.head.len() + body_bytes < limits.entry_bytes);
    }

    #[test]
    fn closes_an_entry_at_its_command_limit() {
        let (calls, _callers): (Vec<Call>, Vec<Waiting>) =
            (0..=COMMANDS_MAX).map(|_| call(&[1])).unzip();
        let mut waiting = waiting_of(calls);
        assert_eq!(calls_of(&mut waiting), COMMANDS_MAX);
        assert_eq!(calls_of(&mut waiting), 1);
        assert!(waiting.is_empty());
    }

    #[test]
    fn large_batches_fill_an_entry_by_their_weight() {
        let (calls, _callers): (Vec<Call>, Vec<Waiting>) = (0..3).map(|_| call(&[1])).unzip();
        let mut waiting = waiting_of(calls.into_iter().map(|call| Call {
            weight: 100,
            ..call
        }));
        assert_eq!([calls_of(&mut waiting), calls_of(&mut waiting)], [2, 1]);
    }

    #[test]
    fn an_entry_ends_before_a_forced_call() {
        let (mut calls, _callers): (Vec<Call>, Vec<Waiting>) = (0..4).map(|_| call(&[])).unzip();
        calls[2].forced = true;
        let mut waiting = waiting_of(calls);
        assert_eq!(calls_of(&mut waiting), 2);
        assert_eq!(calls_of(&mut waiting), 0);
        assert_eq!(waiting.len(), 2);
    }

    #[test]
    fn one_command_always_fits_and_the_next_waits() {
        let ((large, _one), (small, _other)) = (call(&[BODY_BYTES_MAX, 9]), call(&[1]));
        let mut waiting = waiting_of([large, small]);
        assert_eq!(
            next_batch(&mut waiting, FIVE, UNLIMITED)
                .expect("not empty")
                .bodies
                .len(),
            2
        );
        assert_eq!(waiting.len(), 1);
    }

    #[test]
    fn proposes_nothing_for_a_caller_that_gave_up() {
        let ((abandoned, gone), (wanted, _caller)) = (call(&[1]), call(&[1]));
        drop(gone);
        let mut waiting = waiting_of([abandoned, wanted]);
        assert_eq!(calls_of(&mut waiting), 1);
        let (abandoned, gone) = call(&[1]);
        drop(gone);
        let batch = next_batch(&mut waiting_of([abandoned]), FIVE, UNLIMITED);
        assert!(batch.is_none());
    }

    #[test]
    fn a_message_bears_the_time_of_day_and_its_entry_the_log_time() {
        let (sent, _caller) = call(&[1]);
        let mut waiting = waiting_of([sent]);
        let time = EntryTime {
            day_offset_ms: 70,
            sets_day: true,
            ..FIVE
        };
        let batch = next_batch(&mut waiting, time, UNLIMITED).expect("not empty");
        let (sent_at_ms, _) = unstamp(batch.bodies[0].clone()).expect("a stamp");
        let (now_ms, _) = decode_head(&batch.head).expect("a head");
        assert_eq!((sent_at_ms, now_ms), (75, 5));
    }

    #[test]
    fn bodies_of_any_size_are_stamped_in_their_order() {
        let limit = SHARED_BODY_BYTES - SENT_AT_BYTES;
        let bodies = [1, limit, 0, limit - 1, 2].map(|bytes| Bytes::from(vec![bytes as u8; bytes]));
        assert!(stamp_all(&bodies, 77).eq(bodies.iter().map(|body| stamp(body, 77))));
    }

    #[test]
    fn a_stored_body_carries_when_it_was_sent() {
        let stored = stamp(&Bytes::from_static(b"hello"), 77);
        assert_eq!(unstamp(stored), Some((77, Bytes::from_static(b"hello"))));
        assert_eq!(unstamp(Bytes::from_static(b"short")), None);
    }
}
