//! Estimates what a publish will store, before it is signed. An envelope can be many times the size of its message.

use std::collections::BTreeMap;

use hikyaku_queue::Target;
use hikyaku_sns::publication::{Format, Publication, Recipient};

use super::fan_out::FanOut;
use super::render::size_bytes;

/// What signing adds to an envelope: 344 characters of base64, the certificate's URL, and three member names.
const SIGNATURE_BYTES: u64 = 560;

impl FanOut {
    /// The number of copies of the message at `position`, and their total size in bytes once they are delivered.
    pub fn copies_of(
        &self,
        position: usize,
        unsigned: &Publication<'_>,
        is_fifo: bool,
    ) -> (u64, u64) {
        let mut sizes = BTreeMap::new();
        let (mut copies, mut bytes) = (0, 0);
        for target in self.targets_of(position) {
            let size = sizes.entry((target.format, target.is_buffer));
            bytes += *size.or_insert_with(|| delivered_bytes(unsigned, target, is_fifo));
            copies += 1;
        }
        (copies, bytes)
    }
}

fn delivered_bytes(unsigned: &Publication<'_>, target: &Target, is_fifo: bool) -> u64 {
    let format = Format::from_byte(target.format).expect("a fan-out has only formats of topics");
    let recipient = Recipient {
        subscription: [0; 16],
        format,
        sequence: u64::MAX,
        is_replayed: false,
    };
    let stored = match target.is_buffer {
        true => unsigned.for_webhook(recipient).into_stored(),
        false => unsigned.for_queue(recipient, unsigned.id(), is_fifo),
    };
    let is_signed = !format.is_raw && !is_fifo;
    u64::from(size_bytes(&stored)) + if is_signed { SIGNATURE_BYTES } else { 0 }
}
