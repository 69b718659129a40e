//! Export and `Restore`: pinned bytes, the format level, and random states that come back as they were.

use std::collections::BTreeMap;

use hikyaku_queue::{
    ChosenMessage, Command, Descriptor, Feature, Look, MessageState, Name, Operation, Partition,
    Priority, QueueId, QueueKind, QueueOptions, Reply, RequestId, Restore, RestoredAs,
    RestoredMessage, SendMessage, encode_head_with_level,
};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::encodings::{hex, unhex};
use crate::limit_script::{initial_limits, limit_scripts};
use crate::option_script::{initial_options, option_scripts};
use crate::options::{DROP, add_dead_letters};
use crate::script::{Entry, PARTITION, Script, fair_scripts};
use crate::support::{DAY, FIFO, HOUR, QUEUE, Queue, SECOND, grouped};

fn restore(messages: impl IntoIterator<Item = (u64, RestoredAs)>) -> Operation {
    let message = grouped("g", "m");
    let restored = |(number, kind)| {
        let message = message.clone();
        (number, RestoredMessage { message, kind })
    };
    let messages = messages.into_iter().map(restored).collect();
    Operation::Restore(Restore { messages })
}

fn waiting(numbers: &[u64]) -> Operation {
    let kind = RestoredAs::Waiting(MessageState::default());
    restore(numbers.iter().map(|number| (*number, kind.clone())))
}

fn finalized(kind: QueueKind) -> Queue {
    let mut queue = Queue::with_options(kind, &[]);
    queue.set_level_and_day(0, Feature::Restore.level(), 0);
    queue
}

#[test]
fn the_command_and_its_reply_are_pinned() {
    const COMMAND: &str = "0100000000000000000000000000000002ffffffffffffffffff0107011503\
        016d000000000000000000000000000000010001016701016d0109\
        026d000000000000000000000000000000010001016701016d020301040101050601070106736f7572636500\
        8080808080206d000000000000000000000000000000010001016701016d03";
    const REPLY: &str = "0122808080808020";
    let state = MessageState {
        priority: Priority::MAX,
        due_at_ms: Some(4),
        is_scheduled: true,
        expires_at_ms: Some(5),
        receive_count: 6,
        first_received_at_ms: Some(7),
        dead_letter_source: Some("source".to_owned()),
        is_expired: false,
    };
    let command = Queue::standard().command(restore([
        (1, RestoredAs::History { at_ms: 9 }),
        (2, RestoredAs::Waiting(state)),
        (1 << 40, RestoredAs::Delivery),
    ]));
    let reply = Reply::Restored { mark: 1 << 40 };
    assert_eq!(
        [hex(&command.encode()), hex(&reply.encode())],
        [COMMAND, REPLY]
    );
    assert_eq!(Command::decode(&unhex(COMMAND)), Ok(command));
    assert_eq!(Reply::decode(&unhex(REPLY)), Ok(reply));
}

#[test]
fn a_restore_needs_level_10() {
    let mut queue = Queue::with_options(QueueKind::Standard, &[]);
    assert_eq!(waiting(&[1]).required_level().0, 10);
    assert_eq!(queue.apply(0, waiting(&[1])), Reply::Late);
    assert_eq!(queue.counts(0), (0, 0, 0));
}

#[test]
fn the_mark_outlasts_an_idle_slice_and_a_checkpoint() {
    let mut queue = finalized(FIFO);
    assert_eq!(queue.apply(0, waiting(&[])), Reply::Restored { mark: 0 });
    queue.apply(0, waiting(&[1, 5]));
    assert_eq!(queue.effects.receivable[..], [QUEUE]);
    for delivery in queue.receive(0, 10) {
        queue.delete(0, delivery.receipt).unwrap();
    }
    queue.apply(DAY, Operation::Housekeep);
    queue.reopen();
    queue.put(DAY, |_| ());
    let reply = queue.apply(DAY, waiting(&[1, 5, 6]));
    assert_eq!(reply, Reply::Restored { mark: 6 });
    assert_eq!(queue.counts(DAY), (1, 0, 0));
}

