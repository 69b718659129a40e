//! Publishes, and delivery from one partition to another.

use hikyaku_queue::{
    Command, Deliver, DeliveryCounts, Destination, Failure, Feature, Item, LiveRun, Operation,
    Partition, PartitionId, Publish, QueueId, QueueKind, QueueState, Redirect, Reply, Report,
    RequestId, Route, SendMessage, Subscriber, SubscriptionId, SubscriptionStatus, Target,
    encode_head, encode_head_with_level,
};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::encodings::hex;
use crate::support::{FIFO, HOUR, QUEUE, Queue, descriptor, grouped, message};

pub const TOPIC: QueueId = QueueId(20);
const DEAD_LETTERS: QueueId = QueueId(21);
pub const SUBSCRIPTION: SubscriptionId = SubscriptionId([5; 16]);
const SOURCE: PartitionId = PartitionId(3);

/// A partition at the level of topics, with one queue or topic.
pub fn hosting(id: QueueId, kind: QueueKind) -> Queue {
    let mut host = Queue::new(descriptor(id, kind));
    let raise = encode_head_with_level(0, 0, Feature::Topics.level(), &[]);
    host.partition.apply_entry(2, &raise).unwrap();
    host.resume(2);
    host
}

fn target(queue: QueueId) -> Target {
    Target {
        destination: to(queue),
        format: 1,
        is_buffer: false,
    }
}

fn to(queue: QueueId) -> Destination {
    let partition = PartitionId(3);
    Destination { queue, partition }
}

/// A publish for one subscription of [`QUEUE`], whose backlog holds two messages.
pub fn publish(messages: Vec<SendMessage>, dead_letter: Option<QueueId>) -> Publish {
    let route = Route {
        overflow: Default::default(),
        messages: u32::MAX,
        target: Ok(target(QUEUE)),
        dead_letter: dead_letter.map(target),
    };
    Publish {
        messages,
        subscribers: vec![Subscriber {
            id: SUBSCRIPTION,
            filtered: 0,
            routes: vec![route],
        }],
        backlog_max: 2,
        is_current: false,
    }
}

fn publish_text(source: &mut Queue, now: u64, text: &str, dead_letter: Option<QueueId>) -> Reply {
    source.apply(
        now,
        Operation::Publish(publish(vec![message(text)], dead_letter)),
    )
}

fn waiting(source: &Queue, queue: QueueId) -> Vec<Item> {
    source
        .partition
        .outboxes()
        .items_after(to(queue), 0)
        .copied()
        .collect()
}

/// Each message is in one group, and has the size of its item.
fn deliver(items: &[Item]) -> Operation {
    let of = |item: &Item| SendMessage {
        size_bytes: item.size_bytes,
        ..grouped("g", "same")
    };
    Operation::Deliver(Deliver {
        source: SOURCE,
        messages: items.iter().map(|it| (it.number, of(it))).collect(),
        capacity: None,
        after: None,
        split: None,
        pasts: Default::default(),
    })
}

fn trim(source: &mut Queue, queue: QueueId, through: u64) {
    let taken = vec![(to(queue), through)];
    assert_eq!(source.apply(0, Operation::Trim { taken }), Reply::Recorded);
}

pub fn status(source: &Queue) -> SubscriptionStatus {
    source
        .partition
        .outboxes()
        .statistics_page(TOPIC, None)
        .subscriptions
        .remove(0)
}

