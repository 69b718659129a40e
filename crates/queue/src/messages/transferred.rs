//! What is known only of messages that came from another queue.
//!
//! Such a message has a new name, so that order, sequence numbers and receipt handles work as if it
//! had been sent to this queue. Its body stays where it is in the log. The name of the queue that it
//! came from is kept once for all its messages; the empty text stands for messages that were
//! redriven and are no dead letters any more.
//!
//! Invariants: every message here has its source's name; a name is kept as long as a message refers
//! to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::codec::{DecodeError, Reader, Writer};
use crate::ids::{Name, PackedName};
use crate::messages::chunked_map::ChunkedMap;
use crate::messages::live_run::LiveRun;
use crate::messages::untouched::NameRange;
use crate::options::Priority;
use crate::reply::Origin;

/// One message that came from another queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Transferred {
    /// The name under which the log has its body.
    pub body: PackedName,
    /// The time that its retention counts from, rounded as its kind of queue does.
    pub stamp: u64,
    /// Log time of the send as clients read it; zero when it is stored with the body.
    pub sent_at: u64,
    /// Log time of the first receive before the transfer; of a dead letter without one, that of its move.
    pub first_received_at: u64,
    /// Receives before the transfer.
    pub receive_count: u32,
    /// In the low 56 bits, the name that its latest redrive gave it; zero without one, since no entry has the
    /// index 0. Above them its priority and [`EXPIRED`], which are zero for a message without options.
    redriven: u64,
    /// Index of its source's name.
    source: u32,
}

const NAME_MASK: u64 = (1 << PRIORITY_SHIFT) - 1;
/// The position of two bits: the priority, XOR the default one.
const PRIORITY_SHIFT: u32 = 56;
/// Marks a dead letter whose time to live had ended. It is the highest bit in use.
const EXPIRED: u64 = 1 << 58;

/// Memory of one message: its entry in a map that is 7/8 full.
pub(crate) const TRANSFERRED_BYTES: usize = (8 + size_of::<Transferred>()) * 8 / 7;

/// The name of a source, and how many messages refer to it.
#[derive(Debug, Clone)]
struct Source {
    text: Arc<str>,
    messages: usize,
}

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct TransferredMessages {
    by_name: ChunkedMap<PackedName, Transferred>,
    sources: Vec<Option<Source>>,
    places: BTreeMap<Arc<str>, u32>,
}

impl Transferred {
    /// A dead letter. [`TransferredMessages::insert`] sets its source.
    pub fn new(
        body: PackedName,
        stamp: u64,
        sent_at: u64,
        first_received_at: u64,
        receive_count: u32,
    ) -> Self {
        Self {
            body,
            stamp,
            sent_at,
            first_received_at,
            receive_count,
            redriven: 0,
            source: 0,
        }
    }

    /// A message that comes back from a dead-letter queue under this name and counts as sent at
    /// `now`.
    pub fn redriven(body: PackedName, stamp: u64, now: u64, name: PackedName) -> Self {
        Self {
            redriven: name.bits(),
            ..Self::new(body, stamp, now, 0, 0)
        }
    }

    /// The same message with the name that an earlier redrive gave it.
    pub fn as_before(self, before: Option<Self>) -> Self {
        Self {
            redriven: before.map_or(0, |before| before.redriven & NAME_MASK),
            ..self
        }
    }

    /// The same message with the priority that it was sent with, and with whether it is a dead letter by expiry.
    pub fn with_options(self, priority: Priority, is_expired: bool) -> Self {
        let priority = u64::from(priority.get() ^ Priority::DEFAULT.get()) << PRIORITY_SHIFT;
        Self {
            redriven: (self.redriven & NAME_MASK) | priority | (u64::from(is_expired) * EXPIRED),
            ..self
        }
    }

    /// The name that its latest redrive gave it.
    pub fn redriven_name(self) -> Option<Name> {
        let name = PackedName::from_bits(self.redriven & NAME_MASK)?;
        (name.bits() > 0).then(|| name.name())
    }

    /// Whether it is a dead letter because its time to live had ended.
    pub fn is_expired(self) -> bool {
        self.redriven & EXPIRED != 0
    }

    /// The priority that it was sent with, whether or not this queue has priorities.
    pub fn priority(self) -> Priority {
        let bits = (self.redriven >> PRIORITY_SHIFT) as u8 & Priority::MAX.get();
        Priority::new(bits ^ Priority::DEFAULT.get()).expect("a priority has two bits")
    }
}

