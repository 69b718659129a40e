//! Releases and forced moves.

use hikyaku_queue::ChangeVisibilityError::{ForeignHandle, NotAvailable};
use hikyaku_queue::{ChosenMessage, Command, Delivery, Operation, PartitionId, QueueId, Reply};

use crate::support::{MINUTE, QUEUE, Queue, descriptor};

const TARGET: QueueId = QueueId(77);

/// A standard and a FIFO queue, each with one message in flight.
fn queues() -> [(Queue, Delivery); 2] {
    [Queue::standard(), Queue::fifo()].map(|mut queue| {
        queue.send_to(0, "a", "a1");
        let held = queue.receive(1, 1).remove(0);
        (queue, held)
    })
}

fn release(queue: &mut Queue, held: &Delivery) -> Command {
    let delivery = (held.name, held.receipt.receive_number);
    queue.command(Operation::release(QUEUE, &[delivery]))
}

fn move_command(queue: &mut Queue, held: &Delivery) -> Command {
    let messages = vec![ChosenMessage {
        name: held.name,
        message_group: Some("a".to_owned()),
    }];
    queue.command(Operation::Move {
        messages,
        target: TARGET,
    })
}

fn add_target(queue: &mut Queue, partition: u32) {
    let mut target = descriptor(TARGET, queue.descriptor.kind);
    target.spread = vec![PartitionId(partition)];
    queue.apply(1, Operation::PutDescriptor(target));
}

fn visible_in_target(queue: &Queue, now: u64) -> u64 {
    queue.partition.counts(TARGET, now).unwrap().visible
}

#[test]
fn a_released_message_is_visible_at_once_and_its_receive_counts() {
    for (mut queue, held) in queues() {
        let command = release(&mut queue, &held);
        let reply = queue.apply_forced(2, command);
        assert_eq!(reply, Reply::VisibilityChanged(vec![Ok(())]));
        assert_eq!(queue.effects.receivable[..], [QUEUE]);
        assert_eq!(queue.receive(2, 1)[0].receive_count, 2);
    }
}

#[test]
fn a_release_leaves_a_later_delivery_alone() {
    for (mut queue, first) in queues() {
        assert_eq!(queue.receive(MINUTE, 1).len(), 1);
        let command = release(&mut queue, &first);
        let reply = queue.apply_forced(MINUTE, command);
        assert_eq!(reply, Reply::VisibilityChanged(vec![Err(NotAvailable)]));
        assert_eq!(queue.counts(MINUTE), (0, 1, 0));
    }
}

#[test]
fn a_retried_release_gets_the_first_reply_and_ends_no_other_delivery() {
    for (mut queue, held) in queues() {
        let command = release(&mut queue, &held);
        let first = queue.apply_forced(2, command.clone());
        assert_eq!(queue.receive(3, 1).len(), 1);
        assert_eq!(queue.apply_forced(4, command), first);
        assert_eq!(queue.counts(4), (0, 1, 0));
    }
}

#[test]
fn a_leader_that_does_not_prepare_a_release_ends_no_delivery() {
    for (mut queue, held) in queues() {
        let command = release(&mut queue, &held);
        let reply = queue.apply_command(2, command);
        assert_eq!(reply, Reply::VisibilityChanged(vec![Err(ForeignHandle)]));
        assert_eq!(queue.counts(2), (0, 1, 0));
    }
}

#[test]
fn a_forced_move_takes_the_current_delivery_once_and_late_deletes_are_harmless() {
    for (mut queue, first) in queues() {
        add_target(&mut queue, 3);
        let second = queue.receive(MINUTE, 1).remove(0);
        let command = move_command(&mut queue, &first);
        for _ in 0..2 {
            let reply = queue.apply_forced(MINUTE, command.clone());
            assert_eq!(reply, Reply::Moved(vec![true]));
        }
        for held in [first, second] {
            assert_eq!(queue.delete(MINUTE, held.receipt), Ok(()));
            assert_eq!(queue.change(MINUTE, held.receipt, 0), Err(NotAvailable));
        }
        assert_eq!(queue.counts(MINUTE), (0, 0, 0));
        assert_eq!(visible_in_target(&queue, MINUTE), 1);
    }
}

#[test]
fn a_forced_move_that_is_rejected_leaves_the_message_in_flight() {
    type Change = fn(&mut Command);
    let changes: [(Option<u32>, Change); 4] = [
        (None, |_| ()),
        (Some(4), |_| ()),
        (Some(3), |command| command.not_after = 1),
        (Some(3), |command| command.descriptor_version += 1),
    ];
    for (target_partition, change) in changes {
        for (mut queue, held) in queues() {
            if let Some(partition) = target_partition {
                add_target(&mut queue, partition);
            }
            let mut command = move_command(&mut queue, &held);
            change(&mut command);
            let reply = queue.apply_forced(2, command);
            assert!(!matches!(reply, Reply::Moved(_)), "{reply:?}");
            assert_eq!(queue.counts(2), (0, 1, 0), "{reply:?}");
        }
    }
}
