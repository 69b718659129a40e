//! A slice in a checkpoint, and its invariants.

use super::Slice;
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::descriptor::{Descriptor, QueueKind};
use crate::messages::expiries::Expiries;
use crate::options::QueueOptions;
use crate::slice::fifo::Fifo;
use crate::slice::group_rates::GroupRates;
use crate::slice::messages::Messages;
use crate::slice::occupied::OccupiedSlots;
use crate::slice::option_state::OptionState;
use crate::slice::standard::Standard;

impl Slice {
    /// Checks the invariants at the log time `now`.
    pub fn check(&self, now: u64) -> Result<(), &'static str> {
        self.by_priority().try_for_each(Messages::check)?;
        if self
            .by_priority()
            .any(|it| it.tracked().advanced_to() > now)
        {
            return Err("no slice is ahead of log time");
        }
        if self.by_priority().any(|messages| messages.is_ahead_of(now)) {
            return Err("no message is ahead of log time");
        }
        let ids = match &self.messages {
            Messages::Fifo(fifo) => Some(&fifo.deduplication),
            Messages::Standard(_) => self.option_state.as_ref().map(|state| &state.deduplication),
        };
        if ids.is_some_and(|ids| ids.is_ahead_of(now)) {
            return Err("no deduplication id is ahead of log time");
        }
        if matches!(self.messages, Messages::Fifo(_)) && self.by_priority().count() > 1 {
            return Err("a FIFO queue has no priorities");
        }
        if self.takes_turns() != self.descriptor.takes_turns() {
            return Err("a slice takes turns when its descriptor says so");
        }
        self.option_state.iter().try_for_each(|it| it.check())
    }

    /// Writes what every version of a checkpoint has.
    pub fn write(&self, writer: &mut Writer) {
        writer.blob(&self.descriptor.encode());
        writer.number(self.used_at);
        if self.descriptor.defers_retention() {
            writer.number(self.retention_start);
        }
        match &self.messages {
            Messages::Standard(standard) => standard.write(writer),
            Messages::Fifo(fifo) => fifo.write(writer),
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let descriptor = Descriptor::decode(reader.blob("descriptor")?)?;
        let used_at = reader.number("used at")?;
        let retention_start = match descriptor.defers_retention() {
            true => reader.number("start of retention")?,
            false => 0,
        };
        let messages = match descriptor.kind {
            QueueKind::Standard => Messages::Standard(Box::new(Standard::read(reader)?)),
            QueueKind::Fifo { dedup_scope } => Messages::Fifo(Box::new(Fifo::read(
                reader,
                dedup_scope,
                descriptor.delay_ms,
                descriptor.paused.message_groups.clone(),
            )?)),
        };
        Ok(Self {
            descriptor,
            messages,
            option_state: None,
            used_at,
            retention_start,
            moving: None,
            expired: 0,
        })
    }

    /// Reads the message groups of a standard queue.
    pub fn read_fair(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        match &mut self.messages {
            Messages::Standard(standard) => standard.read_fair(reader),
            Messages::Fifo(_) => Err(DecodeError::Impossible("fair groups of a FIFO queue")),
        }
    }

    /// Whether [`Slice::write_options`] has anything to write.
    pub fn uses_options(&self) -> bool {
        let state = self.option_state.as_ref();
        state.is_some_and(|it| it.options != QueueOptions::default() || !it.is_empty())
    }

    pub fn write_options(&self, writer: &mut Writer) {
        if let Some(state) = &self.option_state {
            self.messages.expiries().write(writer);
            state.write(writer);
        }
        if let Some(rates) = self.messages.group_rates() {
            rates.write(writer);
        }
        if let Some(state) = &self.option_state
            && let Some(slots) = &state.occupied
        {
            slots.write(writer);
            state.turn.write(writer);
        }
        if let Some(fair) = self.messages.fair() {
            fair.write_round_robin(writer);
        }
    }

    pub fn read_options(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        *self.messages.expiries_mut() = Expiries::read(reader)?;
        let options = QueueOptions::of(&self.descriptor.extensions);
        self.option_state = Some(Box::new(OptionState::read(reader, options)?));
        let limits = options.limits;
        if limits.is_per_group() {
            let rates = limits
                .rate_per_group
                .map(|rate| GroupRates::read(reader, rate));
            self.messages
                .set_group_limits(limits.max_in_flight_per_group, rates.transpose()?);
        }
        if self.descriptor.has_exact_limits()
            && limits.is_any()
            && let Some(state) = &mut self.option_state
        {
            state.occupied = Some(Box::new(OccupiedSlots::read(reader, &mut self.messages)?));
            state.turn = Coded::read(reader, "turn")?;
            self.follow_exact_limits();
        }
        if let Messages::Standard(standard) = &mut self.messages {
            standard.read_round_robin(reader)?;
        }
        Ok(())
    }
}
