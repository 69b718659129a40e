//! Adds messages to a slice: sent ones, those that were scheduled and are due, and those of other queues.
//!
//! A message of another queue keeps its priority, also through a queue without priorities. It loses its time to live.

use std::sync::Arc;

use super::Slice;
use crate::format::{Feature, FormatLevel};
use crate::ids::PackedName;
use crate::messages::scheduled::{Clock, Moment, Scheduled};
use crate::messages::tracked::STAMP_MS;
use crate::messages::transferred::Transferred;
use crate::options::{Priority, SHORT_DELAY_MAX_MS};
use crate::send_message::SendMessage;
use crate::slice::dead_lettering::RemovedMessage;
use crate::slice::messages::Messages;

impl Slice {
    /// Adds a message that was sent or delivered, and is no duplicate.
    pub fn send(
        &mut self,
        name: PackedName,
        message: &SendMessage,
        moment: Moment,
        level: FormatLevel,
    ) {
        self.record(name, message, moment.day_ms);
        let (now, options) = (moment.now, message.options);
        let (group, size_bytes) = (message.message_group.as_deref(), message.size_bytes);
        let debounced_ms = self.debounce(name, message, now);
        let own_delay_ms = debounced_ms.or(message.delay_ms).unwrap_or(0);
        let is_long = own_delay_ms > SHORT_DELAY_MAX_MS;
        let is_fifo = matches!(self.messages, Messages::Fifo(_));
        let is_scheduled = is_long || (is_fifo && own_delay_ms > 0) || debounced_ms.is_some();
        if is_scheduled && level.supports(Feature::QueueOptions) {
            let clock = if is_long { Clock::Day } else { Clock::Log };
            let ttl_seconds = self.options().on_expiry.and(options.ttl_seconds);
            let scheduled = Scheduled {
                clock,
                due: moment.on(clock).saturating_add(own_delay_ms),
                size_bytes,
                ttl_seconds: ttl_seconds.unwrap_or(0),
                priority: options.priority,
            };
            let state = self.option_state.get_or_insert_default();
            return state.scheduled.insert(name, scheduled, group);
        }
        let delay_ms = message.delay_ms.filter(|_| !is_fifo);
        let delay_ms = delay_ms.unwrap_or(self.descriptor.delay_ms);
        let expires_at = self.expires_at(now.saturating_add(delay_ms), options.ttl_seconds);
        match self.for_priority(options.priority, now) {
            Messages::Standard(it) => it.send(name, now, delay_ms, group, size_bytes, expires_at),
            Messages::Fifo(fifo) => {
                fifo.send(name, now, group.unwrap_or_default(), size_bytes);
                if let Some(at) = expires_at {
                    fifo.expiries.insert(name, at);
                }
            }
        }
    }

    /// If the queue debounces a message, removes the one that it replaces, and returns its wait plus its delay, in ms.
    fn debounce(&mut self, name: PackedName, message: &SendMessage, now: u64) -> Option<u64> {
        let state = self.option_state.as_mut()?;
        let debounce = state
            .options
            .debounce
            .filter(|_| matches!(self.messages, Messages::Standard(_)))?;
        let id = message.deduplication_id.as_deref()?;
        let (wait_ms, replaced) = state.debounced.restart(id, name, debounce, now);
        if let Some(replaced) = replaced {
            state.scheduled.remove(replaced);
        }
        Some(wait_ms.saturating_add(message.delay_ms.unwrap_or(self.descriptor.delay_ms)))
    }

    /// Adds a message to the history, if there is one.
    pub fn record(&mut self, name: PackedName, message: &SendMessage, day_ms: u64) {
        if let Some(state) = &mut self.option_state
            && state.options.history_seconds.is_some()
            && !message.options.is_replayed
        {
            state.history.push(name, day_ms, message.size_bytes);
        }
    }

