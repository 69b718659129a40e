//! The queue machine: its state as it is kept, its log entries as they are applied, its values as they
//! are sent between nodes.
//!
//! These bytes come from other nodes of the cluster and from its disks, under checksums: what is wanted
//! of damaged ones is that they are refused, or are a state or an entry as good as any other.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_queue::{
    ChosenMessage, Command, DeduplicationScope, Descriptor, Extensions, FormatLevel,
    LATEST_LOG_TIME, MessageId, MoveOrder, MoveTaskId, Name, Operation, Partition, PartitionId,
    Paused, QueueId, QueueKind, QueueState, ReceiptHandle, Redrive, Reply, RequestId, SendMessage,
    VisibilityChange, decode_head, encode_head, encode_head_with_level,
};

use super::{
    queue_handover, queue_options, queue_restore, queue_timers, queue_topics, queue_turns,
};
use crate::memory::Bound;
use crate::target::{Seen, Target, magnitude};

/// A message that waits is some bytes of state, and some more words of index.
const MEMORY: Bound = Bound {
    fixed: 256 << 10,
    per_byte: 256,
};

/// The state of a partition.
pub const CHECKPOINTS: Target = Target {
    name: "queue_checkpoints",
    seeds: || {
        let states = [
            empty(),
            standard(),
            fifo(),
            prepared(),
            with_topics(),
            with_options(),
            with_handovers(),
        ];
        states.iter().map(Partition::encode).collect()
    },
    words: &[],
    memory: MEMORY,
    judge: || {
        Box::new(|input| match Partition::decode(input) {
            Ok(mut partition) => {
                let written = assert_sound(&partition);
                // Decoding checks what a state is, and not all that it can become.
                go_on(&mut partition);
                Seen::accepted((magnitude(written.len()), partition.live_runs().len()))
            }
            Err(error) => Seen::refused(&error.to_string()),
        })
    },
};

/// Log entries, applied to a partition with something of everything, without and with topics and options.
pub const ENTRIES: Target = Target {
    name: "queue_entries",
    seeds: || {
        operations()
            .into_iter()
            .map(|some| encode_head(NOW + 1_000, &some))
            .collect()
    },
    words: &["g", "d", "again"],
    memory: MEMORY,
    judge: || {
        let states = [prepared().encode(), with_options().encode()];
        Box::new(move |input| {
            let [before, after] = states.each_ref().map(|state| apply_input(state, input));
            before.and(after)
        })
    },
};

/// Commands, replies and descriptors; the first byte says which.
pub const VALUES: Target = Target {
    name: "queue_values",
    seeds: values,
    words: &["g", "again"],
    // An item of a list may take about 50 times its encoding. The judge holds two copies, which grow by doubling.
    memory: Bound {
        fixed: 8 << 10,
        per_byte: 320,
    },
    judge: || {
        Box::new(|input| {
            let Some((kind, bytes)) = input.split_first() else {
                return Seen::refused("nothing");
            };
            let read = match kind % 3 {
                0 => Command::decode(bytes).map(|command| {
                    assert_eq!(Command::decode(&command.encode()).as_ref(), Ok(&command));
                    std::mem::size_of_val(&command) + command.message_count()
                }),
                1 => Reply::decode(bytes).map(|reply| {
                    assert_eq!(Reply::decode(&reply.encode()).as_ref(), Ok(&reply));
                    usize::from(bytes[1])
                }),
                _ => Descriptor::decode(bytes).map(|descriptor| {
                    let written = descriptor.encode();
                    assert_eq!(Descriptor::decode(&written).as_ref(), Ok(&descriptor));
                    descriptor.visited().count()
                }),
            };
            match read {
                Ok(size) => Seen::accepted((kind % 3, magnitude(size))),
                Err(error) => Seen::refused(&error.to_string()),
            }
        })
    },
};

