//! Chooses deduplication ids. A FIFO destination acknowledges and drops a message with a recent id, so two rows must
//! not share one, while each attempt to send a row must use the same.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, PoisonError};

use sha2::{Digest, Sha256};

use crate::row::Row;

/// At least this many recent UUIDs are remembered, in about 5 MB.
const RECENT_IDS: usize = 100_000;

/// The table that rows come from.
#[derive(Debug)]
pub(crate) struct Source {
    /// Differs between tables, also on different servers.
    pub(crate) identity: String,
    /// Whether `id` is a stored `uuid` with a default or a unique index.
    pub(crate) has_unique_ids: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Deduplication {
    hasher: RandomState,
    /// The first row that had each UUID, both as hashes, in the current and the previous generation.
    owners: Mutex<[HashMap<u64, u64>; 2]>,
}

impl Deduplication {
    /// The row's `id` if that is unique, and otherwise a digest of the row and its table. Relays of different releases
    /// take over from each other, so neither may change.
    pub(crate) fn id(&self, source: &Source, destination: &str, row: &Row) -> String {
        if source.has_unique_ids && !row.id.is_empty() && self.claim(destination, row) {
            return row.id.clone();
        }
        let mut digest = Sha256::new();
        digest.update(format!(
            "{} {} {}",
            source.identity, row.seq, row.fingerprint
        ));
        for part in [&row.group, &row.attributes, &row.body] {
            digest.update([0_u8]);
            digest.update(part.as_deref().unwrap_or_default());
        }
        hex::encode(digest.finalize())
    }

    /// Whether the row is the first with its id. An application can override the column's default.
    fn claim(&self, destination: &str, row: &Row) -> bool {
        let id = self.hasher.hash_one((destination, &row.id));
        let claimant = self.hasher.hash_one((row.seq, &row.body));
        let mut owners = self.owners.lock().unwrap_or_else(PoisonError::into_inner);
        if owners[0].len() >= RECENT_IDS {
            owners.swap(0, 1);
            owners[0].clear();
        }
        let owner = owners[1].get(&id).copied().unwrap_or(claimant);
        *owners[0].entry(id).or_insert(owner) == claimant
    }
}

#[cfg(test)]
mod tests {
    use super::{Deduplication, Row, Source};

    #[test]
    fn only_the_first_row_keeps_a_repeated_uuid_in_every_attempt() {
        let (deduplication, identity) = (Deduplication::default(), "table".to_owned());
        let source = Source {
            identity,
            has_unique_ids: true,
        };
        let ids = [1, 2, 1, 2].map(|seq| {
            let row = Row {
                seq,
                id: "uuid".to_owned(),
                ..Row::default()
            };
            deduplication.id(&source, "queue", &row)
        });
        let digest = "5ceb649b1e478e51ffc02f17a3eeef8dfb0bcf5e3687c3f815c77ef35b81d235";
        assert_eq!(ids, ["uuid", digest, "uuid", digest]);
    }
}
