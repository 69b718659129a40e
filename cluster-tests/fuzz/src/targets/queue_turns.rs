//! Seeds for the queue machine: the delivery turns of a queue with limits.

use hikyaku_queue::{Descriptor, LimitUsage, Operation, PartitionId, QueueOptions, TurnCommand};

/// Limits a queue on two partitions, and passes its delivery turn. The operations are for the entry at `index`.
pub fn operations(queue: Descriptor, index: u64) -> Vec<Operation> {
    let mut limited = Descriptor {
        guests: vec![PartitionId(7)],
        ..queue
    };
    limited
        .extensions
        .set(QueueOptions::MAX_IN_FLIGHT_PER_GROUP, Some(b"1".to_vec()));
    limited.set_exact_limits(true);
    let groups = vec![("g".into(), 1)];
    let usage = LimitUsage {
        slots: 1,
        missing_ticks: 1,
        group_slots: groups.clone(),
        group_missing_ticks: groups,
    };
    let fence = index << 16;
    let turns = [
        TurnCommand::Grant {
            fence,
            is_first: true,
            number: Some(1),
            usage,
        },
        TurnCommand::Read,
        TurnCommand::Revoke {
            buckets_from: 1,
            after: Some("f".into()),
        },
    ];
    [Operation::PutDescriptor(limited)]
        .into_iter()
        .chain(turns.map(Operation::Turn))
        .collect()
}
