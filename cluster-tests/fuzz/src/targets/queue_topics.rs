//! Seeds for the queue machine: the operations of topics and of delivery between partitions.

use hikyaku_queue::{
    Deliver, Destination, Failure, Operation, PartitionId, Publish, QueueId, Redirect, Report,
    Route, SendMessage, Subscriber, SubscriptionId, Target,
};

/// A subscribed queue.
const DESTINATION: Destination = Destination {
    queue: QueueId(20),
    partition: PartitionId(4),
};

/// Publishes two messages to a queue, a buffer, a dead-letter queue and an unconfirmed subscription.
pub fn publish(messages: [SendMessage; 2], backlog_max: u32) -> Operation {
    let target = |queue, is_buffer| Target {
        destination: Destination {
            queue,
            ..DESTINATION
        },
        format: 1,
        is_buffer,
    };
    let subscriber = |id, filtered: u32, target: Option<_>, dead_letter| Subscriber {
        id: SubscriptionId([id; 16]),
        filtered,
        routes: Vec::from_iter(target.map(|target| Route {
            overflow: Default::default(),
            messages: 0b11 & !filtered,
            target,
            dead_letter,
        })),
    };
    let dead_letter = Some(target(QueueId(22), false));
    let subscribers = vec![
        subscriber(
            1,
            0,
            Some(Ok(target(DESTINATION.queue, false))),
            dead_letter,
        ),
        subscriber(2, 0b01, Some(Ok(target(QueueId(21), true))), None),
        subscriber(3, 0, Some(Err(Failure::Denied)), dead_letter),
        subscriber(4, 0, Some(Err(Failure::Other("f".to_owned()))), None),
        subscriber(5, 0, None, None),
    ];
    Operation::Publish(Publish {
        messages: messages.into(),
        subscribers,
        backlog_max,
        is_current: true,
    })
}

/// Delivers two items, numbered from `first`.
pub fn deliver(messages: [SendMessage; 2], first: u64, after: Option<u64>) -> Operation {
    Operation::Deliver(Deliver {
        source: PartitionId(5),
        messages: (first..).zip(messages).collect(),
        capacity: Some(100),
        after,
        split: None,
        pasts: Default::default(),
    })
}

/// What follows a publish at its topic.
pub fn after_publish() -> [Operation; 6] {
    let id = SubscriptionId([2; 16]);
    [
        Operation::Trim {
            taken: vec![(DESTINATION, 1)],
        },
        Operation::Discard {
            destination: DESTINATION,
            items: vec![1, 2],
        },
        Operation::Redirect(Redirect {
            destination: DESTINATION,
            taken: 1,
            through: 2,
            dead_letters: [(2, DESTINATION)].into(),
        }),
        Operation::Abandon {
            destination: DESTINATION,
            taken: 1,
        },
        Operation::Report(Report {
            delivered: 2,
            failed: 1,
            error: Some("e".to_owned()),
            ..Report::new(id)
        }),
        Operation::ReadStatistics { after: Some(id) },
    ]
}
