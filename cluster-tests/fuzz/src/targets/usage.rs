//! The entries of the usage journals.

use hikyaku_records::UsageEntry;

use crate::memory::Bound;
use crate::target::{Seen, Target, magnitude};

/// A report with a sample, a chunk and a manifest.
const SEEDS: [&[u8]; 3] = [
    b"\x01\x01\x07\x01\x01\x03\x09\x01\x04Send\x01\x02\x01q\x01\x00\x05\x01\x02\x03\x04\x05\x06\x07\x08",
    b"\x01\x02\x0a\x01\x04Send\x01\x02\x01q\x01\x00\x05\x01\x02\x03\x04\x05\x06\x07\x08",
    b"\x01\x03\x0a\x01\x02\x01q\x0e00000000000001\x0e00000000000002\x0e00000000000003\x01\x07\x0a\x01\x01\x03\x09\x07",
];

/// Every kind of entry.
pub const ENTRIES: Target = Target {
    name: "usage_entries",
    seeds: || SEEDS.map(<[u8]>::to_vec).to_vec(),
    words: &["SendMessage", "orders.fifo"],
    // Two bytes refer to the name of an action, which is copied into the row.
    memory: Bound {
        fixed: 64 << 10,
        per_byte: 256,
    },
    judge: || {
        Box::new(|input| match UsageEntry::decode(input) {
            Ok(entry) => {
                let written = entry.encode();
                assert_eq!(UsageEntry::decode(&written), Ok(entry));
                Seen::accepted((written[1], magnitude(written.len())))
            }
            Err(error) => Seen::refused(&error.to_string()),
        })
    },
};
