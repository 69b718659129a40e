//! What a command costs its partition. One unit of work is about what a further small message in a batch costs.

use bytes::Bytes;
use hikyaku_queue::{Operation, Reply};

/// The work of a command without messages.
pub(super) const COMMAND_WORK: u64 = 20;

/// The bytes of a body that count as one unit. They are written, and later read again.
const BYTES_PER_UNIT: u64 = 200;

/// The work of putting a copy into an outbox, and of relaying the copy.
const COPY_WORK: u64 = 4;

/// The work of an applied command.
pub fn work_of(operation: &Operation, bodies: &[Bytes], reply: &Reply) -> u64 {
    let messages = match reply {
        Reply::Received(deliveries) => deliveries.len(),
        Reply::Deleted(results) => results.len(),
        _ => bodies.len(),
    };
    let body_work = bodies.iter().map(Bytes::len).sum::<usize>() as u64 / BYTES_PER_UNIT;
    let copy_work = COPY_WORK + body_work / bodies.len().max(1) as u64;
    COMMAND_WORK + messages as u64 + body_work + copies(operation) * copy_work
}

/// The copies that a command puts into outboxes.
fn copies(operation: &Operation) -> u64 {
    match operation {
        Operation::Publish(publish) => {
            let subscribers = publish.subscribers.iter();
            let routes = subscribers.flat_map(|subscriber| &subscriber.routes);
            routes
                .map(|route| u64::from(route.messages.count_ones()))
                .sum()
        }
        Operation::Emit(emit) => {
            let events = emit.events.iter();
            events.map(|event| event.routes.len() as u64).sum()
        }
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use hikyaku_queue::{Failure, Overflow, Publish, Route, Subscriber, SubscriptionId};

    use super::*;

    fn publish_work(body_bytes: usize, subscribers: usize) -> u64 {
        let subscriber = Subscriber {
            id: SubscriptionId([1; 16]),
            filtered: 0,
            routes: vec![Route {
                messages: 1,
                target: Err(Failure::NoQueue),
                dead_letter: None,
                overflow: Overflow::default(),
            }],
        };
        let publish = Operation::Publish(Publish {
            messages: Vec::new(),
            subscribers: vec![subscriber; subscribers],
            backlog_max: 1,
            is_current: true,
        });
        let body = Bytes::from(vec![0; body_bytes]);
        work_of(&publish, &[body], &Reply::Sent(Vec::new()))
    }

    #[test]
    fn bytes_and_copies_count() {
        let small = publish_work(100, 0);
        assert!(publish_work(64 << 10, 0) > 10 * small);
        assert!(publish_work(100, 100) > 10 * small);
        assert!(publish_work(64 << 10, 100) > 50 * publish_work(64 << 10, 0));
    }
}
