//! Messages with a record of their own: received ones, returned ones, and delayed ones.
//!
//! They are ordered by name, for handles and retention, and by the time at which they become
//! visible, for receives and long polls. The second order keeps messages of a standard queue's
//! message groups apart, so that the others are found without them. When a deadline passes nothing
//! moves: [`TrackedMessages::advance_to`] only counts it.
//!
//! Invariants: every message is in both orders; `in_flight` and `delayed` count the messages whose
//! deadline is after `advanced_to`.

use crate::codec::{DecodeError, Reader, Writer};
use crate::handle::ReceiptHandle;
use crate::ids::PackedName;
use crate::messages::chunked_map::ChunkedMap;

/// A message with a record of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TrackedMessage {
    /// Log time of the send, rounded as the kind of queue does.
    pub sent_at: u64,
    /// Log time from which the message is visible.
    pub visible_at: u64,
    /// Log time of the first receive that counts, minus `sent_at`, plus the most that rounding adds.
    /// On a dead letter of a standard queue the time of its move instead: [`Transferred`] has that of
    /// its first receive.
    ///
    /// [`Transferred`]: crate::messages::transferred::Transferred
    /// 49 days fit, and messages are kept for 14 days at most.
    first_received_after: u32,
    /// Receives that count.
    pub receive_count: u32,
    /// Receives that were taken back, and [`IN_BACKOFF`].
    returned: u32,
    /// FIFO: the slot of its message group. Standard: the same with [`FAIR_GROUP`], or 0 without a
    /// group.
    pub group: u32,
}

/// Marks the slot of a standard queue's message group; slots are always lower.
const FAIR_GROUP: u32 = 1 << 31;

/// Marks a message whose visibility timeout has ended, and whose `visible_at` is the end of its backoff.
const IN_BACKOFF: u32 = 1 << 31;

/// What a tracked message waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    /// For its deletion or the end of its visibility timeout.
    InFlight,
    /// For the end of its delay or backoff.
    Delayed,
    /// For the next receive.
    Receive,
}

/// How much rounding adds to the time of sending on a standard queue, at most.
pub(crate) const STAMP_MS: u64 = 4_000;

impl TrackedMessage {
    /// A message that was not received yet.
    pub fn unread(sent_at: u64, visible_at: u64) -> Self {
        let (first_received_after, receive_count, returned, group) = (0, 0, 0, 0);
        Self {
            sent_at,
            visible_at,
            first_received_after,
            receive_count,
            returned,
            group,
        }
    }

    /// The same message after one more receive.
    pub fn received(self, now: u64, visible_at: u64) -> Self {
        let first_received_after = match self.receive_count {
            0 => self.after(now),
            _ => self.first_received_after,
        };
        let receive_count = self.receive_count.saturating_add(1);
        Self {
            first_received_after,
            receive_count,
            ..self.visible_from(visible_at)
        }
    }

    /// The same message, visible from another time on.
    pub fn visible_from(self, visible_at: u64) -> Self {
        Self {
            visible_at,
            returned: self.returned & !IN_BACKOFF,
            ..self
        }
    }

    /// The same message, which no consumer holds and which is hidden until `visible_at`.
    pub fn backing_off_until(self, visible_at: u64) -> Self {
        Self {
            visible_at,
            returned: self.returned | IN_BACKOFF,
            ..self
        }
    }

    /// Whether `visible_at` is the end of a backoff.
    pub fn is_backing_off(self) -> bool {
        self.returned & IN_BACKOFF != 0
    }

    /// The same message, which becomes a dead letter at `now`.
    pub fn as_dead_letter(self, now: u64) -> Self {
        Self {
            first_received_after: self.after(now),
            ..self.visible_from(now)
        }
    }

    /// Log time of the move, on a dead letter of a standard queue. Dead letters of the first releases
    /// have that of a receive before it.
    pub fn became_dead_letter_at(self) -> u64 {
        self.first_received_at()
    }