#[test]
fn a_partition_that_the_queue_has_left_takes_nothing() {
    let mut queue = finalized(QueueKind::Standard);
    queue.put(0, |it| {
        it.draining = it.spread.clone();
        it.spread[0].0 += 1;
    });
    assert_eq!(queue.apply(0, waiting(&[1])), Reply::TakesNoSends);
    assert_eq!(queue.apply(0, waiting(&[])), Reply::Restored { mark: 0 });
}

#[test]
fn earlier_receives_are_reported_but_do_not_make_a_dead_letter() {
    for kind in [QueueKind::Standard, FIFO] {
        let mut queue = finalized(kind);
        add_dead_letters(&mut queue, 1);
        let state = MessageState {
            receive_count: 4,
            first_received_at_ms: Some(SECOND),
            ..MessageState::default()
        };
        queue.apply(HOUR, restore([(1, RestoredAs::Waiting(state))]));
        let received = queue.receive(HOUR, 10);
        let received = received.iter();
        let received = received.map(|it| (it.receive_count, it.first_received_at));
        assert_eq!(received.collect::<Vec<_>>(), [(5, SECOND)]);
        assert!(queue.receive(2 * HOUR, 10).is_empty());
    }
}

#[test]
fn retention_starts_when_the_queue_opens() {
    for kind in [QueueKind::Standard, FIFO] {
        let mut queue = finalized(kind);
        queue.set_level_and_day(0, Feature::RestoreHolds.level(), 0);
        queue.put(0, |descriptor| {
            descriptor.retention_ms = HOUR;
            descriptor.set_closed(true);
            assert!(descriptor.is_routable_at(Feature::Restore.level()));
        });
        let held_at = |queue: &mut Queue, now| {
            queue.reopen();
            queue.put(now, |_| ());
            queue.counts(now).0
        };
        queue.apply(0, waiting(&[1, 2]));
        assert_eq!(held_at(&mut queue, DAY), 2);
        queue.apply(DAY, waiting(&[3]));
        queue.put(2 * DAY, |descriptor| descriptor.set_closed(false));
        assert_eq!(held_at(&mut queue, 2 * DAY + HOUR - 1), 3);
        assert_eq!(held_at(&mut queue, 2 * DAY + HOUR), 0);
    }
}

#[test]
fn no_message_expires_in_a_closed_queue_or_a_held_source() {
    for hold in [Descriptor::set_closed, Descriptor::set_held_source] {
        let mut queue = Queue::with_options(FIFO, &[DROP]);
        queue.set_level_and_day(0, Feature::RestoreHolds.level(), 0);
        queue.put(0, |descriptor| hold(descriptor, true));
        let state = MessageState {
            expires_at_ms: Some(SECOND),
            ..MessageState::default()
        };
        queue.apply(0, restore([(1, RestoredAs::Waiting(state))]));
        assert_eq!(queue.run_timers(HOUR), 0);
        queue.apply(HOUR, Operation::RunTimers);
        assert_eq!(queue.counts(HOUR), (1, 0, 0));
        queue.put(HOUR, |descriptor| hold(descriptor, false));
        queue.run_timers(HOUR);
        assert_eq!(queue.counts(HOUR), (0, 0, 0));
    }
}

/// A partition, and the message that belongs to each body of its log.
struct Log {
    partition: Partition,
    bodies: BTreeMap<Name, SendMessage>,
    now: u64,
    day_offset_ms: i64,
}

impl Log {
    fn new(now: u64, day_ms: u64) -> Self {
        Self {
            partition: Partition::new(PARTITION),
            bodies: BTreeMap::new(),
            now,
            day_offset_ms: day_ms as i64 - now as i64,
        }
    }

    fn day_ms(&self) -> u64 {
        self.now.saturating_add_signed(self.day_offset_ms)
    }

