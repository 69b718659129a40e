//! One partition's part in the handover of a FIFO queue.

use std::collections::BTreeSet;

use hikyaku_queue::{
    Command, DeduplicationScope, Deliver, Feature, FormatLevel, GroupFilter, HandoverQuery,
    MessageState, Operation, PartitionId, Past, QueueKind, Remainder, Reply, SendMessage, Split,
    message_group_partition,
};

use crate::options::{DROP, LONG_DELAYS, with};
use crate::support::{FIFO, QUEUE, Queue, SECOND, descriptor, grouped};

/// The partition under test, and another one.
pub const HERE: PartitionId = PartitionId(3);
pub const THERE: PartitionId = PartitionId(4);

const BY_GROUP: QueueKind = QueueKind::Fifo {
    dedup_scope: DeduplicationScope::MessageGroup,
};

pub fn on(spread: &[PartitionId], level: FormatLevel) -> Queue {
    let mut first = descriptor(QUEUE, BY_GROUP);
    first.spread = spread.to_vec();
    let mut queue = Queue::new(first);
    queue.set_level_and_day(0, level, 0);
    queue
}

fn move_to(queue: &mut Queue, spread: &[PartitionId]) {
    queue.put(0, |descriptor| {
        descriptor.begin_generation(spread);
        descriptor.spread = spread.to_vec();
    });
    queue.reopen();
}

fn store_remainder(queue: &mut Queue, remainder: Remainder) {
    queue.put(0, |descriptor| {
        let mut formers = descriptor.former_spreads();
        formers[0].remainder = remainder;
        descriptor.set_former_spreads(formers);
    });
    queue.reopen();
}

/// The remainder of the first generation.
fn remainder(queue: &mut Queue, salt: u64) -> Remainder {
    match queue.apply(
        0,
        Operation::QueryHandover(HandoverQuery::Remainders { salt }),
    ) {
        Reply::Remainders(mut remainders) => remainders.formers.remove(&0).unwrap(),
        other => panic!("{other:?}"),
    }
}

/// Groups that a spread of both partitions has in the other one.
fn groups_there() -> impl Iterator<Item = String> {
    let groups = (0..).map(|number| format!("g{number}"));
    groups.filter(|group| message_group_partition(QUEUE, &[HERE, THERE], group) == THERE)
}

#[test]
fn a_send_by_an_earlier_generation_is_rejected_but_a_retry_gets_its_response() {
    let mut queue = on(&[HERE], FormatLevel::LATEST);
    let [applied, delayed] = ["a", "b"].map(|text| {
        queue.command(Operation::Send {
            messages: vec![grouped("g", text)],
        })
    });
    let response = queue.apply_command(0, applied.clone());
    move_to(&mut queue, &[HERE, THERE]);
    assert_eq!(queue.apply_command(0, applied), response);
    let current = Box::new(queue.descriptor.clone());
    assert_eq!(queue.apply_command(0, delayed), Reply::StaleRoute(current));
    assert_eq!(queue.counts(0), (1, 0, 0));
}

#[test]
fn a_receive_stops_at_the_first_held_message_of_a_group_that_has_returned() {
    let mut queue = on(&[HERE], FormatLevel::LATEST);
    let group = groups_there().next().unwrap();
    queue.send_to(0, &group, "early");
    move_to(&mut queue, &[HERE, THERE]);
    move_to(&mut queue, &[HERE]);
    queue.send_to(0, &group, "late");
    let received = queue.receive(0, 10);
    assert_eq!(queue.texts(&received), ["early"]);
    queue.delete(0, received[0].receipt).unwrap();
    store_remainder(&mut queue, Remainder::NOTHING);
    assert!(!queue.partition.has_candidate(QUEUE, 0));
    store_remainder(&mut queue, Remainder::NOTHING);
    assert_eq!(queue.receive_texts(0, 10), ["late"]);
}

#[test]
fn a_former_generation_that_returns_with_other_partitions_holds_other_groups() {
    let mut queue = on(&[HERE], FormatLevel::LATEST);
    move_to(&mut queue, &[HERE]);
    queue.send_to(0, &groups_there().next().unwrap(), "late");
    assert!(queue.partition.has_candidate(QUEUE, 0));
    queue.put(0, |descriptor| {
        let mut formers = descriptor.former_spreads();
        formers[0].partitions = vec![HERE, THERE];
        descriptor.set_former_spreads(formers);
    });
    queue.reopen();
    assert!(!queue.partition.has_candidate(QUEUE, 0));
}

