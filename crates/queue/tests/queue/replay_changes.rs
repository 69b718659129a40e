//! A subscription whose running replay is removed or replaced, in one partition.

use hikyaku_queue::{Feature, FormatLevel, Name, Operation, Purpose, ReplayOrder};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::options::HISTORY;
use crate::replays::{Source, open_ended};
use crate::support::{FIFO, MINUTE, SECOND};

const LEVEL: FormatLevel = Feature::WithheldPublishes.level();

/// The messages that are published before the first replay.
const ARCHIVED: usize = 4;

/// A topic whose subscription has just begun to replay the whole archive.
fn replaying(level: FormatLevel) -> Source {
    let mut source = Source::new(FIFO);
    source.host.set_level_and_day(0, level, 0);
    for _ in 0..ARCHIVED {
        source.publish(1);
        source.now += MINUTE;
    }
    source.relay();
    source.taken.clear();
    source.set_orders(vec![open_ended(0)]);
    source
}

fn later_order(started_ms: u64, from_ms: u64, until_ms: Option<u64>) -> ReplayOrder {
    ReplayOrder {
        started_ms,
        until_ms,
        ..open_ended(from_ms)
    }
}

#[test]
fn withheld_messages_follow_the_period_of_the_next_order() {
    let second_ms = 2 * MINUTE;
    for (orders, expected) in [
        (vec![], vec![0, 4, 5, 6]),
        (vec![later_order(2, 4 * MINUTE, None)], vec![0, 3, 4, 5, 6]),
        (vec![later_order(2, 60 * MINUTE, None)], vec![0, 4, 5, 6]),
        (
            vec![later_order(2, second_ms, Some(second_ms))],
            vec![0, 1, 4, 5],
        ),
        (vec![later_order(2, 0, Some(0))], vec![0, 4, 5]),
    ] {
        let mut source = replaying(LEVEL);
        source.step(1);
        source.publish(2);
        source.now += MINUTE;
        source.set_orders(orders.clone());
        source.host.reopen();
        source.publish(1);

        let names = source.names();
        let expected: Vec<Name> = expected.into_iter().map(|number| names[number]).collect();
        assert_eq!(source.finish(), expected, "{orders:?}");
    }
}

#[test]
fn below_the_level_a_removed_replay_ends_at_once() {
    let mut source = replaying(FormatLevel(LEVEL.0 - 1));
    source.publish(1);
    source.set_orders(Vec::new());
    assert_eq!(source.finish(), []);
}

#[test]
fn a_removed_replay_ends_with_the_archive() {
    let mut source = replaying(LEVEL);
    source.publish(1);
    source.set_orders(Vec::new());
    assert!(source.host.partition.is_replaying());
    source.host.set_option(source.now, HISTORY.0, None);
    assert!(!source.host.partition.is_replaying());
}

#[derive(Debug, Clone)]
enum Event {
    Publish,
    Wait(u64),
    /// A leader reads a page.
    Read(usize),
    /// A step is applied, perhaps again or after its leader or its order was replaced.
    Apply(Index),
    Reopen,
    Remove,
    /// A new order from the time of one message, perhaps up to that of another.
    Replace(Index, Option<Index>),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        6 => Just(Event::Publish),
        3 => select(vec![1, 9 * SECOND]).prop_map(Event::Wait),
        4 => select(vec![1, 3, 100]).prop_map(Event::Read),
        5 => any::<Index>().prop_map(Event::Apply),
        1 => Just(Event::Reopen),
        1 => Just(Event::Remove),
        2 => any::<(Index, Option<Index>)>().prop_map(|(from, until)| Event::Replace(from, until)),
    ]
}

proptest! {
    #[test]
    fn each_publish_arrives_unmarked_once_and_in_order_unless_an_ending_point_excludes_it(
        events in vec(event(), 0..60),
    ) {
        let mut source = replaying(LEVEL);
        let mut steps = Vec::new();
        let mut owed = Vec::new();
        let mut has_ending_point = false;
        for (started_ms, event) in (2..).zip(events) {
            match event {
                Event::Publish => {
                    source.publish(1);
                    owed.extend(source.names().pop().filter(|_| !has_ending_point));
                }
                Event::Wait(ms) => source.now += ms,
                Event::Read(max) => steps.extend(source.read(max)),
                Event::Apply(_) if steps.is_empty() => {}
                Event::Apply(pick) => {
                    let recent = &steps[steps.len().saturating_sub(2)..];
                    source.apply(Operation::Replay(pick.get(recent).clone()));
                }
                Event::Reopen => source.host.reopen(),
                Event::Remove => {
                    source.set_orders(Vec::new());
                    has_ending_point = false;
                }
                Event::Replace(from, until) => {
                    let from_ms = from.get(&source.sent).1;
                    let until_ms = until.map(|until| from_ms.max(until.get(&source.sent).1));
                    source.set_orders(vec![later_order(started_ms, from_ms, until_ms)]);
                    has_ending_point = until_ms.is_some();
                }
            }
        }
        source.finish();

        let unmarked = source.taken.iter().filter(|(_, purpose)| *purpose == Purpose::Queue);
        let mut unmarked: Vec<Name> = unmarked.map(|(name, _)| *name).collect();
        prop_assert!(unmarked.is_sorted_by(|one, next| one < next), "{unmarked:?}");
        unmarked.retain(|name| owed.contains(name));
        prop_assert_eq!(unmarked, owed);
    }
}
