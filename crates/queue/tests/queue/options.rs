//! Examples of priorities, times to live, long delays and backoff.

use hikyaku_queue::{
    Descriptor, ExtensionTag, Feature, MessageOptions, Operation, Priority, QueueId, QueueKind,
    QueueOptions, Redrive, Reply, SendMessage,
};

use crate::support::{DAY, FIFO, HOUR, MINUTE, QUEUE, Queue, SECOND, descriptor, grouped, message};

pub const DEAD_LETTERS: QueueId = QueueId(8);

pub const PRIORITIES: (ExtensionTag, &str) = (QueueOptions::PRIORITIES, "true");
pub const DROP: (ExtensionTag, &str) = (QueueOptions::ON_EXPIRY, "Drop");
pub const KEEP: (ExtensionTag, &str) = (QueueOptions::ON_EXPIRY, "DeadLetter");
pub const LONG_DELAYS: (ExtensionTag, &str) = (QueueOptions::MAXIMUM_DELAY, "31622400");
pub const BACKOFF: (ExtensionTag, &str) = (
    QueueOptions::BACKOFF,
    r#"{"minSeconds":10,"maxSeconds":60}"#,
);
pub const HISTORY: (ExtensionTag, &str) = (QueueOptions::HISTORY, "3600");

const STANDARD: QueueKind = QueueKind::Standard;

/// A message that either kind of queue takes.
pub fn with(
    text: &str,
    priority: u8,
    ttl_seconds: Option<u32>,
    delay_ms: Option<u64>,
) -> SendMessage {
    let priority = Priority::new(priority).unwrap();
    SendMessage {
        options: MessageOptions {
            priority,
            ttl_seconds,
            ..MessageOptions::default()
        },
        delay_ms,
        ..grouped("g", text)
    }
}

/// Gives a queue the dead-letter queue [`DEAD_LETTERS`], which has no options.
pub fn add_dead_letters(queue: &mut Queue, max_receive_count: u32) {
    let target: Descriptor = descriptor(DEAD_LETTERS, queue.descriptor.kind);
    queue.apply_to(0, DEAD_LETTERS, Operation::PutDescriptor(target));
    queue.put(0, |it| {
        it.redrive = Some(Redrive {
            target: DEAD_LETTERS,
            max_receive_count,
            source: "source".to_owned(),
        });
    });
}

pub fn receive_operation() -> Operation {
    Operation::Receive {
        max: 10,
        visibility_timeout_ms: None,
        attempt_id: None,
        limit: None,
    }
}

/// Runs timers and receives.
fn texts_at(queue: &mut Queue, now: u64) -> Vec<String> {
    queue.run_timers(now);
    let deliveries = queue.receive(now, 10);
    deliveries.iter().map(|it| queue.text_of(it)).collect()
}

#[test]
fn an_urgent_message_overtakes_a_million_at_the_next_receive() {
    let mut queue = Queue::with_options(STANDARD, &[PRIORITIES]);
    for _ in 0..16 {
        let messages = vec![message("routine"); 62_500];
        queue.apply_to(0, QUEUE, Operation::Send { messages });
    }
    queue.send_messages(
        0,
        vec![with("low", 0, None, None), with("urgent", 3, None, None)],
    );

    assert_eq!(queue.counts(0), (1_000_002, 0, 0));
    assert_eq!(queue.receive_texts(0, 1), ["urgent"]);
}

#[test]
fn an_outage_of_three_days_does_not_shift_a_due_time() {
    for kind in [STANDARD, FIFO] {
        let mut queue = Queue::with_options(kind, &[LONG_DELAYS]);
        let delayed = |text, delay_ms| SendMessage {
            delay_ms: Some(delay_ms),
            ..grouped(text, text)
        };
        queue.send_messages(0, vec![delayed("month", 30 * DAY), delayed("day", DAY)]);
        queue.reopen();

        // Log time covers 15 minutes of an outage.
        let (restart, offset_ms) = (15 * MINUTE, 3 * DAY - 15 * MINUTE);
        assert_eq!(
            queue
                .partition
                .due_timers(restart, offset_ms as i64, 1)
                .ready,
            [QUEUE].into()
        );
        queue.set_level_and_day(restart, Feature::QueueOptions.level(), offset_ms as i64);
        assert_eq!(texts_at(&mut queue, restart), ["day"]);

        // By then the retention of "day" has ended; that of "month" only starts.
        let due = 30 * DAY - offset_ms;
        assert_eq!(queue.partition.next_timer(offset_ms as i64), Some(due));
        queue.apply(due - 1, Operation::RunTimers);
        assert_eq!(queue.counts(due - 1), (0, 0, 1));
        assert_eq!(texts_at(&mut queue, due), ["month"]);
    }
}

