//! Stranded items: undelivered publishes whose queue is deleted, and which the cluster turns into dead letters.
//!
//! It gives them new numbers, so no high-water mark tells whether the copy of the dead-letter queue has them. The backup
//! therefore waits until they have moved, and repeats its pass. Only if that fails does it convert them itself.

use std::time::Duration;

use hikyaku_metadata::Records;
use hikyaku_proto::admin as wire;
use hikyaku_queue::{Item, Partition, Purpose, QueueId};

use super::{Run, messages};
use crate::cluster::Cluster;
use crate::error::Result;

/// The pause before a partition is read again, and the most pauses after one pass. A relay needs one or two.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSES_MAX: usize = 15;

impl<C: Cluster> Run<'_, '_, '_, C> {
    /// Returns whether the pass had stranded items, and all of them have now left their outboxes.
    pub(super) async fn wait_for_dead_letters(&mut self, records: &Records) -> Result<bool> {
        let sources: Vec<u32> = self
            .outboxes
            .iter()
            .filter(|(state, _)| !self.stranded(state, records).is_empty())
            .map(|(state, _)| state.id().0)
            .collect();
        let mut pauses = 0;
        for (done, source) in sources.iter().enumerate() {
            self.pace
                .step("dead letters of deleted queues", done, sources.len());
            while let Some(state) = self.state(*source, true).await?
                && !self.stranded(&state, records).is_empty()
            {
                if pauses == PAUSES_MAX {
                    return Ok(false);
                }
                pauses += 1;
                tokio::time::sleep(PAUSE).await;
            }
        }
        Ok(!sources.is_empty())
    }

    /// The stranded items of a partition as items for their dead-letter queues, in the order of their publishes.
    pub(super) fn as_dead_letters(
        &self,
        state: &Partition,
        records: &Records,
    ) -> Vec<wire::SavedMessage> {
        let mut stranded = self.stranded(state, records);
        stranded.sort_unstable_by_key(|(item, _)| item.number);
        let convert = |(mut item, queue): (Item, QueueId)| {
            item.purpose = Purpose::DeadLetter;
            messages::saved_item(state, queue, &item)
        };
        stranded.into_iter().map(convert).collect()
    }

    /// The stranded items that the backup has to keep, each with its dead-letter queue.
    fn stranded(&self, state: &Partition, records: &Records) -> Vec<(Item, QueueId)> {
        let exists = |queue: QueueId| records.queues.get(&queue).is_some();
        let (outboxes, last_number) = (state.outboxes(), self.last_numbers[&state.id().0]);
        outboxes
            .ends()
            .filter(|(to, ..)| !exists(to.queue))
            .flat_map(|(to, ..)| {
                let mark = self.marks.get(&(to, state.id()));
                outboxes.items_after(to, mark.copied().unwrap_or(0))
            })
            .filter(|item| item.number <= last_number)
            .filter_map(|item| Some((*item, outboxes.dead_letter_of(item)?.destination.queue)))
            .filter(|(_, queue)| exists(*queue))
            .collect()
    }
}