#[test]
fn a_bitmap_has_every_remaining_group_and_other_ones_with_each_salt() {
    let mut queue = on(&[HERE], FormatLevel::LATEST);
    let mut groups = groups_there();
    let remaining = Vec::from_iter(groups.by_ref().take(3_000));
    queue.send_messages(
        0,
        remaining.iter().map(|group| grouped(group, "m")).collect(),
    );
    move_to(&mut queue, &[HERE, THERE]);
    let others = Vec::from_iter(groups.take(1_000));
    let by_chance = [1, 2, 3, 4].map(|salt| {
        let mut total = Remainder::NOTHING;
        total.add(remainder(&mut queue, salt), salt);
        assert_eq!(Remainder::decode(&total.encode()).as_ref(), Ok(&total));
        assert!(matches!(total.groups, GroupFilter::Bitmap { .. }));
        assert_eq!(total.group_count, 3_000);
        assert!(remaining.iter().all(|group| total.groups.has_group(group)));
        BTreeSet::from_iter(others.iter().filter(|group| total.groups.has_group(group)))
    });
    assert!(by_chance.iter().all(|groups| groups.len() < 150));
    let always = others
        .iter()
        .filter(|group| by_chance.iter().all(|groups| groups.contains(group)));
    assert_eq!(always.count(), 0);
}

#[test]
fn level_25_recognises_an_earlier_id_until_the_scope_changes() {
    let mut queue = on(&[HERE], FormatLevel(Feature::FifoHandover.level().0 - 1));
    queue.send_to(0, "g", "old");
    queue.set_level_and_day(0, Feature::FifoHandover.level(), 0);
    queue.send_to(0, "g", "new");
    assert!(queue.send_to(0, "g", "old").duplicate);
    queue.put(0, |descriptor| descriptor.kind = FIFO);
    queue.reopen();
    assert!(queue.send_to(0, "g", "new").duplicate);
    assert!(!queue.send_to(0, "g", "old").duplicate);
    assert!(!queue.send_to(0, "other", "new").duplicate);
}

/// A queue of this kind that has accepted `id` in the group `g:1` below the level of handovers, and is now finalized.
fn with_earlier_id(kind: QueueKind, id: &str) -> Queue {
    let mut queue = Queue::new(descriptor(QUEUE, kind));
    queue.set_level_and_day(0, FormatLevel(Feature::FifoHandover.level().0 - 1), 0);
    queue.send_to(0, "g:1", id);
    queue.set_level_and_day(0, FormatLevel::LATEST, 0);
    queue
}

fn change_scope(queue: &mut Queue, kind: QueueKind) {
    queue.put(0, |descriptor| {
        descriptor.kind = kind;
        descriptor.keep_all_ids();
    });
    queue.reopen();
}

#[test]
fn an_earlier_id_of_a_group_matches_only_in_that_group_after_changes_of_scope() {
    let mut queue = with_earlier_id(BY_GROUP, "2:old");
    change_scope(&mut queue, FIFO);
    assert!(queue.send_to(0, "g:1", "2:old").duplicate);
    assert!(!queue.send_to(0, "a", "2:old").duplicate);
    // This id is the text of the earlier key.
    assert!(!queue.send_to(0, "g:1", "3:g:12:old").duplicate);
    change_scope(&mut queue, BY_GROUP);
    assert!(queue.send_to(0, "g:1", "2:old").duplicate);
    assert!(!queue.send_to(0, "b", "2:old").duplicate);
}

#[test]
fn an_earlier_id_of_the_whole_queue_matches_in_every_group_until_its_window_ends() {
    let mut queue = with_earlier_id(FIFO, "1:gold");
    for kind in [BY_GROUP, FIFO, BY_GROUP] {
        change_scope(&mut queue, kind);
        assert!(queue.send_to(0, "g:1", "1:gold").duplicate);
        assert!(queue.send_to(0, "other", "1:gold").duplicate);
    }
    let ids = [("other", "1:gold"), ("g", "old")].map(|(group, id)| (group.into(), id.into()));
    let query = Operation::QueryHandover(HandoverQuery::Ids(ids.into()));
    let Reply::KnownIds(known) = queue.apply(0, query) else {
        panic!("the reply lists the ids");
    };
    assert!(matches!(known[..], [Some(_), None]));
    // An earlier level would have given this message the same key.
    assert!(!queue.send_to(0, "g", "old").duplicate);
    assert!(!queue.send_to(300 * SECOND, "other", "1:gold").duplicate);
}

#[test]
fn a_partition_whose_level_lags_rejects_a_change_of_scope() {
    let mut queue = on(&[HERE], FormatLevel(Feature::FifoHandover.level().0 - 1));
    queue.send_to(0, "g", "old");
    let mut changed = descriptor(QUEUE, FIFO);
    changed.version += 10;
    changed.keep_all_ids();
    assert_eq!(
        queue.apply(0, Operation::PutDescriptor(changed)),
        Reply::Late
    );
    assert!(queue.send_to(0, "g", "old").duplicate);
}

