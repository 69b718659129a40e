//! Seeds for the queue machine: the delivery turns of a queue with limits.

use hikyaku_queue::{
    Command, Descriptor, LimitUsage, Operation, PartitionId, QueueKind, QueueOptions, TurnCommand,
};

use super::queue::{STANDARD, command, descriptor, with_options};

/// Limits a queue on two partitions, and passes its delivery turn.
pub fn commands() -> Vec<Command> {
    let mut limited = Descriptor {
        version: 9,
        guests: vec![PartitionId(7)],
        ..descriptor(STANDARD, QueueKind::Standard)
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
    let fence = (with_options().applied().index + 1) << 16;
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
    let operations = [Operation::PutDescriptor(limited)]
        .into_iter()
        .chain(turns.map(Operation::Turn));
    (900..)
        .zip(operations)
        .map(|(request, operation)| Command {
            descriptor_version: 9,
            ..command(request, STANDARD, operation)
        })
        .collect()
}
