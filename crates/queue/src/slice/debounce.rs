//! The deduplication ids of the messages that a debouncing queue holds back. The messages themselves are scheduled ones.
//!
//! Invariants: both maps have the same pairs of id and message; each of those messages is scheduled.

use std::sync::Arc;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields};
use crate::ids::PackedName;
use crate::options::Debounce;
use crate::shared::SharedMap;

/// Memory of an id besides its text: 40 and 24 bytes in maps that are two thirds full, and its allocation.
const ID_BYTES: usize = (40 + 24) * 3 / 2 + 24;

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct DebouncedIds {
    by_id: SharedMap<Arc<str>, Wait>,
    by_name: SharedMap<PackedName, Arc<str>>,
    id_bytes: usize,
}

/// The wait of an id's latest message, in log time.
#[derive(Debug, Clone, Copy)]
struct Wait {
    name: PackedName,
    ends_at: u64,
    /// No replacement waits beyond this.
    latest_end: u64,
}

impl DebouncedIds {
    /// Starts or restarts the wait of an id. Returns its length in ms, and the message that the new one replaces.
    pub fn restart(
        &mut self,
        id: &str,
        name: PackedName,
        debounce: Debounce,
        now: u64,
    ) -> (u64, Option<PackedName>) {
        let previous = self.by_id.get(id).copied();
        if let Some(previous) = previous {
            self.release(previous.name);
        }
        // A message whose wait is over is delivered, even if it has not entered the queue yet.
        let replaced = previous.filter(|wait| now < wait.ends_at);
        let after = |seconds: u32| now + u64::from(seconds) * 1_000;
        let latest_end = replaced.map_or(after(debounce.longest_seconds), |wait| wait.latest_end);
        let ends_at = after(debounce.quiet_seconds).min(latest_end);
        self.insert(
            id.into(),
            Wait {
                name,
                ends_at,
                latest_end,
            },
        );
        (ends_at - now, replaced.map(|wait| wait.name))
    }

    /// The message that a new one with this id would replace.
    pub fn replaceable(&self, id: &str, now: u64) -> Option<PackedName> {
        let wait = self.by_id.get(id)?;
        (now < wait.ends_at).then_some(wait.name)
    }

    fn insert(&mut self, id: Arc<str>, wait: Wait) {
        self.id_bytes += id.len();
        self.by_name.insert(wait.name, Arc::clone(&id));
        self.by_id.insert(id, wait);
    }

    /// Frees the id of a message, if it has one.
    pub fn release(&mut self, name: PackedName) {
        if let Some(id) = self.by_name.remove(&name) {
            self.id_bytes -= id.len();
            self.by_id.remove(&id);
        }
    }

    pub fn names(&self) -> impl Iterator<Item = PackedName> {
        self.by_name.iter().map(|(name, _)| *name)
    }

    /// Estimated memory, in bytes.
    pub fn bytes(&self) -> usize {
        self.by_id.len() * ID_BYTES + self.id_bytes
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.length(self.by_id.len());
        self.by_id.iter().for_each(|entry| entry.write(writer));
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut ids = Self::default();
        for _ in 0..reader.length("debounced ids")? {
            let (id, wait): (Arc<str>, Wait) = Coded::read(reader, "debounced id")?;
            if ids.by_id.contains_key(&id)
                || ids.by_name.contains_key(&wait.name)
                || wait.ends_at > wait.latest_end
            {
                return Err(DecodeError::Impossible("debounced id"));
            }
            ids.insert(id, wait);
        }
        Ok(ids)
    }
}

fields! { Wait { name, ends_at, latest_end } }
