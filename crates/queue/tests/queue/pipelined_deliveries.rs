//! Batches of an outbox that name the item before them.

use hikyaku_queue::{
    Command, Deliver, Effects, Feature, FormatLevel, Name, Operation, PartitionId, Reply,
};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use crate::encodings::{command, hex};
use crate::support::{Queue, grouped};

fn batch(after: Option<u64>, numbers: &[u64]) -> Deliver {
    let item = |number: &u64| (*number, grouped("g", "m"));
    Deliver {
        source: PartitionId(4),
        messages: numbers.iter().map(item).collect(),
        capacity: None,
        after,
        split: None,
        pasts: Default::default(),
    }
}

fn delivered(inserted: u32) -> Reply {
    Reply::Delivered { inserted }
}

/// A FIFO queue, and the item number of each message in its log.
struct Inbox {
    queue: Queue,
    numbers: Vec<(Name, u64)>,
}

impl Inbox {
    fn new() -> Self {
        Self::at_level(Feature::PipelinedDeliveries.level())
    }

    fn at_level(level: FormatLevel) -> Self {
        let mut queue = Queue::fifo();
        queue.set_level_and_day(0, level, 0);
        Self {
            queue,
            numbers: Vec::new(),
        }
    }

    fn deliver(&mut self, batch: Deliver) -> Reply {
        let index = self.queue.partition.applied().index + 1;
        for (ordinal, (number, _)) in (0..).zip(&batch.messages) {
            self.numbers.push((Name { index, ordinal }, *number));
        }
        self.queue.apply(0, Operation::Deliver(batch))
    }

    /// Consumes all messages, and returns their item numbers.
    fn drain(&mut self) -> Vec<u64> {
        let mut numbers = Vec::new();
        while let Some(delivery) = self.queue.receive(0, 1).pop() {
            let found = self.numbers.iter().find(|(name, _)| *name == delivery.name);
            numbers.push(found.unwrap().1);
            self.queue.delete(0, delivery.receipt).unwrap();
        }
        numbers
    }
}

#[test]
fn a_batch_is_rejected_without_effect_until_its_predecessor_has_arrived() {
    let mut inbox = Inbox::new();
    for number in [1, 2] {
        assert_eq!(inbox.deliver(batch(Some(2), &[5, 7])), Reply::Outdated);
        assert_eq!(inbox.queue.effects, Effects::default());
        assert_eq!(inbox.queue.counts(0), (number - 1, 0, 0));
        assert_eq!(inbox.deliver(batch(None, &[number])), delivered(1));
    }
    inbox.queue.reopen();
    assert_eq!(inbox.deliver(batch(Some(2), &[5, 7])), delivered(2));
    assert_eq!(inbox.deliver(batch(Some(2), &[5, 7])), delivered(0));
    assert_eq!(inbox.deliver(batch(Some(5), &[7, 8])), delivered(1));
    assert_eq!(inbox.drain(), [1, 2, 5, 7, 8]);
}

#[test]
fn a_batch_does_not_overtake_one_that_found_the_queue_full() {
    let mut inbox = Inbox::new();
    let limited = |after, number| Deliver {
        capacity: Some(1),
        ..batch(after, &[number])
    };
    assert_eq!(inbox.deliver(limited(None, 1)), delivered(1));
    assert_eq!(inbox.deliver(limited(Some(1), 2)), Reply::AtCapacity);
    assert_eq!(inbox.drain(), [1]);
    assert_eq!(inbox.deliver(limited(Some(2), 3)), Reply::Outdated);
}

#[test]
fn a_recovery_drops_neither_a_batch_behind_a_gap_nor_the_retry_of_its_predecessor() {
    let mut inbox = Inbox::new();
    inbox.queue.partition.skip_lost_entries(Vec::new());
    assert_eq!(inbox.deliver(batch(Some(2), &[3, 4])), delivered(2));
    let retry = Deliver {
        capacity: Some(2),
        ..batch(None, &[1, 2])
    };
    assert_eq!(inbox.deliver(retry), delivered(2));
    assert_eq!(inbox.queue.counts(0), (4, 0, 0));
}