#[test]
fn a_body_is_stored_once_and_kept_until_every_subscriber_has_it() {
    let mut source = hosting(TOPIC, QueueKind::Standard);
    let mut both = publish(vec![message("a"), message("bb")], None);
    both.subscribers.push(Subscriber {
        id: SubscriptionId([6; 16]),
        filtered: 0b01,
        routes: vec![Route {
            overflow: Default::default(),
            messages: 0b10,
            target: Ok(target(DEAD_LETTERS)),
            dead_letter: None,
        }],
    });
    source.apply(0, Operation::Publish(both));
    let run = |ordinal, count| LiveRun {
        first_index: 3,
        ordinal,
        entries: 1,
        count,
    };
    assert_eq!(source.partition.live_runs(), [run(0, 2)]);
    let flows = source.partition.waiting_bytes();
    let bytes: Vec<_> = flows.map(|(flow, bytes)| (flow.source, bytes)).collect();
    assert_eq!(bytes, [(TOPIC, 3), (TOPIC, 2)]);
    trim(&mut source, QUEUE, u64::MAX);
    assert_eq!(source.partition.live_runs(), [run(1, 1)]);
    trim(&mut source, DEAD_LETTERS, u64::MAX);
    assert_eq!(source.partition.live_runs(), []);
    let page = source.partition.outboxes().statistics_page(TOPIC, None);
    let counts: Vec<_> = page
        .subscriptions
        .iter()
        .map(|it| (it.counts.delivered, it.counts.filtered))
        .collect();
    assert_eq!((page.published, counts), (2, vec![(2, 0), (1, 1)]));
}

#[test]
fn a_retry_and_a_duplicate_on_a_fifo_topic_add_no_item() {
    let mut source = hosting(TOPIC, FIFO);
    let twice = vec![grouped("g", "a"), grouped("g", "a")];
    let command = source.command(Operation::Publish(publish(twice, None)));
    let reply = source.apply_command(0, command.clone());
    assert_eq!(source.apply_command(1, command), reply);
    let Reply::Sent(sent) = reply else {
        panic!("{reply:?}")
    };
    let [item] = waiting(&source, QUEUE)[..] else {
        panic!("one item")
    };
    let sequence = Some(source.partition.sequence_of(&item).into());
    let results: Vec<_> = sent
        .iter()
        .flatten()
        .map(|it| (it.sequence, it.duplicate))
        .collect();
    assert_eq!(results, [(sequence, false), (sequence, true)]);
}

#[test]
fn a_publish_that_was_matched_before_a_change_is_rejected_unless_it_passed_a_barrier() {
    let mut source = hosting(TOPIC, QueueKind::Standard);
    let stale = source.command(Operation::Publish(publish(vec![message("a")], None)));
    let current = source.command(Operation::Publish(Publish {
        is_current: true,
        ..publish(vec![message("b")], None)
    }));
    source.put(0, |_| ());
    assert_eq!(source.apply_command(0, stale), Reply::Outdated);
    assert!(matches!(source.apply_command(0, current), Reply::Sent(_)));
    assert_eq!(waiting(&source, QUEUE).len(), 1);
}

#[test]
fn a_full_backlog_overflows_to_the_dead_letter_queue_and_then_throttles() {
    let mut source = hosting(TOPIC, QueueKind::Standard);
    for text in ["a", "b"] {
        publish_text(&mut source, 0, text, None);
    }
    assert_eq!(
        publish_text(&mut source, 0, "c", None),
        Reply::BacklogFull(SUBSCRIPTION)
    );
    for text in ["d", "e"] {
        assert!(matches!(
            publish_text(&mut source, 9, text, Some(DEAD_LETTERS)),
            Reply::Sent(_)
        ));
    }
    assert_eq!(
        publish_text(&mut source, 9, "f", Some(DEAD_LETTERS)),
        Reply::BacklogFull(SUBSCRIPTION)
    );
    assert_eq!(
        (
            waiting(&source, QUEUE).len(),
            waiting(&source, DEAD_LETTERS).len()
        ),
        (2, 2)
    );
    assert_eq!(
        status(&source).last_failure,
        Some((9, Failure::BacklogFull))
    );

    // A publish that the full subscription does not match is not held up.
    let mut filtered = publish(vec![message("g")], None);
    (
        filtered.subscribers[0].filtered,
        filtered.subscribers[0].routes,
    ) = (1, Vec::new());
    assert!(matches!(
        source.apply(9, Operation::Publish(filtered)),
        Reply::Sent(_)
    ));
}

