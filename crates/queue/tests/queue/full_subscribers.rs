//! What a route says about a subscriber that is full.

use hikyaku_queue::{Feature, Operation, Overflow, Publish, QueueKind, Reply};

use crate::support::{Queue, message};
use crate::topics::{SUBSCRIPTION, TOPIC, hosting, publish, status};

/// Publishes with this treatment of a full subscriber.
fn publish_with(source: &mut Queue, overflow: Overflow, backlog_max: u32) -> Reply {
    let mut publish = Publish {
        backlog_max,
        ..publish(vec![message("m")], None)
    };
    publish.subscribers[0].routes[0].overflow = overflow;
    source.apply(0, Operation::Publish(publish))
}

#[test]
fn a_skipped_copy_needs_its_level_and_is_counted_across_a_checkpoint() {
    let skip = Overflow {
        may_skip: true,
        ..Overflow::default()
    };
    let mut source = hosting(TOPIC, QueueKind::Standard);
    assert_eq!(publish_with(&mut source, skip, 2), Reply::Late);
    source.set_level_and_day(0, Feature::FullSubscribers.level(), 0);

    for _ in 0..5 {
        assert!(matches!(publish_with(&mut source, skip, 2), Reply::Sent(_)));
    }
    source.reopen();

    let status = status(&source);
    assert_eq!(
        (status.waiting, status.counts.skipped, status.counts.failed),
        (2, 3, 0)
    );
}

#[test]
fn a_receiver_without_memory_is_full_with_a_short_backlog() {
    let short = Overflow {
        is_memory_short: true,
        ..Overflow::default()
    };
    let mut source = hosting(TOPIC, QueueKind::Standard);
    source.set_level_and_day(0, Feature::FullSubscribers.level(), 0);
    for _ in 0..1_000 {
        assert!(matches!(
            publish_with(&mut source, short, u32::MAX),
            Reply::Sent(_)
        ));
    }

    assert_eq!(
        publish_with(&mut source, short, u32::MAX),
        Reply::BacklogFull(SUBSCRIPTION)
    );
    assert!(matches!(
        publish_with(&mut source, Overflow::default(), u32::MAX),
        Reply::Sent(_)
    ));
}

#[test]
fn a_queue_at_its_length_limit_is_full_from_its_level_on() {
    let at_limit = Overflow {
        is_at_length_limit: true,
        ..Overflow::default()
    };
    let mut source = hosting(TOPIC, QueueKind::Standard);
    source.set_level_and_day(0, Feature::FullSubscribers.level(), 0);
    assert_eq!(publish_with(&mut source, at_limit, u32::MAX), Reply::Late);
    source.set_level_and_day(0, Feature::LengthLimits.level(), 0);
    publish_with(&mut source, Overflow::default(), u32::MAX);

    assert_eq!(
        publish_with(&mut source, at_limit, u32::MAX),
        Reply::BacklogFull(SUBSCRIPTION)
    );
    let skip = Overflow {
        may_skip: true,
        ..at_limit
    };
    publish_with(&mut source, skip, u32::MAX);
    let status = status(&source);
    assert_eq!((status.waiting, status.counts.skipped), (1, 1));
}
