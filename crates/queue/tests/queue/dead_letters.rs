//! Stories of messages that were received too often.

use hikyaku_queue::{
    Descriptor, Feature, Look, Operation, Partition, PartitionId, QueueId, QueueKind, QueueOptions,
    Redrive, Reply,
};

use crate::support::{FIFO, HOUR, QUEUE, Queue, SECOND, descriptor, grouped};

const DEAD: QueueId = QueueId(8);

/// A queue whose messages move after so many receives, and its dead-letter queue, which is first.
fn source(kind: QueueKind, max_receive_count: u32) -> (Queue, Descriptor) {
    let mut queue = Queue::new(descriptor(DEAD, kind));
    let dead = std::mem::replace(&mut queue.descriptor, descriptor(QUEUE, kind));
    queue.put(0, |descriptor| {
        descriptor.redrive = Some(Redrive {
            target: DEAD,
            max_receive_count,
            source: "orders".to_owned(),
        });
    });
    (queue, dead)
}

#[test]
fn the_receive_beyond_the_limit_moves_the_message() {
    let (mut queue, dead) = source(QueueKind::Standard, 2);
    queue.send(SECOND, &["m1"]);
    let first = queue.receive_with(2 * SECOND, 1, Some(0), None).remove(0);
    queue.receive_with(3 * SECOND, 1, Some(0), None);
    assert!(queue.receive(4 * SECOND, 1).is_empty());
    assert_eq!(queue.effects.receivable[..], [DEAD]);

    queue.descriptor = dead;
    let letter = queue.receive(5 * SECOND, 1).remove(0);
    assert_eq!(letter.receive_count, 3);
    assert_eq!(letter.first_received_at, 2 * SECOND);
    assert_eq!(letter.body(), first.name);
    let origin = letter.origin.expect("it came from elsewhere");
    assert_eq!(origin.source.as_deref(), Some("orders"));
    assert_eq!((origin.sent_at, origin.redriven), (None, None));
    // Its body lives on under the dead-letter queue.
    let live = queue.partition.live_runs();
    assert_eq!(live.len(), 1);
    assert_eq!(live[0].first_index, first.name.index);
}

#[test]
fn a_move_into_a_queue_without_a_token_wakes_its_polls() {
    for kind in [QueueKind::Standard, FIFO] {
        let mut queue = Queue::with_limits(kind, &[(QueueOptions::RATE, "1/3600")]);
        queue.send_to(0, "g", "m1");
        let first = queue.receive(0, 1).remove(0);
        queue.delete(0, first.receipt).unwrap();
        queue.descriptor = descriptor(QueueId(9), kind);
        queue.put(0, |source| {
            source.redrive = Some(Redrive {
                target: QUEUE,
                max_receive_count: 1,
                source: "orders".to_owned(),
            });
        });
        queue.send_to(0, "g", "m2");
        queue.receive_with(0, 1, Some(0), None);

        assert!(queue.receive(SECOND, 1).is_empty());

        assert_eq!(queue.effects.dead_letters.len(), 1);
        assert!(!queue.effects.receivable.contains(&QUEUE));
        assert!(queue.effects.deadline_changed.contains(&QUEUE));
    }
}

#[test]
fn a_dead_letter_keeps_the_time_of_its_move_and_its_first_receive_is_no_redelivery() {
    for kind in [QueueKind::Standard, FIFO] {
        let (mut queue, dead) = source(kind, 1);
        queue.send_to(SECOND, "g", "m1");
        let first = queue.receive_with(2 * SECOND, 1, Some(0), None).remove(0);
        assert!(queue.receive(HOUR + 1, 1).is_empty());
        let [moved] = queue.effects.dead_letters[..] else {
            panic!("one move")
        };
        assert_eq!(
            (moved.former_name, moved.receive_number, moved.target),
            (first.name, 1, DEAD)
        );

        queue.descriptor = dead;
        assert_eq!(queue.receive(2 * HOUR, 1)[0].name, moved.name);
        assert_eq!(queue.effects.processing.redelivered, 0);
        queue.reopen();
        let look = Look {
            max: 1,
            ..Look::default()
        };
        let page = queue.partition.peek(DEAD, &look, 3 * HOUR);
        assert_eq!(page.messages[0].dead_lettered_at, Some(HOUR + 1));
    }
}

#[test]
fn a_dead_letter_keeps_its_age_on_standard_and_is_young_again_on_fifo() {
    let sent = 10 * HOUR;
    for (kind, lives) in [(QueueKind::Standard, false), (FIFO, true)] {
        let (mut queue, mut dead) = source(kind, 1);
        dead.retention_ms = HOUR;
        let source = std::mem::replace(&mut queue.descriptor, dead);
        queue.put(sent, |_| ());
        let dead = std::mem::replace(&mut queue.descriptor, source);
        queue.send_to(sent, "g", "m1");
        queue.receive_with(sent + SECOND, 1, Some(0), None);
        assert!(queue.receive(sent + HOUR / 2, 1).is_empty());
        queue.descriptor = dead;
        let letters = queue.receive(sent + HOUR + 5 * SECOND, 1);
        assert_eq!(!letters.is_empty(), lives, "{kind:?}");
    }
}

