//! The deduplication ids that a slice has seen within its window.
//!
//! The window begins with the first send and is never extended; receiving or deleting the
//! message does not end it. All ids are kept equally long, so they expire in the order in which
//! they came. A changed window applies to them all.
//!
//! From [`crate::Feature::FifoHandover`] on, a FIFO slice keeps each id with its message group. So it recognises a repeated send
//! after its scope has changed, without mistaking another group's message for one. An id from an earlier level and the scope
//! `queue` has no recorded group, so that id matches in every group until its window ends.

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

/// The separators of an id and its group in a key, by scope. No id or group has a control character.
const QUEUE_SEPARATOR: char = '\n';
const GROUP_SEPARATOR: char = '\t';

/// Stands for the group of an id that was remembered without its group.
const UNKNOWN_GROUP: &str = "\0";

/// A message of a FIFO queue, and the queue's current scope.
#[derive(Clone, Copy)]
pub(crate) struct GroupedId<'a> {
    pub scope: DeduplicationScope,
    pub message_group: &'a str,
    pub id: &'a str,
}

impl GroupedId<'_> {
    fn key(self, separator: char) -> String {
        [
            self.id,
            separator.encode_utf8(&mut [0; 4]),
            self.message_group,
        ]
        .concat()
    }
}

/// The part of a key that is hashed. Under the scope `queue`, the group is no part of it.
fn compared(key: &str) -> &str {
    key.split_once(QUEUE_SEPARATOR).map_or(key, |(id, _)| id)
}

/// The key below [`crate::Feature::FifoHandover`]: the id within its scope.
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

/// Converts a result of [`key`] to the form that names the scope of the send.
fn key_with_group(scope: DeduplicationScope, key: &str) -> Option<String> {
    let (message_group, id, separator) = match scope {
        DeduplicationScope::Queue => (UNKNOWN_GROUP, key, QUEUE_SEPARATOR),
        DeduplicationScope::MessageGroup => {
            let (length, group_and_id) = key.split_once(':')?;
            let (message_group, id) = group_and_id.split_at_checked(length.parse().ok()?)?;
            (message_group, id, GROUP_SEPARATOR)
        }
    };
    let sent = GroupedId {
        scope,
        message_group,
        id,
    };
    Some(sent.key(separator))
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
    /// How many keys have each separator. A kind of key that is absent is not looked up.
    queue_keys: usize,
    group_keys: usize,
}

/// The first message of an id, or else the key under which to remember the id.
enum Lookup {
    Known(First),
    New { key: String, hash: KeyHash },
}

/// Memory of one id besides its text: 16 bytes in the index, half full; 48 in the order; 32 for the
/// header of the shared text and rounding.
const ENTRY_BYTES: usize = 16 * 2 + 48 + 32;

impl Deduplication {
    fn find(&self, hash: KeyHash, matches: impl Fn(&str) -> bool) -> Option<First> {
        self.by_key.candidates(hash).find_map(|position| {
            let (found, first) = self.in_order.get(position.wrapping_sub(self.forgotten))?;
            matches(found).then_some(*first)
        })
    }

    /// The first message with this key.
    pub fn first(&self, key: &str) -> Option<First> {
        self.find(KeyHash::of(compared(key)), |found| found == key)
    }

    /// Remembers the message of a new id. For a known id, returns its first message instead.
    pub fn remember(&mut self, key: Arc<str>, message: First) -> Option<First> {
        let hash = KeyHash::of(compared(&key));
        let first = self.find(hash, |found| *found == *key);
        if first.is_none() {
            self.push(key, hash, message);
        }
        first
    }

    /// The same with the id's group.
    pub fn remember_in_group(&mut self, sent: GroupedId<'_>, message: First) -> Option<First> {
        match self.look_up(sent) {
            Lookup::Known(first) => Some(first),
            Lookup::New { key, hash } => {
                self.push(key.into(), hash, message);
                None
            }
        }
    }

