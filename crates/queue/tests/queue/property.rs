//! Random scripts against the model, and against a twin that is written and read after each entry.

use hikyaku_queue::{
    Command, Extensions, Feature, FormatLevel, LiveRun, Look, Name, Operation, Outcome, Partition,
    PeekFilter, Peeked, Place, QueueId, QueueKind, ReceiptHandle, Reply, WaitsFor,
    encode_dated_head, encode_head, encode_head_with_level,
};
use proptest::prelude::*;

use crate::limit_script::{initial_limits, length_scripts, limit_scripts};
use crate::model::Model;
use crate::option_script::{initial_options, option_scripts};
use crate::script::{Entry, PARTITION, QUEUES, Script, fair_scripts, scripts};
use crate::support::{MINUTE, SECOND};

struct Run {
    partition: Partition,
    /// Restored from a checkpoint at every index; must never be told apart.
    twin: Partition,
    /// A clone from an earlier entry, with the checkpoint and the live bodies of that entry.
    view: Option<(Partition, Vec<u8>, Vec<LiveRun>)>,
    model: Model,
    script: Script,
    index: u64,
    now: u64,
    /// Whether entries become dated, so that later rules than the first release's hold.
    dated: bool,
    /// The level of all entries, in scripts with queue options.
    level: Option<FormatLevel>,
    issued: Vec<ReceiptHandle>,
}

impl Run {
    fn new(one_size: bool, dated: bool) -> Self {
        Self {
            dated,
            level: None,
            issued: Vec::new(),
            partition: Partition::new(PARTITION),
            twin: Partition::new(PARTITION),
            view: None,
            model: Model::new(PARTITION),
            script: Script::new(one_size),
            index: 0,
            now: 1_000 * MINUTE,
        }
    }

    fn entry(&mut self, entry: &Entry) {
        self.now += entry.advance;
        let waiting = self.model.queues.iter();
        let waiting = waiting.map(|queue| (queue.descriptor.id, queue.chosen()));
        self.script.waiting = waiting.collect();
        self.script.fences = self
            .model
            .queues
            .iter()
            .map(|queue| (queue.descriptor.id, queue.fence()))
            .collect();
        let commands: Vec<Command> = entry
            .acts
            .iter()
            .filter_map(|act| self.script.command(self.now, act))
            .collect();
        let replies = self.apply(&commands);
        for (command, reply) in commands.iter().zip(replies) {
            let needed = match reply {
                Reply::DescriptorNeeded { .. } => command.queue,
                Reply::TargetNeeded { target } => target,
                _ => continue,
            };
            let put = self.script.put(needed);
            self.apply(&[put, command.clone()]);
        }
    }

    fn apply(&mut self, commands: &[Command]) -> Vec<Reply> {
        self.index += 1;
        let asked = self.ask_before(commands);
        let is_retry = commands
            .iter()
            .any(|command| self.model.has_answered(command.request_id));
        // After some entries, as in a cluster that is upgraded.
        let head = match self.level {
            Some(level) => {
                self.model.obey_later_rules();
                self.model.level = level;
                encode_head_with_level(self.now, self.model.day_offset_ms, level, commands)
            }
            None if self.dated && self.index > 5 => {
                self.model.obey_later_rules();
                encode_dated_head(self.now, 0, commands)
            }
            None => encode_head(self.now, commands),
        };
        let outcomes = self.partition.apply_entry(self.index, &head).unwrap();
        let replies: Vec<Reply> = outcomes
            .iter()
            .map(|outcome| outcome.reply.clone())
            .collect();
        let expected = self.model.apply_entry(self.index, self.now, commands);
        assert_eq!(replies, expected, "replies to {commands:#?}");
        self.partition.validate();
        if let (Some((candidate, repeatable)), [Reply::Received(found)]) = (asked, &replies[..]) {
            let answered = found.is_empty() || candidate || repeatable;
            assert!(answered, "the leader would not have proposed {commands:?}");
        }
        if !is_retry {
            self.check_wake_up(commands, &outcomes);
        }
        self.check_against_model(commands);
        self.check_timers(&replies, commands);
        self.check_twin(&head, &outcomes);
        for (command, reply) in commands.iter().zip(&replies) {
            self.script.note(command.request_id, reply);
        }
        self.check_issued_handles_stay_valid(&replies);
        replies
    }

    fn check_issued_handles_stay_valid(&mut self, replies: &[Reply]) {
        for reply in replies {
            if let Reply::Received(deliveries) = reply {
                self.issued.extend(deliveries.iter().map(|it| it.receipt));
            }
        }
        let handles = self.issued.clone();
        let delete = Operation::Delete { handles };
        let mut checked = delete.clone();
        self.twin.invalidate_lost_handles(&mut checked);
        assert_eq!(checked, delete);
    }

