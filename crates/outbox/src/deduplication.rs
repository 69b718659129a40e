//! Chooses deduplication ids. A FIFO destination acknowledges and drops a message with a recent id, so two rows must
//! not share one, while each attempt to send a row must use the same.

use sha2::{Digest, Sha256};

use crate::row::Row;

/// A digest of the row and of its table's identity. The row's `id` would not do, because an application can repeat it.
/// Relays of different releases take over from each other, so a change of the digest causes duplicates.
pub(crate) fn id(identity: &str, row: &Row) -> String {
    let mut digest = Sha256::new();
    digest.update(format!("{identity} {} {}", row.seq, row.fingerprint));
    for part in [&row.group, &row.attributes, &row.body] {
        digest.update([0_u8]);
        digest.update(part.as_deref().unwrap_or_default());
    }
    hex::encode(digest.finalize())
}

#[cfg(test)]
mod tests {
    use super::{Row, id};

    #[test]
    fn the_id_is_stable_and_differs_between_rows_and_tables() {
        let row = |seq| Row {
            seq,
            ..Row::default()
        };
        let digest = "5ceb649b1e478e51ffc02f17a3eeef8dfb0bcf5e3687c3f815c77ef35b81d235";
        assert_eq!(id("table", &row(2)), digest);
        assert_ne!(id("table", &row(1)), digest);
        assert_ne!(id("other", &row(2)), digest);
    }
}