    /// The same message with the receives that it had before its transfer.
    pub fn received_before(self, receive_count: u32) -> Self {
        Self {
            receive_count,
            ..self
        }
    }

    /// The same message in the message group of a slot.
    pub fn in_group(self, group: u32) -> Self {
        Self { group, ..self }
    }

    /// The same message in a message group of a standard queue.
    pub fn in_fair_group(self, slot: u32) -> Self {
        assert!(slot < FAIR_GROUP, "slots are far fewer");
        let group = slot | FAIR_GROUP;
        Self { group, ..self }
    }

    /// The same message without a message group.
    pub fn in_no_group(self) -> Self {
        Self { group: 0, ..self }
    }

    /// The slot of its message group, on a standard queue.
    pub fn fair_group(self) -> Option<u32> {
        (self.group & FAIR_GROUP != 0).then_some(self.group & !FAIR_GROUP)
    }

    /// The same message with its latest receive taken back. The receive number stays used, so that
    /// no later receive gets the same one.
    pub fn returned_unread(self, visible_at: u64) -> Self {
        let receive_count = self.receive_count.saturating_sub(1);
        let returned = ((self.returned & !IN_BACKOFF) + 1).min(!IN_BACKOFF);
        Self {
            visible_at,
            receive_count,
            returned,
            ..self
        }
    }

    /// Log time of the first receive that counts.
    pub fn first_received_at(self) -> u64 {
        self.base() + u64::from(self.first_received_after)
    }

    /// The number of the latest receive, including those taken back.
    pub fn receive_number(self) -> u32 {
        self.receive_count
            .saturating_add(self.returned & !IN_BACKOFF)
    }

    /// Whether `handle` is of the latest receive and its visibility timeout has not ended.
    pub fn is_held_by(self, handle: &ReceiptHandle, now: u64) -> bool {
        self.receive_number() == handle.receive_number && self.is_in_flight(now)
    }

    /// Whether it was received and its visibility timeout has not ended.
    pub fn is_in_flight(self, now: u64) -> bool {
        !self.is_delayed() && self.visible_at > now
    }

    /// Whether `visible_at` is the end of a delay or backoff, not of a visibility timeout.
    pub fn is_delayed(self) -> bool {
        self.receive_number() == 0 || self.is_backing_off()
    }

    /// A time as `first_received_after` holds it.
    fn after(self, now: u64) -> u32 {
        u32::try_from(now.saturating_sub(self.base())).unwrap_or(u32::MAX)
    }

    fn base(self) -> u64 {
        self.sent_at.saturating_sub(STAMP_MS)
    }

    fn write(self, writer: &mut Writer) {
        writer.number(self.sent_at);
        writer.number(self.visible_at);
        writer.number(u64::from(self.first_received_after));
        writer.number(u64::from(self.receive_count));
        writer.number(u64::from(self.returned));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            sent_at: reader.number("sent at")?,
            visible_at: reader.number("visible at")?,
            first_received_after: reader.small("first received at")?,
            receive_count: reader.small("receive count")?,
            returned: reader.small("receives taken back")?,
            group: 0,
        })
    }
}

/// Memory of one tracked message: 40 + 16 bytes in the two orders, which are 7/8 full.
pub(crate) const TRACKED_BYTES: usize = (40 + 16) * 8 / 7;

/// The key of the order by time: when a message is visible, and its name with one bit that says
/// whether the message is delayed. With this bit passed deadlines are counted without reading the
/// messages.
type Due = (u64, u64);

/// All tracked messages of a slice.
#[derive(Debug, Default, Clone)]
pub(crate) struct TrackedMessages {
    by_name: ChunkedMap<PackedName, TrackedMessage>,
    by_time: ChunkedMap<Due, ()>,
    /// The same for messages of a standard queue's message groups.
    by_time_grouped: ChunkedMap<Due, ()>,
    advanced_to: u64,
    in_flight: u64,
    delayed: u64,
}