    /// Adds a scheduled message that is due. It keeps its id and its time of sending.
    pub fn accept_due(&mut self, name: PackedName, now: u64, message: &RemovedMessage) {
        let (delay_ms, stamp) = match self.messages {
            Messages::Standard(_) => (0, now.next_multiple_of(STAMP_MS)),
            Messages::Fifo(_) => (self.descriptor.delay_ms, now),
        };
        let transferred = Transferred::new(message.body(), stamp, 0, 0, 0);
        // An outage does not extend the time to live.
        let delay_end = message.tracked.visible_at.saturating_add(delay_ms);
        let expires_at = self.expires_at(delay_end, message.options.ttl_seconds);
        let messages = self.accept_as_sent(name, now, delay_ms, message, transferred);
        if let Some(at) = expires_at {
            messages.expiries_mut().insert(name, at);
        }
    }

    /// Adds a message that a move task brought back: it counts as sent now and never received.
    pub fn accept_redriven(&mut self, name: PackedName, now: u64, message: &RemovedMessage) {
        let stamp = match self.messages {
            Messages::Standard(_) => now.next_multiple_of(STAMP_MS),
            Messages::Fifo(_) => now,
        };
        let transferred = Transferred::redriven(message.body(), stamp, now, name);
        self.accept_as_sent(name, now, self.descriptor.delay_ms, message, transferred);
    }

    fn accept_as_sent(
        &mut self,
        name: PackedName,
        now: u64,
        delay_ms: u64,
        message: &RemovedMessage,
        transferred: Transferred,
    ) -> &mut Messages {
        let transferred = transferred.with_options(message.priority(), false);
        let messages = self.for_priority(message.priority(), now);
        match messages {
            Messages::Standard(it) => it.accept_as_sent(name, now, delay_ms, message, transferred),
            Messages::Fifo(fifo) => fifo.accept(name, now, message, transferred, &"".into()),
        }
        messages
    }

    /// Adds a dead letter. It keeps its time of sending. On a standard queue its retention continues
    /// from that time; on a FIFO queue the retention starts again, and by the first release's rules the
    /// time of sending did too.
    ///
    /// It gets a `SequenceNumber` of the dead-letter queue: numbers of several source queues could not
    /// rise within a message group. AWS also restarts the retention and replaces the deduplication id.
    /// Sequence numbers order the messages of one partition; messages of one group that come from
    /// several partitions have no order among them, and AWS promises none.
    pub fn accept_dead_letter(
        &mut self,
        level: FormatLevel,
        name: PackedName,
        now: u64,
        letter: &RemovedMessage,
        source: &Arc<str>,
    ) {
        let (tracked, before) = (letter.tracked, letter.transferred);
        let received = before.filter(|transferred| transferred.receive_count > 0);
        let first = received.map_or(tracked.first_received_at(), |it| it.first_received_at);
        let sent_at = before.map_or(0, |it| it.sent_at);
        let count = tracked.receive_count;
        let first = if count == 0 { now } else { first };
        let transferred = |stamp, sent_at| {
            Transferred::new(letter.body(), stamp, sent_at, first, count)
                .as_before(before)
                .with_options(letter.priority(), letter.options.is_expired)
        };
        match self.for_priority(letter.priority(), now) {
            Messages::Standard(standard) => {
                let transferred = transferred(tracked.sent_at, sent_at);
                standard.accept_dead_letter(name, now, letter, transferred, source);
            }
            Messages::Fifo(fifo) => {
                let sent_at = match level.supports(Feature::SqsDeliveryRules) {
                    false => now,
                    true => sent_at,
                };
                fifo.accept(name, now, letter, transferred(now, sent_at), source);
            }
        }
    }

    /// Where a new message of a priority goes.
    pub(super) fn for_priority(&mut self, priority: Priority, now: u64) -> &mut Messages {
        let is_special =
            priority != Priority::DEFAULT && matches!(self.messages, Messages::Standard(_));
        match &mut self.option_state {
            Some(state) if is_special && state.options.priorities => {
                state.of_priority(priority, now)
            }
            _ => &mut self.messages,
        }
    }

    fn expires_at(&self, visible_at: u64, ttl_seconds: Option<u32>) -> Option<u64> {
        let ttl_seconds = ttl_seconds.filter(|_| self.options().on_expiry.is_some())?;
        Some(visible_at.saturating_add(u64::from(ttl_seconds) * 1_000))
    }
}