    fn apply(&mut self, commands: &[Command]) -> Vec<Reply> {
        let index = self.partition.applied().index + 1;
        let bodies = commands.iter().flat_map(|it| match &it.operation {
            Operation::Send { messages } => messages.clone(),
            Operation::Restore(restore) => {
                let messages = restore.messages.iter();
                messages.map(|(_, it)| it.message.clone()).collect()
            }
            _ => Vec::new(),
        });
        let names = (0..).map(|ordinal| Name { index, ordinal });
        self.bodies.extend(names.zip(bodies));
        let level = Feature::FlowControl.level();
        let head = encode_head_with_level(self.now, self.day_offset_ms, level, commands);
        let outcomes = self.partition.apply_entry(index, &head).unwrap();
        self.partition.validate();
        outcomes.into_iter().map(|it| it.reply).collect()
    }

    fn chosen(&self, queue: QueueId) -> Vec<ChosenMessage> {
        let look = Look {
            max: 1_000,
            ..Look::default()
        };
        let page = self.partition.peek(queue, &look, self.partition.now());
        let chosen = page.messages.into_iter().map(|it| ChosenMessage {
            name: it.place.name,
            message_group: self.bodies[&it.body()].message_group.clone(),
        });
        chosen.collect()
    }

    fn play(&mut self, script: &mut Script, entries: &[(i64, Entry)]) {
        for (day_step_ms, entry) in entries {
            self.day_offset_ms += day_step_ms;
            self.now += entry.advance;
            let queues = self.partition.queues();
            script.waiting = queues.map(|it| (it, self.chosen(it))).collect();
            for act in &entry.acts {
                if let Some(command) = script.command(self.now, act) {
                    self.play_command(script, command);
                }
            }
        }
    }

    fn play_command(&mut self, script: &mut Script, command: Command) {
        let mut commands = vec![command.clone()];
        // Each retry follows one of the two descriptors that a command can need.
        for _ in 0..3 {
            let needed = match self.apply(&commands).pop().unwrap() {
                Reply::DescriptorNeeded { .. } => command.queue,
                Reply::TargetNeeded { target } => target,
                reply => return script.note(command.request_id, &reply),
            };
            commands = vec![script.put(needed), command.clone()];
        }
    }

    /// The history of a queue and then its messages, as a backup has them.
    fn export(&self, queue: QueueId) -> Vec<RestoredMessage> {
        let history = self.partition.export_history(queue);
        let history = history.map(|(body, at_ms)| (body, RestoredAs::History { at_ms }));
        let waiting = self.partition.export(queue);
        let waiting = waiting.map(|it| (it.body, RestoredAs::Waiting(it.state)));
        let all = history.chain(waiting).map(|(body, kind)| {
            let message = SendMessage {
                delay_ms: None,
                deduplication_id: None,
                options: Default::default(),
                ..self.bodies[&body].clone()
            };
            RestoredMessage { message, kind }
        });
        all.collect()
    }

    /// Each of `steps` in turn says how many new messages a command has, and how many it repeats.
    fn restore(&mut self, saved: &Descriptor, all: &[RestoredMessage], steps: &[(usize, usize)]) {
        let command = |operation| Command {
            request_id: RequestId(u128::MAX),
            not_after: u64::MAX,
            queue: saved.id,
            descriptor_version: saved.version,
            operation,
        };
        self.apply(&[command(Operation::PutDescriptor(Descriptor {
            spread: vec![PARTITION],
            draining: Vec::new(),
            guests: Vec::new(),
            move_order: None,
            ..saved.clone()
        }))]);
        let numbered: Vec<_> = (1..).zip(all.iter().cloned()).collect();
        let (mut done, mut steps) = (0_usize, steps.iter().cycle());
        while done < all.len() {
            let (new, repeated) = steps.next().unwrap();
            let end = all.len().min(done + new);
            let part = |range: std::ops::Range<usize>| {
                let messages = numbered[range].to_vec();
                command(Operation::Restore(Restore { messages }))
            };
            let start = done.saturating_sub(*repeated);
            let replies = self.apply(&[part(start..done), part(start..end), part(start..end)]);
            let marks = [done, end, end].map(|it| Reply::Restored { mark: it as u64 });
            assert_eq!(replies, marks);
            done = end;
        }
    }