    /// What the leader would find out before proposing a lone receive that is not a retry.
    fn ask_before(&self, commands: &[Command]) -> Option<(bool, bool)> {
        let [
            Command {
                queue,
                operation: Operation::Receive { attempt_id, .. },
                ..
            },
        ] = commands
        else {
            return None;
        };
        let candidate = self.partition.has_candidate(*queue, self.now);
        let repeatable = attempt_id
            .as_ref()
            .is_some_and(|id| self.partition.is_repeatable(*queue, id, self.now));
        let retried = commands
            .iter()
            .any(|command| self.model.has_answered(command.request_id));
        (!retried).then_some((candidate, repeatable))
    }

    /// After commands that took effect, whoever waits must hear of what can be received.
    fn check_wake_up(&self, commands: &[Command], outcomes: &[Outcome]) {
        let woken = |queue| {
            outcomes
                .iter()
                .any(|o| o.effects.receivable.contains(&queue))
        };
        for queue in &self.model.arrived {
            if self.partition.has_candidate(*queue, self.now) {
                assert!(woken(*queue), "arrivals by {commands:#?}");
            }
        }
        for (command, outcome) in commands.iter().zip(outcomes) {
            let took_effect = matches!(
                outcome.reply,
                Reply::Sent(_)
                    | Reply::Deleted(_)
                    | Reply::VisibilityChanged(_)
                    | Reply::Returned
                    | Reply::Removed(_)
                    | Reply::Moved(_)
                    | Reply::TimersRun { .. }
                    | Reply::Granted { .. }
            );
            if took_effect && self.partition.has_candidate(command.queue, self.now) {
                assert!(woken(command.queue), "effects of {commands:#?}");
            }
        }
    }

    fn check_against_model(&self, commands: &[Command]) {
        for command in commands {
            let counts = self.partition.counts(command.queue, self.partition.now());
            let expected = self
                .model
                .queue(command.queue)
                .map(|q| q.counts(self.model.now));
            assert_eq!(counts, expected, "counts after {commands:#?}");
            self.check_peek(command.queue);
            self.check_stored_bytes(command.queue);
        }
        for id in QUEUES {
            let held = self.partition.descriptor(id);
            assert_eq!(held, self.model.queue(id).map(|queue| &queue.descriptor));
            self.check_next_deadline(id);
            self.check_limits(id);
        }
        let live = self.partition.live_runs().into_iter().flat_map(|run| {
            (0..run.entries).flat_map(move |entry| {
                (0..run.count).map(move |nth| Name {
                    index: run.first_index + entry,
                    ordinal: run.ordinal + nth,
                })
            })
        });
        let mut expected: Vec<Name> = self.model.queues.iter().flat_map(|q| q.bodies()).collect();
        expected.sort();
        // A history shares bodies with messages.
        expected.dedup();
        // Runs over several entries may interleave.
        let mut live: Vec<Name> = live.collect();
        live.sort();
        assert_eq!(live, expected);
    }

    /// The leader learns of everything that timers have to do, and does not run them in a loop.
    fn check_timers(&self, replies: &[Reply], commands: &[Command]) {
        let offset_ms = self.model.day_offset_ms;
        for now in [self.now, self.now + SECOND, self.now + 16 * MINUTE] {
            let due = self.partition.due_timers(now, offset_ms, QUEUES.len());
            let is_any_due = !due.ready.is_empty() || !due.awaited_targets.is_empty();
            let next = self.partition.next_timer(offset_ms);
            assert_eq!(next.is_some_and(|at| at <= now), is_any_due);
            for id in QUEUES
                .into_iter()
                .filter(|id| self.model.has_timer_work(*id, now))
            {
                let descriptor = self.partition.descriptor(id);
                let redrive = descriptor.and_then(|source| source.redrive.as_ref());
                let waits =
                    redrive.is_some_and(|redrive| due.awaited_targets.contains(&redrive.target));
                assert!(
                    due.ready.contains(&id) || waits,
                    "{id} at {now} after {commands:#?}"
                );
            }
        }
        if let ([command], [Reply::TimersRun { has_more }]) = (commands, replies) {
            let due = self.partition.due_timers(self.now, offset_ms, QUEUES.len());
            // A scheduled message may arrive already expired.
            let is_due = *has_more || self.model.has_timer_work(command.queue, self.now);
            let has_arrivals = self.model.arrived.contains(&command.queue);
            assert!(due.ready.contains(&command.queue) == is_due || (has_arrivals && !is_due));
        }
    }

