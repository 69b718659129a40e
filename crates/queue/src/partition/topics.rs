//! Applies the commands of topics: publishes, and the upkeep of their outboxes.
//!
//! The slice of a topic never has messages. It holds the topic's descriptor and, if it is FIFO, its deduplication ids and
//! its archive.

use std::collections::BTreeSet;

use crate::outbox::backlog_limit::BacklogLimit;

use super::{Partition, without_effect};
use crate::command::{Command, Operation};
use crate::descriptor::QueueKind;
use crate::format::Feature;
use crate::ids::{PackedName, QueueId};
use crate::operation::accept;
use crate::outbox::commands::{Destination, Publish};
use crate::outbox::{Accepted, Item, Outboxes};
use crate::replay::ReplayItem;
use crate::reply::{Outcome, Reply};
use crate::slice::replay::Replay;

impl Partition {
    /// The outboxes, and the statistics of topics.
    pub fn outboxes(&self) -> &Outboxes {
        &self.outboxes
    }

    /// The queues that have high-water marks or statistics here, but neither a slice nor a tombstone.
    pub fn queues_without_slice(&self) -> BTreeSet<QueueId> {
        let queues = self.outboxes.awaiting_deletion();
        let is_unknown = |queue: &QueueId| self.slice(*queue).is_none() && !self.is_gone(*queue);
        queues.filter(is_unknown).collect()
    }

    /// The `SequenceNumber` that a FIFO topic gave the message of an item.
    pub fn sequence_of(&self, item: &Item) -> u64 {
        item.sequence(self.epoch)
    }

    /// How many messages a buffer holds, and the log time of the oldest. Unlike [`Partition::counts`], this includes those
    /// that were received many times.
    pub fn buffered(&self, buffer: QueueId) -> Option<(u64, u64)> {
        let slice = self.slice(buffer)?;
        Some((slice.len(), slice.oldest()?))
    }

    /// Skips the item numbers that lost entries may have used. This is no log entry: it is only for the sole voter of a
    /// forced recovery, whose checkpoint every other replica starts from.
    pub fn begin_incarnation(&mut self) {
        self.outboxes.begin_incarnation();
    }

    /// Applies an operation for which [`Operation::is_for_topics`] holds.
    pub(super) fn apply_for_topics(&mut self, command: &Command, first_ordinal: u32) -> Outcome {
        let reply = match &command.operation {
            Operation::Trim { taken } => {
                for (destination, through) in taken {
                    self.outboxes.trim(*destination, *through);
                }
                Reply::Recorded
            }
            Operation::Redirect(redirect) => {
                let (failed, dropped) = self.outboxes.redirect(redirect, self.moment().day_ms);
                Reply::Abandoned { failed, dropped }
            }
            Operation::Discard { destination, items } => {
                self.outboxes.discard(*destination, items, self.id);
                Reply::Recorded
            }
            Operation::Abandon { destination, taken } => {
                self.outboxes.trim(*destination, *taken);
                let (failed, dropped) = self.outboxes.abandon(*destination, self.moment().day_ms);
                Reply::Abandoned { failed, dropped }
            }
            Operation::ReadStatistics { after } => {
                Reply::Statistics(self.outboxes.statistics_page(command.queue, *after))
            }
            _ if let Some(reply) = self.refusal(command) => reply,
            Operation::Deliver(deliver) => {
                return self.deliver(command, deliver, first_ordinal);
            }
            Operation::Publish(publish) => {
                let reply = self.publish(command, publish, first_ordinal);
                // A rejection is kept too, so that a delayed attempt cannot succeed after it.
                self.requests.remember(command, &reply);
                reply
            }
            Operation::Report(report) => {
                self.outboxes
                    .report(command.queue, report, self.moment().day_ms);
                self.requests.remember(command, &Reply::Recorded);
                Reply::Recorded
            }
            _ => unreachable!("the caller applies the other operations"),
        };
        without_effect(reply)
    }

