//! What `docs/options.md` guarantees, checked without the model: no lower priority while a higher one is visible, nothing
//! early, nothing after its time to live, nothing within its backoff, and nothing lost or duplicated.
//! With caps and rates: no delivery exceeds one, and no message is withheld below them.

use hikyaku_queue::{
    Delivery, ExtensionTag, Operation, QueueKind, QueueOptions, Reply, SendMessage,
};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select, subsequence};

use crate::options::{
    BACKOFF, DEAD_LETTERS, KEEP, LONG_DELAYS, PRIORITIES, add_dead_letters, receive_operation, with,
};
use crate::support::{FIFO, HOUR, MINUTE, Queue, SECOND};

const MAX_RECEIVES: u32 = 4;

const LIMITS: [(ExtensionTag, &str); 4] = [
    (QueueOptions::MAX_IN_FLIGHT, "2"),
    (QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "1"),
    (QueueOptions::RATE, "7/60:3"),
    (QueueOptions::RATE_PER_GROUP, "1/30:2"),
];

#[derive(Debug, Clone)]
enum Step {
    Send {
        priority: u8,
        ttl_seconds: Option<u32>,
        delay_ms: u64,
        group: u8,
    },
    Receive {
        max: u16,
        timeout_ms: u64,
    },
    Delete(Index),
    Release(Index),
    Wait(u64),
    Reopen,
}

/// What the clients know of a message.
#[derive(Debug)]
struct Known {
    group: u8,
    priority: u8,
    /// It is not delivered before the first time, and is visible from the second.
    visible_from: (u64, u64),
    expires_at: u64,
    latest: Option<Delivery>,
    is_deleted: bool,
}

struct Clients {
    queue: Queue,
    now: u64,
    /// The text of a message is its position.
    messages: Vec<Known>,
    /// The time and the group of every delivery.
    delivered: Vec<(u64, u8)>,
}

impl Known {
    fn receives(&self) -> u32 {
        self.latest.as_ref().map_or(0, |it| it.receive_count)
    }

    /// Its visibility timeout ends at `at`.
    fn hide_after(&mut self, at: u64) {
        let wait_ms = ((10 * SECOND) << (self.receives() - 1)).min(MINUTE);
        self.visible_from = (at + wait_ms / 2, at + wait_ms);
    }

    fn is_in_flight(&self, now: u64) -> bool {
        !self.is_deleted
            && self
                .latest
                .as_ref()
                .is_some_and(|latest| latest.deadline > now)
    }

    fn must_be_visible(&self, now: u64) -> bool {
        !self.is_deleted
            && self.receives() < MAX_RECEIVES
            && (self.visible_from.1..self.expires_at).contains(&now)
    }
}

