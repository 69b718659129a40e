//! Keeps the messages that move between partitions after a FIFO queue has changed its spread.
//!
//! Such a queue forwards its dead letters and its redriven messages through outboxes, and so does a redrive to
//! another FIFO queue. Messages then move in both directions, and one can leave a partition that is not copied yet for one that is. The backup therefore reads the FIFO queues of its tenant again at the end,
//! and adds what has arrived. A message that moved during the backup can then be in both of its queues.

use std::collections::BTreeSet;
use std::time::Duration;

use hikyaku_metadata::{QueueRecord, Records};
use hikyaku_proto::admin as wire;
use hikyaku_queue::{Destination, Partition, PartitionId, Purpose, QueueId, QueueKind};

use super::changed_spreads::changed_queues;
use super::{Run, messages};
use crate::catalogue::{self, Catalogue};
use crate::cluster::Cluster;
use crate::error::Result;
use crate::manifest::SectionKind;

/// The pause before an outbox is read again, and the most pauses of one wait in which no item leaves. A relay needs one.
const PAUSE: Duration = Duration::from_millis(500);
const PAUSES_MAX: usize = 30;

/// The pauses that each partition still gets after a stalled outbox has used up the others.
const PARTITION_PAUSES_MIN: usize = 4;

/// How often the queues are read again. A message is missed only if it is forwarded again during every round.
const ROUNDS: usize = 2;

/// The same if messages can be forwarded several times without an operator: out, back and out again, or along a chain of queues.
const ROUNDS_FOR_REPEATED_MOVES: usize = 4;

impl<C: Cluster> Run<'_, '_, '_, C> {
    /// Waits until the copied outboxes of changed FIFO queues are delivered, and raises their marks.
    ///
    /// Their items go to several partitions, so no high-water mark says whether the copy of the queue has them.
    pub(super) async fn wait_for_split_outboxes(
        &mut self,
        changed: &BTreeSet<QueueId>,
    ) -> Result<()> {
        let mut pauses = 0;
        for position in 0..self.outboxes.len() {
            let state = &self.outboxes[position].0;
            let source = state.id();
            let ends = state
                .outboxes()
                .ends()
                .filter(|(to, ..)| changed.contains(&to.queue));
            let awaited = Vec::from_iter(ends.map(|(to, _, last)| (to, last.number)));
            let later = self.wait_for_items(source, &awaited, &mut pauses).await?;
            for (to, last) in awaited {
                let first_left = later.as_ref().and_then(|later| first_number(later, to));
                let mark = first_left.map_or(last, |first| first - 1);
                self.marks.insert((to, source), mark);
            }
        }
        Ok(())
    }

    /// Whether a stalled outbox has resumed while its queue was copied. It is then unknown which of its items the copy has.
    pub(super) fn has_uncertain_items(&self) -> bool {
        self.outboxes.iter().any(|(state, _)| {
            state.outboxes().ends().any(|(to, ..)| {
                let key = (to, state.id());
                let floor = self.split_floors.get(&key).copied().unwrap_or(0);
                let mut unmarked = state.outboxes().items_after(to, self.marks[&key]);
                unmarked.next().is_some_and(|item| item.number <= floor)
            })
        })
    }

    /// Adds the messages that have been forwarded since their partitions were copied. Returns the catalogue after that.
    pub(super) async fn copy_forwarded(&mut self, mut last: Catalogue) -> Result<Catalogue> {
        for round in 1..=ROUNDS_FOR_REPEATED_MOVES {
            let targets = targets(&self.catalogue.records, &last.records);
            if targets.is_empty() {
                break;
            }
            self.pace.step("moving messages", 0, 0);
            self.flush_forwarded().await?;
            let records = targets
                .iter()
                .filter_map(|queue| last.records.queues.get(queue));
            let hosts: BTreeSet<_> = records
                .flat_map(|record| record.descriptor.visited())
                .collect();
            for partition in hosts {
                self.copy_arrivals(partition, &targets, &last.records)
                    .await?;
            }
            last = catalogue::of_cluster(self.cluster, self.pace).await?;
            self.check_cluster(&last.cluster)?;
            if round == ROUNDS
                && !has_chains(&last.records)
                && !has_redrives(&self.catalogue.records, &last.records, &targets)
            {
                break;
            }
        }
        Ok(last)
    }

    /// Waits until the forwarded messages that are in outboxes now have arrived, and copies those that do not.
    async fn flush_forwarded(&mut self) -> Result<()> {
        let mut pauses = 0;
        for source in 0..self.catalogue.partitions {
            let Some(state) = self.state(source, true).await? else {
                continue;
            };
            let outboxes = state.outboxes();
            let last_forwarded = |to| {
                let items = outboxes.items_after(to, 0);
                let last = items
                    .filter(|item| item.purpose == Purpose::Forward)
                    .last()?;
                Some((to, last.number))
            };
            let awaited = Vec::from_iter(outboxes.ends().filter_map(|(to, ..)| last_forwarded(to)));
            let Some(later) = self
                .wait_for_items(state.id(), &awaited, &mut pauses)
                .await?
            else {
                continue;
            };
            let stalled = self.take_stalled(&later, &awaited);
            let names = stalled.iter().map(|message| message.name).collect();
            let bodies = self.store_bodies(&later, names).await?;
            self.late_outboxes.push((source, stalled, bodies));
        }
        Ok(())
    }

    /// The forwarded messages that are not copied yet, of the outboxes that still have an awaited item.
    /// The messages of the other outboxes are about to arrive, and would be saved twice.
    fn take_stalled(
        &mut self,
        state: &Partition,
        awaited: &[(Destination, u64)],
    ) -> Vec<wire::SavedMessage> {
        let source = state.id();
        let first_stage = self.forwarded_through.get(&source.0).copied().unwrap_or(0);
        let mut stalled = Vec::new();
        for (to, last) in awaited {
            if first_number(state, *to).is_some_and(|first| first <= *last) {
                let through = state.outboxes().last_number();
                let after = self.stalled_through.insert((*to, source), through);
                let after = after.unwrap_or(first_stage);
                stalled.extend(messages::forwarded_items(state, *to, after));
            }
        }
        stalled
    }

    /// Waits until each outbox has lost its items up to a number. Returns the partition's state if they stall.
    async fn wait_for_items(
        &mut self,
        source: PartitionId,
        awaited: &[(Destination, u64)],
        pauses: &mut usize,
    ) -> Result<Option<Partition>> {
        let mut firsts_before = None;
        *pauses = (*pauses).min(PAUSES_MAX - PARTITION_PAUSES_MIN);
        while !awaited.is_empty()
            && let Some(state) = self.state(source.0, true).await?
        {
            let firsts = awaited
                .iter()
                .filter_map(|(to, last)| first_number(&state, *to).filter(|first| first <= last));
            let firsts = Vec::from_iter(firsts);
            if firsts.is_empty() {
                break;
            }
            if *pauses == PAUSES_MAX {
                return Ok(Some(state));
            }
            *pauses += usize::from(
                firsts_before
                    .as_ref()
                    .is_none_or(|before| *before == firsts),
            );
            firsts_before = Some(firsts);
            tokio::time::sleep(PAUSE).await;
        }
        Ok(None)
    }

    async fn copy_arrivals(
        &mut self,
        partition: PartitionId,
        targets: &BTreeSet<QueueId>,
        records: &Records,
    ) -> Result<()> {
        let Some(state) = self.state(partition.0, false).await? else {
            return Ok(());
        };
        let copied_at = self
            .copied_at
            .insert(partition, state.applied().index)
            .unwrap_or(0);
        // A message may have moved on to a queue that is newer than the records.
        let is_new_fifo = |queue: &QueueId| {
            let kind = state.descriptor(*queue).map(|descriptor| descriptor.kind);
            records.queues.get(queue).is_none() && matches!(kind, Some(QueueKind::Fifo { .. }))
        };
        let queues = state
            .queues()
            .filter(|queue| targets.contains(queue) || is_new_fifo(queue));
        let all = queues.flat_map(|queue| messages::moved_since(&state, queue, copied_at));
        let arrivals = Vec::from_iter(all);
        let names = arrivals.iter().map(|(_, message)| message.name).collect();
        let bodies = self.store_bodies(&state, names).await?;
        self.list_by_generation(partition.0, arrivals.into_iter(), &bodies)
            .await
    }

    /// Lists the forwarded messages that were still in their outboxes at the end.
    pub(super) async fn list_late_outboxes(&mut self) -> Result<()> {
        for (source, messages, bodies) in std::mem::take(&mut self.late_outboxes) {
            self.list(SectionKind::Outboxes, source, messages.into_iter(), &bodies)
                .await?;
        }
        Ok(())
    }
}

