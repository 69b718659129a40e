//! A small cluster and its entries, which all tests use.

use hikyaku_metadata::{ClusterRecord, Command, Envelope, NodeRecord, TenantId};
use hikyaku_queue::RequestId;

pub const PARTITIONS: u32 = 4;

/// One entry of the metadata group.
#[derive(Debug, Clone)]
pub struct Entry {
    pub now: u64,
    pub envelopes: Vec<Envelope>,
}

pub fn cluster() -> ClusterRecord {
    ClusterRecord {
        cluster_id: 0xc1,
        partitions: PARTITIONS,
        replication: 3,
        handle_keys: vec![(1, [7; 64])],
        nodes: vec![
            NodeRecord::storage(11, "one:9325"),
            NodeRecord::storage(12, "two:9325"),
            NodeRecord::storage(13, "three:9325"),
        ],
    }
}

pub fn tenant(number: u8) -> TenantId {
    TenantId::parse(&format!("{number:012}")).unwrap()
}

pub fn envelope(id: u128, not_after: u64, command: Command) -> Envelope {
    Envelope {
        request_id: RequestId(id),
        not_after,
        command,
    }
}

/// Holds an outage of this length. A length of 0 ends the hold.
pub fn hold_outage(length_ms: u64) -> Command {
    let held = hikyaku_queue::HeldTime {
        ahead_ms: length_ms.cast_signed(),
        step_ms: 0,
        has_outage: length_ms > 0,
    };
    Command::SetHeldTime(hikyaku_metadata::SetHeldTime { held })
}