/// Applies an input to a state as its next entry.
fn apply_input(state: &[u8], input: &[u8]) -> Seen {
    let mut partition = Partition::decode(state).expect("a state that was written");
    let index = partition.applied().index + 1;
    let applied = partition.apply_entry(index, input);
    let (now, commands) = match decode_head(input) {
        Ok(head) => head,
        Err(error) => {
            assert_eq!(applied.err(), Some(error), "an entry that cannot be read");
            return Seen::refused(&error.to_string());
        }
    };
    let written = encode_head(now, &commands);
    assert_eq!(decode_head(&written).as_ref(), Ok(&(now, commands)));
    let outcomes = applied.expect("an entry that can be read is applied");
    let mut kinds = Vec::new();
    for outcome in &outcomes {
        let reply = outcome.reply.encode();
        assert_eq!(Reply::decode(&reply).as_ref(), Ok(&outcome.reply));
        kinds.push((
            std::mem::discriminant(&outcome.reply),
            magnitude(reply.len()),
        ));
    }
    assert_sound(&partition);
    Seen::accepted(kinds)
}

/// Checks a state: it keeps its invariants, and comes back as it is written.
fn assert_sound(partition: &Partition) -> Vec<u8> {
    partition.validate();
    let written = partition.encode();
    let again = Partition::decode(&written).expect("a state that was written is read");
    assert!(
        again.encode() == written,
        "a state comes back as it was written"
    );
    written
}

/// Later than all that happens in the states here, in ms since the epoch.
const NOW: u64 = 1_700_000_100_000;

const PARTITION: PartitionId = PartitionId(3);
const STANDARD: QueueId = QueueId(7);
const FIFO: QueueId = QueueId(8);
const TOPIC: QueueId = QueueId(10);
const FIFO_TOPIC: QueueId = QueueId(11);
/// Queues with options, which have the first two as their dead-letter queues.
const WITH_OPTIONS: [QueueId; 2] = [QueueId(12), QueueId(13)];

/// Up to this index, a state has room for what may still happen to it.
const LATE_INDEX: u64 = 1 << 39;

/// What usually happens next to a partition.
fn go_on(partition: &mut Partition) {
    let now = partition.now();
    if partition.applied().index > LATE_INDEX || now > LATEST_LOG_TIME / 2 {
        return;
    }
    let operations = operations().into_iter().take(3).flatten();
    let operations = operations.chain(option_commands());
    for (step, command) in (1..).zip(operations) {
        let index = partition.applied().index + 1;
        let entry = encode_head(now + step * 20_000, &[command]);
        let applied = partition.apply_entry(index, &entry);
        applied.expect("an entry that was written is applied");
    }
}

fn descriptor(id: QueueId, kind: QueueKind) -> Descriptor {
    Descriptor {
        id,
        version: 1,
        state: QueueState::Active,
        kind,
        visibility_timeout_ms: 30_000,
        delay_ms: 0,
        retention_ms: 345_600_000,
        purge_epoch: 0,
        in_flight_limit: 120_000,
        spread: vec![PARTITION],
        draining: vec![],
        guests: Vec::new(),
        redrive: None,
        move_order: None,
        paused: Paused::default(),
        extensions: Extensions::default(),
    }
}

fn message(number: u8, message_group: Option<&str>) -> SendMessage {
    SendMessage {
        id: MessageId([number; 16]),
        size_bytes: 1_000,
        delay_ms: (number == 3).then_some(5_000),
        message_group: message_group.map(str::to_owned),
        deduplication_id: message_group.map(|_| format!("d{number}")),
        options: Default::default(),
    }
}

fn command(request: u128, queue: QueueId, operation: Operation) -> Command {
    Command {
        request_id: RequestId(request),
        not_after: NOW + 20_000,
        queue,
        descriptor_version: 1,
        operation,
    }
}

fn receive(attempt_id: Option<&str>) -> Operation {
    Operation::Receive {
        max: 2,
        visibility_timeout_ms: None,
        attempt_id: attempt_id.map(str::to_owned),
        limit: None,
    }
}

/// The first receive of a message of the prepared state.
fn handle(queue: QueueId, index: u64, ordinal: u32) -> ReceiptHandle {
    ReceiptHandle {
        partition: PARTITION,
        queue,
        name: Name { index, ordinal },
        receive_number: 1,
        received_at: NOW - 1_000,
        deadline: NOW + 29_000,
    }
}