    fn reopen(&mut self) {
        let checkpoint = self.partition.encode();
        self.partition = Partition::decode(&checkpoint).unwrap();
        assert_eq!(self.partition.encode(), checkpoint);
    }
}

/// What a restore at `day_ms` keeps of a message. The delay of a FIFO queue starts again, so it is left out.
fn kept(mut message: RestoredMessage, queue: &Descriptor, day_ms: u64) -> RestoredMessage {
    let RestoredAs::Waiting(state) = &mut message.kind else {
        return message;
    };
    let options = QueueOptions::of(&queue.extensions);
    let is_fifo = queue.kind != QueueKind::Standard;
    state.expires_at_ms = options.on_expiry.and(state.expires_at_ms);
    if state.is_scheduled {
        return message;
    }
    state.due_at_ms = state.due_at_ms.filter(|at| *at > day_ms && !is_fifo);
    state.expires_at_ms = state.expires_at_ms.map(|at| at.max(day_ms));
    state.first_received_at_ms = state.first_received_at_ms.map(|at| at.min(day_ms));
    let has_past = state.receive_count > 0 || state.dead_letter_source.is_some();
    if !has_past && (is_fifo || !options.priorities) {
        state.priority = Priority::default();
    }
    message
}

/// Plays a script, restores every queue into a partition with another log time, and plays it again there.
fn check(mut script: Script, entries: &[(i64, Entry)], steps: &[(usize, usize)], outage_ms: u64) {
    let mut source = Log::new(10 * DAY, 20 * DAY);
    source.play(&mut script, entries);
    let mut target = Log::new(50 * DAY, source.day_ms() + outage_ms);
    for queue in source.partition.queues() {
        let descriptor = source.partition.descriptor(queue).unwrap();
        let saved = source.export(queue);
        let counts = source.partition.counts(queue, source.partition.now());
        let total = counts.map(|it| it.visible + it.in_flight + it.delayed);
        assert_eq!(Some(source.partition.export(queue).count() as u64), total);

        target.restore(descriptor, &saved, steps);
        target.reopen();
        let kept = |all: Vec<RestoredMessage>| -> Vec<_> {
            let all = all.into_iter();
            all.map(|it| kept(it, descriptor, target.day_ms()))
                .collect()
        };
        let (found, expected) = (kept(target.export(queue)), kept(saved));
        for (found, expected) in found.iter().zip(&expected) {
            assert_eq!(found, expected, "{descriptor:?}");
        }
        assert_eq!(found.len(), expected.len(), "{descriptor:?}");
    }
    target.play(&mut script, entries);
    target.reopen();
}

fn steps() -> impl Strategy<Value = Vec<(usize, usize)>> {
    vec((1..12_usize, 0..6_usize), 1..4)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 20, ..ProptestConfig::default() })]

    #[test]
    fn queues_with_options_come_back(
        options in initial_options(),
        entries in option_scripts(),
        steps in steps(),
        outage_ms in prop::sample::select(vec![0, 30 * SECOND, DAY]),
    ) {
        let mut script = Script::new(false);
        for (descriptor, options) in script.descriptors.iter_mut().zip(options) {
            descriptor.extensions = options;
        }
        check(script, &entries, &steps, outage_ms);
    }

    #[test]
    fn queues_with_limits_come_back(options in initial_limits(), entries in limit_scripts(false), steps in steps()) {
        let mut script = Script::new(false);
        for (descriptor, options) in script.descriptors.iter_mut().zip(options) {
            descriptor.extensions = options;
        }
        check(script, &entries, &steps, 0);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3, ..ProptestConfig::default() })]

    #[test]
    fn queues_with_noisy_groups_come_back(entries in fair_scripts(), steps in steps()) {
        let entries: Vec<_> = entries.into_iter().map(|it| (0, it)).collect();
        check(Script::new(false), &entries, &steps, 0);
    }
}