#[test]
fn items_for_a_deleted_queue_become_dead_letters_or_are_counted() {
    let mut source = hosting(TOPIC, QueueKind::Standard);
    for text in ["a", "b"] {
        publish_text(&mut source, 0, text, Some(DEAD_LETTERS));
    }
    let abandon = |queue, taken| Operation::Abandon {
        destination: to(queue),
        taken,
    };
    let first = waiting(&source, QUEUE)[0].number;
    assert_eq!(
        source.apply(0, abandon(QUEUE, first)),
        Reply::Abandoned {
            failed: 1,
            dropped: 0
        }
    );
    assert_eq!(
        source.apply(0, abandon(DEAD_LETTERS, 0)),
        Reply::Abandoned {
            failed: 0,
            dropped: 1
        }
    );
    let counts = DeliveryCounts {
        delivered: 1,
        failed: 1,
        ..DeliveryCounts::default()
    };
    assert_eq!(
        (status(&source).counts, status(&source).waiting),
        (counts, 0)
    );
}

/// A FIFO topic with one message for [`QUEUE`], and one that was published after its deletion.
fn with_deleted_queue(feature: Feature) -> Queue {
    let mut source = hosting(TOPIC, FIFO);
    source.set_level_and_day(0, feature.level(), 0);
    for (id, target) in [("a", Ok(target(QUEUE))), ("b", Err(Failure::NoQueue))] {
        let mut publish = publish(vec![grouped("g", id)], Some(DEAD_LETTERS));
        publish.subscribers[0].routes[0].target = target;
        source.apply(0, Operation::Publish(publish));
    }
    source.reopen();
    source
}

#[test]
fn later_messages_wait_behind_the_backlog_of_a_deleted_queue_from_level_11_on() {
    let holding = Destination::holding(TOPIC, SOURCE).queue;
    for (feature, expected) in [
        (Feature::Restore, [1, 0, 1]),
        (Feature::OrderedDeadLetters, [1, 1, 0]),
    ] {
        let source = with_deleted_queue(feature);
        let counts = [QUEUE, holding, DEAD_LETTERS].map(|queue| waiting(&source, queue).len());
        assert_eq!(counts, expected);
    }
}

#[test]
fn a_redirect_moves_each_item_once_to_the_partition_of_its_group() {
    let mut source = with_deleted_queue(Feature::OrderedDeadLetters);
    let first = waiting(&source, QUEUE)[0];
    let of_group = Destination {
        queue: DEAD_LETTERS,
        partition: PartitionId(9),
    };
    let redirect = Operation::Redirect(Redirect {
        destination: to(QUEUE),
        taken: 0,
        through: first.number,
        dead_letters: [(first.number, of_group)].into(),
    });
    let encoded = source.command(redirect.clone()).encode();
    assert!(
        encoded.ends_with(&[24, 7, 3, 0, 1, 1, 1, 21, 9]),
        "{encoded:?}"
    );
    assert_eq!(
        with_deleted_queue(Feature::Restore).apply(0, redirect.clone()),
        Reply::Late
    );
    for failed in [1, 0] {
        assert_eq!(
            source.apply(0, redirect.clone()),
            Reply::Abandoned { failed, dropped: 0 }
        );
    }
    let moved = source.partition.outboxes().items_after(of_group, 0);
    assert!(moved.map(Item::body).eq([first.body()]));
}

#[test]
fn the_items_of_a_deleted_topic_are_still_delivered_and_then_nothing_is_left() {
    let mut source = hosting(TOPIC, QueueKind::Standard);
    publish_text(&mut source, 0, "a", None);
    source.put(0, |it| it.state = QueueState::Deleted);
    source.reopen();
    assert_eq!(waiting(&source, QUEUE).len(), 1);
    trim(&mut source, QUEUE, u64::MAX);
    assert_eq!(
        source
            .partition
            .outboxes()
            .statistics_page(TOPIC, None)
            .subscriptions,
        []
    );
}

#[test]
fn the_high_water_mark_outlives_a_purge_and_an_idle_slice() {
    let (mut source, mut queue) = (hosting(TOPIC, QueueKind::Standard), hosting(QUEUE, FIFO));
    publish_text(&mut source, 0, "a", None);
    let delivery = deliver(&waiting(&source, QUEUE));
    assert_eq!(
        queue.apply(0, delivery.clone()),
        Reply::Delivered { inserted: 1 }
    );
    queue.put(0, |it| it.purge_epoch += 1);
    queue.apply(HOUR, Operation::Housekeep);
    assert_eq!(queue.partition.queues().count(), 0);
    queue.reopen();
    queue.put(HOUR, |_| ());
    assert_eq!(
        queue.apply(HOUR, delivery),
        Reply::Delivered { inserted: 0 }
    );
}

