//! Keeps the messages that move between partitions after a FIFO queue has changed its spread.
//!
//! Such a queue forwards its dead letters and its redriven messages through outboxes, and so does a redrive to
//! another FIFO queue. Messages then move in both directions, and one can leave a partition that is not copied yet for one that is. The backup therefore reads the FIFO queues of its tenant again at the end,
//! and adds what has arrived. A message that moved during the backup can then be in both of its queues.
//!
//! A message that stalls is copied from its outbox. If the message arrives later, the backup omits that copy.
//! The message may be in a partition that the round has already read, or may have moved on, so the count of the rounds then starts again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hikyaku_metadata::{QueueRecord, Records, TenantId};
use hikyaku_proto::admin as wire;
use hikyaku_queue::{Destination, Item, Partition, PartitionId, Purpose, QueueId, QueueKind};

use super::changed_spreads::changed_queues;
use super::rounds::Rounds;
use super::waiting_items::{ItemKey, LateOutbox};
use super::{Run, messages, unfinished_origin};
use crate::catalogue::{self, Catalogue};
use crate::cluster::Cluster;
use crate::error::Result;
use crate::manifest::SectionKind;

/// The pause before an outbox is read again. A relay that is not stalled delivers a batch within one pause.
const PAUSE: Duration = Duration::from_millis(500);

/// How many pauses without progress one round spends on all partitions together. The outboxes then count as stalled.
const PAUSES_MAX: usize = 30;