impl Clients {
    fn new(mut queue: Queue) -> Self {
        add_dead_letters(&mut queue, MAX_RECEIVES);
        queue.set_level_and_day(0, queue.partition.format_level(), 1_700_000_000_000);
        Self {
            queue,
            now: 0,
            messages: Vec::new(),
            delivered: Vec::new(),
        }
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Send {
                priority,
                ttl_seconds,
                delay_ms,
                group,
            } => {
                let message = SendMessage {
                    message_group: Some(group.to_string()),
                    ..with(
                        &self.messages.len().to_string(),
                        priority,
                        ttl_seconds,
                        Some(delay_ms),
                    )
                };
                self.queue.send_messages(self.now, vec![message]);
                let due = self.now + delay_ms;
                self.messages.push(Known {
                    group,
                    priority: if self.options().priorities {
                        priority
                    } else {
                        0
                    },
                    visible_from: (due, due),
                    expires_at: ttl_seconds.map_or(u64::MAX, |it| due + u64::from(it) * SECOND),
                    latest: None,
                    is_deleted: false,
                });
            }
            Step::Receive { max, timeout_ms } => self.receive(max, timeout_ms),
            Step::Delete(pick) | Step::Release(pick) => {
                self.end_delivery(pick, matches!(step, Step::Delete(_)))
            }
            Step::Wait(ms) => self.wait(ms),
            Step::Reopen => self.queue.reopen(),
        }
    }

    /// The leader runs each timer on time.
    fn wait(&mut self, ms: u64) {
        let (until, offset_ms) = (self.now + ms, self.queue.partition.day_offset_ms(self.now));
        while let Some(at) = self
            .queue
            .partition
            .next_timer(offset_ms)
            .filter(|at| *at <= until)
        {
            self.now = self.now.max(at);
            assert!(self.queue.run_timers(self.now) > 0);
        }
        self.now = until;
    }

    fn options(&self) -> QueueOptions {
        QueueOptions::of(&self.queue.descriptor.extensions)
    }

    /// Whether one more delivery keeps every cap, and leaves at most burst + rate × length in every interval. The messages
    /// at the positions `taken` count as in flight.
    fn is_within_limits(&self, group: u8, taken: &[usize]) -> bool {
        let limits = self.options().limits;
        let group_cap = limits
            .max_in_flight_per_group
            .filter(|_| self.queue.descriptor.kind != FIFO);
        let scopes = [
            (0..=u8::MAX, limits.max_in_flight, limits.rate),
            (group..=group, group_cap, limits.rate_per_group),
        ];
        scopes.into_iter().all(|(groups, cap, rate)| {
            let in_flight = self
                .messages
                .iter()
                .enumerate()
                .filter(|(position, known)| {
                    groups.contains(&known.group)
                        && (known.is_in_flight(self.now) || taken.contains(position))
                });
            let earlier = self
                .delivered
                .iter()
                .rev()
                .filter(|(_, group)| groups.contains(group));
            cap.is_none_or(|cap| in_flight.count() < cap as usize)
                && rate.is_none_or(|rate| {
                    (2_u64..).zip(earlier).all(|(deliveries, (at, _))| {
                        let refilled = (self.now - at) * u64::from(rate.count())
                            / (u64::from(rate.seconds()) * SECOND);
                        deliveries <= u64::from(rate.burst()) + refilled
                    })
                })
        })
    }

    fn receive(&mut self, max: u16, timeout_ms: u64) {
        let now = self.now;
        let deliveries = self.queue.receive_with(now, max, Some(timeout_ms), None);
        let is_full = deliveries.len() == usize::from(max);
        let (mut lowest, mut taken) = (None, Vec::new());
        for delivery in deliveries {
            let position: usize = self.queue.text_of(&delivery).parse().unwrap();
            let group = self.messages[position].group;
            assert!(
                self.is_within_limits(group, &taken),
                "{delivery:?} after {:?}",
                self.delivered
            );
            taken.push(position);
            self.delivered.push((now, group));
            let known = &mut self.messages[position];
            assert!(!known.is_deleted, "{known:?}");
            assert!(
                (known.visible_from.0..known.expires_at).contains(&now),
                "{known:?} at {now}"
            );
            assert_eq!(delivery.receive_count, known.receives() + 1);
            assert!(delivery.receive_count <= MAX_RECEIVES);
            lowest = Some(known.priority.min(lowest.unwrap_or(u8::MAX)));
            known.latest = Some(delivery);
            known.hide_after(now + timeout_ms);
        }
        if self.queue.descriptor.kind == QueueKind::Standard {
            let left = self.messages.iter().filter(|it| it.must_be_visible(now));
            let left = left.filter(|known| self.is_within_limits(known.group, &taken));
            let highest_left = left.map(|it| it.priority).max();
            assert!(
                highest_left <= lowest.filter(|_| is_full),
                "{:?} at {now}",
                self.messages
            );
        }
    }

    /// A consumer may do so even after the time to live.
    fn end_delivery(&mut self, pick: Index, deletes: bool) {
        let now = self.now;
        let is_held = |it: &&mut Known| it.is_in_flight(now);
        let mut held: Vec<&mut Known> = self.messages.iter_mut().filter(is_held).collect();
        if held.is_empty() {
            return;
        }
        let known = pick.get_mut(&mut held);
        let delivery = known.latest.as_mut().unwrap();
        if deletes {
            self.queue.delete(now, delivery.receipt).unwrap();
            known.is_deleted = true;
        } else {
            self.queue.change(now, delivery.receipt, 0).unwrap();
            delivery.deadline = now;
            known.hide_after(now);
        }
    }

    /// Consumers fail until the queue is empty. Then each message was deleted or is a dead letter, once.
    fn finish(mut self) {
        self.wait(HOUR);
        for _ in 0..1_000 {
            if self.queue.counts(self.now) == (0, 0, 0) {
                break;
            }
            self.receive(10, 0);
            self.wait(MINUTE);
        }
        let mut found = Vec::new();
        while let Reply::Received(letters) =
            self.queue
                .apply_to(self.now, DEAD_LETTERS, receive_operation())
            && !letters.is_empty()
        {
            for letter in &letters {
                let position: usize = self.queue.text_of(letter).parse().unwrap();
                let known = &self.messages[position];
                match letter.is_expired() {
                    true => assert!(known.expires_at <= self.now, "{known:?}"),
                    false => assert_eq!(known.receives(), MAX_RECEIVES),
                }
                found.push(position);
            }
            let handles = letters.iter().map(|it| it.receipt).collect();
            self.queue
                .apply_to(self.now, DEAD_LETTERS, Operation::Delete { handles });
        }
        found.sort_unstable();
        let expected = (0..self.messages.len()).filter(|at| !self.messages[*at].is_deleted);
        assert_eq!(found, Vec::from_iter(expected));
        assert_eq!(self.queue.partition.live_runs(), []);
    }
}