#[test]
fn a_limit_counts_the_receives_in_its_own_queue() {
    let (mut queue, dead) = source(QueueKind::Standard, 1);
    queue.send(0, &["m1"]);
    queue.receive_with(1, 1, Some(0), None);
    assert!(queue.receive(2, 1).is_empty());
    queue.descriptor = dead;
    queue.put(3, |descriptor| {
        descriptor.redrive = Some(Redrive {
            target: QUEUE,
            max_receive_count: 1,
            source: "dead".to_owned(),
        });
    });
    assert_eq!(queue.receive_with(4, 1, Some(0), None).len(), 1);
    assert!(queue.receive(5, 1).is_empty(), "it went back");
}

#[test]
fn an_unknown_dead_letter_queue_is_asked_for_and_a_gone_one_takes_nothing() {
    let mut queue = Queue::standard();
    queue.put(0, |descriptor| {
        descriptor.redrive = Some(Redrive {
            target: DEAD,
            max_receive_count: 1,
            source: "orders".to_owned(),
        });
    });
    queue.send(0, &["m1"]);
    let receive = queue.receive_command(None);
    let reply = queue.apply_command(1, receive.clone());
    assert_eq!(reply, Reply::TargetNeeded { target: DEAD });
    let gone = Descriptor::of_a_gone_queue(DEAD);
    queue.apply(1, Operation::PutDescriptor(gone));
    assert_eq!(queue.receive_as(1, &receive).len(), 1);
    assert_eq!(queue.receive(31 * SECOND, 1).len(), 1);
}

/// A source with a message that is due to move, and a dead-letter queue that has left the partition.
fn source_of_an_absent_queue() -> (Queue, Descriptor) {
    let (mut queue, dead) = source(QueueKind::Standard, 1);
    queue.set_level_and_day(0, Feature::AwaitedDeadLetterQueue.level(), 0);
    queue.send(0, &["m1"]);
    queue.receive_with(1, 1, Some(0), None);
    let source = std::mem::replace(&mut queue.descriptor, dead);
    queue.put(1, |descriptor| descriptor.spread = vec![PartitionId(9)]);
    let dead = std::mem::replace(&mut queue.descriptor, source);
    (queue, dead)
}

#[test]
fn a_receive_waits_for_the_descriptor_that_makes_the_dead_letter_queue_a_guest() {
    let (mut queue, mut dead) = source_of_an_absent_queue();
    let receive = queue.receive_command(None);
    let reply = queue.apply_command(2, receive.clone());
    assert_eq!(reply, Reply::TargetNeeded { target: DEAD });

    dead.version += 1;
    dead.guests.push(queue.partition.id());
    queue.apply(2, Operation::PutDescriptor(dead.clone()));
    assert!(queue.receive_as(2, &receive).is_empty());
    queue.descriptor = dead;
    assert_eq!(queue.receive(3, 1).len(), 1);
}

#[test]
fn a_partition_that_the_source_has_left_does_not_wait_for_the_dead_letter_queue() {
    let (mut queue, _) = source_of_an_absent_queue();
    queue.put(2, |descriptor| descriptor.spread = vec![PartitionId(9)]);
    assert_eq!(queue.receive(2, 1).len(), 1);
}

#[test]
fn a_dead_letter_queue_of_other_partitions_takes_messages_as_a_guest() {
    for (guests, received) in [(vec![], 1), (vec![PartitionId(3)], 0)] {
        let (mut queue, dead) = source(FIFO, 1);
        let source = std::mem::replace(&mut queue.descriptor, dead);
        queue.put(0, |descriptor| {
            descriptor.spread = vec![PartitionId(9)];
            descriptor.guests = guests;
        });
        let sent = queue.send_messages(0, vec![grouped("g", "no")]);
        assert_eq!(sent, Reply::TakesNoSends);
        queue.descriptor = source;
        queue.send_to(0, "g", "m1");
        queue.receive_with(1, 1, Some(0), None);
        assert_eq!(queue.receive(2, 1).len(), received);
    }
}

#[test]
fn a_checkpoint_with_dead_letters_is_read_again() {
    for kind in [QueueKind::Standard, FIFO] {
        let (mut queue, _) = source(kind, 1);
        let mut sent = grouped("g", "m1");
        if kind == QueueKind::Standard {
            sent.message_group = None;
        }
        queue.send_messages(0, vec![sent]);
        queue.receive_with(1, 1, Some(0), None);
        assert!(queue.receive(2, 1).is_empty());
        let state = queue.partition.encode();
        assert_eq!(Partition::decode(&state).unwrap().encode(), state);
        for length in 0..state.len() {
            assert!(Partition::decode(&state[..length]).is_err(), "{length}");
        }
    }
}

