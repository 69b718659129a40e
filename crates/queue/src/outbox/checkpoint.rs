//! Outboxes in a checkpoint, and their invariants. Backlogs are not stored but counted again.

use std::collections::BTreeMap;

use super::commands::Destination;
use super::statistics::{DeliveryCounts, SubscriptionStatistics, TopicStatistics};
use super::{Item, Outboxes};
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields};

/// An upper bound for counts, far from an overflow.
const COUNT_LIMIT: u64 = 1 << 62;

/// The same for item numbers, which start below 2^63.
const NUMBER_LIMIT: u64 = 3 << 62;

impl Outboxes {
    pub(crate) fn write(&self, writer: &mut Writer) {
        self.last_number.write(writer);
        self.marks.write(writer);
        self.topics.write(writer);
        writer.length(self.items.len());
        for (destination, items) in &self.items {
            destination.write(writer);
            writer.length(items.len());
            items.iter().for_each(|item| item.write(writer));
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut outboxes = Self {
            last_number: reader.number("last item number")?,
            marks: Coded::read(reader, "high-water marks")?,
            topics: Coded::read(reader, "topics")?,
            ..Self::default()
        };
        let topics = outboxes.topics.values();
        outboxes.subscription_count = topics.map(|it| it.subscriptions.len()).sum();
        for _ in 0..reader.length("outboxes")? {
            let destination = Destination::read(reader, "destination")?;
            for _ in 0..reader.length("outbox items")? {
                outboxes.insert(destination, Item::read(reader, "outbox item")?);
            }
        }
        Ok(outboxes)
    }

    /// Writes what [`crate::Feature::FifoHandover`] adds.
    pub(crate) fn write_handover(&self, writer: &mut Writer) {
        self.split_marks.write(writer);
        writer.length(self.forwarded.len());
        self.forwarded.iter().for_each(|entry| entry.write(writer));
    }

    pub(crate) fn read_handover(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.split_marks = Coded::read(reader, "marks of split batches")?;
        self.count_listed_marks();
        for (number, message) in Vec::read(reader, "forwarded messages")? {
            self.forwarded.insert(number, message);
        }
        Ok(())
    }

    /// Checks the invariants, after the entry at `applied`.
    pub(crate) fn check(&self, applied: u64) -> Result<(), &'static str> {
        let mut waiting = BTreeMap::new();
        for items in self.items.values() {
            let numbers = items.iter().map(|it| it.number);
            if items.is_empty() || !numbers.is_sorted_by(|one, next| one < next) {
                return Err("numbers rise within an outbox");
            }
            for item in items.iter() {
                if item.number > self.last_number || item.body.index() > applied {
                    return Err("no outbox item is ahead of the log");
                }
                *waiting.entry((item.topic, item.subscription)).or_insert(0) += 1;
            }
        }
        let items = self.items.values().flat_map(|items| items.iter());
        if items.filter(|item| self.forwarded(item).is_some()).count() != self.forwarded.len() {
            return Err("a forwarded message has its item");
        }
        let subscriptions = || {
            self.topics.iter().flat_map(|(topic, it)| {
                let subscriptions = it.subscriptions.iter();
                subscriptions.map(|(id, it)| ((*topic, *id), it))
            })
        };
        let counted = subscriptions().map(|(key, it)| (key, it.waiting()));
        if !counted.filter(|(_, count)| *count > 0).eq(waiting)
            || subscriptions().count() != self.subscription_count
            || self.items.values().map(|it| it.len()).sum::<usize>() != self.item_count
        {
            return Err("the backlog of a subscription counts its items");
        }
        let counts = subscriptions().map(|(_, it)| it.counts.highest());
        let mut counts = counts.chain(self.topics.values().map(|it| it.published));
        let is_possible = self.last_number < NUMBER_LIMIT && counts.all(|it| it < COUNT_LIMIT);
        is_possible
            .then_some(())
            .ok_or("messages are counted one by one")
    }
}

fields! { Item { number, body, topic, subscription, size_bytes, format, purpose } }
fields! { TopicStatistics { published, is_deleted, subscriptions; backlog } }
fields! { SubscriptionStatistics { counts, last_failure, dead_letter; backlog, dead_letters } }

/// No count reaches it. In the place of the first, it announces that the skipped copies precede the others.
const SKIPPED_MARKER: u64 = u64::MAX;

impl Coded for DeliveryCounts {
    fn write(&self, writer: &mut Writer) {
        if self.skipped > 0 {
            (SKIPPED_MARKER, self.skipped).write(writer);
        }
        for count in [
            self.delivered,
            self.filtered,
            self.denied,
            self.failed,
            self.dead_lettered,
        ] {
            writer.number(count);
        }
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        let (skipped, delivered) = match reader.number(what)? {
            SKIPPED_MARKER => match Coded::read(reader, what)? {
                (0, _) => return Err(DecodeError::Impossible(what)),
                counts => counts,
            },
            delivered => (0, delivered),
        };
        Ok(Self {
            skipped,
            delivered,
            filtered: reader.number("filtered")?,
            denied: reader.number("denied")?,
            failed: reader.number("failed")?,
            dead_lettered: reader.number("dead_lettered")?,
        })
    }
}