#[test]
fn a_source_that_was_rolled_back_issues_numbers_above_the_mark() {
    for is_clock_behind in [false, true] {
        let (mut source, mut queue) = (hosting(TOPIC, QueueKind::Standard), hosting(QUEUE, FIFO));
        publish_text(&mut source, 5, "kept", None);
        let image = source.partition.encode();
        publish_text(&mut source, 6, "lost", None);
        queue.apply(6, deliver(&waiting(&source, QUEUE)));
        source.partition = Partition::decode(&image).unwrap();
        if is_clock_behind {
            source.partition.begin_incarnation();
        }
        publish_text(
            &mut source,
            if is_clock_behind { 5 } else { 7 },
            "new",
            None,
        );
        assert_eq!(
            queue.apply(7, deliver(&waiting(&source, QUEUE))),
            Reply::Delivered { inserted: 1 }
        );
    }
}

#[test]
fn a_partition_that_the_queue_has_left_takes_items_only_as_a_guest() {
    let (mut source, mut queue) = (
        hosting(TOPIC, QueueKind::Standard),
        hosting(QUEUE, QueueKind::Standard),
    );
    publish_text(&mut source, 0, "a", None);
    let delivery = deliver(&waiting(&source, QUEUE));
    queue.put(0, |it| {
        it.draining = std::mem::replace(&mut it.spread, vec![PartitionId(4)])
    });
    assert_eq!(queue.apply(0, delivery.clone()), Reply::TakesNoSends);
    queue.put(0, |it| it.accept_transfers(PartitionId(3)));
    assert_eq!(queue.apply(0, delivery), Reply::Delivered { inserted: 1 });
}

#[test]
fn the_age_of_a_buffer_includes_a_message_between_retries() {
    let mut buffer = hosting(QUEUE, QueueKind::Standard);
    buffer.send(0, &["a"]);
    for attempt in 0..5 {
        assert_eq!(buffer.receive(attempt * HOUR, 1).len(), 1);
    }
    assert_eq!(buffer.partition.buffered(QUEUE), Some((1, 0)));
}

#[test]
fn a_partition_below_the_level_of_topics_stores_nothing() {
    let mut source = Queue::new(descriptor(TOPIC, QueueKind::Standard));
    assert_eq!(publish_text(&mut source, 0, "a", None), Reply::Late);
    assert!(source.partition.outboxes().is_empty());
}

#[test]
fn the_formats_of_level_8_are_pinned() {
    let mut source = hosting(TOPIC, QueueKind::Standard);
    let published = publish(vec![message("a")], Some(DEAD_LETTERS));
    source.apply(1, Operation::Publish(published.clone()));
    let report = Report {
        failed: 2,
        error: Some("503".to_owned()),
        ..Report::new(SUBSCRIPTION)
    };
    source.apply(2, Operation::Report(report.clone()));
    let operations = [
        Operation::Publish(published),
        deliver(&waiting(&source, QUEUE)),
        Operation::Trim {
            taken: vec![(to(QUEUE), 9)],
        },
        Operation::Abandon {
            destination: to(QUEUE),
            taken: 9,
        },
        Operation::Report(report),
    ];
    let commands = operations.map(|operation| Command {
        request_id: RequestId(1),
        not_after: 2,
        queue: TOPIC,
        descriptor_version: 1,
        operation,
    });
    let actual = [encode_head(3, &commands), source.partition.encode()].map(|it| hex(&it));
    assert_eq!(actual.join("\n"), include_str!("topics.hex").trim_end());
}

