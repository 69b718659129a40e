//! A kind of record that only tests have.

use hikyaku_queue::FormatLevel;

use super::record::{Checkpointed, Layout, Record};
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields, versioned};
use crate::record::fingerprint::{Fingerprint, Fnv};

/// A record of the latest format level.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note {
    pub(super) id: u64,
    pub(super) revision: u64,
}

fields! { Note { id, revision } }
versioned!(Note, 1);

impl Fingerprint for Note {
    fn fingerprint(&self) -> u64 {
        Fnv::EMPTY.number(self.id).number(self.revision).0
    }
}

impl Record for Note {
    type Key = u64;
    type Remains = ();

    fn key(&self) -> u64 {
        self.id
    }

    fn revision(&self) -> u64 {
        self.revision
    }

    fn downgrade(&mut self, _: FormatLevel) {}
}

impl Checkpointed for Note {
    fn write_in(&self, writer: &mut Writer, _: Layout) {
        self.write(writer);
    }

    fn read_in(reader: &mut Reader<'_>, _: Layout) -> Result<Self, DecodeError> {
        Self::read(reader)
    }
}