impl TransferredMessages {
    pub fn get(&self, name: PackedName) -> Option<Transferred> {
        self.by_name.get(name)
    }

    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Whether some message is a dead letter.
    pub fn has_dead_letters(&self) -> bool {
        self.places.keys().any(|source| !source.is_empty())
    }

    /// What a delivery says about where the message came from.
    pub fn origin(&self, name: PackedName) -> Option<Box<Origin>> {
        let transferred = self.get(name)?;
        Some(Box::new(Origin {
            body: transferred.body.name(),
            sent_at: (transferred.sent_at > 0).then_some(transferred.sent_at),
            source: self.source(name),
            redriven: transferred.redriven_name(),
            is_expired: transferred.is_expired(),
        }))
    }

    /// The queue whose dead letter the message is.
    pub fn source(&self, name: PackedName) -> Option<Arc<str>> {
        let source = self.sources[self.get(name)?.source as usize].as_ref();
        let text = &source.expect("a transferred message has its source").text;
        (!text.is_empty()).then(|| Arc::clone(text))
    }

    pub fn insert(&mut self, name: PackedName, transferred: Transferred, source: &Arc<str>) {
        let place = self.place(source);
        let before = self.by_name.insert(
            name,
            Transferred {
                source: place,
                ..transferred
            },
        );
        assert!(before.is_none(), "a message is transferred once");
    }

    /// The place of a source's text, with one more message.
    fn place(&mut self, text: &Arc<str>) -> u32 {
        if let Some(place) = self.places.get(text) {
            let source = self.sources[*place as usize].as_mut();
            source.expect("a source is where its name says").messages += 1;
            return *place;
        }
        let source = Some(Source {
            text: Arc::clone(text),
            messages: 1,
        });
        let free = self.sources.iter().position(Option::is_none);
        let place = free.unwrap_or(self.sources.len());
        match free {
            Some(place) => self.sources[place] = source,
            None => self.sources.push(source),
        }
        let place = u32::try_from(place).expect("memory ends before 2^32 sources");
        self.places.insert(Arc::clone(text), place);
        place
    }

    pub fn remove(&mut self, name: PackedName) -> Option<Transferred> {
        let transferred = self.by_name.remove(name)?;
        let place = &mut self.sources[transferred.source as usize];
        let source = place
            .as_mut()
            .expect("a transferred message has its source");
        source.messages -= 1;
        if source.messages == 0 {
            self.places.remove(&source.text);
            *place = None;
        }
        Some(transferred)
    }

    /// Forgets the messages of a range that was dropped.
    pub fn remove_range(&mut self, range: NameRange) {
        for name in self.in_range(range) {
            self.remove(name);
        }
    }

    fn in_range(&self, range: NameRange) -> Vec<PackedName> {
        if self.by_name.len() == 0 {
            return Vec::new();
        }
        let from = self.by_name.range_from(range.first());
        from.map(|(name, _)| name)
            .take_while(|name| *name <= range.last())
            .filter(|name| range.contains(*name))
            .collect()
    }

    /// Adds the bodies of a range's messages to `live`.
    pub fn collect_range(&self, range: NameRange, live: &mut Vec<LiveRun>) {
        let names = self.in_range(range);
        if names.is_empty() {
            live.push(LiveRun::from(range));
            return;
        }
        // What remains of the range, with its first part last.
        let mut remaining = vec![range];
        for name in names {
            while let Some(part) = remaining.pop() {
                if part.contains(name) {
                    remaining.extend(part.without(name).rev());
                    break;
                }
                live.push(LiveRun::from(part));
            }
            live.push(LiveRun::from(self.body(name)));
        }
        live.extend(remaining.into_iter().map(LiveRun::from));
    }

    /// Where a message's body lies, moved or not.
    pub fn body(&self, name: PackedName) -> PackedName {
        self.get(name).map_or(name, |it| it.body)
    }

    pub fn names(&self) -> impl Iterator<Item = PackedName> {
        self.by_name.iter().map(|(name, _)| name)
    }

    pub fn bytes(&self) -> usize {
        let texts: usize = self.places.keys().map(|text| text.len() + 96).sum();
        self.by_name.len() * TRANSFERRED_BYTES + texts
    }