    /// What an operator sees are the messages that are counted.
    fn check_peek(&self, queue: QueueId) {
        let now = self.partition.now();
        let peeked = self.peek_in_pages(queue, PeekFilter::All);
        let all = Look {
            max: usize::MAX >> 1,
            ..Look::default()
        };
        assert_eq!(peeked, self.partition.peek(queue, &all, now).messages);
        let waiting = |what| peeked.iter().filter(|it| it.waits_for == what).count() as u64;
        let counts = self.partition.counts(queue, now).unwrap_or_default();
        let held = peeked
            .iter()
            .filter(|message| matches!(message.waits_for, WaitsFor::Limit(_)))
            .count() as u64;
        // A FIFO group's allowance is estimated from all its messages, so invisible ones can offset held ones.
        // `check_limits` compares the estimate exactly.
        let is_estimated = self.model.queue(queue).is_some_and(|modelled| {
            modelled.is_fifo() && modelled.options().limits.rate_per_group.is_some()
        });
        let offset = u64::from(is_estimated) * (counts.in_flight + counts.delayed);
        assert!(held <= counts.held + offset, "{counts:?}: {peeked:#?}");
        let visible = held
            + waiting(WaitsFor::Receive)
            + waiting(WaitsFor::Group)
            + waiting(WaitsFor::Resume);
        let found = (
            visible,
            waiting(WaitsFor::Deletion),
            waiting(WaitsFor::Delay) + waiting(WaitsFor::Backoff),
        );
        assert_eq!(
            found,
            (counts.visible, counts.in_flight, counts.delayed),
            "{peeked:#?}"
        );
        let can_be_received = waiting(WaitsFor::Receive) > 0;
        let is_behind = self
            .model
            .queue(queue)
            .is_some_and(|modelled| modelled.has_ended_lease(now));
        assert!(can_be_received || is_behind || !self.partition.has_candidate(queue, now));
        let places: Vec<Place> = peeked.iter().map(|it| it.place).collect();
        assert!(places.is_sorted());
        self.check_filters(queue, &peeked);
    }

    /// A filter returns what an operator would find in the list of all messages.
    fn check_filters(&self, queue: QueueId, all: &[Peeked]) {
        let is_in_flight = |it: &&Peeked| it.waits_for == WaitsFor::Deletion;
        let mut expected: Vec<Name> = all
            .iter()
            .filter(is_in_flight)
            .map(|it| it.place.name)
            .collect();
        expected.sort();
        let in_flight = self.peek_in_pages(queue, PeekFilter::InFlight);
        assert!(in_flight.iter().map(|it| it.place.name).eq(expected));

        let descriptor = self.partition.descriptor(queue);
        let is_fifo = descriptor.is_some_and(|it| it.kind != QueueKind::Standard);
        let mut blocked = self
            .peek_in_pages(queue, PeekFilter::BlockedGroups)
            .into_iter()
            .peekable();
        for group in all.chunk_by(|one, other| one.place.head == other.place.head) {
            let listed = blocked
                .next_if(|it| it.place == group[0].place)
                .and_then(|it| it.group);
            match group[0].waits_for {
                WaitsFor::Deletion | WaitsFor::Resume | WaitsFor::Backoff => {
                    assert_eq!(listed.is_some(), is_fifo && !group[0].is_removed)
                }
                WaitsFor::Receive | WaitsFor::Limit(_) => assert_eq!(listed, None),
                WaitsFor::Delay | WaitsFor::Group => assert!(listed.iter().all(|it| it.paused)),
            }
            let in_flight = group.iter().filter(is_in_flight).count() as u64;
            let counts = (in_flight, group.len() as u64 - in_flight);
            assert!(listed.is_none_or(|it| (it.in_flight, it.waiting) == counts));
        }
        assert_eq!(blocked.next(), None);
    }

    fn peek_in_pages(&self, queue: QueueId, filter: PeekFilter) -> Vec<Peeked> {
        let mut peeked: Vec<Peeked> = Vec::new();
        let mut look = Look {
            max: 3,
            filter,
            ..Look::default()
        };
        loop {
            let page = self.partition.peek(queue, &look, self.partition.now());
            peeked.extend(page.messages);
            look.after = page.next;
            if look.after.is_none() {
                return peeked;
            }
        }
    }

    /// What a recount finds, by each message's own size.
    fn check_stored_bytes(&self, queue: QueueId) {
        let stored = self.partition.stored_bytes(queue);
        let Some(model) = self.model.queue(queue) else {
            return assert_eq!(stored, 0, "a queue that is gone has nothing");
        };
        let (bounds, recounted) = model.stored_bytes();
        match self.script.one_size {
            true => assert_eq!(stored, recounted),
            false => assert!(
                bounds.contains(&stored),
                "{stored}, and {recounted} are there"
            ),
        }
    }