impl TrackedMessages {
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    pub fn get(&self, name: PackedName) -> Option<TrackedMessage> {
        self.by_name.get(name)
    }

    pub fn oldest(&self) -> Option<(PackedName, TrackedMessage)> {
        self.by_name.first()
    }

    /// Visible messages of entries before `before`, by name.
    pub fn older(&self, before: u64, now: u64) -> impl Iterator<Item = PackedName> {
        let older = self.by_name.iter();
        let older = older.take_while(move |(name, _)| name.index() < before);
        let visible = older.filter(move |(_, tracked)| tracked.visible_at <= now);
        visible.map(|(name, _)| name)
    }

    /// The messages after a name, by name.
    pub fn after(&self, name: PackedName) -> impl Iterator<Item = (PackedName, TrackedMessage)> {
        let from = self.by_name.range_from(name);
        from.skip_while(move |(found, _)| *found <= name)
    }

    pub fn names(&self) -> impl Iterator<Item = PackedName> {
        self.by_name.iter().map(|(name, _)| name)
    }

    pub fn insert(&mut self, name: PackedName, tracked: TrackedMessage) {
        if let Some(counter) = self.waiting_counter(tracked) {
            *counter += 1;
        }
        self.order_of(tracked).insert(due(name, tracked), ());
        let before = self.by_name.insert(name, tracked);
        assert!(before.is_none(), "a message is tracked once");
    }

    pub fn remove(&mut self, name: PackedName) -> Option<TrackedMessage> {
        let tracked = self.by_name.remove(name)?;
        if let Some(counter) = self.waiting_counter(tracked) {
            *counter -= 1;
        }
        self.order_of(tracked).remove(due(name, tracked));
        Some(tracked)
    }

    /// Like [`Self::insert`] for each. The messages of a receive are usually neighbours in both orders.
    pub fn insert_all(&mut self, messages: &[(PackedName, TrackedMessage)]) {
        for (_, tracked) in messages {
            if let Some(counter) = self.waiting_counter(*tracked) {
                *counter += 1;
            }
        }
        let is_grouped = |tracked: TrackedMessage| tracked.fair_group().is_some();
        for run in messages.chunk_by(|one, next| is_grouped(one.1) == is_grouped(next.1)) {
            let dues = run.iter().map(|(name, tracked)| (due(*name, *tracked), ()));
            self.order_of(run[0].1).insert_all(dues);
        }
        let len = self.len() + messages.len();
        self.by_name.insert_all(messages.iter().copied());
        assert!(self.len() == len, "a message is tracked once");
    }

    /// Like [`Self::remove`] for each.
    pub fn remove_all(&mut self, names: &[PackedName]) -> Vec<Option<TrackedMessage>> {
        let mut removed = Vec::with_capacity(names.len());
        self.by_name
            .remove_all(names, |tracked| removed.push(tracked));
        let mut ungrouped = Vec::with_capacity(names.len());
        for (name, tracked) in names.iter().zip(&removed) {
            let Some(tracked) = *tracked else { continue };
            if let Some(counter) = self.waiting_counter(tracked) {
                *counter -= 1;
            }
            match tracked.fair_group() {
                Some(_) => _ = self.by_time_grouped.remove(due(*name, tracked)),
                None => ungrouped.push(due(*name, tracked)),
            }
        }
        self.by_time.remove_all(&ungrouped, |_| ());
        removed
    }

    pub fn replace(&mut self, name: PackedName, tracked: TrackedMessage) {
        self.remove(name);
        self.insert(name, tracked);
    }

    /// What a message waited for at the last advance.
    pub fn wait(&self, tracked: TrackedMessage) -> Wait {
        match (tracked.visible_at > self.advanced_to, tracked.is_delayed()) {
            (false, _) => Wait::Receive,
            (true, true) => Wait::Delayed,
            (true, false) => Wait::InFlight,
        }
    }