    pub fn check(&self) -> Result<(), &'static str> {
        let counted = self.sources.iter().flatten().map(|it| it.messages).sum();
        let named = self.places.len() == self.sources.iter().flatten().count();
        (named && self.by_name.len() == counted)
            .then_some(())
            .ok_or("transferred messages are counted by their sources")
    }

    /// Whether some message was redriven: releases that redrive nothing cannot read those.
    pub fn has_redriven(&self) -> bool {
        self.by_name
            .iter()
            .any(|(_, transferred)| transferred.redriven > 0)
    }

    /// Writes the accounts, and with `redriven` what redrives named.
    pub fn write(&self, writer: &mut Writer, redriven: bool) {
        writer.length(self.places.len());
        self.places.keys().for_each(|text| writer.text(text));
        let order: BTreeMap<u32, u64> = self.places.values().copied().zip(0..).collect();
        writer.length(self.by_name.len());
        for (name, transferred) in self.by_name.iter() {
            writer.number(name.bits());
            writer.number(transferred.body.bits());
            writer.number(transferred.stamp);
            writer.number(transferred.sent_at);
            writer.number(transferred.first_received_at);
            writer.number(u64::from(transferred.receive_count));
            writer.number(order[&transferred.source]);
            if redriven {
                writer.number(transferred.redriven);
            }
        }
    }

    pub fn read(reader: &mut Reader<'_>, redriven: bool) -> Result<Self, DecodeError> {
        let texts: Vec<Arc<str>> =
            reader.list("sources", |reader| Ok(reader.text("source")?.into()))?;
        let mut transferred = Self::default();
        for _ in 0..reader.length("transferred messages")? {
            let name = read_name(reader)?;
            let mut account = Transferred {
                body: read_name(reader)?,
                stamp: reader.number("stamp")?,
                sent_at: reader.number("sent at")?,
                first_received_at: reader.number("first received at")?,
                receive_count: reader.small("receives before")?,
                redriven: 0,
                source: 0,
            };
            let source: usize = reader.small("source")?;
            let source = texts.get(source).ok_or(DecodeError::Impossible("source"))?;
            if redriven {
                account.redriven = reader.number("redriven")?;
                if account.redriven >= EXPIRED << 1 {
                    return Err(DecodeError::Impossible("redriven name"));
                }
            }
            if transferred.get(name).is_some() {
                return Err(DecodeError::Impossible("a message transferred twice"));
            }
            transferred.insert(name, account, source);
        }
        Ok(transferred)
    }
}

fn read_name(reader: &mut Reader<'_>) -> Result<PackedName, DecodeError> {
    PackedName::from_bits(reader.number("transferred name")?)
        .ok_or(DecodeError::Impossible("transferred name"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::messages::untouched::UntouchedMessages;

    const FIRST_INDEX: u64 = 100;

    /// The entry that has the bodies of all transferred messages.
    const SOURCE_INDEX: u64 = 7;

    fn names_of(run: LiveRun) -> impl Iterator<Item = PackedName> {
        (run.first_index..=run.last_index()).flat_map(move |index| {
            (run.ordinal..run.ordinal + run.count)
                .map(move |ordinal| PackedName::new(index, ordinal))
        })
    }

    proptest! {
        #[test]
        fn the_runs_of_a_backlog_grow_only_with_its_transferred_messages(
            entries in 1..20_u64,
            count in 1..20_u32,
            positions in proptest::collection::btree_set(0..60_usize, 0..5),
        ) {
            let backlog = LiveRun { first_index: FIRST_INDEX, ordinal: 3, entries, count };
            let mut untouched = UntouchedMessages::default();
            let mut transferred = TransferredMessages::default();
            let mut expected = Vec::new();
            for (position, name) in names_of(backlog).enumerate() {
                untouched.push(name, 0);
                if !positions.contains(&position) {
                    expected.push(name);
                    continue;
                }
                let account = Transferred {
                    body: PackedName::new(SOURCE_INDEX, position as u32),
                    stamp: 0,
                    sent_at: 0,
                    first_received_at: 0,
                    receive_count: 0,
                    redriven: 0,
                    source: 0,
                };
                expected.push(account.body);
                transferred.insert(name, account, &Arc::from("source"));
            }

            let mut live = Vec::new();
            for range in untouched.iter() {
                transferred.collect_range(range, &mut live);
            }

            prop_assert!(live.len() <= untouched.len() + 4 * positions.len());
            let mut bodies: Vec<PackedName> = live.into_iter().flat_map(names_of).collect();
            bodies.sort_unstable();
            expected.sort_unstable();
            prop_assert_eq!(bodies, expected);
        }
    }
}
