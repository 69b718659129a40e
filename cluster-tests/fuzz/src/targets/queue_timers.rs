//! Seeds for the queue machine: keyed timers and their ticks.

use hikyaku_queue::{
    AfterTick, Destination, Emission, Emit, EmitRoute, Name, Operation, PartitionId, PutTimer,
    PutTimers, QueueId, SubscriptionId, Target, Tick, TickGuard, TimerCondition, TimerQuery,
};

/// The key of the only timer.
pub const KEY: &str = "t";

/// Puts a timer that is due.
pub fn put() -> Operation {
    let timer = PutTimer {
        key: KEY.to_owned(),
        condition: TimerCondition::Any,
        size_bytes: 9,
        is_enabled: true,
        next: Some(Tick::at(2)),
        last_tick_ms: Some(1),
    };
    Operation::PutTimers(PutTimers {
        timers: vec![timer],
        timers_max: Some(2),
    })
}

/// What can follow the put that gave the timer this version.
pub fn after_put(version: Name) -> [Operation; 6] {
    let fire = |then| {
        let source = SubscriptionId([1; 16]);
        let destination = Destination {
            queue: QueueId(20),
            partition: PartitionId(4),
        };
        let target = Ok(Target {
            destination,
            format: 1,
            is_buffer: false,
        });
        let event = Emission {
            guard: Some(TickGuard {
                key: KEY.to_owned(),
                version,
                tick_ms: 2,
                then,
            }),
            body_sizes: vec![5],
            routes: vec![EmitRoute {
                overflow: Default::default(),
                source,
                body: 0,
                target,
                dead_letter: None,
            }],
            matched: vec![source],
        };
        Operation::Emit(Emit {
            events: vec![event],
            backlog_max: 3,
            is_current: true,
        })
    };
    [
        fire(AfterTick::Postpone { due_ms: 3 }),
        fire(AfterTick::Advance {
            fired_ms: 2,
            next: Some(Tick::at(4)),
        }),
        fire(AfterTick::Delete),
        Operation::ReadTimers(TimerQuery::Page {
            prefix: KEY.to_owned(),
            after: None,
            is_enabled: Some(true),
            max: 1,
        }),
        Operation::DeleteTimer {
            key: KEY.to_owned(),
            condition: TimerCondition::Version(version),
        },
        put(),
    ]
}
