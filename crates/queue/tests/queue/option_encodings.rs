//! What format level 9 adds to commands, replies and checkpoints, byte for byte, and that lower levels have none of it.

use hikyaku_queue::{
    Command, Deliver, Feature, FormatLevel, Name, Operation, Partition, PartitionId, QueueKind,
    QueueOptions, ReplayOrder, ReplayProgress, ReplayState, ReplayStep, Reply,
};
use proptest::prelude::*;

use crate::encodings::{hex, unhex};
use crate::options::{
    BACKOFF, DEAD_LETTERS, HISTORY, KEEP, LONG_DELAYS, PRIORITIES, add_dead_letters,
    receive_operation, with,
};
use crate::replays::{item, order};
use crate::support::{FIFO, HOUR, MINUTE, QUEUE, Queue, SECOND, descriptor, grouped};

const EIGHT: FormatLevel = FormatLevel(8);

/// Lines of a name and hexadecimal bytes, as release 0.8.0 writes them.
fn pinned_lines() -> String {
    std::fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/queue/level_9.txt"
    ))
    .unwrap()
}

fn pinned(name: &str) -> Vec<u8> {
    let text = pinned_lines();
    let mut lines = text.lines().filter_map(|it| it.split_once(' '));
    unhex(lines.find(|(it, _)| *it == name).unwrap().1)
}

fn step(after: Name, through: Name) -> Operation {
    Operation::Replay(ReplayStep {
        id: order(0, 0).id,
        started_ms: 1,
        after,
        through,
        items: vec![item(through)],
        is_last: false,
        has_failed: false,
    })
}

