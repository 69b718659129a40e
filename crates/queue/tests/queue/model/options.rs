//! The model's priorities, times to live, scheduled messages and backoff.

use hikyaku_queue::{Name, OnExpiry, QueueId, QueueOptions, Reply, SendMessage};

use super::{
    Arriving, Cause, DEFAULT_PRIORITY, Message, Model, PRIORITIES, Queue, SECOND, Scheduled,
};

const SHORT_DELAY_MAX: u64 = 900 * SECOND;

/// SplitMix64.
fn hash(value: u64) -> u64 {
    let mut value = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    for (shift, factor) in [
        (30, 0xbf58_476d_1ce4_e5b9),
        (27, 0x94d0_49bb_1331_11eb),
        (31, 1),
    ] {
        value = (value ^ (value >> shift)).wrapping_mul(factor);
    }
    value
}

impl Model {
    /// The second half of running timers: up to 500 scheduled messages that are due enter their queue.
    pub(super) fn admit_due(&mut self, id: QueueId) -> Reply {
        let now = self.now;
        let queue = self.queue_mut(id);
        queue.pass_time(now);
        let day = queue.day(now);
        let mut due: Vec<Scheduled> = queue.scheduled.clone();
        due.retain(|it| it.overdue(now, day).is_some());
        due.sort_by_key(|it| (std::cmp::Reverse(it.overdue(now, day)), it.message.name));
        let has_more = due.len() > 500 || queue.to_check(now).next().is_some();
        due.truncate(500);
        let is_taken = |name| due.iter().any(|it| it.message.name == name);
        queue.scheduled.retain(|it| !is_taken(it.message.name));
        let purge_epoch = queue.descriptor.purge_epoch;
        self.arriving.extend(due.into_iter().map(|it| Arriving {
            target: id,
            purge_epoch,
            cause: Cause::Due {
                at: now.saturating_sub(it.overdue(now, day).unwrap()),
                ttl_seconds: it.ttl_seconds,
            },
            message: it.message,
        }));
        Reply::TimersRun { has_more }
    }

    /// The messages that were sent after an outage do not age when it is accepted.
    pub(super) fn skip_outage(&mut self) {
        let Some((first_index, outage_ms)) = self.accepted_outage.take() else {
            return;
        };
        for queue in &mut self.queues {
            for scheduled in &mut queue.scheduled {
                if scheduled.is_by_day && scheduled.message.name.index >= first_index {
                    scheduled.due += outage_ms;
                }
            }
            for kept in &mut queue.history {
                if kept.name.index >= first_index {
                    kept.stamp += outage_ms;
                }
            }
        }
    }

    /// Whether running a queue's timers at `now` would change what clients see.
    pub fn has_timer_work(&self, id: QueueId, now: u64) -> bool {
        let day = now.saturating_add_signed(self.day_offset_ms);
        self.queue(id).is_some_and(|queue| {
            let is_next = |it: &Message| !queue.is_fifo() || it.is_head || it.own_time.is_some();
            let expires =
                |it: &Message| is_next(it) && it.is_past_ttl(now) && !queue.is_in_flight(it, now);
            let backs_off = |it: &Message| {
                queue.options().backoff.is_some()
                    && queue.is_in_flight(it, queue.passed_to)
                    && !queue.is_in_flight(it, now)
            };
            queue.messages.iter().any(|it| expires(it) || backs_off(it))
                || queue
                    .scheduled
                    .iter()
                    .any(|it| it.overdue(now, day).is_some())
                || queue.history.iter().any(|it| queue.is_too_old(it, day))
        })
    }
}

impl Scheduled {
    fn overdue(&self, now: u64, day: u64) -> Option<u64> {
        if self.is_by_day { day } else { now }.checked_sub(self.due)
    }
}

impl Message {
    pub(super) fn is_past_ttl(&self, now: u64) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }

    pub(super) fn receives_here(&self) -> u32 {
        self.count - self.letter.as_ref().map_or(0, |letter| letter.count)
    }
}

impl Queue {
    pub fn options(&self) -> QueueOptions {
        QueueOptions::of(&self.descriptor.extensions)
    }

    pub(super) fn keeps_expired(&self) -> bool {
        self.options().on_expiry == Some(OnExpiry::DeadLetter)
    }

    pub(super) fn day(&self, now: u64) -> u64 {
        now.saturating_add_signed(self.day_offset_ms)
    }

    /// The scheduled ones too.
    pub(super) fn all_messages(&self) -> impl Iterator<Item = &Message> {
        self.messages
            .iter()
            .chain(self.scheduled.iter().map(|it| &it.message))
    }

