//! Estimates what a publish will store, before it is signed. An envelope can be many times the size of its message.

use std::collections::BTreeMap;

use crate::{Allowances, Copies, FullSubscriber};
use hikyaku_queue::Target;
use hikyaku_sns::publication::{Format, Publication, Recipient};

use super::fan_out::FanOut;
use super::render::size_bytes;

/// What signing adds to an envelope: 344 characters of base64, the certificate's URL, and three member names.
const SIGNATURE_BYTES: u64 = 560;

impl FanOut {
    /// Admits all copies of these messages, or none. Each counts with its delivered size, or with its message's
    /// `waiting_sizes` if that is more.
    pub fn admit(
        &mut self,
        allowances: &mut Allowances<'_>,
        (unsigned, is_fifo): (&[Publication<'_>], bool),
        waiting_sizes: &[usize],
    ) -> Result<(), FullSubscriber> {
        let mut sizes = BTreeMap::new();
        for subscriber in &mut self.subscribers {
            for route in &mut subscriber.routes {
                let Some(target) = route.target.as_ref().ok().or(route.dead_letter.as_ref()) else {
                    continue;
                };
                let positions =
                    (0..unsigned.len()).filter(|position| route.messages >> position & 1 == 1);
                let bytes = positions.map(|position| {
                    let size = sizes.entry((position, target.format, target.is_buffer));
                    let delivered = *size
                        .or_insert_with(|| delivered_bytes(&unsigned[position], target, is_fifo));
                    delivered.max(waiting_sizes[position] as u64)
                });
                allowances.admit(Copies {
                    id: subscriber.id,
                    bytes: bytes.sum(),
                    target: &mut route.target,
                    dead_letter: &mut route.dead_letter,
                    overflow: &mut route.overflow,
                })?;
            }
        }
        Ok(())
    }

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