fn step() -> impl Strategy<Value = Step> {
    let ttl_seconds = prop::option::of(select(vec![1, 30, 120, 1_200]));
    let delay_ms = select(vec![0, 0, 0, SECOND, MINUTE, 16 * MINUTE]);
    let waits = vec![
        1,
        SECOND - 1,
        SECOND,
        5 * SECOND,
        10 * SECOND,
        30 * SECOND,
        MINUTE,
        15 * MINUTE,
    ];
    prop_oneof![
        6 => (0..=3_u8, ttl_seconds, delay_ms, 0..3_u8).prop_map(|(priority, ttl_seconds, delay_ms, group)| Step::Send { priority, ttl_seconds, delay_ms, group }),
        6 => (1..4_u16, select(vec![0, SECOND, 30 * SECOND])).prop_map(|(max, timeout_ms)| Step::Receive { max, timeout_ms }),
        1 => any::<Index>().prop_map(Step::Delete),
        1 => any::<Index>().prop_map(Step::Release),
        5 => select(waits).prop_map(Step::Wait),
        1 => Just(Step::Reopen),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 30, ..ProptestConfig::default() })]

    #[test]
    fn options_keep_their_guarantees(kind in select(vec![QueueKind::Standard, FIFO]), steps in vec(step(), 1..120)) {
        let mut clients = Clients::new(Queue::with_options(kind, &[PRIORITIES, KEEP, LONG_DELAYS, BACKOFF]));
        steps.iter().for_each(|step| clients.step(step));
        clients.finish();
    }

    #[test]
    fn limits_are_kept_and_withhold_nothing(
        kind in select(vec![QueueKind::Standard, FIFO]),
        mut options in subsequence(&LIMITS[..], 1..=LIMITS.len()),
        steps in vec(step(), 1..120),
    ) {
        options.extend([KEEP, LONG_DELAYS, BACKOFF]);
        let mut clients = Clients::new(Queue::with_limits(kind, &options));
        steps.iter().for_each(|step| clients.step(step));
        clients.finish();
    }
}