    pub(super) fn of_priority(&self, priority: usize) -> impl Iterator<Item = &Message> {
        self.messages
            .iter()
            .filter(move |it| it.priority == priority)
    }

    pub(super) fn priority_for(&self, chosen: usize) -> usize {
        match self.options().priorities && !self.is_fifo() {
            true => chosen,
            false => DEFAULT_PRIORITY,
        }
    }

    pub(super) fn expires_at(&self, visible_at: u64, ttl_seconds: Option<u32>) -> Option<u64> {
        self.options().on_expiry?;
        Some(visible_at + u64::from(ttl_seconds?) * SECOND)
    }

    /// Applies the options of a new descriptor to what is there.
    pub(super) fn follow_options(&mut self) {
        if self.options().on_expiry.is_none() {
            self.messages.iter_mut().for_each(|it| it.expires_at = None);
            self.scheduled
                .iter_mut()
                .for_each(|it| it.ttl_seconds = None);
        }
        self.follow_replay_orders();
    }

    pub(super) fn is_scheduled(&self, sent: &SendMessage) -> bool {
        sent.delay_ms > Some(if self.is_fifo() { 0 } else { SHORT_DELAY_MAX })
    }

    pub(super) fn schedule(&mut self, now: u64, message: Message, sent: &SendMessage) {
        let delay = sent.delay_ms.unwrap();
        let is_by_day = delay > SHORT_DELAY_MAX;
        self.scheduled.push(Scheduled {
            message: Message {
                priority: sent.options.priority.get().into(),
                ..message
            },
            is_by_day,
            due: delay + if is_by_day { self.day(now) } else { now },
            ttl_seconds: self.options().on_expiry.and(sent.options.ttl_seconds),
        });
    }

    /// Hides a message whose visibility timeout has ended, unless the next receive makes it a dead letter.
    pub(super) fn back_off(&mut self, now: u64, name: Name) {
        let limit = self
            .descriptor
            .redrive
            .as_ref()
            .map(|it| it.max_receive_count);
        let (Some(backoff), Some(message)) = (self.options().backoff, self.message(name)) else {
            return;
        };
        let (ended_at, receives) = (message.own_time.unwrap(), message.receives_here());
        if ended_at > now || limit.is_some_and(|limit| receives >= limit) {
            return;
        }
        let capped = |seconds: u64| seconds.min(backoff.max_seconds.into());
        let first = if receives == 0 {
            0
        } else {
            capped(backoff.min_seconds.into())
        };
        let longest = (1..receives).fold(first, |seconds, _| capped(2 * seconds)) * SECOND;
        let bits = (name.index << 16) + u64::from(name.ordinal);
        let jitter = hash(hash(bits) ^ u64::from(receives)) % (longest / 2 + 1);
        self.re_time(now, name, ended_at + longest - jitter, true);
    }

    /// Whether the command at hand may remove another message.
    pub(super) fn has_room(&self) -> bool {
        self.leaving.len() < 100 && self.passed < 2_000
    }

    /// Removes a message that has expired or was received too often.
    pub(super) fn leave(&mut self, now: u64, name: Name) {
        let at = self.messages.iter().position(|it| it.name == name);
        let mut message = self.messages.remove(at.unwrap());
        message.has_expired = message.is_past_ttl(now);
        match !message.has_expired || (self.keeps_expired() && self.limit.is_some()) {
            true => self.leaving.push(message),
            false => self.passed += 1,
        }
    }

    /// The expired messages that timers do not pass over, each with its rank.
    fn to_check(&self, now: u64) -> impl Iterator<Item = (usize, u64, Name)> {
        self.messages.iter().filter_map(move |it| {
            let at = it.expires_at?.max(it.passed_over_until);
            (at <= now).then_some((PRIORITIES - it.priority, at, it.name))
        })
    }

    pub(super) fn remove_expired(&mut self, now: u64) {
        let next = |queue: &Self| queue.to_check(now).min().filter(|_| queue.has_room());
        while let Some((.., name)) = next(self) {
            let message = self.message(name).unwrap().clone();
            let stays_until = match message.own_time {
                until if self.is_in_flight(&message, now) => until,
                None if !message.is_head || self.is_held(&message) => Some(u64::MAX),
                _ => None,
            };
            if let Some(until) = stays_until {
                self.message(name).unwrap().passed_over_until = until;
                self.passed += 1;
            } else {
                self.leave(now, name);
                self.file(&message.message_group, now);
            }
        }
    }
}