fn apply(partition: &mut Partition, now: u64, commands: &[Command]) {
    let index = partition.applied().index + 1;
    let applied = partition.apply_entry(index, &encode_head(now, commands));
    applied.expect("an entry that was written is applied");
}

fn empty() -> Partition {
    Partition::new(PARTITION)
}

fn hosting(id: QueueId, kind: QueueKind) -> Partition {
    let mut partition = empty();
    put(&mut partition, id, kind);
    partition
}

fn put(partition: &mut Partition, id: QueueId, kind: QueueKind) {
    let put = Operation::PutDescriptor(descriptor(id, kind));
    apply(
        partition,
        NOW - 60_000,
        &[command(u128::from(id.0), id, put)],
    );
}

fn standard() -> Partition {
    let mut partition = hosting(STANDARD, QueueKind::Standard);
    let messages = (1..6).map(|number| message(number, None)).collect();
    let send = Operation::Send { messages };
    apply(&mut partition, NOW - 50_000, &[command(20, STANDARD, send)]);
    partition
}

fn by_group() -> QueueKind {
    QueueKind::Fifo {
        dedup_scope: DeduplicationScope::MessageGroup,
    }
}

fn fifo() -> Partition {
    let mut partition = hosting(FIFO, by_group());
    send_to_groups(&mut partition);
    partition
}

fn send_to_groups(partition: &mut Partition) {
    let groups = ["g", "h", "g", "h"];
    let messages = (4..)
        .zip(groups)
        .map(|(number, group)| message(number, Some(group)));
    let send = Operation::Send {
        messages: messages.collect(),
    };
    apply(partition, NOW - 40_000, &[command(21, FIFO, send)]);
}

/// Both kinds of queue with messages that wait, are delayed and in flight, and a queue that is gone.
fn prepared() -> Partition {
    let mut partition = standard();
    put(&mut partition, FIFO, by_group());
    send_to_groups(&mut partition);
    let gone = Descriptor {
        state: QueueState::Deleted,
        ..descriptor(QueueId(9), QueueKind::Standard)
    };
    let commands = [
        command(22, gone.id, Operation::PutDescriptor(gone.clone())),
        command(23, STANDARD, receive(None)),
        command(24, FIFO, receive(Some("again"))),
    ];
    apply(&mut partition, NOW - 1_000, &commands);
    partition
}

/// The prepared state at the latest level, with topics that have backlogs and queues that took deliveries.
fn with_topics() -> Partition {
    let mut partition = prepared();
    let put = |id, kind| Operation::PutDescriptor(descriptor(id, kind));
    let commands = [
        command(25, TOPIC, put(TOPIC, QueueKind::Standard)),
        command(26, FIFO_TOPIC, put(FIFO_TOPIC, by_group())),
        command(27, TOPIC, queue_topics::publish(pair(10, None), 100)),
        command(
            28,
            FIFO_TOPIC,
            queue_topics::publish(pair(10, Some("g")), 100),
        ),
        command(29, STANDARD, queue_topics::deliver(pair(10, None), 1, None)),
        command(33, TOPIC, queue_timers::put()),
    ];
    let entry = encode_head_with_level(NOW - 500, 0, FormatLevel::LATEST, &commands);
    let applied = partition.apply_entry(partition.applied().index + 1, &entry);
    let outcomes = applied.expect("an entry that was written is applied");
    assert!(matches!(outcomes[2].reply, Reply::Sent(_)), "it published");
    partition
}

/// The same with queues that have state of every option, and a running replay.
fn with_options() -> Partition {
    let mut partition = with_topics();
    let kinds = [(QueueKind::Standard, STANDARD), (by_group(), FIFO)];
    let mut commands = Vec::new();
    for (id, (kind, target)) in WITH_OPTIONS.into_iter().zip(kinds) {
        let put = |version| {
            Operation::PutDescriptor(Descriptor {
                version,
                redrive: Some(Redrive {
                    target,
                    max_receive_count: 2,
                    source: "q".to_owned(),
                }),
                extensions: queue_options::all(version > 1),
                visibility_timeout_ms: 0,
                ..descriptor(id, kind)
            })
        };
        let operations = [put(1), send_with_options(20), receive(None), put(2)];
        commands.extend(
            (u128::from(id.0) * 100..)
                .zip(operations)
                .map(|(request, it)| command(request, id, it)),
        );
    }
    apply(&mut partition, NOW - 500, &commands);
    assert!(partition.is_replaying(), "the options have taken effect");
    partition
}

