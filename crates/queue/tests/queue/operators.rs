//! Stories of operators: single messages that are removed or moved, and queues and message groups that are
//! paused. The encodings that came with them are pinned here.

use std::collections::BTreeSet;

use hikyaku_queue::{
    ChosenMessage, Command, Descriptor, Look, Name, Operation, Paused, QueueId, QueueKind, Reply,
    RequestId, WaitsFor,
};

use crate::encodings::hex;
use crate::support::{FIFO, MINUTE, QUEUE, Queue, SECOND, descriptor};

const OTHER: QueueId = QueueId(77);

/// The messages of the queue, in the order of looks.
fn all(queue: &Queue, now: u64) -> Vec<(Name, WaitsFor)> {
    let look = Look {
        max: 100,
        ..Look::default()
    };
    let peeked = queue.partition.peek(queue.descriptor.id, &look, now);
    peeked
        .messages
        .iter()
        .map(|it| (it.place.name, it.waits_for))
        .collect()
}

fn chosen(name: Name, message_group: Option<&str>) -> ChosenMessage {
    let message_group = message_group.map(str::to_owned);
    ChosenMessage {
        name,
        message_group,
    }
}

fn remove(queue: &mut Queue, now: u64, messages: Vec<ChosenMessage>) -> Vec<bool> {
    match queue.apply(now, Operation::Remove { messages }) {
        Reply::Removed(removed) => removed,
        other => panic!("{other:?}"),
    }
}

#[test]
fn removes_exactly_the_chosen_message_from_the_middle_of_a_backlog() {
    let mut queue = Queue::standard();
    for entry in 0..5 {
        queue.send(entry, &["a", "b", "c"]);
    }
    let (name, _) = all(&queue, 5)[7];
    assert_eq!(remove(&mut queue, 5, vec![chosen(name, None)]), [true]);
    assert_eq!(remove(&mut queue, 5, vec![chosen(name, None)]), [false]);
    let left = all(&queue, 5);
    assert_eq!(left.len(), 14);
    assert!(!left.iter().any(|(other, _)| *other == name));
    assert_eq!(queue.partition.stored_bytes(QUEUE), 14);
}

#[test]
fn a_message_group_goes_on_when_its_blocking_message_is_removed() {
    let mut queue = Queue::fifo();
    queue.send_to(0, "a", "a1");
    queue.send_to(0, "a", "a2");
    let held = queue.receive(1, 1).remove(0);
    assert!(queue.receive(2, 10).is_empty());
    let removed = remove(&mut queue, 3, vec![chosen(held.name, Some("a"))]);
    assert_eq!(removed, [true]);
    assert_eq!(queue.effects.receivable[..], [QUEUE]);
    assert_eq!(queue.receive_texts(4, 10), ["a2"]);
    // Its consumer is told the same as after another delete.
    assert_eq!(queue.delete(5, held.receipt), Ok(()));
    let again = queue.send_to(6, "a", "a1");
    assert!(again.duplicate, "deduplication ids stay");
}

#[test]
fn a_message_of_another_group_stays() {
    let mut queue = Queue::fifo();
    queue.send_to(0, "a", "a1");
    let (name, _) = all(&queue, 1)[0];
    assert_eq!(
        remove(&mut queue, 1, vec![chosen(name, Some("b"))]),
        [false]
    );
    assert_eq!(queue.receive_texts(2, 1), ["a1"]);
}

#[test]
fn delayed_messages_are_counted_right_after_one_is_removed() {
    let mut queue = Queue::fifo();
    queue.put(0, |descriptor| descriptor.delay_ms = SECOND);
    for text in ["a1", "a2", "a3"] {
        queue.send_to(0, "a", text);
    }
    let (first, _) = all(&queue, 1)[0];
    remove(&mut queue, 1, vec![chosen(first, Some("a"))]);
    assert_eq!(queue.counts(2), (0, 0, 2));
    assert_eq!(queue.receive_texts(SECOND, 10), ["a2", "a3"]);
}

fn move_all(queue: &mut Queue, now: u64) -> Reply {
    let messages = all(queue, now);
    let messages = messages.into_iter().map(|(name, _)| chosen(name, None));
    let messages = messages.collect();
    queue.apply(
        now,
        Operation::Move {
            messages,
            target: OTHER,
        },
    )
}

