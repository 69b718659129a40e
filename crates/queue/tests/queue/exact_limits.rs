//! Examples of the rules of exact limits within one partition.

use hikyaku_queue::{
    Deliver, Look, Operation, PartitionId, PeekFilter, QueueKind, QueueOptions, Reply, SendError,
    SendMessage,
};

use crate::support::{FIFO, HOUR, MINUTE, QUEUE, Queue, SECOND, grouped};

const STANDARD: QueueKind = QueueKind::Standard;

#[test]
fn neither_retention_nor_a_purge_frees_a_slot() {
    let caps = [
        (STANDARD, QueueOptions::MAX_IN_FLIGHT),
        (STANDARD, QueueOptions::MAX_IN_FLIGHT_PER_GROUP),
        (FIFO, QueueOptions::MAX_IN_FLIGHT),
    ];
    for ((kind, cap), is_purged, is_deleted) in caps.into_iter().flat_map(|cap| {
        [
            (cap, false, false),
            (cap, false, true),
            (cap, true, false),
            (cap, true, true),
        ]
    }) {
        let mut queue = Queue::with_exact_limits(kind, &[(cap, "1")]);
        queue.put(0, |descriptor| {
            descriptor.retention_ms = if is_purged { HOUR } else { MINUTE }
        });
        queue.send_to(0, "g", "first");
        let held = queue
            .receive_with(0, 1, Some(2 * MINUTE), None)
            .remove(0)
            .receipt;
        let now = 100 * SECOND;
        queue.put(now, |descriptor| {
            descriptor.purge_epoch += u64::from(is_purged)
        });
        queue.send_to(now, "g", "second");
        queue.reopen();
        assert_eq!(
            (queue.receive(now, 1), queue.counts(now)),
            (vec![], (1, 1, 0))
        );

        let in_flight = Look {
            max: 10,
            filter: PeekFilter::InFlight,
            ..Look::default()
        };
        let listed = queue.partition.peek(QUEUE, &in_flight, now).messages;
        let deliveries: Vec<_> = listed
            .iter()
            .map(|message| (message.place.name, message.receive_number))
            .collect();
        assert_eq!(deliveries, [(held.name, held.receive_number)]);
        assert!(
            queue
                .partition
                .is_held(QUEUE, held.name, held.receive_number, now)
        );
        assert!(
            !queue
                .partition
                .is_held(QUEUE, held.name, held.receive_number + 1, now)
        );

        assert_eq!(queue.change(now, held, 40 * SECOND), Ok(()));
        assert_eq!(queue.receive(now + 39 * SECOND, 1), []);
        if is_deleted {
            queue.delete(now + 39 * SECOND, held).unwrap();
        }
        let free_at = now + if is_deleted { 39 } else { 40 } * SECOND;
        assert!(queue.partition.has_candidate(QUEUE, free_at));
        assert_eq!(queue.receive_texts(free_at, 1), ["second"]);
    }
}

#[test]
fn a_new_group_is_served_before_older_backlogs() {
    let mut queue =
        Queue::with_exact_limits(STANDARD, &[(QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "1")]);
    queue.put(0, |descriptor| descriptor.visibility_timeout_ms = HOUR);
    for job in 0..240 {
        queue.send_to(0, &format!("g{}", job % 12), &job.to_string());
    }
    let mut held: std::collections::VecDeque<_> =
        (0..12).flat_map(|_| queue.receive(0, 1)).collect();
    for second in 1..=25 {
        if second == 25 {
            queue.send_to(24_500, "new", "urgent");
        }
        queue
            .delete(second * SECOND, held.pop_front().unwrap().receipt)
            .unwrap();
        held.extend(queue.receive(second * SECOND, 1));
    }
    assert_eq!(queue.text_of(held.back().unwrap()), "urgent");
}

#[test]
fn the_rest_of_a_fifo_group_fails_with_a_message() {
    let mut queue = Queue::with_exact_limits(FIFO, &[]);
    let delayed = SendMessage {
        delay_ms: Some(SECOND),
        ..grouped("g", "2")
    };
    let Reply::Sent(results) = queue.send_messages(
        0,
        vec![
            grouped("g", "1"),
            delayed,
            grouped("g", "3"),
            grouped("h", "4"),
        ],
    ) else {
        panic!("a send has results");
    };
    let errors: Vec<_> = results.into_iter().map(Result::err).collect();
    assert_eq!(
        errors,
        [
            None,
            Some(SendError::DelayOnFifo),
            Some(SendError::EarlierMessageFailed),
            None
        ]
    );
}

#[test]
fn a_standard_queue_deduplicates_deliveries() {
    let mut queue = Queue::with_exact_limits(STANDARD, &[(QueueOptions::DEDUPLICATION, "60")]);
    queue.send_to(0, "g", "a");
    let messages = (1..)
        .zip(["a", "b", "b"].map(|id| grouped("g", id)))
        .collect();
    queue.apply(
        0,
        Operation::Deliver(Deliver {
            source: PartitionId(1),
            messages,
            capacity: None,
            after: None,
            split: None,
            pasts: Default::default(),
        }),
    );
    assert_eq!(queue.counts(0), (2, 0, 0));
}