    /// Nothing becomes receivable by time alone before the deadline the leader waits for.
    fn check_next_deadline(&self, queue: QueueId) {
        if self.partition.has_candidate(queue, self.now) {
            return;
        }
        let next = self.partition.next_deadline(queue, self.now);
        let before = next.unwrap_or(self.now + 60 * MINUTE) - 1;
        assert!(
            !self.partition.has_candidate(queue, before),
            "{queue} before {next:?}"
        );
        assert!(
            !self
                .partition
                .has_candidate(queue, before.min(self.now + SECOND))
        );
    }

    /// Under limits the leader withholds nothing, proposes no receive in vain, and names what holds a group, also ahead of the log.
    fn check_limits(&self, queue: QueueId) {
        let has_limits = self.level >= Some(Feature::FlowControl.level());
        let Some(model) = self.model.queue(queue).filter(|_| has_limits) else {
            return;
        };
        let next = self
            .partition
            .next_deadline(queue, self.now)
            .unwrap_or(self.now + MINUTE);
        assert!(next > self.now, "the leader would spin on {queue}");
        for at in [self.now, next - 1, next, self.now + 25 * SECOND] {
            if model.may_hide_by(at) {
                continue;
            }
            let (partition, model) = (&self.partition, model.advanced_to(at));
            let found = (
                partition.has_candidate(queue, at),
                partition.held(queue, at),
                partition.largest_groups(queue, 2, at),
            );
            let largest = model.largest_groups(at).into_iter().take(2).collect();
            assert_eq!(
                found,
                (model.is_receivable(at), model.counts(at).held, largest),
                "at {at}: {model:?}"
            );
        }
    }

    fn check_twin(&mut self, head: &[u8], outcomes: &[Outcome]) {
        assert_eq!(self.twin.apply_entry(self.index, head).unwrap(), outcomes);
        let state = self.partition.encode();
        assert_eq!(self.twin.encode(), state);
        self.twin = Partition::decode(&state).unwrap();
        assert_eq!(self.twin.encode(), state);
        self.check_view(state);
    }

    /// A clone encodes the state at its own entry, whatever is applied afterwards.
    fn check_view(&mut self, state: Vec<u8>) {
        if let Some((view, state, live)) = &self.view {
            assert_eq!((&view.encode(), &view.live_runs()), (state, live));
        }
        if self.index % 16 == 5 {
            self.view = Some((self.partition.clone(), state, self.partition.live_runs()));
        }
    }
}

fn play_with_options(
    feature: Feature,
    options: Vec<Extensions>,
    script: &[(i64, Entry)],
    one_size: bool,
) {
    let mut run = Run {
        level: Some(feature.level()),
        ..Run::new(one_size, true)
    };
    run.script.level = feature.level();
    for (descriptor, options) in run.script.descriptors.iter_mut().zip(options) {
        descriptor.extensions = options;
        descriptor.set_exact_limits(feature.level().supports(Feature::ExactLimits));
    }
    for (day_step_ms, entry) in script {
        // The model does not know how later levels treat a step back.
        run.model.day_offset_ms += if feature.level().supports(Feature::ClockSteps) {
            0.max(*day_step_ms)
        } else {
            *day_step_ms
        };
        run.entry(entry);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn agrees_with_the_model_and_with_its_restored_self(script in scripts(), one_size: bool, dated: bool) {
        let mut run = Run::new(one_size, dated);
        script.iter().for_each(|entry| run.entry(entry));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 50, ..ProptestConfig::default() })]

    #[test]
    fn agrees_with_the_model_about_noisy_groups(script in fair_scripts(), one_size: bool, dated: bool) {
        let mut run = Run::new(one_size, dated);
        script.iter().for_each(|entry| run.entry(entry));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn agrees_with_the_model_about_options(options in initial_options(), script in option_scripts(), one_size: bool) {
        play_with_options(Feature::LargeBatches, options, &script, one_size);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, ..ProptestConfig::default() })]

    #[test]
    fn agrees_with_the_model_about_limits(options in initial_limits(), script in limit_scripts(false), one_size: bool) {
        play_with_options(Feature::FlowControl, options, &script, one_size);
    }

    #[test]
    fn agrees_with_the_model_about_exact_limits(options in initial_limits(), script in limit_scripts(true), one_size: bool) {
        play_with_options(Feature::ExactLimits, options, &script, one_size);
    }

    #[test]
    fn agrees_with_the_model_about_byte_limits_and_refunds(options in initial_limits(), script in limit_scripts(true)) {
        play_with_options(Feature::ByteLimits, options, &script, true);
    }

    #[test]
    fn agrees_with_the_model_about_length_limits(options in initial_limits(), script in length_scripts()) {
        play_with_options(Feature::LengthLimits, options, &script, true);
    }

    #[test]
    fn agrees_with_the_model_about_awaited_dead_letter_queues(options in initial_limits(), script in limit_scripts(true)) {
        play_with_options(Feature::AwaitedDeadLetterQueue, options, &script, true);
    }
}