#[test]
fn chosen_messages_move_within_one_entry_unless_they_are_in_flight() {
    let mut queue = Queue::standard();
    queue.send(0, &["held", "free"]);
    queue.receive(1, 1);
    let needed = Reply::TargetNeeded { target: OTHER };
    assert_eq!(move_all(&mut queue, 2), needed);
    let own = queue.descriptor.clone();
    queue.descriptor = descriptor(OTHER, QueueKind::Standard);
    queue.put(2, |_| ());
    let other = std::mem::replace(&mut queue.descriptor, own);
    assert_eq!(move_all(&mut queue, 3), Reply::Moved(vec![false, true]));
    assert_eq!(queue.counts(3), (0, 1, 0));
    queue.descriptor = other;
    let moved = queue.receive(4, 10);
    assert_eq!(moved.len(), 1);
    assert!(moved[0].origin.is_some() && moved[0].receive_count == 1);
}

#[test]
fn a_paused_queue_takes_sends_and_deletes_and_hands_nothing_out() {
    let mut queue = Queue::standard();
    queue.send(0, &["one", "two"]);
    let held = queue.receive(1, 1).remove(0);
    queue.put(2, |descriptor| descriptor.paused.queue = true);
    queue.send(3, &["three"]);
    assert!(!queue.partition.has_candidate(QUEUE, 3));
    assert!(queue.receive(3, 10).is_empty());
    assert_eq!(queue.change(4, held.receipt, MINUTE), Ok(()));
    assert_eq!(queue.delete(5, held.receipt), Ok(()));
    assert!(
        all(&queue, 5)
            .iter()
            .all(|(_, why)| *why == WaitsFor::Resume)
    );
    queue.put(6, |descriptor| descriptor.paused.queue = false);
    assert_eq!(queue.effects.receivable[..], [QUEUE], "long polls go on");
    assert_eq!(queue.receive_texts(7, 10), ["two", "three"]);
}

#[test]
fn a_paused_message_group_leaves_the_others_alone() {
    let mut queue = Queue::fifo();
    let pause = |descriptor: &mut Descriptor| {
        descriptor.paused.message_groups = BTreeSet::from(["a".to_owned()]);
    };
    queue.send_to(0, "a", "a1");
    queue.put(1, pause);
    queue.send_to(2, "a", "a2");
    queue.send_to(2, "b", "b1");
    assert_eq!(queue.receive_texts(3, 10), ["b1"]);
    assert!(!queue.partition.has_candidate(QUEUE, 4));
    let waits: Vec<WaitsFor> = all(&queue, 4).into_iter().map(|(_, why)| why).collect();
    assert_eq!(
        waits,
        [WaitsFor::Resume, WaitsFor::Resume, WaitsFor::Deletion]
    );
    queue.put(5, |descriptor| descriptor.paused = Paused::default());
    assert_eq!(queue.effects.receivable[..], [QUEUE]);
    assert_eq!(queue.receive_texts(6, 10), ["a1", "a2"]);
}

#[test]
fn what_operators_do_is_pinned() {
    let messages = vec![
        chosen(
            Name {
                index: 300,
                ordinal: 5,
            },
            Some("g"),
        ),
        chosen(
            Name {
                index: 1,
                ordinal: 2,
            },
            None,
        ),
    ];
    let move_them = Operation::Move {
        messages: messages.clone(),
        target: OTHER,
    };
    let head = "0100000000000000000000000000000102070302";
    for (operation, pinned) in [
        (Operation::Remove { messages }, "0a02ac0205010167010200"),
        (move_them, "0b4d02ac0205010167010200"),
    ] {
        let command = Command {
            request_id: RequestId(0x0102),
            not_after: 7,
            queue: QueueId(3),
            descriptor_version: 2,
            operation,
        };
        let bytes = command.encode();
        assert_eq!(hex(&bytes), format!("{head}{pinned}"));
        assert_eq!(Command::decode(&bytes), Ok(command));
    }
    for (reply, pinned) in [
        (Reply::Removed(vec![true, false]), "0116020100"),
        (Reply::Moved(vec![false]), "01170100"),
    ] {
        assert_eq!(hex(&reply.encode()), pinned);
        assert_eq!(Reply::decode(&reply.encode()), Ok(reply));
    }
}

#[test]
fn descriptors_with_something_paused_are_pinned() {
    let mut paused = descriptor(QUEUE, FIFO);
    let plain = hex(&paused.encode());
    paused.paused = Paused {
        queue: true,
        message_groups: BTreeSet::from(["g".to_owned()]),
    };
    let bytes = paused.encode();
    // Nothing drains, no guests, no redrive, no move order; then the queue, and one group.
    let pinned = format!("05{}0000000001010167", &plain[2..]);
    assert_eq!(hex(&bytes), pinned);
    assert_eq!(Descriptor::decode(&bytes), Ok(paused));
}