fn id_of(record: &QueueRecord) -> QueueId {
    record.descriptor.id
}

/// The queues that a forwarded message can reach, also by later moves within a partition.
fn targets(first: &Records, last: &Records) -> BTreeSet<QueueId> {
    let fifo_queues = || last.queues.values().filter(|record| record.is_fifo());
    let redriven = fifo_queues().filter(|record| was_redriven(first, record));
    let forwarding = changed_queues(last).chain(redriven);
    let tenants = BTreeSet::from_iter(forwarding.map(|record| record.tenant));
    let reachable = fifo_queues().filter(|record| tenants.contains(&record.tenant));
    reachable.map(id_of).collect()
}

/// Whether a changed queue both gets dead letters and forwards its own.
fn has_chains(records: &Records) -> bool {
    let dead_letter_queue = |record: &QueueRecord| Some(record.descriptor.redrive.as_ref()?.target);
    let dead_letter_queues =
        BTreeSet::from_iter(records.queues.values().filter_map(dead_letter_queue));
    changed_queues(records).any(|record| {
        dead_letter_queue(record).is_some() && dead_letter_queues.contains(&id_of(record))
    })
}

/// Whether a move task of one of these queues has run between two catalogues.
fn has_redrives(first: &Records, last: &Records, queues: &BTreeSet<QueueId>) -> bool {
    let mut records = queues.iter().filter_map(|queue| last.queues.get(queue));
    records.any(|record| was_redriven(first, record))
}

/// Whether a move task of a queue has run since an earlier catalogue.
fn was_redriven(earlier: &Records, record: &QueueRecord) -> bool {
    let before = earlier.queues.get(&id_of(record));
    let task_before = before.and_then(|before| before.moves.first());
    let latest = record.moves.first();
    latest.is_some_and(|task| task.is_active() || Some(task) != task_before)
}

fn first_number(state: &Partition, to: Destination) -> Option<u64> {
    state
        .outboxes()
        .items_after(to, 0)
        .next()
        .map(|item| item.number)
}
