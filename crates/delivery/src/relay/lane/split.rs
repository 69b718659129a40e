//! Delivers a batch to a FIFO queue that has changed its spread: each item goes to the partition that has its group now.
//!
//! Under an earlier generation, some of the items may have reached other partitions. So before its first batch of a
//! generation, a lane asks every partition that the queue has ever used. Having responded, they take no batch of an earlier one.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{join_all, try_join_all};
use hikyaku_cluster::extension::{Request, unexpected};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{
    Destination, Forwarded, Generation, HandoverQuery, Operation, PartitionId, Reply, Split,
    SplitMarks, message_group_partition,
};

use super::rendered::Rendered;
use super::{Lane, Stall};

impl Lane<'_> {
    /// Succeeds when every part is taken. A later attempt repeats all parts, and the partitions skip what they have.
    pub(super) async fn deliver_split(
        self,
        queue: &QueueRecord,
        generation: &Generation,
        to: Destination,
        batch: Vec<Rendered>,
    ) -> Result<(), Stall> {
        if self.after.is_some() {
            return Err(Stall::EarlierBatch);
        }
        let taken = self.taken_earlier(queue, generation, to).await?;
        let split = Split {
            address: to.partition,
            floor: batch[0].item.number.saturating_sub(1),
        };
        let mut parts: BTreeMap<PartitionId, Vec<Rendered>> = BTreeMap::new();
        for rendered in batch {
            if taken.contains(rendered.item.number) {
                tracing::trace!(target: "rare_path", "item_found_in_former_partition");
            } else {
                parts
                    .entry(partition_of(queue, to, &rendered))
                    .or_default()
                    .push(rendered);
            }
        }
        let deliveries = parts.into_iter().map(async |(partition, part)| {
            self.deliver(queue, partition, Some(split), part).await?;
            tracing::trace!(target: "crash_point", "handover_part_delivered");
            Ok(())
        });
        let stalls = join_all(deliveries)
            .await
            .into_iter()
            .filter_map(Result::err);
        // The lane advances to the first item that waits for room. It may do so only if every part has all earlier items.
        let earliest = stalls.min_by_key(|stall| match stall {
            Stall::QueueFull { first_waiting, .. } => Some(*first_waiting),
            _ => None,
        });
        earliest.map_or(Ok(()), Err)
    }

    /// The items that the queue took under earlier generations, and perhaps some more.
    async fn taken_earlier(
        self,
        queue: &QueueRecord,
        generation: &Generation,
        to: Destination,
    ) -> Result<SplitMarks, Stall> {
        let source = self.source.partition();
        let state = self.relays.of(source);
        if let Some((number, marks)) = state.earlier_marks().get(&to)
            && *number == generation.number
        {
            return Ok(marks.clone());
        }
        let partitions: BTreeSet<_> = generation.used.iter().chain([&to.partition]).collect();
        let queries = partitions.into_iter().map(async |partition| {
            let query = HandoverQuery::Marks {
                source,
                address: to.partition,
            };
            let request: Request =
                self.node
                    .request(queue, *partition, Operation::QueryHandover(query));
            match self.node.router().call(&request).await?.reply {
                Reply::Marks(marks) => Ok(marks),
                reply => Err(unexpected(&reply)),
            }
        });
        let mut taken = SplitMarks::default();
        for marks in try_join_all(queries).await? {
            taken.merge(&marks);
        }
        tracing::trace!(target: "crash_point", "handover_marks_read");
        let mut known = state.earlier_marks();
        known.retain(|outbox, _| self.node.catalogue().get(outbox.queue).is_some());
        known.insert(to, (generation.number, taken.clone()));
        Ok(taken)
    }
}

/// The dead letters of a group stay together in the partition that their source has chosen.
fn partition_of(queue: &QueueRecord, to: Destination, rendered: &Rendered) -> PartitionId {
    if rendered
        .forwarded
        .as_deref()
        .is_some_and(Forwarded::is_dead_letter)
    {
        return to.partition;
    }
    let group = rendered
        .message
        .message_group
        .as_deref()
        .unwrap_or_default();
    message_group_partition(to.queue, &queue.descriptor.spread, group)
}
