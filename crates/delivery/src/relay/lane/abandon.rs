//! Empties the outbox of a deleted queue, or a topic's holding outbox, into dead-letter queues.
//!
//! Only its body has the message group of an item, so the leader chooses its partition in a FIFO dead-letter queue.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_cluster::extension::Request;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{Destination, Feature, Item, Operation, Outboxes, QueueId, Redirect, Reply};

use super::{BATCH_BYTES_MAX, Budget, Lane, Stall, weight};
use crate::topics::render::render;

impl Lane<'_> {
    /// Gives up the first items for a queue that does not exist.
    pub(super) async fn abandon(self, destination: Destination) -> Result<(), Stall> {
        let source = self.source.partition();
        let state = self.relays.of(source);
        let taken = state.taken_by(destination);
        let first = self
            .source
            .with_outboxes(|outboxes| outboxes.items_after(destination, taken).next().copied());
        let holder = first
            .map(|item| item.topic)
            .filter(|topic| destination == Destination::holding(*topic, source));
        let operation = if self
            .node
            .catalogue()
            .formats()
            .supports(Feature::OrderedDeadLetters)
        {
            let through = match holder {
                Some(topic) => self.last_before_backlogs(topic).await?,
                None => self.last_before_held(destination, taken),
            };
            Operation::Redirect(self.redirect(destination, taken, through).await?)
        } else {
            Operation::Abandon { destination, taken }
        };
        let request = Request::new(source, QueueId(0), operation);
        if let Reply::Abandoned { failed, dropped } = self.node.router().call(&request).await?.reply
        {
            self.relays.counts().deliveries.failed += u64::from(failed);
            match first.and_then(|item| self.node.catalogue().get(item.topic)) {
                Some(sender) => self.delivery.note_dropped(&sender, u64::from(dropped)),
                None => self.relays.counts().dropped += u64::from(dropped),
            }
        }
        state.progress.notify_waiters();
        Ok(())
    }

    /// The last number before all items of a topic that wait for deleted queues.
    async fn last_before_backlogs(self, topic: QueueId) -> Result<u64, Stall> {
        let (last, mut deleted) = self.source.with_outboxes(|outboxes| {
            let all: Vec<_> = outboxes.ends().map(|(to, ..)| to).collect();
            (outboxes.last_number(), all)
        });
        // The catalogue has to know every deletion that the publishers of these items knew.
        self.node.control().barrier().await?;
        let holding = Destination::holding(topic, self.source.partition());
        deleted.retain(|to| *to != holding && self.node.catalogue().get(to.queue).is_none());
        Ok(self.source.with_outboxes(|outboxes| {
            let oldest = |to| outboxes.items_after(to, 0).find(|item| item.topic == topic);
            deleted
                .into_iter()
                .filter_map(oldest)
                .map(|item| item.number - 1)
                .fold(last, u64::min)
        }))
    }

    /// The last number up to which no item of an outbox is later than a held one of its topic.
    fn last_before_held(self, destination: Destination, taken: u64) -> u64 {
        self.source.with_outboxes(|outboxes| {
            let is_next = |item: &&Item| {
                let holding = Destination::holding(item.topic, self.source.partition());
                let held = outboxes.items_after(holding, 0).next();
                held.is_none_or(|held| item.number < held.number)
            };
            let items = outboxes
                .items_after(destination, taken)
                .take(Outboxes::ABANDONED_MAX);
            items
                .take_while(is_next)
                .last()
                .map_or(taken, |item| item.number)
        })
    }

    /// The command for the items up to `through`, or for as many of them as one batch of bodies has.
    async fn redirect(
        self,
        destination: Destination,
        taken: u64,
        through: u64,
    ) -> Result<Redirect, Stall> {
        let window = &self.relays.of(destination.partition).window;
        let _share = window.acquire_many(BATCH_BYTES_MAX as u32).await;
        let (grouped, last) = self.grouped_items(destination, taken, through);
        let mut through = last.ok_or(Stall::EarlierItems)?;
        let batch: Vec<_> = grouped.iter().map(|(item, _)| (*item, 0)).collect();
        let (bodies, erased) = self.read(&batch).await?;
        match (bodies.len() + erased, grouped.len()) {
            // Its message group is unknown, so it goes to the partition of the latest publish.
            (0, 1..) if self.is_lost(&grouped[0].0) => through = grouped[0].0.number,
            (0, 1..) => return Err(Stall::Unreadable),
            (read, all) if read < all => through = grouped[read].0.number - 1,
            _ => {}
        }
        let mut dead_letters = BTreeMap::new();
        for ((item, record), (_, body)) in grouped.iter().zip(bodies) {
            let (message, _) = render(item, 0, &body, record).ok_or(Stall::Unreadable)?;
            let (queue, group) = (
                record.descriptor.id,
                message.message_group.unwrap_or_default(),
            );
            let partition = record.descriptor.address_of(&group);
            dead_letters.insert(item.number, Destination { queue, partition });
        }
        Ok(Redirect {
            destination,
            taken,
            through,
            dead_letters,
        })
    }

    /// A batch of the items whose dead-letter queue is FIFO and has several partitions, and the last number that it covers.
    fn grouped_items(
        self,
        destination: Destination,
        taken: u64,
        through: u64,
    ) -> (Vec<(Item, Arc<QueueRecord>)>, Option<u64>) {
        let items: Vec<_> = self.source.with_outboxes(|outboxes| {
            let items = outboxes
                .items_after(destination, taken)
                .take(Outboxes::ABANDONED_MAX);
            let items = items.take_while(|item| item.number <= through);
            items
                .map(|item| (*item, outboxes.dead_letter_of(item)))
                .collect()
        });
        let mut budget = Budget::new(self.batch_bytes());
        let (mut grouped, mut last) = (Vec::new(), None);
        for (item, dead_letter) in items {
            let record =
                dead_letter.and_then(|target| self.node.catalogue().get(target.destination.queue));
            if let Some(record) = record.filter(|record| {
                record.is_fifo()
                    && (record.descriptor.spread.len() > 1
                        || record.descriptor.generation_number() > 0)
            }) {
                if !budget.take(weight(&item)) {
                    break;
                }
                grouped.push((item, record));
            }
            last = Some(item.number);
        }
        (grouped, last)
    }
}
