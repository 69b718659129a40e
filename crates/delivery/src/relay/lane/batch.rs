//! Renders the items of a batch, and sends them to one partition of their queue.

use bytes::Bytes;
use hikyaku_cluster::CallError;
use hikyaku_cluster::extension::Request;
use hikyaku_metadata::{AcceptTransfers, QueueRecord};
use hikyaku_queue::{
    DeduplicationScope, Deliver, Forwarded, Item, Operation, PartitionId, Purpose, QueueKind,
    Reply, SendMessage, Split,
};

use super::rendered::Rendered;
use super::{Budget, Lane, Stall};
use crate::relay::metering::meter;
use crate::topics::render::render_inspecting;
use crate::topics::restored::describe;
use crate::trace::{QueueSpans, producer_of};

impl Lane<'_> {
    /// Renders the first items of a batch. It stops at one that cannot be read: the high-water mark must not pass it.
    ///
    /// `published` has the time of sending and the body of each.
    pub(super) async fn render(
        self,
        queue: &QueueRecord,
        batch: &[(Item, u64)],
        published: Vec<(u64, Bytes)>,
    ) -> Result<Vec<Rendered>, Stall> {
        let sealer = self.node.keys().sealer(queue.tenant).await;
        let sealer = sealer.map_err(|_| Stall::Key)?;
        let mut budget = Budget::new(self.batch_bytes());
        let mut all = Vec::with_capacity(published.len());
        for ((item, sequence), (sent_at_ms, body)) in batch.iter().zip(published) {
            let forwarded = self.forwarded(item, sent_at_ms);
            let mut producer = None;
            let plain = match (item.purpose, &forwarded) {
                (Purpose::Forward, Some(forwarded)) => {
                    let redriven = forwarded
                        .redriven
                        .map(|name| (self.source.partition(), name));
                    describe(body.into(), queue, redriven)
                }
                // It has left the outbox meanwhile.
                (Purpose::Forward, None) => None,
                // For an HTTP subscription, each post has a span instead.
                _ => render_inspecting(item, *sequence, &body, queue, |message| {
                    if item.purpose != Purpose::Buffer {
                        producer = producer_of(message).map(Box::new);
                    }
                }),
            };
            let Some((mut message, body)) = plain else {
                break;
            };
            message.delay_ms = message.delay_ms.or_else(|| self.delay_ms(item, queue));
            message.deduplication_id = self.scoped_id(item, &message);
            let body = match &sealer {
                Some(sealer) => sealer.seal(&body),
                None => Bytes::from(body),
            };
            if !budget.take(body.len()) {
                break;
            }
            if let Some((sealer, id)) = sealer.as_ref().zip(message.deduplication_id.as_mut()) {
                sealer.hash(queue, id).map_err(|_| Stall::Key)?;
            }
            all.push(Rendered {
                item: *item,
                message,
                body,
                forwarded,
                producer,
            });
        }
        if all.is_empty() {
            Err(Stall::Unreadable)
        } else {
            Ok(all)
        }
    }

    /// Sends one command.
    pub(super) async fn deliver(
        self,
        queue: &QueueRecord,
        partition: PartitionId,
        split: Option<Split>,
        batch: Vec<Rendered>,
    ) -> Result<(), Stall> {
        let is_buffer = batch
            .iter()
            .any(|rendered| rendered.item.purpose == Purpose::Buffer);
        let mut deliver = Deliver {
            source: self.source.partition(),
            messages: Vec::with_capacity(batch.len()),
            capacity: is_buffer.then_some(self.delivery.config.backlog_messages),
            after: self.after,
            split,
            pasts: Default::default(),
        };
        let mut items = Vec::with_capacity(batch.len());
        let mut bodies = Vec::with_capacity(batch.len());
        let mut spans = QueueSpans::default();
        for rendered in batch {
            if let Some(producer) = rendered.producer {
                spans.begin(*producer, rendered.item, rendered.message.id);
            }
            let number = rendered.item.number;
            deliver.messages.push((number, rendered.message));
            deliver
                .pasts
                .extend(rendered.forwarded.map(|forwarded| (number, forwarded.past)));
            items.push(rendered.item);
            bodies.push(rendered.body);
        }
        let request = Request {
            bodies,
            ..self
                .node
                .request(queue, partition, Operation::Deliver(deliver))
        };
        match self.node.router().call(&request).await?.reply {
            Reply::Delivered { inserted } => {
                let inserted = inserted as usize;
                if inserted < items.len() {
                    tracing::trace!(target: "rare_path", "duplicate_delivery_dropped");
                }
                meter(self.delivery, queue, &items, &request.operation, inserted);
                spans.finish(self.node, queue);
                Ok(())
            }
            Reply::QueueFull {
                bound,
                first_waiting,
                inserted,
            } => {
                items.retain(|item| item.number < first_waiting);
                meter(
                    self.delivery,
                    queue,
                    &items,
                    &request.operation,
                    inserted as usize,
                );
                spans.discard_from(first_waiting);
                spans.finish(self.node, queue);
                Err(Stall::QueueFull {
                    bound,
                    first_waiting,
                    inserted,
                })
            }
            Reply::Outdated if self.after.is_some() => Err(Stall::EarlierBatch),
            Reply::Outdated => Err(Stall::Moved),
            Reply::AtCapacity if is_buffer => Err(Stall::BufferFull),
            Reply::AtCapacity => Err(Stall::TooManyGroups),
            Reply::TakesNoSends => {
                let queue = queue.descriptor.id;
                self.node
                    .control()
                    .execute(AcceptTransfers { queue, partition })
                    .await?;
                Err(Stall::Moved)
            }
            _ => Err(CallError::Unavailable { no_effect: false }.into()),
        }
    }

    /// The state of a forwarded item, whose body was stored at `sent_at_ms`.
    fn forwarded(self, item: &Item, sent_at_ms: u64) -> Option<Box<Forwarded>> {
        if item.purpose != Purpose::Forward {
            return None;
        }
        let mut forwarded = self
            .source
            .with_outboxes(|outboxes| outboxes.forwarded(item).cloned())?;
        forwarded.past.sent_at_ms.get_or_insert(sent_at_ms);
        Some(Box::new(forwarded))
    }

    /// A topic that deduplicates per message group allows one id in several, and a deleted topic may have been such a one.
    fn scoped_id(self, item: &Item, message: &SendMessage) -> Option<String> {
        let id = message.deduplication_id.as_ref()?;
        let per_group = QueueKind::Fifo {
            dedup_scope: DeduplicationScope::MessageGroup,
        };
        let is_per_group = self
            .node
            .catalogue()
            .get(item.topic)
            .is_none_or(|topic| topic.descriptor.kind == per_group);
        Some(
            match message.message_group.as_ref().filter(|_| is_per_group) {
                Some(group) => format!("{group} {id}"),
                None => id.clone(),
            },
        )
    }

    /// The delay that keeps the copy of a replay from being visible before its original, unless the queue's own does that.
    fn delay_ms(self, item: &Item, queue: &QueueRecord) -> Option<u64> {
        if item.purpose != Purpose::Replay || queue.is_fifo() {
            return None;
        }
        let (group, now_ms) = (self.source.group(), self.source.now_ms().unwrap_or(0));
        let delay_ms = group.with_machine(|machine| machine.0.remaining_delay_ms(item, now_ms));
        delay_ms.filter(|delay_ms| *delay_ms > queue.descriptor.delay_ms)
    }
}
