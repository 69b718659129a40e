//! Lists the messages of a slice for a backup, and adds restored ones.

use std::sync::Arc;

use super::Slice;
use crate::backup::{ExportedMessage, MessageState};
use crate::ids::PackedName;
use crate::messages::scheduled::{Clock, Moment, Scheduled};
use crate::messages::tracked::{STAMP_MS, TrackedMessage};
use crate::messages::transferred::Transferred;
use crate::outbox::forwarded::Past;
use crate::send_message::SendMessage;
use crate::slice::dead_lettering::{CarriedOptions, RemovedMessage};
use crate::slice::messages::Messages;
use crate::slice::peek::{Found, WaitsFor};

impl Slice {
    /// Every message by name, then the scheduled ones. `day` converts a log time to wall-clock time.
    pub fn export(
        &self,
        now: u64,
        day: impl Fn(u64) -> u64 + Copy,
    ) -> impl Iterator<Item = ExportedMessage> {
        let found = self.by_priority().flat_map(|messages| {
            let found = match messages {
                Messages::Standard(it) => it.waiting(None, usize::MAX, now),
                Messages::Fifo(it) => it.waiting(None, usize::MAX, now),
            };
            found.into_iter().map(move |it| (it, messages))
        });
        let mut found: Vec<_> = found.collect();
        found.sort_unstable_by_key(|((_, name, _), _)| *name);
        let waiting = found.into_iter().map(move |it| self.exported(it, now, day));
        let scheduled = self.scheduled().into_iter();
        let scheduled = scheduled.flat_map(|it| it.after(PackedName::BEFORE_ALL));
        waiting.chain(scheduled.map(move |(name, it)| export_scheduled(name, it, day)))
    }

    fn exported(
        &self,
        (found, messages): (Found, &Messages),
        now: u64,
        day: impl Fn(u64) -> u64,
    ) -> ExportedMessage {
        let (name, peeked) = (found.1, self.peeked(found, now));
        let transferred = messages.transferred().get(name);
        let due_at = peeked.visible_at;
        let origin = peeked.origin.as_deref();
        ExportedMessage {
            body: peeked.body(),
            sent_at_ms: origin.and_then(|it| it.sent_at).map(&day),
            redriven: origin.and_then(|it| it.redriven),
            has_moved: origin.is_some(),
            generation: match messages {
                Messages::Fifo(fifo) => fifo.generation_of(name),
                Messages::Standard(_) => 0,
            },
            state: MessageState {
                priority: transferred.map_or(messages.priority(), Transferred::priority),
                due_at_ms: due_at
                    .filter(|_| peeked.waits_for == WaitsFor::Delay)
                    .map(&day),
                is_scheduled: false,
                expires_at_ms: peeked.expires_at.map(&day),
                receive_count: peeked.receive_count,
                first_received_at_ms: peeked.first_received_at.map(&day),
                dead_letter_source: origin
                    .and_then(|it| it.source.as_deref())
                    .map(str::to_owned),
                is_expired: origin.is_some_and(|it| it.is_expired),
            },
        }
    }

    /// Adds a message that another partition has forwarded to a FIFO queue. `log` converts a wall-clock time to log time.
    pub fn accept_forwarded(
        &mut self,
        name: PackedName,
        (message, past): (&SendMessage, &Past),
        moment: Moment,
        log: impl Fn(u64) -> u64,
    ) {
        let state = &past.state;
        let times = PastTimes {
            now: moment.now,
            sent_at: past.sent_at_ms.map_or(0, &log),
            first_received_at: state
                .first_received_at_ms
                .map_or(moment.now, &log)
                .min(moment.now),
        };
        add_with_past(&mut self.messages, name, (message, state), times);
        if let Some(at_ms) = self.options().on_expiry.and(state.expires_at_ms) {
            self.messages.expiries_mut().insert(name, log(at_ms));
        }
    }

