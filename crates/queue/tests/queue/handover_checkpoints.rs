//! A FIFO slice with options, in the middle of handovers, behaves the same after it was read from a checkpoint.

use hikyaku_queue::{
    Delivery, ExtensionTag, FormatLevel, PartitionId, QueueOptions, Remainder, SendMessage,
};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select, subsequence};

use crate::handovers::{HERE, THERE, on};
use crate::options::{BACKOFF, KEEP, add_dead_letters, with};
use crate::support::{Queue, SECOND};

const OPTIONS: [(ExtensionTag, &str); 5] = [
    (QueueOptions::MAX_IN_FLIGHT, "3"),
    (QueueOptions::RATE, "7/60:3"),
    (QueueOptions::RATE_PER_GROUP, "1/30:2"),
    BACKOFF,
    KEEP,
];

const SPREADS: [&[PartitionId]; 3] = [&[HERE], &[HERE, THERE], &[THERE, HERE]];

/// As many as the metadata allow.
const HANDOVERS_MAX: usize = 7;

#[derive(Debug, Clone)]
enum Step {
    Send { group: u8, ttl_seconds: Option<u32> },
    Receive(u16),
    Delete(Index),
    Wait(u64),
    SetDelay(u64),
    TogglePause(u8),
    BeginHandover(&'static [PartitionId]),
    EndOldestHandover,
}

fn step() -> impl Strategy<Value = Step> {
    let group = 0..6_u8;
    let send = (group.clone(), select(vec![None, None, Some(20)]));
    prop_oneof![
        8 => send.prop_map(|(group, ttl_seconds)| Step::Send { group, ttl_seconds }),
        4 => (1..4_u16).prop_map(Step::Receive),
        3 => any::<Index>().prop_map(Step::Delete),
        3 => (0..40 * SECOND).prop_map(Step::Wait),
        1 => select(vec![0, 10 * SECOND]).prop_map(Step::SetDelay),
        1 => group.prop_map(Step::TogglePause),
        2 => select(&SPREADS[..]).prop_map(Step::BeginHandover),
        2 => Just(Step::EndOldestHandover),
    ]
}

struct Run {
    queue: Queue,
    now: u64,
    sent: usize,
    deliveries: Vec<Delivery>,
}

impl Run {
    fn new(options: &[(ExtensionTag, &str)]) -> Self {
        let mut queue = on(&[THERE, HERE], FormatLevel::LATEST);
        queue.put(0, |descriptor| descriptor.set_exact_limits(true));
        for (tag, value) in options {
            queue.set_option(0, *tag, Some(value));
        }
        add_dead_letters(&mut queue, 2);
        Self {
            queue,
            now: 0,
            sent: 0,
            deliveries: Vec::new(),
        }
    }

    fn apply(&mut self, step: &Step) {
        let now = self.now;
        match *step {
            Step::Send { group, ttl_seconds } => {
                self.sent += 1;
                let message = SendMessage {
                    message_group: Some(format!("g{group}")),
                    ..with(&self.sent.to_string(), 0, ttl_seconds, None)
                };
                self.queue.send_messages(now, vec![message]);
            }
            Step::Receive(max) => self.deliveries.extend(self.queue.receive(now, max)),
            Step::Delete(_) if self.deliveries.is_empty() => {}
            Step::Delete(index) => {
                // An outdated handle is rejected, in both runs.
                let handle = index.get(&self.deliveries).receipt;
                self.queue.delete(now, handle).ok();
            }
            Step::Wait(duration_ms) => {
                self.now += duration_ms;
                self.queue.run_timers(self.now);
            }
            Step::SetDelay(delay_ms) => {
                self.queue
                    .put(now, |descriptor| descriptor.delay_ms = delay_ms);
            }
            Step::TogglePause(group) => self.queue.put(now, |descriptor| {
                let paused = &mut descriptor.paused.message_groups;
                if !paused.remove(&format!("g{group}")) {
                    paused.insert(format!("g{group}"));
                }
            }),
            Step::BeginHandover(spread) => self.queue.put(now, |descriptor| {
                if descriptor.former_spreads().len() < HANDOVERS_MAX {
                    descriptor.begin_generation(spread);
                    descriptor.spread = spread.to_vec();
                }
            }),
            Step::EndOldestHandover => self.queue.put(now, |descriptor| {
                let mut formers = descriptor.former_spreads();
                if let Some(oldest) = formers.first_mut() {
                    oldest.remainder = Remainder::NOTHING;
                }
                descriptor.set_former_spreads(formers);
            }),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn a_checkpoint_after_each_step_changes_nothing(
        options in subsequence(&OPTIONS[..], 0..=OPTIONS.len()),
        steps in vec(step(), 1..80),
    ) {
        let mut uninterrupted = Run::new(&options);
        let mut reopened = Run::new(&options);
        for step in &steps {
            uninterrupted.apply(step);
            reopened.apply(step);
            reopened.queue.reopen();
            prop_assert_eq!(&uninterrupted.deliveries, &reopened.deliveries);
            prop_assert!(uninterrupted.queue.partition.encode() == reopened.queue.partition.encode());
        }
    }
}