fn send_with_options(first: u8) -> Operation {
    queue_options::send([0, 1, 2, 3].map(|nth| message(first + nth, Some("g"))))
}

/// The commands of queues with options.
fn option_commands() -> Vec<Command> {
    let of_queue = |queue: QueueId| {
        // The entry that sent the messages of these queues.
        let through = Name {
            index: 7,
            ordinal: 4,
        };
        let operations = [
            queue_restore::restore(&message(40, Some("g")), NOW),
            Operation::RunTimers,
            send_with_options(30),
            receive(None),
            queue_options::replay(through),
            Operation::ReadReplays,
        ];
        let numbered = (u128::from(queue.0) * 1_000..).zip(operations);
        numbered.map(move |(request, it)| Command {
            not_after: LATEST_LOG_TIME,
            ..command(request, queue, it)
        })
    };
    WITH_OPTIONS.into_iter().flat_map(of_queue).collect()
}

fn pair(first: u8, message_group: Option<&str>) -> [SendMessage; 2] {
    [first, first + 1].map(|number| message(number, message_group))
}

/// The commands of topics and timers; some repeat a message or an item, or meet a full backlog.
fn topic_commands() -> Vec<Command> {
    let operations = [
        (TOPIC, queue_topics::publish(pair(12, None), 100)),
        (TOPIC, queue_topics::publish(pair(12, None), 1)),
        (FIFO_TOPIC, queue_topics::publish(pair(11, Some("g")), 100)),
        (STANDARD, queue_topics::deliver(pair(11, None), 2, None)),
        (STANDARD, queue_topics::deliver(pair(12, None), 3, Some(2))),
        (STANDARD, queue_topics::deliver(pair(14, None), 9, Some(8))),
        (FIFO, queue_topics::deliver(pair(10, Some("g")), 1, None)),
    ];
    let timer = with_topics()
        .timer(TOPIC, queue_timers::KEY)
        .expect("it was put");
    let later = queue_topics::after_publish()
        .into_iter()
        .chain(queue_timers::after_put(timer.version))
        .map(|operation| (TOPIC, operation));
    let all = operations.into_iter().chain(later);
    all.map(|(queue, operation)| command(32, queue, operation))
        .collect()
}

