//! Finds the position of a text key in another collection, without comparing texts on the way.
//!
//! It cannot be iterated and is never stored, so replicas need not agree on the hash function.

use std::hash::{DefaultHasher, Hasher};

use super::SharedMap;

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct HashIndex<P>(SharedMap<(KeyHash, P), ()>);

/// All 64 bits of a key's SipHash. Clients choose keys, but cannot find more than a few with the same hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyHash(u64);

impl KeyHash {
    pub fn of(key: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(key.as_bytes());
        Self(hasher.finish())
    }
}

impl<P: Copy + Ord + From<u8>> HashIndex<P> {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// The positions of the keys with this hash. The caller compares the keys.
    pub fn candidates(&self, hash: KeyHash) -> impl Iterator<Item = P> {
        let entries = self.0.range_from(&(hash, P::from(0)));
        entries.map_while(move |((found, position), ())| (*found == hash).then_some(*position))
    }

    pub fn insert(&mut self, hash: KeyHash, position: P) {
        self.0.insert((hash, position), ());
    }

    pub fn remove(&mut self, hash: KeyHash, position: P) {
        self.0.remove(&(hash, position));
    }
}

#[cfg(test)]
mod tests {
    use super::{HashIndex, KeyHash};

    #[test]
    fn colliding_keys_keep_their_own_positions() {
        let mut index = HashIndex::<u32>::default();
        for (hash, position) in [(6, 1), (7, 0), (7, 2), (7, 3), (8, 4)] {
            index.insert(KeyHash(hash), position);
        }
        index.remove(KeyHash(7), 2);
        assert!(index.candidates(KeyHash(7)).eq([0, 3]));
    }
}