#[test]
fn a_delayed_fifo_message_joins_the_end_of_its_group() {
    let mut queue = Queue::with_options(FIFO, &[LONG_DELAYS]);
    queue.send_messages(0, vec![with("late", 1, None, Some(MINUTE))]);
    queue.send_to(SECOND, "g", "prompt");
    assert_eq!(texts_at(&mut queue, MINUTE), ["prompt", "late"]);
}

#[test]
fn messages_in_backoff_leave_the_in_flight_limit_to_others() {
    for kind in [STANDARD, FIFO] {
        let mut queue = Queue::with_options(kind, &[BACKOFF]);
        queue.put(0, |it| it.in_flight_limit = 2);
        queue.send_messages(0, ["a", "b", "c", "d"].map(|it| grouped(it, it)).into());
        assert_eq!(texts_at(&mut queue, 0), ["a", "b"]);
        assert!(
            queue
                .partition
                .is_over_in_flight_limit(QUEUE, 30 * SECOND - 1)
        );

        assert_eq!(texts_at(&mut queue, 30 * SECOND), ["c", "d"]);
        assert_eq!(queue.counts(30 * SECOND), (0, 2, 2));
    }
}

#[test]
fn timers_work_off_a_burst_in_bounded_commands() {
    for kind in [STANDARD, FIFO] {
        let mut queue = Queue::with_options(kind, &[LONG_DELAYS, KEEP]);
        add_dead_letters(&mut queue, 5);
        let burst = (0..1_200).map(|nth| with(&nth.to_string(), 1, Some(1), Some(HOUR)));
        queue.send_messages(0, burst.collect());

        assert_eq!(queue.run_timers(HOUR), 3);
        assert_eq!(queue.counts(HOUR), (1_200, 0, 0));
        assert_eq!(queue.run_timers(HOUR + SECOND), 12);
        assert_eq!(queue.counts(HOUR + SECOND), (0, 0, 0));
        assert_eq!(
            queue
                .partition
                .counts(DEAD_LETTERS, HOUR + SECOND)
                .unwrap()
                .visible,
            1_200
        );
    }
}

#[test]
fn a_receive_returns_no_lower_priority_while_it_removes_expired_messages() {
    let mut queue = Queue::with_options(STANDARD, &[PRIORITIES, DROP]);
    queue.send_messages(0, vec![with("expired", 3, Some(1), None); 2_500]);
    queue.send_messages(
        1,
        vec![with("low", 0, None, None), with("high", 3, Some(60), None)],
    );
    assert!(queue.receive(SECOND, 10).is_empty());
    assert_eq!(queue.receive_texts(SECOND, 10), ["high", "low"]);
}

#[test]
fn turning_expiry_off_cancels_the_time_to_live_of_scheduled_messages_too() {
    let mut queue = Queue::with_options(STANDARD, &[LONG_DELAYS, DROP]);
    queue.send_messages(0, vec![with("before", 1, Some(1), Some(HOUR))]);
    queue.set_option(0, DROP.0, None);
    queue.send_messages(0, vec![with("while off", 1, Some(1), Some(HOUR))]);
    queue.set_option(0, DROP.0, Some(DROP.1));

    queue.run_timers(HOUR);
    assert_eq!(texts_at(&mut queue, 2 * HOUR), ["before", "while off"]);
}

#[test]
fn an_expired_dead_letter_that_was_never_received_waits_since_its_move() {
    let mut queue = Queue::with_options(STANDARD, &[KEEP]);
    add_dead_letters(&mut queue, 5);
    queue.send_messages(0, vec![with("m", 1, Some(3_600), None)]);
    queue.run_timers(HOUR);
    let age = |queue: &Queue| {
        queue
            .partition
            .counts(DEAD_LETTERS, 2 * HOUR)
            .unwrap()
            .oldest_sent_at
    };
    assert_eq!(age(&queue), Some(HOUR));

    let Reply::Received(letters) = queue.apply_to(2 * HOUR, DEAD_LETTERS, receive_operation())
    else {
        panic!("no dead letter");
    };
    let letter = &letters[0];
    assert_eq!(
        (
            letter.is_expired(),
            letter.receive_count,
            letter.first_received_at
        ),
        (true, 1, 2 * HOUR)
    );
    assert_eq!(age(&queue), Some(HOUR));
}
