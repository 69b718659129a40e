//! The certificates that verify signed notifications. Each private key stays in the memory of the process that made it.

use hikyaku_queue::FormatLevel;

use crate::catalogue::record::{Checkpointed, Layout, Record};
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields, versioned};
use crate::record::fingerprint::{Fingerprint, Fnv};

/// One certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateRecord {
    /// The hex digits in its URL.
    pub id: String,
    /// The certificate, in PEM.
    pub pem: String,
    /// The wall-clock time at which it expires, in ms since the epoch.
    pub expires_at_ms: u64,
    /// The metadata revision at which it was added.
    pub revision: u64,
}

fields! { CertificateRecord { id, pem, expires_at_ms, revision } }
versioned!(CertificateRecord, 1);

impl Fingerprint for CertificateRecord {
    fn fingerprint(&self) -> u64 {
        Fnv::EMPTY.bytes(self.id.as_bytes()).number(self.revision).0
    }
}

impl Record for CertificateRecord {
    type Key = String;
    type Remains = ();

    fn key(&self) -> String {
        self.id.clone()
    }

    fn revision(&self) -> u64 {
        self.revision
    }

    fn downgrade(&mut self, _: FormatLevel) {}
}

impl Checkpointed for CertificateRecord {
    fn write_in(&self, writer: &mut Writer, _: Layout) {
        self.write(writer);
    }

    fn read_in(reader: &mut Reader<'_>, _: Layout) -> Result<Self, DecodeError> {
        Self::read(reader)
    }
}