/// What happens next between a source and a destination.
#[derive(Clone, Debug)]
enum Step {
    Publish,
    /// A leader reads so many items after those that it knows to be taken, and sends them.
    Send(usize),
    /// One of the batches that were ever sent arrives, and its response may be lost.
    Arrive(prop::sample::Index, bool),
    Trim,
    /// A new leader starts from a checkpoint, and from the front of the outbox.
    Failover,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => Just(Step::Publish),
        2 => (1..4_usize).prop_map(Step::Send),
        3 => any::<(prop::sample::Index, bool)>().prop_map(|(batch, is_heard)| Step::Arrive(batch, is_heard)),
        1 => Just(Step::Trim),
        1 => Just(Step::Failover),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 128, ..ProptestConfig::default() })]

    #[test]
    fn each_item_is_inserted_once_and_in_order_whatever_is_lost_or_repeated(steps in vec(step(), 0..80)) {
        let (mut source, mut queue) = (hosting(TOPIC, QueueKind::Standard), hosting(QUEUE, FIFO));
        let (mut published, mut inserted, mut sent, mut taken) = (Vec::new(), Vec::new(), Vec::<Vec<Item>>::new(), 0);
        let mut arrive = |queue: &mut Queue, batch: &[Item]| {
            let Reply::Delivered { inserted: count } = queue.apply(0, deliver(batch)) else { panic!("not delivered") };
            inserted.extend(batch[batch.len() - count as usize..].iter().map(Item::body));
        };
        for step in steps {
            match step {
                Step::Publish => {
                    let unbounded = Publish { backlog_max: u32::MAX, ..publish(vec![message("m")], None) };
                    source.apply(0, Operation::Publish(unbounded));
                    published.extend(waiting(&source, QUEUE).last().map(Item::body));
                }
                Step::Send(count) => {
                    sent.push(source.partition.outboxes().items_after(to(QUEUE), taken).take(count).copied().collect());
                }
                Step::Arrive(batch, is_heard) if !sent.is_empty() => {
                    let batch = batch.get(&sent);
                    arrive(&mut queue, batch);
                    taken = batch.last().filter(|_| is_heard).map_or(taken, |it| it.number);
                }
                Step::Arrive(..) => {}
                Step::Trim => trim(&mut source, QUEUE, taken),
                Step::Failover => {
                    source.reopen();
                    queue.reopen();
                    taken = 0;
                }
            }
        }
        arrive(&mut queue, &waiting(&source, QUEUE));
        prop_assert_eq!(queue.counts(0).0, published.len() as u64);
        prop_assert_eq!(inserted, published);
    }
}

#[test]
fn discarded_items_leave_the_middle_of_an_outbox_once_and_only_at_their_level() {
    let mut source = hosting(TOPIC, QueueKind::Standard);
    let messages = ["a", "bb", "ccc", "dddd"].map(message).to_vec();
    source.apply(0, Operation::Publish(publish(messages, None)));
    let before = waiting(&source, QUEUE);
    let discard = Operation::Discard {
        destination: to(QUEUE),
        items: vec![before[1].number, before[2].number],
    };
    assert_eq!(source.apply(0, discard.clone()), Reply::Late);
    let raise = encode_head_with_level(0, 0, Feature::DiscardBacklog.level(), &[]);
    source.partition.apply_entry(10, &raise).unwrap();
    source.resume(10);

    for _ in 0..2 {
        assert_eq!(source.apply(0, discard.clone()), Reply::Recorded);
        assert_eq!(waiting(&source, QUEUE), [before[0], before[3]]);
        let flows = source.partition.waiting_bytes();
        let bytes: Vec<_> = flows
            .map(|(flow, bytes)| (flow.destination.queue, bytes))
            .collect();
        assert_eq!(bytes, [(QUEUE, 5), (QueueId(u64::MAX), 5)]);
        source.reopen();
    }
    let command = Command {
        request_id: RequestId(1),
        not_after: 0,
        queue: QueueId(0),
        descriptor_version: 0,
        operation: Operation::Discard {
            destination: to(TOPIC),
            items: vec![5, 6],
        },
    };
    assert!(command.encode().ends_with(&[23, 20, 3, 2, 5, 6]));
    assert_eq!(Command::decode(&command.encode()).unwrap(), command);
}
