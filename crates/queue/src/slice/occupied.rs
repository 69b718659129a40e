//! The slots under a queue's caps that no message of the slice occupies: those of other partitions, and the leases of messages that
//! retention or a purge has removed while consumers held them.

use std::sync::Arc;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::ids::PackedName;
use crate::messages::chunked_map::ChunkedMap;
use crate::shared::SharedMap;
use crate::slice::lease::Lease;
use crate::slice::messages::Messages;

/// Estimated memory of a lease, or of a group's slots elsewhere, with its key and its entries in the maps.
const ENTRY_BYTES: usize = 200;

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct OccupiedSlots {
    pub elsewhere: u64,
    pub groups_elsewhere: SharedMap<Arc<str>, u64>,
    pub leases: SharedMap<PackedName, Lease>,
    pub by_deadline: ChunkedMap<(u64, PackedName), ()>,
    pub leases_by_group: SharedMap<Arc<str>, u64>,
}

impl OccupiedSlots {
    pub fn leases(&self) -> u64 {
        self.leases.len() as u64
    }

    pub fn has_any_elsewhere(&self) -> bool {
        self.elsewhere > 0 || !self.groups_elsewhere.is_empty()
    }

    /// When the first lease ends.
    pub fn next_end(&self) -> Option<u64> {
        self.by_deadline.first().map(|((deadline, _), ())| deadline)
    }

    pub fn next_end_after(&self, now: u64) -> Option<u64> {
        let mut ahead = self
            .by_deadline
            .range_from((now.saturating_add(1), PackedName::BEFORE_ALL));
        ahead.next().map(|((deadline, _), ())| deadline)
    }

    pub fn bytes(&self) -> usize {
        (self.leases.len() + self.groups_elsewhere.len()) * ENTRY_BYTES
    }

    /// Tells the messages how many slots of a group are occupied here.
    fn update_group(&self, key: &Arc<str>, messages: &mut Messages) {
        if let Messages::Standard(standard) = messages {
            let parts = [&self.groups_elsewhere, &self.leases_by_group].map(|slots| slots.get(key));
            standard.set_occupied(key, parts.into_iter().flatten().sum());
        }
    }

    /// The same for all groups, for messages that know none.
    pub fn update_groups(&self, messages: &mut Messages) {
        for (key, _) in self
            .groups_elsewhere
            .iter()
            .chain(self.leases_by_group.iter())
        {
            self.update_group(key, messages);
        }
    }

    pub fn add_elsewhere(&mut self, key: &Arc<str>, slots: u64, messages: &mut Messages) {
        let sum = self
            .groups_elsewhere
            .get(key)
            .unwrap_or(&0)
            .saturating_add(slots);
        // No cap is higher, and sums cannot overflow.
        self.groups_elsewhere
            .insert(Arc::clone(key), sum.min(u32::MAX.into()));
        self.update_group(key, messages);
    }

    pub fn clear_elsewhere(&mut self, messages: &mut Messages) {
        self.elsewhere = 0;
        for (key, _) in std::mem::take(&mut self.groups_elsewhere).iter() {
            self.update_group(key, messages);
        }
    }

    pub fn add_lease(&mut self, name: PackedName, lease: Lease, messages: &mut Messages) {
        if let Some(key) = &lease.group {
            let leases = self.leases_by_group.get(key).unwrap_or(&0) + 1;
            self.leases_by_group.insert(Arc::clone(key), leases);
            self.update_group(key, messages);
        }
        self.by_deadline.insert((lease.deadline, name), ());
        self.leases.insert(name, lease);
    }

    pub fn end_lease(&mut self, name: PackedName, messages: &mut Messages) {
        let lease = self.leases.remove(&name).expect("only a known lease ends");
        self.by_deadline.remove((lease.deadline, name));
        if let Some(key) = &lease.group {
            if let Some(leases @ 2..) = self.leases_by_group.remove(key) {
                self.leases_by_group.insert(Arc::clone(key), leases - 1);
            }
            self.update_group(key, messages);
        }
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.number(self.elsewhere);
        writer.length(self.groups_elsewhere.len());
        self.groups_elsewhere
            .iter()
            .for_each(|entry| entry.write(writer));
        writer.length(self.leases.len());
        self.leases.iter().for_each(|entry| entry.write(writer));
    }

    pub fn read(reader: &mut Reader<'_>, messages: &mut Messages) -> Result<Self, DecodeError> {
        let elsewhere: u32 = reader.small("slots elsewhere")?;
        let mut slots = Self {
            elsewhere: elsewhere.into(),
            ..Self::default()
        };
        for (key, count) in Vec::<(Arc<str>, u64)>::read(reader, "slots elsewhere")? {
            slots.add_elsewhere(&key, count, messages);
        }
        for (name, lease) in Vec::<(PackedName, Lease)>::read(reader, "leases")? {
            if slots.leases.contains_key(&name) {
                return Err(DecodeError::Impossible("a lease twice"));
            }
            slots.add_lease(name, lease, messages);
        }
        Ok(slots)
    }
}
