//! Lists of blocked message groups and of messages in flight.

use std::collections::BTreeSet;

use hikyaku_queue::{Look, PeekFilter, PeekPage, WaitsFor};

use crate::support::{MINUTE, QUEUE, Queue, grouped};

fn pages(queue: &Queue, filter: PeekFilter, now: u64) -> Vec<PeekPage> {
    let page = |after| {
        let look = Look {
            after,
            max: 100,
            filter,
            message_group: None,
        };
        queue.partition.peek(QUEUE, &look, now)
    };
    std::iter::successors(Some(page(None)), |last| Some(page(Some(last.next?)))).collect()
}

/// Id, paused, messages in flight and messages waiting of each blocked group.
fn blocked(queue: &Queue, now: u64) -> Vec<(String, bool, u64, u64)> {
    let pages = pages(queue, PeekFilter::BlockedGroups, now).into_iter();
    let groups = pages.flat_map(|it| it.messages).map(|it| it.group.unwrap());
    groups
        .map(|it| (it.id, it.paused, it.in_flight, it.waiting))
        .collect()
}

#[test]
fn a_group_is_blocked_while_its_oldest_message_is_in_flight() {
    let mut queue = Queue::fifo();
    for (group, text) in [("a", "a1"), ("a", "a2"), ("a", "a3"), ("b", "b1")] {
        queue.send_to(0, group, text);
    }
    assert_eq!(blocked(&queue, 1), []);
    let held = queue.receive(1, 2);
    assert_eq!(blocked(&queue, 2), [("a".to_owned(), false, 2, 1)]);
    let head = &pages(&queue, PeekFilter::BlockedGroups, 2)[0].messages[0];
    assert_eq!((head.place.name, head.receive_number), (held[0].name, 1));
    assert_eq!(head.waits_for, WaitsFor::Deletion);
    assert_eq!(head.visible_at, Some(held[0].deadline));
    assert_eq!(blocked(&queue, MINUTE), [], "the timeout needs no entry");
}

#[test]
fn paused_groups_and_all_groups_of_a_paused_queue_are_blocked() {
    let mut queue = Queue::fifo();
    queue.send_to(0, "a", "a1");
    queue.send_to(0, "b", "b1");
    queue.put(1, |it| {
        it.paused.message_groups = BTreeSet::from(["b".to_owned()])
    });
    let paused = |id: &str| (id.to_owned(), true, 0, 1);
    assert_eq!(blocked(&queue, 2), [paused("b")]);
    queue.put(2, |it| it.paused.queue = true);
    assert_eq!(blocked(&queue, 3), [paused("a"), paused("b")]);
}

#[test]
fn a_blocked_group_behind_100_000_ready_ones_is_found_in_bounded_steps() {
    let mut queue = Queue::fifo();
    for entry in 0..50 {
        let ids = (0..2_000).map(|nth| format!("{entry}-{nth}"));
        queue.send_messages(0, ids.map(|id| grouped(&id, &id)).collect());
    }
    queue.send_to(0, "last", "last");
    queue.put(1, |it| {
        it.paused.message_groups = BTreeSet::from(["last".to_owned()])
    });
    queue.receive(2, 1);
    assert_eq!(pages(&queue, PeekFilter::BlockedGroups, 3).len(), 25);
    let expected = [
        ("0-0".to_owned(), false, 1, 0),
        ("last".to_owned(), true, 0, 1),
    ];
    assert_eq!(blocked(&queue, 3), expected);
}

#[test]
fn messages_in_flight_are_found_without_visiting_the_backlog() {
    let mut queue = Queue::fifo();
    for entry in 0..5 {
        let ids = (0..2_000).map(|nth| format!("{entry}-{nth}"));
        queue.send_messages(0, ids.map(|id| grouped("long", &id)).collect());
    }
    queue.send_to(0, "short", "short");
    let held = [queue.receive(1, 1)[0].name, queue.receive(1, 1)[0].name];
    let [page] = &pages(&queue, PeekFilter::InFlight, 2)[..] else {
        panic!("more than one page");
    };
    assert!(page.messages.iter().map(|it| it.place.name).eq(held));
}