#[test]
fn an_item_of_another_source_is_no_predecessor() {
    let mut inbox = Inbox::new();
    let other = Deliver {
        source: PartitionId(5),
        ..batch(None, &[1])
    };
    assert_eq!(inbox.deliver(other), delivered(1));
    assert_eq!(inbox.deliver(batch(Some(1), &[2])), Reply::Outdated);
}

#[test]
fn only_a_batch_with_a_predecessor_needs_level_23() {
    let mut pipelined = batch(Some(1), &[2]);
    let mut inbox = Inbox::at_level(FormatLevel(22));
    assert_eq!(inbox.deliver(batch(None, &[1])), delivered(1));
    for is_replayed in [false, true] {
        pipelined.messages[0].1.options.is_replayed = is_replayed;
        let operation = Operation::Deliver(pipelined.clone());
        assert_eq!(operation.required_level(), FormatLevel(23));
        assert_eq!(inbox.deliver(pipelined.clone()), Reply::Late);
    }
    assert_eq!(inbox.drain(), [1]);
}

#[test]
fn commands_are_pinned() {
    const HEADER: &str = "0100000000000000000000000000000102a0ec96ffbc31ac0202";
    const FIELDS: &str = "0401ad02636f70790000000000000000000000000402010001000101670104636f707900";
    let mut copy = crate::options::with("copy", 1, None, None);
    copy.options.is_replayed = true;
    for (after, tag, suffix) in [
        (None, "0d", ""),
        (Some(0), "20", "00"),
        (Some(300), "20", "ac02"),
    ] {
        let command = command(Operation::Deliver(Deliver {
            messages: vec![(301, copy.clone())],
            ..batch(after, &[])
        }));
        let bytes = command.encode();
        assert_eq!(hex(&bytes), format!("{HEADER}{tag}{FIELDS}{suffix}"));
        assert_eq!(Command::decode(&bytes), Ok(command));
        assert!(Command::decode(&bytes[..bytes.len() - 1]).is_err());
    }
}

#[derive(Debug, Clone)]
enum Step {
    /// The relay sends this many items behind its previous batch.
    Send(usize),
    /// Any batch that was ever sent arrives. The relay gets the reply if the flag is set.
    Arrive(Index, bool),
    /// The relay starts again behind the acknowledged items.
    Retry,
    /// A new leader starts at the front of the outbox.
    Failover,
    Reopen,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (1..5usize).prop_map(Step::Send),
        14 => any::<(Index, bool)>().prop_map(|(index, is_heard)| Step::Arrive(index, is_heard)),
        2 => Just(Step::Retry),
        1 => Just(Step::Failover),
        1 => Just(Step::Reopen),
    ]
}

fn play(steps: Vec<Step>) {
    // The gaps are the items of other outboxes.
    let items: Vec<u64> = (1..90).filter(|number| number % 3 != 0).collect();
    let behind = |last: u64| &items[items.partition_point(|number| *number <= last)..];
    let mut inbox = Inbox::new();
    let mut sent: Vec<Deliver> = Vec::new();
    let mut acknowledged = 0;
    let mut after: Option<u64> = None;
    for step in steps {
        match step {
            Step::Send(count) => {
                if let Some(numbers) = behind(after.unwrap_or(acknowledged)).chunks(count).next() {
                    sent.push(batch(after, numbers));
                    after = numbers.last().copied();
                }
            }
            Step::Arrive(..) if sent.is_empty() => {}
            Step::Arrive(index, is_heard) => {
                let arrived = index.get(&sent);
                let reply = inbox.deliver(arrived.clone());
                if is_heard && matches!(reply, Reply::Delivered { .. }) {
                    acknowledged = u64::max(acknowledged, arrived.messages.last().unwrap().0);
                }
            }
            Step::Retry => after = None,
            Step::Failover => {
                acknowledged = 0;
                after = None;
            }
            Step::Reopen => inbox.queue.reopen(),
        }
    }
    after = None;
    for numbers in behind(acknowledged).chunks(7) {
        inbox.deliver(batch(after, numbers));
        after = numbers.last().copied();
    }
    assert_eq!(inbox.drain(), items);
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 128, ..ProptestConfig::default() })]

    #[test]
    fn lost_repeated_and_reordered_batches_give_each_item_once_and_in_order(steps in vec(step(), 0..120)) {
        play(steps);
    }
}
