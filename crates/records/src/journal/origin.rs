//! The stored form of a restored journal.
//!
//! Its queue's name has the cluster that wrote the entries, and each body begins with a version and the entry's position
//! there. Both survive further backups and restores, so an entry has one identity by whatever way it arrives.

use bytes::{BufMut, Bytes};

use super::position::JournalPosition;

/// What the name of every restored journal's queue begins with.
pub(super) const NAME_PREFIX: &str = "restored-";

/// The tag of the queue that has the time of its first entry, in ms since the epoch.
pub(super) const START_TAG: &str = "start_ms";

const VERSION: u8 = 1;

/// The name of the queue with a cluster's restored journal.
pub(super) fn queue_name(cluster: u128, journal: &str) -> String {
    format!("{NAME_PREFIX}{cluster:032x}-{journal}")
}

/// The cluster and the journal in the name of a queue; `None` unless it is a restored journal.
pub(super) fn parse_queue_name(name: &str) -> Option<(u128, &str)> {
    let (cluster, journal) = name.strip_prefix(NAME_PREFIX)?.split_once('-')?;
    Some((u128::from_str_radix(cluster, 16).ok()?, journal))
}

/// The stored body of an entry.
pub(super) fn encode(original: JournalPosition, body: &[u8]) -> Bytes {
    let mut stored = vec![VERSION];
    stored.put_u64(original.0);
    stored.put_slice(body);
    stored.into()
}

/// The original position and body of an entry; `None` if this release cannot read it.
pub(super) fn decode(stored: &Bytes) -> Option<(JournalPosition, Bytes)> {
    let (original, body) = stored.strip_prefix(&[VERSION])?.split_first_chunk()?;
    let original = JournalPosition(u64::from_be_bytes(*original));
    Some((original, stored.slice_ref(body)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_pinned() {
        let name = "restored-000000000000000000000000000000ab-usage-chunks";
        assert_eq!(queue_name(0xab, "usage-chunks"), name);
        assert_eq!(parse_queue_name(name), Some((0xab, "usage-chunks")));
        assert_eq!(parse_queue_name("usage-chunks"), None);

        let stored = Bytes::from_static(b"\x01\0\0\0\0\0\x07\xff\xffbody");
        let original = JournalPosition::end_of(7);
        assert_eq!(encode(original, b"body"), stored);
        assert_eq!(decode(&stored), Some((original, "body".into())));
        assert_eq!(decode(&stored.slice(..8)), None);
        assert_eq!(decode(&stored.slice(1..)), None);
    }
}
