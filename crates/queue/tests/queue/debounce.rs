//! Queues that deliver only the last of a series of messages with one deduplication id.

use std::collections::BTreeMap;

use hikyaku_queue::{
    ChosenMessage, Debounce, Name, Operation, QueueKind, QueueOptions, Reply, SendMessage,
};
use proptest::prelude::*;

use crate::encodings::hex;
use crate::support::{HOUR, MINUTE, QUEUE, Queue, SECOND, message};

fn debouncing(value: &str) -> Queue {
    Queue::with_limits(QueueKind::Standard, &[(QueueOptions::DEBOUNCE, value)])
}

fn with_id(id: &str, text: &str) -> SendMessage {
    SendMessage {
        deduplication_id: Some(id.to_owned()),
        ..message(text)
    }
}

/// Receives and deletes what is due.
fn consume(queue: &mut Queue, now: u64) -> Vec<String> {
    queue.run_timers(now);
    let mut texts = Vec::new();
    while let Some(delivery) = queue.receive(now, 1).pop() {
        texts.push(queue.text_of(&delivery));
        queue.delete(now, delivery.receipt).unwrap();
    }
    texts.sort();
    texts
}

#[test]
fn a_replaced_message_frees_its_body_and_one_without_an_id_does_not_wait() {
    let mut queue = debouncing("5:60");
    queue.send_messages(
        0,
        vec![
            with_id("a", "replaced"),
            with_id("a", "last"),
            message("plain"),
        ],
    );
    assert_eq!(queue.counts(0), (1, 0, 1));
    assert_eq!(consume(&mut queue, 5 * SECOND - 1), ["plain"]);
    assert_eq!(queue.partition.stored_bytes(QUEUE), 4);
    let live = queue.partition.live_runs();
    assert_eq!((live.len(), live[0].ordinal, live[0].count), (1, 1, 1));
    assert_eq!(consume(&mut queue, 5 * SECOND), ["last"]);
}

#[test]
fn delays_and_retention_start_after_the_wait() {
    let mut queue = debouncing("3600:3600");
    queue.put(0, |descriptor| {
        (descriptor.delay_ms, descriptor.retention_ms) = (2 * SECOND, MINUTE)
    });
    let own = SendMessage {
        delay_ms: Some(SECOND),
        ..with_id("b", "own delay")
    };
    queue.send_messages(0, vec![with_id("a", "queue's delay"), own]);
    assert!(consume(&mut queue, HOUR + SECOND - 1).is_empty());
    assert_eq!(consume(&mut queue, HOUR + SECOND), ["own delay"]);
    assert_eq!(consume(&mut queue, HOUR + 2 * SECOND), ["queue's delay"]);
}

#[test]
fn a_waiting_message_outlives_the_option() {
    let mut queue = debouncing("5:60");
    queue.send_messages(0, vec![with_id("a", "first")]);
    queue.set_option(0, QueueOptions::DEBOUNCE, None);
    queue.set_option(0, QueueOptions::DEBOUNCE, Some("5:60"));
    queue.send_messages(0, vec![with_id("a", "second")]);
    assert_eq!(consume(&mut queue, 5 * SECOND), ["first", "second"]);
}

#[test]
fn a_purge_or_a_removal_ends_a_series() {
    for purges in [false, true] {
        let mut queue = debouncing("5:5");
        queue.send_messages(0, vec![with_id("a", "first")]);
        if purges {
            queue.put(0, |descriptor| descriptor.purge_epoch += 1);
        } else {
            let name = Name {
                index: queue.partition.applied().index,
                ordinal: 0,
            };
            let messages = vec![ChosenMessage {
                name,
                message_group: None,
            }];
            assert_eq!(
                queue.apply(0, Operation::Remove { messages }),
                Reply::Removed(vec![true])
            );
        }
        queue.send_messages(SECOND, vec![with_id("a", "second")]);
        assert!(consume(&mut queue, 5 * SECOND).is_empty());
        assert_eq!(consume(&mut queue, 6 * SECOND), ["second"]);
    }
}

#[test]
fn the_tag_and_the_ids_in_a_checkpoint_are_pinned() {
    let mut queue = debouncing("1:2");
    assert_eq!(
        hex(&queue.descriptor.extensions.encode()),
        "01010d1003313a32"
    );
    queue.send_messages(0, vec![with_id("a", "m")]);
    let checkpoint = hex(&queue.partition.encode());
    assert!(checkpoint.ends_with("010161808010e807d00f"), "{checkpoint}");
}

#[test]
fn a_value_is_two_ordered_numbers_of_at_most_a_day() {
    for text in [
        "",
        "5",
        "5:",
        ":5",
        "0:5",
        "6:5",
        "1:86401",
        "+1:5",
        "1:2:3",
        "1: 2",
        "1:4294967297",
    ] {
        assert_eq!(Debounce::parse(text), None, "{text}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_parsed_value_reads_back(text in "[0-9+]{0,3}:[0-9:]{0,6}|.{0,8}") {
        let parsed = Debounce::parse(&text);
        prop_assert_eq!(parsed.and_then(|debounce| Debounce::parse(&debounce.to_string())), parsed);
    }

    /// Timers run only at some steps, so a send also meets messages that are overdue.
    #[test]
    fn exactly_the_last_message_of_each_series_is_delivered_when_it_ends(
        steps in prop::collection::vec((0..4_u64, "[ab]", any::<bool>(), any::<bool>()), 1..40),
    ) {
        let mut queue = debouncing("3:7");
        // The start of each id's latest series and its last text; and when each undelivered text is due. In seconds.
        let mut series = BTreeMap::<String, (u64, String)>::new();
        let mut due = BTreeMap::<String, u64>::new();
        let mut now = 0;
        for (number, (pause, id, consumes, reopens)) in steps.into_iter().enumerate() {
            now += pause;
            let text = number.to_string();
            queue.send_messages(now * SECOND, vec![with_id(&id, &text)]);
            let start = match series.remove(&id) {
                Some((start, last)) if due.get(&last) > Some(&now) => {
                    due.remove(&last);
                    start
                }
                _ => now,
            };
            due.insert(text.clone(), (now + 3).min(start + 7));
            series.insert(id, (start, text));
            if reopens {
                queue.reopen();
            }
            if consumes {
                let expected: Vec<String> = due.extract_if(.., |_, at| *at <= now).map(|(text, _)| text).collect();
                prop_assert_eq!(consume(&mut queue, now * SECOND), expected);
            }
        }
        prop_assert_eq!(consume(&mut queue, (now + 3) * SECOND), Vec::from_iter(due.into_keys()));
    }
}
