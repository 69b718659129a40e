//! The partitions of a queue with flow control, and changes of options together with tags.

use hikyaku_metadata::{
    AttributeError, Attributes, ChangeOptions, ChangeOptionsError, Command, FormatLevel, KeptWidth,
    Reply, RestoreQueue, WidenSpread,
};
use hikyaku_queue::{DeduplicationScope, ExtensionTag, QueueId, QueueOptions};

use crate::fixtures::envelope;
use crate::harness::{Cluster, create, delay};
use crate::options::{at_level, option};

const QUEUE: QueueId = QueueId(1);

const OPTIONS: [(ExtensionTag, &str); 8] = [
    (QueueOptions::MAX_IN_FLIGHT, "1"),
    (QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "1"),
    (QueueOptions::RATE, "1/1"),
    (QueueOptions::RATE_PER_GROUP, "1/1"),
    (QueueOptions::DEDUPLICATION, "60"),
    (QueueOptions::DEBOUNCE, "1:2"),
    (QueueOptions::MAX_MESSAGES, "10"),
    (QueueOptions::MAX_BYTES, "1000"),
];

fn with_queue(name: &str, attributes: Attributes) -> Cluster {
    let mut cluster = at_level(FormatLevel::LATEST);
    cluster.ask(0, create(name, attributes));
    cluster
}

fn spread(width: u32) -> Attributes {
    Attributes {
        spread_width: Some(width),
        ..Attributes::default()
    }
}

fn width(cluster: &Cluster) -> usize {
    cluster.record(QUEUE).descriptor.spread.len()
}

fn widen(cluster: &mut Cluster) -> usize {
    let (queue, version) = (QUEUE, cluster.record(QUEUE).descriptor.version);
    cluster.ask(1, WidenSpread { queue, version }.into());
    width(cluster)
}

fn assert_rejected(cluster: &mut Cluster, attributes: Attributes, error: AttributeError) {
    let before = cluster.record(QUEUE).clone();
    let reply = cluster.set(1, QUEUE, attributes);
    assert_eq!(reply, Reply::AttributesSet(Err(error.into())));
    assert_eq!(*cluster.record(QUEUE), before);
}

fn change(revision: u64, attributes: Attributes) -> Command {
    let tags = [("k".to_owned(), "v".to_owned())].into();
    ChangeOptions {
        queue: QUEUE,
        revision,
        attributes,
        tags,
    }
    .into()
}

#[test]
fn each_option_keeps_a_standard_queue_on_one_partition() {
    for (tag, value) in OPTIONS {
        let cluster = &mut with_queue("jobs", Attributes::default());
        assert_eq!(widen(cluster), 2);
        cluster.set(1, QUEUE, option(tag, value));
        assert_eq!(cluster.record(QUEUE).descriptor.draining.len(), 1);
        assert_eq!(widen(cluster), 1);
        cluster.set(1, QUEUE, option(tag, ""));
        assert_eq!(widen(cluster), 2);
    }
}

#[test]
fn conflicting_options_are_rejected_in_either_order() {
    let limit = option(QueueOptions::RATE_PER_GROUP, "1/1");
    let priorities = option(QueueOptions::PRIORITIES, "true");
    for (mut other, error) in [
        (spread(2), AttributeError::FlowControlWithSpread),
        (priorities, AttributeError::GroupLimitWithPriorities),
    ] {
        assert_rejected(&mut with_queue("jobs", limit.clone()), other.clone(), error);
        assert_rejected(&mut with_queue("jobs", other.clone()), limit.clone(), error);
        other
            .tagged
            .set(QueueOptions::RATE_PER_GROUP, Some("1/1".into()));
        let reply = at_level(FormatLevel::LATEST).ask(0, create("jobs", other));
        assert_eq!(reply, Reply::QueueCreated(Err(error.into())));
    }
}

#[test]
fn debouncing_excludes_deduplication() {
    let debounce = option(QueueOptions::DEBOUNCE, "1:2");
    let window = option(QueueOptions::DEDUPLICATION, "60");
    let error = AttributeError::DebounceWithDeduplication;
    assert_rejected(
        &mut with_queue("jobs", debounce.clone()),
        window.clone(),
        error,
    );
    assert_rejected(&mut with_queue("jobs", window), debounce, error);
}

