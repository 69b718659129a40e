//! The deduplication ids that a slice has seen within its window.
//!
//! The window begins with the first send and is never extended; receiving or deleting the
//! message does not end it. All ids are kept equally long, so they expire in the order in which
//! they came. A changed window applies to them all.

use std::sync::Arc;

use crate::codec::{DecodeError, Reader, Writer};
use crate::descriptor::DeduplicationScope;
use crate::ids::{MessageId, PackedName};
use crate::shared::{HashIndex, KeyHash, SharedDeque};

/// How long an id is remembered in SQS.
pub(crate) const DEFAULT_WINDOW_SECONDS: u32 = 5 * 60;

/// The first message sent under an id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct First {
    pub sent_at: u64,
    pub id: MessageId,
    pub name: PackedName,
}

/// The key by which ids are compared: the id within its scope.
pub(crate) fn key(scope: DeduplicationScope, message_group: &str, id: &str) -> Arc<str> {
    match scope {
        DeduplicationScope::Queue => id.into(),
        // The length keeps ("a", "bc") and ("ab", "c") apart.
        DeduplicationScope::MessageGroup => {
            let length = message_group.len().to_string();
            [&length, ":", message_group, id].concat().into()
        }
    }
}

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct Deduplication {
    /// The position of each id in `in_order`, plus `forgotten`.
    by_key: HashIndex<usize>,
    /// Has all that a checkpoint needs, so that encoding reads memory sequentially.
    in_order: SharedDeque<(Arc<str>, First)>,
    /// How many ids have expired; wraps around.
    forgotten: usize,
    key_bytes: usize,
}

/// Memory of one id besides its text: 16 bytes in the index, half full; 48 in the order; 32 for the
/// header of the shared text and rounding.
const ENTRY_BYTES: usize = 16 * 2 + 48 + 32;

impl Deduplication {
    fn first(&self, key: &str, hash: KeyHash) -> Option<First> {
        self.by_key.candidates(hash).find_map(|position| {
            let (found, first) = self.in_order.get(position.wrapping_sub(self.forgotten))?;
            (**found == *key).then_some(*first)
        })
    }

    /// Remembers the message of a new id. For a known id, returns its first message instead.
    pub fn remember(&mut self, key: Arc<str>, message: First) -> Option<First> {
        let hash = KeyHash::of(&key);
        if let Some(first) = self.first(&key, hash) {
            return Some(first);
        }
        self.key_bytes += key.len();
        let position = self.in_order.len().wrapping_add(self.forgotten);
        self.by_key.insert(hash, position);
        self.in_order.push_back((key, message));
        None
    }

    /// When the oldest id expires.
    pub fn next_end(&self, window_ms: u64) -> Option<u64> {
        let (_, oldest) = self.in_order.front()?;
        Some(oldest.sent_at.saturating_add(window_ms))
    }

    /// Whether an id was sent after the log time `now`.
    pub fn is_ahead_of(&self, now: u64) -> bool {
        self.in_order.iter().any(|(_, first)| first.sent_at > now)
    }

    /// Forgets expired ids, at most `budget`.
    pub fn forget_expired(&mut self, window_ms: u64, now: u64, budget: &mut usize) {
        while *budget > 0 && self.next_end(window_ms).is_some_and(|end| end <= now) {
            if let Some((key, _)) = self.in_order.pop_front() {
                self.by_key.remove(KeyHash::of(&key), self.forgotten);
                self.forgotten = self.forgotten.wrapping_add(1);
                self.key_bytes -= key.len();
            }
            *budget -= 1;
        }
    }

    pub fn bytes(&self) -> usize {
        self.in_order.len() * ENTRY_BYTES + self.key_bytes
    }

    pub fn check(&self) -> Result<(), &'static str> {
        let stamps: Option<Vec<u64>> = self
            .in_order
            .iter()
            .map(|(key, first)| {
                (self.first(key, KeyHash::of(key))? == *first).then_some(first.sent_at)
            })
            .collect();
        let ordered = self.by_key.len() == self.in_order.len()
            && stamps.is_some_and(|stamps| stamps.is_sorted());
        ordered
            .then_some(())
            .ok_or("deduplication ids are remembered in the order of their sends")
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.length(self.in_order.len());
        for (key, first) in self.in_order.iter() {
            writer.text(key);
            writer.number(first.sent_at);
            writer.message_id(first.id);
            writer.number(first.name.bits());
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut memory = Self::default();
        for (key, first) in reader.list("deduplication ids", read_entry)? {
            if memory.remember(key, first).is_some() {
                return Err(DecodeError::Impossible("deduplication id remembered twice"));
            }
        }
        Ok(memory)
    }
}

fn read_entry(reader: &mut Reader<'_>) -> Result<(Arc<str>, First), DecodeError> {
    let key = reader.text("deduplication id")?.into();
    let first = First {
        sent_at: reader.number("sent at")?,
        id: reader.message_id()?,
        name: PackedName::from_bits(reader.number("first message")?)
            .ok_or(DecodeError::Impossible("first message"))?,
    };
    Ok((key, first))
}