/// The numbers of the source could not rise among those of other sources.
#[test]
fn a_fifo_dead_letter_is_numbered_by_its_new_queue_in_the_order_in_which_it_came() {
    let (mut queue, dead) = source(FIFO, 1);
    let sent = ["m1", "m2"].map(|text| queue.send_to(SECOND, "g", text).sequence);
    for _ in 0..3 {
        queue.receive_with(2 * SECOND, 1, Some(0), None);
    }
    // What is sent to the dead-letter queue itself meanwhile is behind those that died before.
    let orders = std::mem::replace(&mut queue.descriptor, dead);
    let between = queue.send_to(3 * SECOND, "g", "m3").sequence;
    let dead = std::mem::replace(&mut queue.descriptor, orders);
    queue.receive_with(4 * SECOND, 1, Some(0), None);

    queue.descriptor = dead;
    let letters = queue.receive(5 * SECOND, 10);
    let numbers: Vec<_> = letters.iter().map(|it| it.sequence).collect();
    assert!(numbers.is_sorted_by(|one, next| one < next), "{numbers:?}");
    assert!(numbers[0] > sent[1], "none is the number of its send");
    let bodies: Vec<_> = letters.iter().map(|it| queue.text_of(it)).collect();
    let place = numbers.iter().position(|number| *number == between);
    assert_eq!(bodies.iter().position(|text| text == "m3"), place);
    let died: Vec<_> = bodies.iter().filter(|text| *text != "m3").collect();
    assert_eq!(died, ["m1", "m2"]);
}

#[test]
fn a_fifo_dead_letter_keeps_its_time_of_sending() {
    for (dated, sent_at) in [(false, Some(3 * SECOND)), (true, None)] {
        let (mut queue, dead) = source(FIFO, 1);
        if dated {
            queue.date(0);
        }
        queue.send_to(SECOND, "g", "m1");
        queue.receive_with(2 * SECOND, 1, Some(0), None);
        assert!(queue.receive(3 * SECOND, 1).is_empty());
        queue.descriptor = dead;
        let letter = queue.receive(4 * SECOND, 1).remove(0);
        let origin = letter.origin.expect("it came from elsewhere");
        assert_eq!(origin.sent_at, sent_at, "none: the one beside its body");
    }
}

#[test]
fn the_age_counts_from_the_move_and_leaves_out_what_is_received_again_and_again() {
    let moved = 10 * HOUR;
    for kind in [QueueKind::Standard, FIFO] {
        let (mut queue, _) = source(kind, 4);
        queue.send_to(0, "g", "stuck");
        let oldest =
            |queue: &Queue, id, now| queue.partition.counts(id, now).unwrap().oldest_sent_at;
        for expected in [Some(0), Some(0), None] {
            assert_eq!(queue.receive_with(HOUR, 1, Some(0), None).len(), 1);
            assert_eq!(oldest(&queue, QUEUE, HOUR), expected, "{kind:?}");
        }
        queue.send_to(HOUR, "h", "waits");
        assert_eq!(oldest(&queue, QUEUE, HOUR), Some(HOUR), "{kind:?}");
        while queue
            .partition
            .counts(DEAD, moved)
            .is_none_or(|it| it.visible == 0)
        {
            queue.receive_with(moved, 1, Some(0), None);
        }
        assert_eq!(oldest(&queue, DEAD, moved + HOUR), Some(moved), "{kind:?}");
    }
}

#[test]
fn behind_lost_entries_a_message_is_removed_only_by_the_name_of_its_send() {
    let (mut queue, dead) = source(QueueKind::Standard, 1);
    queue.partition.skip_lost_entries(Vec::new());
    // A lost entry had this version of the descriptor.
    queue.descriptor.version += 1;
    queue.send(SECOND, &["m1", "m2"]);
    let remove = |name| Operation::Remove {
        messages: vec![hikyaku_queue::ChosenMessage {
            name,
            message_group: None,
        }],
    };
    let sent = queue.receive_with(2 * SECOND, 2, Some(0), None).remove(0);
    queue.apply(3 * SECOND, remove(sent.name));
    assert!(queue.receive(4 * SECOND, 2).is_empty());

    queue.descriptor = dead;
    let moved = queue.receive_with(5 * SECOND, 2, Some(0), None);
    assert_eq!(moved.len(), 1);
    queue.apply(6 * SECOND, remove(moved[0].name));
    assert_eq!(queue.receive(7 * SECOND, 2).len(), 1);
}
