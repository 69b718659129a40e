//! Serializes a map that is keyed by ids as a list of pairs.

use std::collections::BTreeMap;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{PartitionId, QueueId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The key of a saved map. Ids do not implement serde's traits.
pub trait Key: Ord + Copy {
    fn encode(self) -> (u64, u32);
    fn decode(numbers: (u64, u32)) -> Self;
}

impl Key for TenantId {
    fn encode(self) -> (u64, u32) {
        (self.number(), 0)
    }

    fn decode((tenant, _): (u64, u32)) -> Self {
        Self::from_number(tenant).unwrap_or(Self::NONE)
    }
}

impl Key for (QueueId, PartitionId) {
    fn encode(self) -> (u64, u32) {
        (self.0.0, self.1.0)
    }

    fn decode((queue, partition): (u64, u32)) -> Self {
        (QueueId(queue), PartitionId(partition))
    }
}

pub fn serialize<K: Key, V: Serialize, S: Serializer>(
    map: &BTreeMap<K, V>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(map.iter().map(|(key, value)| (key.encode(), value)))
}

pub fn deserialize<'de, K: Key, V: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<K, V>, D::Error> {
    let pairs = Vec::<((u64, u32), V)>::deserialize(deserializer)?.into_iter();
    Ok(pairs.map(|(key, value)| (K::decode(key), value)).collect())
}