    /// The counter that includes a message while its deadline is ahead.
    fn waiting_counter(&mut self, tracked: TrackedMessage) -> Option<&mut u64> {
        match self.wait(tracked) {
            Wait::Receive => None,
            Wait::Delayed => Some(&mut self.delayed),
            Wait::InFlight => Some(&mut self.in_flight),
        }
    }

    fn order_of(&mut self, tracked: TrackedMessage) -> &mut ChunkedMap<Due, ()> {
        match tracked.fair_group() {
            Some(_) => &mut self.by_time_grouped,
            None => &mut self.by_time,
        }
    }

    /// Counts the deadlines that passed up to `now`.
    pub fn advance_to(&mut self, now: u64) {
        (self.in_flight, self.delayed) = self.waiting_at(now);
        self.advanced_to = self.advanced_to.max(now);
    }

    /// Deadlines in `(advanced_to, now]`; those of a standard queue's message groups come last.
    fn passed(&self, now: u64) -> impl Iterator<Item = Due> {
        let from = (self.advanced_to + 1, 0);
        let ahead = self.by_time.range_from(from).map(|(due, ())| due);
        let by_time_grouped = self.by_time_grouped.range_from(from).map(|(due, ())| due);
        let passed = move |due: &Due| due.0 <= now;
        ahead
            .take_while(passed)
            .chain(by_time_grouped.take_while(passed))
    }

    /// The messages that are still in flight at `now`.
    pub fn in_flight_after(&self, now: u64) -> impl Iterator<Item = (PackedName, TrackedMessage)> {
        let ahead = [&self.by_time, &self.by_time_grouped]
            .into_iter()
            .flat_map(move |order| order.range_from((now.saturating_add(1), 0)));
        let names = ahead
            .filter(|((_, name_and_delayed), ())| name_and_delayed & 1 == 0)
            .map(|(due, ())| name(due));
        names.filter_map(|name| Some((name, self.get(name)?)))
    }

    /// When messages became visible in `(advanced_to, now]`, and which, as [`Self::passed`] has them.
    pub fn released(&self, now: u64) -> impl Iterator<Item = (u64, PackedName)> {
        self.passed(now).map(|due| (due.0, name(due)))
    }

    /// Messages in flight and delayed at `now`, which may be ahead of the last advance.
    pub fn waiting_at(&self, now: u64) -> (u64, u64) {
        let (mut passed, mut passed_delayed) = (0, 0);
        for (_, name_and_delayed) in self.passed(now) {
            passed += 1;
            passed_delayed += name_and_delayed & 1;
        }
        (
            self.in_flight + passed_delayed - passed,
            self.delayed - passed_delayed,
        )
    }

    /// Log time of the last advance.
    pub fn advanced_to(&self) -> u64 {
        self.advanced_to
    }

    /// In flight at the last advance.
    pub fn in_flight(&self) -> u64 {
        self.in_flight
    }

    /// The message that has been visible for longest, with the time at which it became visible;
    /// without those of message groups.
    pub fn first_visible(&self, now: u64) -> Option<(u64, PackedName)> {
        let (due, ()) = self.by_time.first()?;
        (due.0 <= now).then_some((due.0, name(due)))
    }

    /// The messages that have been visible for longest: up to `max` with a fair group, and up to `max` without.
    pub fn longest_visible(&self, max: usize, now: u64) -> Vec<PackedName> {
        let mut names = Vec::new();
        for order in [&self.by_time, &self.by_time_grouped] {
            let visible = order.iter().take_while(|(due, ())| due.0 <= now);
            names.extend(visible.take(max).map(|(due, ())| name(due)));
        }
        names
    }

    /// Whether any message is visible.
    pub fn has_visible(&self, now: u64) -> bool {
        let visible =
            |order: &ChunkedMap<Due, ()>| order.first().is_some_and(|(due, ())| due.0 <= now);
        visible(&self.by_time) || visible(&self.by_time_grouped)
    }

