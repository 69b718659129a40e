//! Ids as AWS writes them: random UUIDs.

use smallvec::SmallVec;

use crate::ports::Entropy;

/// Draws the ids of a batch.
pub fn draw_uuids(entropy: &dyn Entropy, count: usize) -> impl Iterator<Item = [u8; 16]> {
    let mut ids: SmallVec<[u8; 16], 1> = std::iter::repeat_n([0; 16], count).collect();
    entropy.fill(ids.as_flattened_mut());
    ids.into_iter().map(with_version)
}

/// Draws one id.
pub fn draw_uuid(entropy: &dyn Entropy) -> [u8; 16] {
    let mut id = [0; 16];
    entropy.fill(&mut id);
    with_version(id)
}

/// Version 4, variant 1 (RFC 9562).
fn with_version(mut id: [u8; 16]) -> [u8; 16] {
    id[6] = id[6] & 0x0f | 0x40;
    id[8] = id[8] & 0x3f | 0x80;
    id
}

#[cfg(test)]
mod tests {
    use super::{Entropy, draw_uuid, draw_uuids};

    struct Ones;

    impl Entropy for Ones {
        fn fill(&self, bytes: &mut [u8]) {
            bytes.fill(0xff);
        }
    }

    #[test]
    fn ids_are_random_uuids() {
        let id = draw_uuid(&Ones);
        assert_eq!(id[6] >> 4, 4);
        assert_eq!(id[8] >> 6, 0b10);
        assert_eq!(draw_uuids(&Ones, 10).count(), 10);
    }
}
