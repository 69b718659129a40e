//! The messages of a standard queue in a checkpoint, and their invariants.

use super::Standard;
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::ids::PackedName;
use crate::messages::expiries::Expiries;
use crate::messages::sizes::Sizes;
use crate::messages::tracked::TrackedMessages;
use crate::messages::transferred::TransferredMessages;
use crate::messages::untouched::{NameRange, UntouchedMessages};
use crate::slice::fair::FairGroups;

impl Standard {
    pub fn check(&self) -> Result<(), &'static str> {
        self.untouched.check()?;
        self.tracked.check()?;
        self.transferred.check()?;
        self.sizes.check(self.untouched(), self.tracked.names())?;
        if self
            .expiries
            .names()
            .any(|it| self.tracked.get(it).is_none())
        {
            return Err("a message with a time to live is tracked");
        }
        let stamped = |name: PackedName| {
            let stamp = self.transferred.get(name).map(|it| it.stamp);
            stamp.is_some_and(|stamp| {
                self.tracked
                    .get(name)
                    .is_some_and(|tracked| tracked.sent_at == stamp)
                    && self.transferred_by_age.get((stamp, name)).is_some()
            })
        };
        if self.transferred_by_age.len() != self.transferred.len()
            || !self.transferred.names().all(stamped)
        {
            return Err("a transferred message is tracked, and found by its stamp");
        }
        match &self.fair {
            Some(fair) if fair.is_empty() => return Err("groups without messages are dropped"),
            Some(fair) => fair.check(&self.tracked)?,
            None if self.tracked.iter().any(|(_, it)| it.fair_group().is_some()) => {
                return Err("a message's group is known");
            }
            None => (),
        }
        let mut untouched = self.untouched().flat_map(NameRange::names);
        let twice = untouched.any(|name| self.tracked.get(name).is_some());
        (!twice)
            .then_some(())
            .ok_or("a message is untouched or tracked, not both")
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.flag(self.swapped);
        self.untouched.write(writer);
        self.tracked.write(writer);
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            swapped: reader.flag("turn")?,
            untouched: UntouchedMessages::read(reader)?,
            tracked: TrackedMessages::read(reader)?,
            ..Self::default()
        })
    }

    /// Reads the message groups from a checkpoint.
    pub fn read_fair(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        let fair = FairGroups::read(reader, &mut self.tracked)?;
        if fair.is_empty() || self.fair.is_some() {
            return Err(DecodeError::Impossible("fair groups of a slice"));
        }
        self.fair = Some(Box::new(fair));
        Ok(())
    }

    /// Writes everything in one piece. The messages of the default priority are spread over a checkpoint's sections instead.
    pub fn write_whole(&self, writer: &mut Writer) {
        self.priority.write(writer);
        self.write(writer);
        self.transferred.write(writer, true);
        self.sizes.write(writer);
        self.expiries.write(writer);
        writer.flag(self.fair.is_some());
        if let Some(fair) = &self.fair {
            fair.write(writer);
        }
    }

    pub fn read_whole(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut standard = Self {
            priority: Coded::read(reader, "priority")?,
            ..Self::read(reader)?
        };
        standard.set_transferred(TransferredMessages::read(reader, true)?);
        standard.sizes = Sizes::read(reader)?;
        standard.expiries = Expiries::read(reader)?;
        if reader.flag("fair groups")? {
            standard.read_fair(reader)?;
        }
        Ok(standard)
    }
}
