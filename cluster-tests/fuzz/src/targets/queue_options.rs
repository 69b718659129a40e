//! Seeds for the queue machine: queue options, timers and replays.

use hikyaku_queue::{
    ByteLimit, Destination, Extensions, MessageOptions, Name, Operation, PartitionId, Priority,
    QueueId, QueueOptions, ReplayItem, ReplayOrder, ReplayStep, RequestId, SendMessage,
    SubscriptionId, Target,
};

/// That of the first subscriber of a publish.
const REPLAY: SubscriptionId = SubscriptionId([1; 16]);
const DESTINATION: QueueId = QueueId(20);

/// Every option, and with `replays` an order to replay the whole history.
pub fn all(replays: bool) -> Extensions {
    let options = [
        (QueueOptions::PRIORITIES, "true"),
        (QueueOptions::ON_EXPIRY, "DeadLetter"),
        (QueueOptions::MAXIMUM_DELAY, "86400"),
        (QueueOptions::BACKOFF, r#"{"minSeconds":9,"maxSeconds":90}"#),
        (QueueOptions::HISTORY, "60"),
    ];
    let mut extensions = Extensions::default();
    for (tag, value) in options {
        extensions.set(tag, Some(value.into()));
    }
    let order = ReplayOrder {
        id: REPLAY,
        started_ms: 1,
        from_ms: 0,
        until_ms: None,
        target: Some(DESTINATION),
        rate: Some(10),
        is_cancelled: false,
    };
    extensions.set(
        QueueOptions::REPLAYS,
        ReplayOrder::encode_all(Vec::from_iter(replays.then_some(order))),
    );
    extensions
}

/// Sends messages of each priority: one that expires at once, one that lives on, and two with delays.
pub fn send(messages: [SendMessage; 4]) -> Operation {
    let choices = [
        (3, 1, None),
        (2, 600, None),
        (1, 5, Some(1_000)),
        (0, 5, Some(3_600_000)),
    ];
    let messages = messages.into_iter().zip(choices);
    let messages = messages.map(|(message, (priority, ttl_seconds, delay_ms))| SendMessage {
        delay_ms,
        options: MessageOptions {
            priority: Priority::new(priority).expect("there are four priorities"),
            ttl_seconds: Some(ttl_seconds),
            is_replayed: priority == 0,
            ignores_length_limit: false,
        },
        ..message
    });
    Operation::Send {
        messages: messages.collect(),
    }
}

/// The first step of the replay, which passes a message and all before it.
pub fn replay(through: Name) -> Operation {
    let destination = Destination {
        queue: DESTINATION,
        partition: PartitionId(4),
    };
    let item = ReplayItem {
        name: through,
        size_bytes: 1_000,
        target: Ok(Target {
            destination,
            format: 1,
            is_buffer: false,
        }),
        dead_letter: None,
    };
    Operation::Replay(ReplayStep {
        id: REPLAY,
        started_ms: 1,
        after: Name {
            index: 0,
            ordinal: 0,
        },
        through,
        items: vec![item],
        is_last: false,
        has_failed: false,
    })
}

/// A receive with a byte limit, and the operation that undoes it if it has the id `receive`.
pub fn undone_receive(receive: RequestId) -> [Operation; 2] {
    let limit = ByteLimit {
        bytes: 1_000,
        least_bytes: Some(1),
    };
    [
        Operation::Receive {
            max: 10,
            visibility_timeout_ms: None,
            attempt_id: None,
            limit: Some(limit),
        },
        Operation::UndoReceive {
            receive,
            deliveries: Vec::new(),
        },
    ]
}
