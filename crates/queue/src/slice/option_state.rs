//! The state that a slice has only because of its queue's options or keyed timers. A plain queue has none.
//!
//! It outlives an option: when one is turned off, its messages are still delivered.

use std::collections::BTreeMap;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::format::{Feature, FormatLevel};
use crate::held_time::HeldOutage;
use crate::ids::SubscriptionId;
use crate::messages::history::History;
use crate::messages::keyed_timers::KeyedTimers;
use crate::messages::scheduled::ScheduledMessages;
use crate::options::{Priority, QueueOptions};
use crate::replay::{ReplayOrder, ReplayState};
use crate::slice::debounce::DebouncedIds;
use crate::slice::deduplication::Deduplication;
use crate::slice::messages::Messages;
use crate::slice::occupied::OccupiedSlots;
use crate::slice::replay::Replay;
use crate::slice::standard::Standard;
use crate::slice::token_bucket::TokenBucket;
use crate::slice::turn_state::Turn;

/// Announces keyed timers. It stands where the number of priorities does otherwise, which is at most 3.
const HAS_TIMERS: u8 = 64;

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct OptionState {
    /// Those of the descriptor.
    pub options: QueueOptions,
    /// The messages of priorities other than the default, the highest first.
    pub prioritized: Vec<Messages>,
    pub scheduled: ScheduledMessages,
    pub timers: KeyedTimers,
    pub history: History,
    /// One for each order in the descriptor, and for each removed order that had withheld messages.
    pub replays: BTreeMap<SubscriptionId, Replay>,
    /// That of the queue's rate, until it is full again.
    pub bucket: Option<TokenBucket>,
    /// The ids of a standard queue, while it has a deduplication window.
    pub deduplication: Deduplication,
    /// Empty unless the queue debounces.
    pub debounced: DebouncedIds,
    /// While the limits are exact.
    pub occupied: Option<Box<OccupiedSlots>>,
    /// While the partitions of the queue take turns to deliver.
    pub turn: Option<Turn>,
}

impl OptionState {
    /// Whether it has nothing that outlives the options.
    pub fn is_empty(&self) -> bool {
        self.prioritized.is_empty()
            && self.scheduled.len() == 0
            && self.timers.len() == 0
            && self.history.is_empty()
            && self.replays.is_empty()
    }

    pub fn bucket_full_at(&self) -> Option<u64> {
        Some(self.bucket?.full_at(self.options.limits.rate?))
    }

    pub fn is_replaying(&self) -> bool {
        self.replays.values().any(Replay::is_running)
    }

    /// Starts, replaces and stops replays according to the orders of a new descriptor, whose options it already has.
    pub fn follow_replay_orders(
        &mut self,
        orders: Vec<ReplayOrder>,
        outage: Option<HeldOutage>,
        level: FormatLevel,
    ) {
        let has_history = self.options.history_seconds.is_some();
        let keeps_withheld = has_history && level.supports(Feature::WithheldPublishes);
        let mut before = std::mem::take(&mut self.replays);
        for order in orders {
            let mut replay = match before.remove(&order.id) {
                Some(known) if known.is_started_by(&order) => Replay { order, ..known },
                replaced => {
                    let mut new = Replay::start(order, &self.history, outage);
                    let withheld = replaced.and_then(|old| old.withheld_after(&self.history));
                    if let Some(after) = withheld.filter(|_| keeps_withheld) {
                        new.include_withheld(after, &self.history);
                    }
                    new
                }
            };
            if order.is_cancelled {
                replay.stop(ReplayState::Cancelled);
            } else if !has_history {
                replay.stop(ReplayState::Failed);
            }
            self.replays.insert(order.id, replay);
        }
        if keeps_withheld {
            let removed = before.into_values();
            let unfinished = removed.filter_map(|replay| replay.without_order(&self.history));
            self.replays
                .extend(unfinished.map(|replay| (replay.order.id, replay)));
        }
    }

    /// The messages of a priority other than the default, made if there are none.
    pub fn of_priority(&mut self, priority: Priority, now: u64) -> &mut Messages {
        let at = self
            .prioritized
            .partition_point(|it| it.priority() > priority);
        if self
            .prioritized
            .get(at)
            .is_none_or(|it| it.priority() != priority)
        {
            let standard = Box::new(Standard::with_priority(priority, now));
            self.prioritized.insert(at, Messages::Standard(standard));
        }
        &mut self.prioritized[at]
    }

    /// Estimated memory besides that of `prioritized`, in bytes.
    pub fn bytes(&self) -> usize {
        let replays: usize = self.replays.values().map(Replay::bytes).sum();
        self.scheduled.bytes()
            + self.timers.bytes()
            + self.history.bytes()
            + self.deduplication.bytes()
            + self.debounced.bytes()
            + self.occupied.as_ref().map_or(0, |slots| slots.bytes())
            + replays
    }

    pub fn check(&self) -> Result<(), &'static str> {
        let priorities = || self.prioritized.iter().map(Messages::priority);
        if !priorities().is_sorted_by(|one, next| one > next)
            || priorities().any(|it| it == Priority::DEFAULT)
        {
            return Err("each priority has its messages in one place");
        }
        self.replays.values().try_for_each(Replay::check)?;
        if !self
            .debounced
            .names()
            .all(|name| self.scheduled.contains(name))
        {
            return Err("a debounced message is scheduled");
        }
        self.deduplication.check()?;
        self.history.check()
    }

    pub fn write(&self, writer: &mut Writer) {
        if self.timers.len() > 0 {
            writer.byte(HAS_TIMERS);
            self.timers.write(writer);
        }
        writer.length(self.prioritized.len());
        for messages in &self.prioritized {
            if let Messages::Standard(standard) = messages {
                standard.write_whole(writer);
            }
        }
        self.scheduled.write(writer);
        self.history.write(writer);
        self.replays.write(writer);
        if self.options.limits.rate.is_some() {
            self.bucket.write(writer);
        }
        if self.options.deduplication_seconds.is_some() {
            self.deduplication.write(writer);
        }
        if self.options.debounce.is_some() {
            self.debounced.write(writer);
        }
    }

    pub fn read(reader: &mut Reader<'_>, options: QueueOptions) -> Result<Self, DecodeError> {
        Ok(Self {
            options,
            timers: match reader.skips(HAS_TIMERS) {
                true => KeyedTimers::read(reader)?,
                false => KeyedTimers::default(),
            },
            prioritized: reader.list("priorities", |reader| {
                Ok(Messages::Standard(Box::new(Standard::read_whole(reader)?)))
            })?,
            scheduled: ScheduledMessages::read(reader)?,
            history: History::read(reader)?,
            replays: Coded::read(reader, "replays")?,
            bucket: match options.limits.rate {
                Some(_) => Coded::read(reader, "token bucket")?,
                None => None,
            },
            deduplication: match options.deduplication_seconds {
                Some(_) => Deduplication::read(reader)?,
                None => Deduplication::default(),
            },
            debounced: match options.debounce {
                Some(_) => DebouncedIds::read(reader)?,
                None => DebouncedIds::default(),
            },
            occupied: None,
            turn: None,
        })
    }
}