fn commands() -> [(&'static str, Command); 6] {
    let name = |index| Name { index, ordinal: 1 };
    let mut copy = with("copy", 1, None, None);
    copy.options.is_replayed = true;
    let deliver = Deliver {
        source: PartitionId(4),
        messages: vec![(9, copy)],
        capacity: None,
        after: None,
        split: None,
        pasts: Default::default(),
    };
    let messages = vec![with("m", 3, Some(60), Some(HOUR)), grouped("g", "plain")];
    let mut queue = Queue::standard();
    let mut newer = descriptor(QUEUE, QueueKind::Standard);
    newer.version = 2;
    newer.extensions.set(BACKOFF.0, Some(BACKOFF.1.into()));
    newer.extensions.set(
        QueueOptions::REPLAYS,
        ReplayOrder::encode_all(vec![order(5, 6)]),
    );
    let operations = [
        ("put_descriptor", Operation::PutDescriptor(newer)),
        ("send", Operation::Send { messages }),
        ("deliver", Operation::Deliver(deliver)),
        ("run_timers", Operation::RunTimers),
        ("replay", step(name(2), name(300))),
        ("read_replays", Operation::ReadReplays),
    ];
    operations.map(|(name, operation)| (name, queue.command(operation)))
}

fn replies() -> [(&'static str, Reply); 3] {
    let states = [
        ReplayState::Running,
        ReplayState::Completed,
        ReplayState::Cancelled,
        ReplayState::Failed,
    ];
    let progress = |state| ReplayProgress {
        id: order(0, 0).id,
        started_ms: 1,
        state,
        copied: 2,
        waiting: 3,
        remaining: 4,
    };
    let letters = in_use(QueueKind::Standard).apply_to(MINUTE, DEAD_LETTERS, receive_operation());
    assert!(matches!(&letters, Reply::Received(letters) if letters[0].is_expired()));
    [
        ("timers_run", Reply::TimersRun { has_more: true }),
        ("replays", Reply::Replays(states.map(progress).into())),
        ("expired_dead_letter", letters),
    ]
}

/// A queue with some state of every option.
fn in_use(kind: QueueKind) -> Queue {
    let mut queue = Queue::with_options(kind, &[PRIORITIES, KEEP, LONG_DELAYS, BACKOFF, HISTORY]);
    queue.set_level_and_day(0, Feature::QueueOptions.level(), HOUR as i64);
    add_dead_letters(&mut queue, 5);
    let messages = vec![
        with("expired", 2, Some(1), None),
        with("backing off", 3, Some(600), None),
        with("scheduled", 0, Some(60), Some(HOUR)),
        with("delayed", 1, Some(60), Some(MINUTE)),
        with("low", 0, None, None),
    ];
    queue.send_messages(0, messages);
    queue.run_timers(SECOND);
    queue.receive_with(SECOND, 1, Some(0), None);
    let orders = ReplayOrder::encode_all(vec![order(0, 2 * HOUR)]);
    queue.put(SECOND, |it| {
        it.extensions.set(QueueOptions::REPLAYS, orders)
    });
    queue
}

fn checkpoints() -> [(&'static str, Vec<u8>); 2] {
    [("standard", QueueKind::Standard), ("fifo", FIFO)].map(|(name, kind)| {
        let mut queue = in_use(kind);
        let page = queue
            .partition
            .replay_page(QUEUE, order(0, 0).id, 1)
            .unwrap();
        assert_eq!(
            queue.apply(SECOND, step(page.after, page.names[0])),
            Reply::Recorded
        );
        (name, queue.partition.encode())
    })
}

#[test]
fn level_9_is_pinned() {
    let commands = commands().map(|(name, it)| (name, it.encode()));
    let replies = replies().map(|(name, it)| (name, it.encode()));
    let all = commands.into_iter().chain(replies).chain(checkpoints());
    let lines: Vec<String> = all
        .map(|(name, bytes)| format!("{name} {}\n", hex(&bytes)))
        .collect();
    assert!(
        lines.concat() == pinned_lines(),
        "written:\n{}",
        lines.concat()
    );
}

#[test]
fn pinned_bytes_are_read() {
    for (name, command) in commands() {
        assert_eq!(Command::decode(&pinned(name)), Ok(command));
    }
    for (name, reply) in replies() {
        assert_eq!(Reply::decode(&pinned(name)), Ok(reply));
    }
    for checkpoint in ["standard", "fifo"].map(pinned) {
        assert_eq!(Partition::decode(&checkpoint).unwrap().encode(), checkpoint);
        assert!((0..checkpoint.len()).all(|end| Partition::decode(&checkpoint[..end]).is_err()));
    }
}

#[test]
fn commands_of_level_9_have_no_effect_at_level_8() {
    for (name, command) in commands() {
        let [mut queue, mut idle] = [Queue::standard(), Queue::standard()];
        queue.set_level_and_day(0, EIGHT, 0);
        assert_eq!(queue.apply_command(0, command), Reply::Late, "{name}");
        (0..2).for_each(|_| idle.set_level_and_day(0, EIGHT, 0));
        assert_eq!(queue.partition.encode(), idle.partition.encode(), "{name}");
    }
}

#[test]
fn a_queue_without_options_stores_what_it_did_at_level_8() {
    for kind in [QueueKind::Standard, FIFO] {
        let [old, new] = [EIGHT, Feature::QueueOptions.level()].map(|level| {
            let mut queue = Queue::new(descriptor(QUEUE, kind));
            queue.set_level_and_day(0, level, 0);
            add_dead_letters(&mut queue, 1);
            let delayed = with("delayed", 1, None, Some(15 * MINUTE));
            queue.send_messages(
                0,
                vec![
                    grouped("a", "a"),
                    grouped("b", "b"),
                    grouped("b", "c"),
                    delayed,
                ],
            );
            queue.receive_with(0, 1, Some(0), None);
            queue.receive(SECOND, 10);
            assert_eq!(
                queue
                    .partition
                    .counts(DEAD_LETTERS, SECOND)
                    .unwrap()
                    .visible,
                1
            );
            queue.partition
        });
        let mut expected = old.encode();
        expected[1] = 9;
        expected.push(0);
        assert_eq!(new.encode(), expected);
        assert_eq!(
            (new.state_bytes(), new.next_timer(0)),
            (old.state_bytes(), None)
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, ..ProptestConfig::default() })]

    #[test]
    fn a_corrupted_checkpoint_is_rejected_or_round_trips(is_fifo: bool, at: prop::sample::Index, to: u8) {
        let mut bytes = pinned(if is_fifo { "fifo" } else { "standard" });
        *at.get_mut(&mut bytes) = to;
        if let Ok(partition) = Partition::decode(&bytes) {
            let written = partition.encode();
            prop_assert_eq!(Partition::decode(&written).map(|it| it.encode()), Ok(written));
        }
    }
}