    fn publish(&mut self, command: &Command, publish: &Publish, first_ordinal: u32) -> Reply {
        let topic = command.queue;
        let context = self.context(command, first_ordinal);
        let descriptor = &self.use_slice(topic).descriptor;
        let is_latest = descriptor.version == command.descriptor_version;
        if !descriptor.spread.contains(&context.partition) || !(is_latest || publish.is_current) {
            self.reindex(topic);
            return Reply::Outdated;
        }
        let limit = BacklogLimit::new(publish.backlog_max, context.level);
        if let Some(subscription) = self.outboxes.first_full(topic, publish, limit) {
            self.reindex(topic);
            return Reply::BacklogFull(subscription);
        }
        let slice = self.use_slice(topic);
        let last_archived = slice
            .option_state
            .as_ref()
            .map(|state| state.history.last());
        let mut accepted = Vec::with_capacity(publish.messages.len());
        let results = (0..).zip(&publish.messages).map(|(position, message)| {
            let name = PackedName::new(context.applied.index, first_ordinal + position);
            let sent = accept(slice, &context, name, message, false)?;
            if !sent.duplicate {
                slice.record(name, message, context.moment.day_ms);
                accepted.push(Accepted {
                    bit: 1_u32.unbounded_shl(position),
                    name,
                    size_bytes: message.size_bytes,
                });
            }
            Ok(sent)
        });
        let results = results.collect();
        let is_fifo = slice.descriptor.kind != QueueKind::Standard;
        let is_ordered = is_fifo && context.level.supports(Feature::OrderedDeadLetters);
        let may_miss_replays =
            !is_latest && !accepted.is_empty() && context.level.supports(Feature::LatePublishes);
        if let Some(last) = last_archived.filter(|_| may_miss_replays) {
            self.resume_unmatched_replays(topic, publish, last, accepted.len());
        }
        let rest = self.defer_for_replays(topic, publish, &accepted);
        self.reindex(topic);
        self.outboxes.publish(
            topic,
            rest.as_ref().unwrap_or(publish),
            &accepted,
            (
                is_ordered.then_some(Destination::holding(topic, context.partition)),
                limit,
            ),
            context.moment.day_ms,
        );
        if is_latest {
            self.outboxes.forget_ended(topic, publish);
        }
        Reply::Sent(results)
    }

    /// Lets the replays of subscriptions that a publish was not matched against read its messages from the archive, where
    /// they follow `last`.
    fn resume_unmatched_replays(
        &mut self,
        topic: QueueId,
        publish: &Publish,
        last: PackedName,
        messages: usize,
    ) {
        let state = self.use_slice(topic).option_state.as_mut();
        let Some(state) = state.filter(|state| state.options.history_seconds.is_some()) else {
            return;
        };
        let subscribers = publish.subscribers.iter();
        let matched = subscribers.filter(|subscriber| subscriber.was_matched());
        let matched: BTreeSet<_> = matched.map(|subscriber| subscriber.id).collect();
        for (id, replay) in &mut state.replays {
            if !matched.contains(id) {
                replay.resume_after(last, messages);
            }
        }
    }

    /// Sets aside the messages for subscriptions that a replay keeps from getting them now. Returns the rest of the
    /// publish, if there are such subscriptions.
    fn defer_for_replays(
        &mut self,
        topic: QueueId,
        publish: &Publish,
        accepted: &[Accepted],
    ) -> Option<Publish> {
        let replays = &mut self.use_slice(topic).option_state.as_mut()?.replays;
        if replays.values().all(Replay::is_live) {
            return None;
        }
        let mut rest = publish.clone();
        for subscriber in &mut rest.subscribers {
            let Some(replay) = replays.get_mut(&subscriber.id).filter(|it| !it.is_live()) else {
                continue;
            };
            let routes = std::mem::take(&mut subscriber.routes);
            for message in accepted {
                if let Some(route) = routes.iter().find(|it| it.messages & message.bit != 0) {
                    replay.defer(ReplayItem {
                        name: message.name.name(),
                        size_bytes: message.size_bytes,
                        target: route.target.clone(),
                        dead_letter: route.dead_letter,
                    });
                }
            }
        }
        Some(rest)
    }
}