/// The pauses that each partition still gets after a stalled outbox has used up the others.
const PARTITION_PAUSES_MIN: usize = 4;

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
        let first_tenants = forwarding_tenants(&self.catalogue.records, &last.records);
        if first_tenants.is_empty() {
            return Ok(last);
        }
        // A tenant stays in this set, because a message can arrive and move on after its source is deleted.
        let mut tenants = first_tenants.clone();
        self.track_first_stage();
        let mut rounds = Rounds::default();
        let mut superseded = Vec::new();
        let mut owners = BTreeMap::from_iter(fifo_owners(&self.catalogue.records));
        while !rounds.is_complete() {
            owners.extend(fifo_owners(&last.records));
            let targets = fifo_queues(&last.records, &tenants);
            let arrived = self.copy_round(&targets, &last.records).await?;
            // The copy is kept if its tenant was added late, because an earlier round may have skipped the arrival.
            let always_read = fifo_queues(&last.records, &first_tenants);
            let (omitted, kept): (Vec<ItemKey>, Vec<ItemKey>) = arrived
                .into_iter()
                .partition(|(to, ..)| rounds.can_restart() && always_read.contains(&to.queue));
            self.repeated_items += kept.len();
            if omitted.is_empty() {
                rounds.advance();
            } else {
                superseded.extend(omitted);
                rounds.restart();
            }
            last = catalogue::of_cluster(self.cluster, self.pace).await?;
            self.check_cluster(&last.cluster)?;
            let first = &self.catalogue.records;
            if has_chains(&last.records) || has_redrives(first, &last.records, &targets) {
                rounds.expect_repeated_moves();
            }
            tenants.extend(forwarding_tenants(first, &last.records));
        }
        owners.extend(fifo_owners(&last.records));
        self.omit_superseded(superseded, &owners, &last.records);
        Ok(last)
    }

    /// Copies the stalled outboxes, and then the arrivals in `targets`. Returns the stalled items that have arrived.
    async fn copy_round(
        &mut self,
        targets: &BTreeSet<QueueId>,
        records: &Records,
    ) -> Result<Vec<ItemKey>> {
        self.pace.step("moving messages", 0, 0);
        self.flush_forwarded().await?;
        let hosts: BTreeSet<PartitionId> = targets
            .iter()
            .filter_map(|queue| records.queues.get(queue))
            .flat_map(|record| record.descriptor.visited())
            .collect();
        let mut arrived = Vec::new();
        for partition in hosts {
            if let Some(state) = self.state(partition.0, false).await? {
                self.copy_arrivals(&state, targets, records).await?;
                arrived.extend(self.waiting_items.take_arrived(&state, targets));
            }
        }
        Ok(arrived)
    }

    /// Omits the outbox copies of messages that have arrived, except where such a copy may be the only one.
    ///
    /// That is the case if a body was corrupted, or if the backup lacks a queue that the message may have passed through.
    /// `owners` has the tenant of each FIFO queue that any catalogue has shown.
    fn omit_superseded(
        &mut self,
        superseded: Vec<ItemKey>,
        owners: &BTreeMap<QueueId, TenantId>,
        last: &Records,
    ) {
        let is_saved = |queue: &QueueId| {
            let record = last.queues.get(queue);
            record
                .is_some_and(|record| unfinished_origin(&self.catalogue.records, record).is_none())
        };
        // `None` stands for a queue that was created and deleted between two catalogues. It may belong to any tenant.
        let tenants_with_lost_queues: BTreeSet<Option<&TenantId>> = self
            .reached_queues
            .iter()
            .filter(|queue| !is_saved(queue))
            .map(|queue| owners.get(queue))
            .collect();
        let keeps_all =
            self.manifest.contents.corrupted > 0 || tenants_with_lost_queues.contains(&None);
        for key in superseded {
            let (to, ..) = key;
            if keeps_all || tenants_with_lost_queues.contains(&owners.get(&to.queue)) {
                self.repeated_items += 1;
            } else {
                self.arrived_items.insert(key);
            }
        }
    }

    /// Tracks the forwarded messages of the first stage that the copies of their queues lack.
    fn track_first_stage(&mut self) {
        for (state, _) in &self.outboxes {
            for (to, ..) in state.outboxes().ends() {
                let mark = self.marks[&(to, state.id())];
                for item in forwarded_items(state, to, mark) {
                    let key = (to, state.id(), item.number);
                    if !self.arrived_items.contains(&key) {
                        self.waiting_items.add(key);
                    }
                }
            }
        }
    }

    /// Waits until the forwarded messages that are in outboxes now have arrived, and copies those that do not.
    async fn flush_forwarded(&mut self) -> Result<()> {
        let mut pauses = 0;
        for source in 0..self.catalogue.partitions {
            let Some(state) = self.state(source, true).await? else {
                continue;
            };
            let outboxes = state.outboxes();
            let last_forwarded = |to| Some((to, forwarded_items(&state, to, 0).last()?.number));
            let awaited = Vec::from_iter(outboxes.ends().filter_map(|(to, ..)| last_forwarded(to)));
            let Some(later) = self
                .wait_for_items(state.id(), &awaited, &mut pauses)
                .await?
            else {
                continue;
            };
            let messages = self.take_stalled(&later, &awaited);
            let names = messages.iter().map(|(_, message)| message.name).collect();
            let bodies = self.store_bodies(&later, names).await?;
            self.late_outboxes.push(LateOutbox {
                source: later.id(),
                messages,
                bodies,
            });
        }
        Ok(())
    }

    /// The forwarded messages that are not copied yet, of the outboxes that still have an awaited item.
    /// The messages of the other outboxes are about to arrive.
    fn take_stalled(
        &mut self,
        state: &Partition,
        awaited: &[(Destination, u64)],
    ) -> Vec<(ItemKey, wire::SavedMessage)> {
        let source = state.id();
        let first_stage = self.forwarded_through.get(&source.0).copied().unwrap_or(0);
        let mut stalled = Vec::new();
        for (to, last) in awaited {
            if first_number(state, *to).is_some_and(|first| first <= *last) {
                let through = state.outboxes().last_number();
                let after = self.stalled_through.insert((*to, source), through);
                let after = after.unwrap_or(first_stage);
                for item in forwarded_items(state, *to, after) {
                    let key = (*to, source, item.number);
                    self.waiting_items.add(key);
                    self.reached_queues.insert(to.queue);
                    stalled.push((key, messages::saved_item(state, to.queue, item)));
                }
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

    /// Records which of these queues are FIFO queues with a message from another queue.
    pub(super) fn note_arrivals(&mut self, state: &Partition, queues: &[QueueId]) {
        let with_arrivals = queues.iter().copied().filter(|queue| {
            is_fifo(state, *queue) && state.export(*queue).any(|message| message.has_moved)
        });
        self.reached_queues.extend(with_arrivals);
    }

    /// Adds the messages that have arrived in a partition since its last copy.
    async fn copy_arrivals(
        &mut self,
        state: &Partition,
        targets: &BTreeSet<QueueId>,
        records: &Records,
    ) -> Result<()> {
        let partition = state.id();
        let copied_at = self
            .copied_at
            .insert(partition, state.applied().index)
            .unwrap_or(0);
        // A message may have moved on to a queue that is newer than the records.
        let is_new_fifo =
            |queue: &QueueId| records.queues.get(queue).is_none() && is_fifo(state, *queue);
        let queues = state
            .queues()
            .filter(|queue| targets.contains(queue) || is_new_fifo(queue));
        let all = queues.flat_map(|queue| messages::moved_since(state, queue, copied_at));
        let arrivals = Vec::from_iter(all);
        let names = arrivals.iter().map(|(_, message)| message.name).collect();
        let bodies = self.store_bodies(state, names).await?;
        let queues = arrivals.iter().map(|(_, message)| QueueId(message.queue));
        self.reached_queues.extend(queues);
        self.list_by_generation(partition.0, arrivals.into_iter(), &bodies)
            .await
    }

    /// Lists the forwarded messages that were still in their outboxes at the end.
    pub(super) async fn list_late_outboxes(&mut self) -> Result<()> {
        for late in std::mem::take(&mut self.late_outboxes) {
            let mut waiting = late.messages;
            waiting.retain(|(key, _)| !self.arrived_items.contains(key));
            let messages = waiting.into_iter().map(|(_, message)| message);
            self.list(SectionKind::Outboxes, late.source.0, messages, &late.bodies)
                .await?;
        }
        Ok(())
    }
}

fn is_fifo(state: &Partition, queue: QueueId) -> bool {
    let kind = state.descriptor(queue).map(|descriptor| descriptor.kind);
    matches!(kind, Some(QueueKind::Fifo { .. }))
}

fn id_of(record: &QueueRecord) -> QueueId {
    record.descriptor.id
}

/// Each FIFO queue with its tenant.
fn fifo_owners(records: &Records) -> impl Iterator<Item = (QueueId, TenantId)> {
    let queues = records.queues.values().filter(|record| record.is_fifo());
    queues.map(|record| (id_of(record), record.tenant))
}

/// The tenants whose FIFO queues may forward messages.
fn forwarding_tenants(first: &Records, last: &Records) -> BTreeSet<TenantId> {
    let queues = last.queues.values();
    let redriven = queues.filter(|record| record.is_fifo() && was_redriven(first, record));
    let forwarding = changed_queues(last).chain(redriven);
    forwarding.map(|record| record.tenant).collect()
}

/// The queues that a forwarded message of these tenants can reach, also by later moves within a partition.
fn fifo_queues(records: &Records, tenants: &BTreeSet<TenantId>) -> BTreeSet<QueueId> {
    let queues = records.queues.values();
    let reachable = queues.filter(|record| record.is_fifo() && tenants.contains(&record.tenant));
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

/// The forwarded items of one outbox whose numbers are above `after`.
fn forwarded_items(state: &Partition, to: Destination, after: u64) -> impl Iterator<Item = &Item> {
    let items = state.outboxes().items_after(to, after);
    items.filter(|item| item.purpose == Purpose::Forward)
}

fn first_number(state: &Partition, to: Destination) -> Option<u64> {
    state
        .outboxes()
        .items_after(to, 0)
        .next()
        .map(|item| item.number)
}