/// Entries of one operation each, and one of them all.
fn operations() -> Vec<Vec<Command>> {
    let one = |operation| vec![command(30, STANDARD, operation)];
    let fifo = |operation| vec![command(31, FIFO, operation)];
    let send = |group| Operation::Send {
        messages: vec![message(9, group), message(3, group)],
    };
    let change = |queue, index, timeout_ms| VisibilityChange {
        handle: handle(queue, index, 0),
        timeout_ms,
    };
    let wider = Descriptor {
        version: 2,
        purge_epoch: 1,
        delay_ms: 1_000,
        draining: vec![PartitionId(4)],
        ..descriptor(STANDARD, QueueKind::Standard)
    };
    let moving = Descriptor {
        version: 3,
        move_order: Some(MoveOrder {
            task: MoveTaskId(5),
            halted: false,
            destination: Some(STANDARD),
            sources: BTreeMap::from([("q".to_owned(), FIFO)]),
        }),
        ..wider.clone()
    };
    let chosen = |index, group: Option<&str>| ChosenMessage {
        name: Name { index, ordinal: 0 },
        message_group: group.map(str::to_owned),
    };
    let mut paused = descriptor(FIFO, QueueKind::Standard);
    paused.version = 4;
    paused.paused = Paused {
        queue: true,
        message_groups: BTreeSet::from(["g".to_owned()]),
    };
    let mut entries = vec![
        one(Operation::Housekeep),
        one(receive(None)),
        fifo(receive(None)),
        fifo(receive(Some("again"))),
        one(send(None)),
        fifo(send(Some("g"))),
        one(Operation::Delete {
            handles: vec![handle(STANDARD, 2, 0), handle(STANDARD, 2, 1)],
        }),
        fifo(Operation::Delete {
            handles: vec![handle(FIFO, 4, 0)],
        }),
        one(Operation::ChangeVisibility {
            changes: vec![change(STANDARD, 2, 0), change(STANDARD, 2, 43_200_000)],
        }),
        fifo(Operation::ChangeVisibility {
            changes: vec![change(FIFO, 4, 1_000)],
        }),
        one(Operation::ReturnUnread {
            receive: RequestId(23),
            deliveries: vec![(handle(STANDARD, 2, 0).name, 1)],
        }),
        one(Operation::PutDescriptor(wider)),
        one(Operation::AskEmpty),
        one(Operation::Remove {
            messages: vec![chosen(9, None)],
        }),
        fifo(Operation::Remove {
            messages: vec![chosen(10, Some("g"))],
        }),
        one(Operation::Move {
            messages: vec![chosen(3, None)],
            target: FIFO,
        }),
        fifo(Operation::PutDescriptor(paused)),
        one(Operation::PutDescriptor(moving)),
        one(Operation::MoveBack {
            task: MoveTaskId(5),
            max: 100,
        }),
    ];
    entries.extend(topic_commands().into_iter().map(|it| vec![it]));
    entries.extend(option_commands().into_iter().map(|it| vec![it]));
    entries.push(turn_commands());
    entries.push(handover_commands());
    let [limited, undo] = queue_options::undone_receive(RequestId(38));
    entries.push(vec![
        command(38, STANDARD, limited),
        command(39, STANDARD, undo),
    ]);
    let all = entries.iter().flatten().cloned();
    let numbered = (40..).zip(all).map(|(request, command)| Command {
        request_id: RequestId(request),
        ..command
    });
    entries.push(numbered.collect());
    entries
}

fn turn_commands() -> Vec<Command> {
    let queue = Descriptor {
        version: 9,
        ..descriptor(STANDARD, QueueKind::Standard)
    };
    let operations = queue_turns::operations(queue, with_options().applied().index + 1);
    let commands = (900..).zip(operations).map(|(request, operation)| Command {
        descriptor_version: 9,
        ..command(request, STANDARD, operation)
    });
    commands.collect()
}

fn handover_commands() -> Vec<Command> {
    let first = Descriptor {
        version: 20,
        ..descriptor(FIFO, by_group())
    };
    let changes = queue_handover::changes(first, pair(20, Some("g")));
    let commands = (950..)
        .zip(changes)
        .map(|(request, (descriptor_version, operation))| Command {
            descriptor_version,
            ..command(request, FIFO, operation)
        });
    commands.collect()
}

fn with_handovers() -> Partition {
    let mut partition = with_topics();
    apply(&mut partition, NOW - 400, &handover_commands());
    partition
}

fn values() -> Vec<Vec<u8>> {
    let tagged = |tag: u8| move |bytes: Vec<u8>| [vec![tag], bytes].concat();
    let commands = operations().into_iter().flatten();
    let commands = commands.map(|command| command.encode()).map(tagged(0));
    let mut partition = with_options();
    let index = partition.applied().index + 1;
    let all = operations().pop().expect("there are some");
    let outcomes = partition.apply_entry(index, &encode_head(NOW + 1_000, &all));
    let outcomes = outcomes.expect("an entry that was written is applied");
    let replies = outcomes.into_iter().map(|outcome| outcome.reply.encode());
    let descriptors = [
        descriptor(STANDARD, QueueKind::Standard),
        descriptor(FIFO, by_group()),
    ];
    let descriptors = descriptors
        .map(|descriptor| descriptor.encode())
        .map(tagged(2));
    commands
        .chain(replies.map(tagged(1)))
        .chain(descriptors)
        .collect()
}
