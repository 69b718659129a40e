//! Publishes to a topic with a FIFO and a standard queue.

use std::collections::BTreeSet;

use super::breaks;
use crate::history::{Action, Delivery, Mark, Outcome, SendEntry};
use crate::history_checker::scenario::Scenario;
use crate::history_checker::{Rule, check, outstanding};

const FIFO: &str = "scenario.fifo";
const STANDARD: &str = "scenario";

fn two_queues() -> Scenario {
    let mut s = Scenario::fifo();
    s.queue = STANDARD.into();
    s.create_queue(&[]);
    s
}

/// Publishes a message that matches these queues, and returns its entry.
fn publish(s: &mut Scenario, label: &str, is_acknowledged: bool, queues: &[&str]) -> SendEntry {
    s.queue = "topic.fifo".into();
    let mut entry = s.message(label);
    if !is_acknowledged {
        entry.outcome = Outcome::Info;
    }
    repeat(s, &entry, queues);
    entry
}

fn repeat(s: &mut Scenario, entry: &SendEntry, queues: &[&str]) {
    s.queue = "topic.fifo".into();
    let places = |queue| Vec::from_iter(queues.contains(&queue).then_some(0));
    s.call(Action::Publish {
        entries: vec![entry.clone()],
        matched: [FIFO, STANDARD].map(|it| (it.into(), places(it))).into(),
    });
}

/// Receives messages for the first time, in the order of their sequence numbers.
fn receive(s: &mut Scenario, queue: &str, labels: &[&str]) {
    s.queue = queue.into();
    let deliveries = labels.iter().zip(1..).map(|(label, sequence)| Delivery {
        message_id: format!("{label} {sequence} in {queue}"),
        receive_count: 1,
        sequence: (queue == FIFO).then_some(sequence),
        ..s.delivery(label)
    });
    let deliveries = deliveries.collect();
    s.receive_these(deliveries);
}

/// The queue is empty after these messages.
fn drain(s: &mut Scenario, queue: &str, labels: &[&str]) {
    let began_us = s.now;
    receive(s, queue, labels);
    s.drain(&[]);
    if let Some(Mark::Drained { from_us, .. }) = s.history.marks.last_mut() {
        *from_us = began_us;
    }
}

#[test]
fn an_acknowledged_publish_reaches_every_queue() {
    breaks(Rule::AcknowledgedSend, two_queues, |s, wrong| {
        publish(s, "a", true, &[FIFO, STANDARD]);
        drain(s, FIFO, &["a"]);
        drain(s, STANDARD, if wrong { &[] } else { &["a"] });
    });
}

#[test]
fn a_publish_with_an_unknown_outcome_reaches_all_queues_or_none() {
    breaks(Rule::AcknowledgedSend, two_queues, |s, wrong| {
        publish(s, "a", false, &[FIFO, STANDARD]);
        publish(s, "b", false, &[FIFO, STANDARD]);
        drain(s, STANDARD, &["b"]);
        drain(s, FIFO, if wrong { &[] } else { &["b"] });
    });
}

#[test]
fn a_publish_reaches_no_queue_that_it_did_not_match() {
    breaks(Rule::Phantom, two_queues, |s, wrong| {
        publish(s, "a", true, &[FIFO]);
        drain(s, FIFO, &["a"]);
        drain(s, STANDARD, if wrong { &["a"] } else { &[] });
    });
}

#[test]
fn a_queue_has_a_group_in_the_order_of_its_publishes() {
    breaks(Rule::Sequence, two_queues, |s, wrong| {
        publish(s, "a", true, &[FIFO]);
        publish(s, "b", true, &[FIFO]);
        drain(s, FIFO, if wrong { &["b", "a"] } else { &["a", "b"] });
    });
}

#[test]
fn a_deduplicated_publish_makes_no_second_message() {
    breaks(Rule::Deduplication, two_queues, |s, wrong| {
        let entry = publish(s, "a", true, &[STANDARD]);
        repeat(s, &entry, &[STANDARD]);
        drain(s, STANDARD, if wrong { &["a", "a"] } else { &["a"] });
    });
}

#[test]
fn a_message_id_that_is_in_a_queue_twice_is_a_duplicate() {
    let mut s = Scenario::standard();
    publish(&mut s, "a", true, &[STANDARD]);
    receive(&mut s, STANDARD, &["a"]);
    s.pass(60);
    receive(&mut s, STANDARD, &["a"]);
    let broken = BTreeSet::from([Rule::Deduplication, Rule::ReceiveCount]);
    assert_eq!(check(&s.history).broken(), broken);
}

#[test]
fn a_lost_message_is_outstanding_and_its_evidence_is_the_publish() {
    let mut s = two_queues();
    let entry = publish(&mut s, "a", true, &[FIFO, STANDARD]);
    publish(&mut s, "b", false, &[FIFO, STANDARD]);
    drain(&mut s, FIFO, &["a"]);
    drain(&mut s, STANDARD, &[]);
    assert!(outstanding(&s.history, &s.tenant, FIFO).is_empty());
    assert_eq!(
        outstanding(&s.history, &s.tenant, STANDARD),
        [entry.content].into()
    );
    assert_eq!(check(&s.history).violations[0].evidence, [2]);
}