    /// The next deadline after `now`.
    pub fn next_deadline(&self, now: u64) -> Option<u64> {
        let next = |order: &ChunkedMap<Due, ()>| {
            let mut ahead = order.range_from((now.saturating_add(1), 0));
            ahead.next().map(|((visible_at, _), ())| visible_at)
        };
        let both = [next(&self.by_time), next(&self.by_time_grouped)];
        both.into_iter().flatten().min()
    }

    pub fn check(&self) -> Result<(), &'static str> {
        let in_time = |(name, tracked): (PackedName, TrackedMessage)| {
            let order = match tracked.fair_group() {
                Some(_) => &self.by_time_grouped,
                None => &self.by_time,
            };
            order.get(due(name, tracked)).is_some()
        };
        let in_order = self.by_time.len() + self.by_time_grouped.len();
        if self.by_name.len() != in_order || !self.by_name.iter().all(in_time) {
            return Err("every tracked message is in both orders");
        }
        let ahead = |delayed: bool| {
            let tracked = self.by_name.iter().map(|(_, tracked)| tracked);
            let tracked = tracked.filter(|tracked| tracked.visible_at > self.advanced_to);
            tracked
                .filter(|tracked| tracked.is_delayed() == delayed)
                .count() as u64
        };
        let counted = self.delayed == ahead(true) && self.in_flight == ahead(false);
        counted
            .then_some(())
            .ok_or("in flight and delayed count the deadlines ahead")
    }

    /// All messages, ordered by name.
    pub fn iter(&self) -> impl Iterator<Item = (PackedName, TrackedMessage)> {
        self.by_name.iter()
    }

    /// Writes everything but the message groups, which are written with the groups themselves.
    pub fn write(&self, writer: &mut Writer) {
        writer.number(self.advanced_to);
        writer.length(self.by_name.len());
        for (name, tracked) in self.by_name.iter() {
            writer.number(name.bits());
            tracked.write(writer);
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let advanced_to = reader.number("advanced to")?;
        let mut messages = Self {
            advanced_to,
            ..Self::default()
        };
        for (name, tracked) in reader.list("tracked messages", read_tracked)? {
            if messages.by_name.get(name).is_some() {
                return Err(DecodeError::Impossible("a message tracked twice"));
            }
            messages.insert(name, tracked);
        }
        Ok(messages)
    }

    /// Sets the slot of the message group of a standard queue's message while a checkpoint is read.
    pub fn set_fair_group(
        &mut self,
        name: PackedName,
        slot: u32,
    ) -> Result<TrackedMessage, DecodeError> {
        let tracked = self
            .get(name)
            .filter(|tracked| tracked.fair_group().is_none());
        let tracked = tracked.ok_or(DecodeError::Impossible("a fair group's message"))?;
        let tracked = tracked.in_fair_group(slot);
        self.remove(name);
        self.insert(name, tracked);
        Ok(tracked)
    }

    /// Sets the slot of the message group of a FIFO queue's message while a checkpoint is read.
    pub fn set_group(&mut self, name: PackedName, group: u32) -> Result<(), DecodeError> {
        let tracked = self
            .by_name
            .get_mut(name)
            .ok_or(DecodeError::Impossible("a group's message"))?;
        tracked.group = group;
        Ok(())
    }
}

fn due(name: PackedName, tracked: TrackedMessage) -> Due {
    (
        tracked.visible_at,
        name.bits() << 1 | u64::from(tracked.is_delayed()),
    )
}

fn name((_, name_and_delayed): Due) -> PackedName {
    PackedName::from_bits(name_and_delayed >> 1).expect("made from a name by `due`")
}

fn read_tracked(reader: &mut Reader<'_>) -> Result<(PackedName, TrackedMessage), DecodeError> {
    let name = PackedName::from_bits(reader.number("tracked name")?)
        .ok_or(DecodeError::Impossible("tracked name"))?;
    Ok((name, TrackedMessage::read(reader)?))
}