#[test]
fn sequence_numbers_rise_beyond_64_bits() {
    let mut queue = on(&[HERE], FormatLevel::LATEST);
    let mut previous = 0;
    for change in 0..120 {
        move_to(&mut queue, &[HERE]);
        store_remainder(&mut queue, Remainder::NOTHING);
        let reply = queue.send_messages(0, vec![grouped("g", &change.to_string())]);
        assert_eq!(Reply::decode(&reply.encode()).as_ref(), Ok(&reply));
        let sequence = queue.receive(0, 1)[0].clone();
        queue.delete(0, sequence.receipt).unwrap();
        let sequence = sequence.sequence.unwrap();
        assert!(sequence > previous);
        previous = sequence;
    }
    assert!(previous > u128::from(u64::MAX));
}

#[test]
fn a_purge_drops_the_messages_that_were_forwarded_before_it() {
    let mut queue = on(&[HERE], FormatLevel::LATEST);
    queue.put(0, |descriptor| descriptor.purge_epoch = 1);
    let past = |purge_epoch| Past {
        purge_epoch,
        sent_at_ms: None,
        state: MessageState::default(),
    };
    let deliver = Deliver {
        source: THERE,
        messages: vec![(1, grouped("g", "before")), (2, grouped("g", "after"))],
        capacity: None,
        after: None,
        split: None,
        pasts: [(1, past(0)), (2, past(1))].into(),
    };
    queue.apply(0, Operation::Deliver(deliver));
    let received = queue.receive(0, 10);
    assert_eq!(
        Vec::from_iter(received.iter().map(|message| message.name.ordinal)),
        [1]
    );
}

#[test]
fn the_time_to_live_of_a_forwarded_message_starts_when_its_delays_end() {
    let mut queue = on(&[HERE], FormatLevel::LATEST);
    for (tag, value) in [DROP, LONG_DELAYS] {
        queue.set_option(0, tag, Some(value));
    }
    queue.put(0, |descriptor| descriptor.delay_ms = SECOND);
    let message = SendMessage {
        message_group: groups_there().next(),
        ..with("late", 0, Some(4), Some(6 * SECOND))
    };
    queue.send_messages(0, vec![message]);
    move_to(&mut queue, &[HERE, THERE]);
    queue.run_timers(30 * SECOND);
    let outboxes = queue.partition.outboxes();
    let (_, item, _) = outboxes.ends().next().unwrap();
    let past = &outboxes.forwarded(item).unwrap().past;
    assert_eq!(past.state.expires_at_ms, Some((6 + 1 + 4) * SECOND));
}

#[test]
fn a_new_generation_delays_the_next_descriptor_but_a_report_does_not() {
    let mut queue = on(&[HERE], FormatLevel::LATEST);
    move_to(&mut queue, &[HERE, THERE]);
    assert_eq!(queue.effects.regrouped.len(), 1);
    store_remainder(&mut queue, Remainder::NOTHING);
    assert_eq!(queue.effects.regrouped, []);
}

#[test]
fn the_encodings_are_pinned() {
    let mut queue = on(&[HERE], FormatLevel::LATEST);
    move_to(&mut queue, &[HERE, THERE]);
    let fields = Vec::from_iter(queue.descriptor.extensions.iter().map(|(_, value)| value));
    assert_eq!(
        fields,
        [&[1, 1, 2, 1, 3, 2, 3, 4][..], &[1, 1, 0, 1, 3, 1, 0, 1]]
    );
    let past = Past {
        purge_epoch: 2,
        sent_at_ms: Some(5),
        state: MessageState::default(),
    };
    let deliver = Deliver {
        source: THERE,
        messages: Vec::new(),
        capacity: None,
        after: None,
        split: Some(Split {
            address: HERE,
            floor: 9,
        }),
        pasts: [(10, past)].into(),
    };
    let marks = HandoverQuery::Marks {
        source: THERE,
        address: HERE,
    };
    let ids = HandoverQuery::Ids(vec![("g".to_owned(), "i".to_owned())]);
    for (operation, stored) in [
        (
            Operation::Deliver(deliver),
            &[
                34, 4, 0, 0, 0, 1, 3, 9, 1, 10, 2, 1, 5, 1, 0, 0, 0, 0, 0, 0, 0,
            ][..],
        ),
        (Operation::QueryHandover(ids), &[33, 1, 1, 1, b'g', 1, b'i']),
        (
            Operation::QueryHandover(HandoverQuery::Remainders { salt: 7 }),
            &[33, 2, 7],
        ),
        (Operation::QueryHandover(marks), &[33, 3, 4, 3]),
    ] {
        let command = queue.command(operation);
        assert!(command.encode().ends_with(stored), "{:?}", command.encode());
        assert_eq!(Command::decode(&command.encode()), Ok(command));
    }
}
