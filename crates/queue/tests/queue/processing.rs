//! What receives and deletes show of the work of consumers.

use hikyaku_queue::{Deletion, QueueKind};

use crate::support::{FIFO, QUEUE, Queue, SECOND, descriptor};

#[test]
fn a_delete_is_late_only_after_the_timeout_and_its_extensions() {
    for kind in [QueueKind::Standard, FIFO] {
        for (deleted_at, is_late) in [(49 * SECOND, false), (50 * SECOND, true)] {
            let mut queue = Queue::new(descriptor(QUEUE, kind));
            queue.send_to(0, "g", "m1");
            let handle = queue.receive_with(SECOND, 1, Some(30 * SECOND), None)[0].receipt;
            queue.change(20 * SECOND, handle, 30 * SECOND).unwrap();
            let result = queue.delete(deleted_at, handle);
            assert_eq!(result.is_err(), kind == FIFO && is_late);
            let processing_ms = deleted_at - SECOND;
            assert_eq!(
                queue.effects.processing.deletions[..],
                [Deletion {
                    processing_ms,
                    timeout_ms: 30 * SECOND,
                    is_late
                }]
            );
        }
    }
}

#[test]
fn a_job_that_ran_twice_is_one_redelivery_and_one_late_delete() {
    let mut queue = Queue::standard();
    queue.send(0, &["m1"]);
    let [first, second] = [(SECOND, 0), (40 * SECOND, 1)].map(|(now, redelivered)| {
        let handle = queue.receive_with(now, 1, Some(30 * SECOND), None)[0].receipt;
        assert_eq!(queue.effects.processing.redelivered, redelivered);
        handle
    });
    // The second is repeated, as by an SDK that lost the response.
    let late = [second, second, first].map(|handle| {
        queue.delete(41 * SECOND, handle).unwrap();
        queue.effects.processing.deletions[0].is_late
    });
    assert_eq!(late, [false, false, true]);
}

#[test]
fn a_repeated_receive_attempt_is_no_redelivery() {
    let mut queue = Queue::fifo();
    queue.send_to(0, "g", "m1");
    for now in [SECOND, 2 * SECOND] {
        assert_eq!(queue.receive_with(now, 1, None, Some("attempt")).len(), 1);
        assert_eq!(queue.effects.processing.redelivered, 0);
    }
}
