//! The messages that have a time to live.
//!
//! Each is checked when that ends. One that cannot be removed then, because a consumer holds it or because it is behind
//! others in its FIFO group, is checked again later.
//!
//! Invariant: `by_check` has every message of `by_name` that has a next check.

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields};
use crate::ids::PackedName;
use crate::messages::chunked_map::ChunkedMap;
use crate::messages::untouched::NameRange;

/// Memory of one message: 24 + 16 bytes in the two orders, which are 7/8 full.
const EXPIRY_BYTES: usize = (24 + 16) * 8 / 7;
/// The time of a check that waits for [`Expiries::resume`].
const SUSPENDED: u64 = u64::MAX;

/// In log time.
#[derive(Debug, Clone, Copy)]
struct Expiry {
    at: u64,
    check_at: u64,
}

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct Expiries {
    by_name: ChunkedMap<PackedName, Expiry>,
    by_check: ChunkedMap<(u64, PackedName), ()>,
}

impl Expiries {
    pub fn is_empty(&self) -> bool {
        self.by_name.len() == 0
    }

    /// Adds a message that expires at the log time `at`.
    pub fn insert(&mut self, name: PackedName, at: u64) {
        self.put(name, Expiry { at, check_at: at });
    }

    fn put(&mut self, name: PackedName, expiry: Expiry) {
        if let Some(before) = self.by_name.insert(name, expiry) {
            self.by_check.remove((before.check_at, name));
        }
        if expiry.check_at != SUSPENDED {
            self.by_check.insert((expiry.check_at, name), ());
        }
    }

    pub fn remove(&mut self, name: PackedName) {
        if let Some(expiry) = self.by_name.remove(name) {
            self.by_check.remove((expiry.check_at, name));
        }
    }

    /// Forgets the messages of a range that was dropped.
    pub fn remove_range(&mut self, range: NameRange) {
        if !self.is_empty() {
            range.names().for_each(|name| self.remove(name));
        }
    }

    /// The log time at which a message expires.
    pub fn get(&self, name: PackedName) -> Option<u64> {
        self.by_name.get(name).map(|it| it.at)
    }

    pub fn has_expired(&self, name: PackedName, now: u64) -> bool {
        self.get(name).is_some_and(|at| at <= now)
    }

    /// The log time of the next check.
    pub fn next_check(&self) -> Option<u64> {
        self.by_check.first().map(|((at, _), ())| at)
    }

    /// An expired message whose check is due.
    pub fn due(&self, now: u64) -> Option<PackedName> {
        let ((at, name), ()) = self.by_check.first()?;
        (at <= now).then_some(name)
    }

    /// Sets the next check of a message, but not before it expires.
    pub fn check_at(&mut self, name: PackedName, at: u64) {
        if let Some(expiry) = self.by_name.get(name) {
            let check_at = at.max(expiry.at);
            self.put(name, Expiry { check_at, ..expiry });
        }
    }

    /// Stops checking a message.
    pub fn suspend(&mut self, name: PackedName) {
        self.check_at(name, SUSPENDED);
    }

    /// Checks a message as soon as it has expired.
    pub fn resume(&mut self, name: PackedName) {
        self.check_at(name, 0);
    }

    pub fn names(&self) -> impl Iterator<Item = PackedName> {
        self.by_name.iter().map(|(name, _)| name)
    }

    pub fn bytes(&self) -> usize {
        self.by_name.len() * EXPIRY_BYTES
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.length(self.by_name.len());
        self.by_name.iter().for_each(|it| it.write(writer));
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut expiries = Self::default();
        for _ in 0..reader.length("expiries")? {
            let (name, expiry): (PackedName, Expiry) = Coded::read(reader, "expiry")?;
            if expiry.check_at < expiry.at {
                return Err(DecodeError::Impossible("expiry"));
            }
            expiries.put(name, expiry);
        }
        Ok(expiries)
    }
}

fields! { Expiry { at, check_at } }