#[test]
fn a_fifo_queue_with_a_limit_of_its_own_takes_turns_or_is_created_on_one_partition() {
    let by_group = |tag| Attributes {
        deduplication_scope: Some(DeduplicationScope::MessageGroup),
        ..option(tag, "1/1")
    };
    let wide = &mut with_queue("jobs.fifo", by_group(QueueOptions::RATE_PER_GROUP));
    wide.set(1, QUEUE, option(QueueOptions::DEDUPLICATION, "60"));
    assert_eq!(wide.record(QUEUE).options().deduplication_seconds, Some(60));
    assert_eq!(width(wide), 3);
    assert!(!wide.record(QUEUE).descriptor.takes_turns());
    wide.set(1, QUEUE, option(QueueOptions::MAX_IN_FLIGHT, "1"));
    assert_eq!(
        (width(wide), wide.record(QUEUE).descriptor.takes_turns()),
        (3, true)
    );

    let older = &mut at_level(FormatLevel(15));
    older.ask(
        0,
        create("jobs.fifo", by_group(QueueOptions::RATE_PER_GROUP)),
    );
    assert_rejected(
        older,
        option(QueueOptions::MAX_IN_FLIGHT, "1"),
        AttributeError::QueueLimitOnSpreadFifo,
    );
    assert!(!older.record(QUEUE).descriptor.has_exact_limits());

    let narrow = with_queue("jobs.fifo", by_group(QueueOptions::RATE));
    let mut restored = at_level(FormatLevel::LATEST);
    let restore = RestoreQueue::new(narrow.record(QUEUE), "backup".to_owned());
    restored.ask(1, restore.into());
    assert_eq!((width(&narrow), width(&restored)), (1, 1));
    assert_eq!(
        restored.record(QUEUE).options(),
        narrow.record(QUEUE).options()
    );
}

#[test]
fn a_fifo_queue_keeps_its_width_while_it_has_a_length_limit() {
    let by_group = Attributes {
        deduplication_scope: Some(DeduplicationScope::MessageGroup),
        ..option(QueueOptions::MAX_MESSAGES, "10")
    };
    let cluster = &mut with_queue("jobs.fifo", by_group);
    let before = width(cluster);
    let kept_width = |cluster: &Cluster| cluster.record(QUEUE).kept_width();
    assert_eq!(kept_width(cluster), Some(KeptWidth::LengthLimit));
    assert_eq!(widen(cluster), before);
    cluster.set(1, QUEUE, option(QueueOptions::MAX_MESSAGES, ""));
    assert_eq!(kept_width(cluster), None);
}

#[test]
fn rolled_back_metadata_takes_the_limits_of_a_partition_despite_older_options() {
    let limit = option(QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "1");
    let priorities = option(QueueOptions::PRIORITIES, "true");
    for (older, newer) in [
        (spread(2), limit.clone()),
        (priorities.clone(), limit.clone()),
        (limit, priorities),
    ] {
        let (mut restored, mut lost) = (with_queue("jobs", older), with_queue("jobs", newer));
        lost.set(1, QUEUE, delay(1_000));
        let held = &lost.record(QUEUE).descriptor;
        let plan = restored.metadata.plan_catch_up(held);
        restored.ask_all(2, plan);
        assert!(!restored.metadata.is_behind(held));
        assert_eq!(
            restored.record(QUEUE).descriptor.extensions,
            held.extensions
        );
        assert_eq!(width(&restored), 1);
    }
}

#[test]
fn tags_and_options_change_together_or_not_at_all() {
    let mut cluster = with_queue("jobs", option(QueueOptions::RATE, "1/1"));
    let before = cluster.record(QUEUE).clone();
    let cap = option(QueueOptions::MAX_IN_FLIGHT, "5");
    for (command, error) in [
        (
            change(before.revision - 1, cap.clone()),
            ChangeOptionsError::Outdated,
        ),
        (
            change(before.revision, spread(2)),
            AttributeError::FlowControlWithSpread.into(),
        ),
    ] {
        assert_eq!(cluster.ask(1, command), Reply::OptionsChanged(Err(error)));
        assert_eq!(*cluster.record(QUEUE), before);
    }
    let reply = cluster.ask(1, change(before.revision, cap));
    assert_eq!(reply, Reply::OptionsChanged(Ok(2)));
    let record = cluster.record(QUEUE);
    assert_eq!(record.options().limits.max_in_flight, Some(5));
    assert_eq!(record.tags["k"], "v");
}

#[test]
fn flow_control_and_option_tags_need_level_13() {
    let cluster = &mut at_level(FormatLevel(12));
    cluster.create(0, "jobs");
    let error = AttributeError::RequiresLevel(FormatLevel(13));
    for (tag, value) in OPTIONS {
        let level = match tag {
            QueueOptions::MAX_MESSAGES | QueueOptions::MAX_BYTES => FormatLevel(27),
            _ => FormatLevel(13),
        };
        assert_rejected(
            cluster,
            option(tag, value),
            AttributeError::RequiresLevel(level),
        );
    }
    let command = change(cluster.record(QUEUE).revision, spread(2));
    assert_eq!(
        cluster.ask(1, command),
        Reply::OptionsChanged(Err(error.into()))
    );
}

#[test]
fn the_command_and_its_errors_keep_their_bytes() {
    let bytes = envelope(1, 2, change(3, Attributes::default())).encode();
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let expected = "01 01000000000000000000000000000000 0200000000000000 47 0100000000000000 0300000000000000 00 \
                    01000000 010000006b 0100000076";
    assert_eq!(hex, expected.replace(' ', ""));
    for (error, number) in [
        (AttributeError::GroupLimitWithPriorities, 6),
        (AttributeError::FlowControlWithSpread, 7),
        (AttributeError::QueueLimitOnSpreadFifo, 8),
        (AttributeError::DebounceWithDeduplication, 9),
    ] {
        let reply = Reply::OptionsChanged(Err(error.into()));
        assert_eq!(reply.encode(), [1, 71, 0, 2, number]);
    }
}