    /// Whether [`Self::remember_in_group`] would find a first message.
    pub fn knows(&self, sent: GroupedId<'_>) -> bool {
        matches!(self.look_up(sent), Lookup::Known(_))
    }

    fn look_up(&self, sent: GroupedId<'_>) -> Lookup {
        let (own, other) = match sent.scope {
            DeduplicationScope::Queue => (QUEUE_SEPARATOR, GROUP_SEPARATOR),
            DeduplicationScope::MessageGroup => (GROUP_SEPARATOR, QUEUE_SEPARATOR),
        };
        let key = sent.key(own);
        let wanted = compared(&key);
        let hash = KeyHash::of(wanted);
        let first = self
            .find(hash, |found| compared(found) == wanted)
            .or_else(|| self.first_with(sent, other))
            .or_else(|| self.first_without_group(sent));
        first.map_or(Lookup::New { key, hash }, Lookup::Known)
    }

    /// The first message with this id in this group, whatever the scope was at its send.
    pub fn first_in_group(&self, sent: GroupedId<'_>) -> Option<First> {
        self.first_with(sent, GROUP_SEPARATOR)
            .or_else(|| self.first_with(sent, QUEUE_SEPARATOR))
            .or_else(|| self.first_without_group(sent))
    }

    fn first_with(&self, sent: GroupedId<'_>, separator: char) -> Option<First> {
        let keys = match separator {
            QUEUE_SEPARATOR => self.queue_keys,
            _ => self.group_keys,
        };
        if keys == 0 {
            return None;
        }
        let key = sent.key(separator);
        self.find(KeyHash::of(compared(&key)), |found| {
            found == key || found.split_once(QUEUE_SEPARATOR) == Some((sent.id, UNKNOWN_GROUP))
        })
    }

    fn first_without_group(&self, sent: GroupedId<'_>) -> Option<First> {
        self.has_keys_without_group()
            .then(|| self.first(&key(sent.scope, sent.message_group, sent.id)))?
    }

    fn has_keys_without_group(&self) -> bool {
        self.in_order.len() > self.queue_keys + self.group_keys
    }

    /// Prepares the keys for the end of `scope`. In another scope, a result of [`key`] could match the wrong message.
    ///
    /// Such keys are converted if `keeps_all_ids`, and forgotten otherwise.
    pub fn leave_scope(&mut self, scope: DeduplicationScope, keeps_all_ids: bool) {
        if !self.has_keys_without_group() {
            return;
        }
        let before = std::mem::take(self);
        for (key, first) in before.in_order.iter() {
            if key.contains([QUEUE_SEPARATOR, GROUP_SEPARATOR]) {
                self.remember(Arc::clone(key), *first);
            } else if keeps_all_ids && let Some(converted) = key_with_group(scope, key) {
                self.remember(converted.into(), *first);
            }
        }
    }

    fn push(&mut self, key: Arc<str>, hash: KeyHash, message: First) {
        self.key_bytes += key.len();
        if let Some(count) = self.count_of(&key) {
            *count += 1;
        }
        let position = self.in_order.len().wrapping_add(self.forgotten);
        self.by_key.insert(hash, position);
        self.in_order.push_back((key, message));
    }

    fn count_of(&mut self, key: &str) -> Option<&mut usize> {
        if key.contains(QUEUE_SEPARATOR) {
            Some(&mut self.queue_keys)
        } else {
            key.contains(GROUP_SEPARATOR)
                .then_some(&mut self.group_keys)
        }
    }

    /// The name of the oldest id's message.
    pub fn first_name(&self) -> Option<PackedName> {
        self.in_order.front().map(|(_, first)| first.name)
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
                self.by_key
                    .remove(KeyHash::of(compared(&key)), self.forgotten);
                if let Some(count) = self.count_of(&key) {
                    *count -= 1;
                }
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
            .map(|(key, first)| (self.first(key)? == *first).then_some(first.sent_at))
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