    /// Adds a restored message. It counts as sent now, and its earlier receives do not count towards the queue's limit.
    /// `log` converts a wall-clock time to log time.
    pub fn restore(
        &mut self,
        name: PackedName,
        (message, state): (&SendMessage, &MessageState),
        moment: Moment,
        log: impl Fn(u64) -> u64,
    ) {
        let (now, group) = (moment.now, message.message_group.as_deref());
        let expires_at_ms = self.options().on_expiry.and(state.expires_at_ms);
        if let Some(due) = state.due_at_ms.filter(|_| state.is_scheduled) {
            let ttl_seconds = expires_at_ms.map_or(0, |at| at.saturating_sub(due) / 1_000);
            let scheduled = Scheduled {
                clock: Clock::Day,
                due,
                size_bytes: message.size_bytes,
                ttl_seconds: u32::try_from(ttl_seconds).unwrap_or(u32::MAX),
                priority: state.priority,
            };
            let options = self.option_state.get_or_insert_default();
            return options.scheduled.insert(name, scheduled, group);
        }
        let left = |at_ms: u64| at_ms.saturating_sub(moment.day_ms);
        let expires_at = expires_at_ms.map(|at_ms| now.saturating_add(left(at_ms)));
        let messages = self.for_priority(state.priority, now);
        if state.receive_count > 0 || state.dead_letter_source.is_some() {
            let times = PastTimes {
                now,
                sent_at: 0,
                first_received_at: state.first_received_at_ms.map_or(now, log).min(now),
            };
            add_with_past(messages, name, (message, state), times);
        } else {
            let (delay_ms, bytes) = (state.due_at_ms.map_or(0, left), message.size_bytes);
            match messages {
                Messages::Standard(it) => {
                    return it.send(name, now, delay_ms, group, bytes, expires_at);
                }
                Messages::Fifo(it) => it.send(name, now, group.unwrap_or_default(), bytes),
            }
        }
        if let Some(at) = expires_at {
            messages.expiries_mut().insert(name, at);
        }
    }
}

/// The log times of a message that is added with its past.
#[derive(Clone, Copy)]
struct PastTimes {
    now: u64,
    /// See [`Transferred::sent_at`].
    sent_at: u64,
    first_received_at: u64,
}

/// Adds a message as if it came from another queue.
fn add_with_past(
    messages: &mut Messages,
    name: PackedName,
    (message, state): (&SendMessage, &MessageState),
    times: PastTimes,
) {
    let PastTimes {
        now,
        sent_at,
        first_received_at,
    } = times;
    let stamp = match messages {
        Messages::Standard(_) => now.next_multiple_of(STAMP_MS),
        Messages::Fifo(_) => now,
    };
    let transferred =
        Transferred::new(name, stamp, sent_at, first_received_at, state.receive_count)
            .with_options(state.priority, state.is_expired);
    let left = RemovedMessage {
        name,
        tracked: TrackedMessage::unread(stamp, now).received_before(state.receive_count),
        message_group: message.message_group.as_deref().map(Arc::from),
        bytes: message.size_bytes,
        transferred: None,
        options: CarriedOptions::default(),
    };
    let source = state
        .dead_letter_source
        .as_deref()
        .unwrap_or_default()
        .into();
    match messages {
        Messages::Standard(it) => it.accept_dead_letter(name, now, &left, transferred, &source),
        Messages::Fifo(it) => it.accept(name, now, &left, transferred, &source),
    }
}

fn export_scheduled(
    name: PackedName,
    message: Scheduled,
    day: impl Fn(u64) -> u64,
) -> ExportedMessage {
    let due_at_ms = match message.clock {
        Clock::Log => day(message.due),
        Clock::Day => message.due,
    };
    let ttl_ms = u64::from(message.ttl_seconds) * 1_000;
    ExportedMessage {
        body: name.name(),
        sent_at_ms: None,
        redriven: None,
        has_moved: false,
        generation: 0,
        state: MessageState {
            priority: message.priority,
            due_at_ms: Some(due_at_ms),
            is_scheduled: true,
            expires_at_ms: (ttl_ms > 0).then(|| due_at_ms.saturating_add(ttl_ms)),
            ..MessageState::default()
        },
    }
}
