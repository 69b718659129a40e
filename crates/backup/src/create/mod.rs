//! Takes a backup of a running cluster.
//!
//! A partition's snapshot is atomic, and its bodies are read afterwards; one that is gone by then was deleted or delivered.
//! Between partitions, messages move only from outboxes to buffers to queues. The stages copy them in that order, so a
//! message that moves is seen at least once, and the high-water marks of its destination remove the second copy. Nothing in
//! the cluster is suspended or pinned. Schedules are copied before all of these, so a tick that fires meanwhile is not lost.
//! `forwarded.rs` has the exception to that direction.

mod bodies;
mod changed_spreads;
mod forwarded;
mod lists;
mod messages;
pub(crate) mod pack_index;
mod rounds;
mod schedules;
mod sections;
mod stranded;
mod waiting_items;
mod writer;

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_metadata::{
    QueueRecord, QueueRole, RecordChange, Records, SubscriptionKey, TenantId, Update, Wrapper,
};
use hikyaku_proto::admin as wire;
use hikyaku_queue::{Destination, Partition, PartitionId, QueueId};
use tokio::time::Instant;

use crate::access::cluster_number;
use crate::catalogue::{self, Catalogue, undecodable};
use crate::cluster::{Cluster, snapshot};
use crate::error::{BackupError, Result, some_of};
use crate::lease::{Holder, Lease};
use crate::manifest::{Backup, Contents, FORMAT, Manifest, Section, SectionKind};
use crate::pace::Pace;
use crate::repository::{Inventory, Repository};
use bodies::{BodyReader, StoredBodies};
use changed_spreads::changed_ids;
use lists::write_catalogue;
use waiting_items::{ItemKey, LateOutbox, WaitingItems};
use writer::Writer;

/// The most passes over the partitions. One is repeated only for [`stranded`] items, and for those of [`forwarded`].
const PASSES_MAX: usize = 3;

/// How to take a backup.
#[derive(Clone, Copy, Debug, Default)]
pub struct CreateOptions {
    /// Whether to write every object again, which also replaces altered ones.
    pub is_full: bool,
}

/// A new backup.
#[derive(Clone, Debug)]
pub struct Created {
    /// The backup.
    pub backup: Backup,
    /// The bytes that were added to the location.
    pub written_bytes: u64,
    /// What the operator should know.
    pub warnings: Vec<String>,
}

/// The number of messages by queue and kind.
type Counts = BTreeMap<(u64, SectionKind), u64>;

/// A backup in progress.
struct Run<'a, 'b, 'c, C> {
    cluster: &'a mut C,
    pace: &'a mut Pace<'b>,
    writer: Writer<'a, 'c>,
    /// The catalogue at the start.
    catalogue: Catalogue,
    manifest: Manifest,
    started: Instant,
    counts: Counts,
    /// The messages of debouncing queues whose bodies were gone.
    missing_debounced: usize,
    /// The snapshots of the first stage that have outbox items.
    outboxes: Vec<(Partition, StoredBodies)>,
    /// For each outbox, by destination and source: the highest number that its queue had taken when it was copied.
    marks: BTreeMap<(Destination, PartitionId), u64>,
    /// The last item number of each partition in the first pass. Later items were published after the backup began.
    last_numbers: BTreeMap<u32, u64>,
    /// The items above the `marks` that have arrived in their queues. Their copies from outboxes are omitted.
    arrived_items: BTreeSet<ItemKey>,
    /// For each outbox, the highest number up to which the queue had taken all items when one of its partitions was copied.
    split_floors: BTreeMap<(Destination, PartitionId), u64>,
    /// The sections of messages from generations above 0, each with its generation.
    later_sections: Vec<(u64, Section)>,
    /// The log index of each partition's latest copy.
    copied_at: BTreeMap<PartitionId, u64>,
    /// The highest item number of each partition up to which the first stage has copied its outboxes.
    forwarded_through: BTreeMap<u32, u64>,
    /// The same for each outbox that has stalled since then.
    stalled_through: BTreeMap<(Destination, PartitionId), u64>,
    /// Forwarded messages that stalled after the first stage, by partition.
    late_outboxes: Vec<LateOutbox>,
    /// The forwarded messages that were copied from outboxes in any stage, and are not known to have arrived.
    waiting_items: WaitingItems,
    /// The FIFO queues that a message from another queue has reached, or was on its way to.
    reached_queues: BTreeSet<QueueId>,
    /// The number of forwarded messages that have arrived, and whose copies from outboxes are saved too.
    repeated_items: usize,
}

/// Takes a backup. It reuses what an interrupted one has written.
///
/// # Errors
/// If the cluster or the store fails. No backup is added then.
pub async fn create(
    repository: &Repository,
    cluster: &mut impl Cluster,
    options: CreateOptions,
    pace: &mut Pace<'_>,
) -> Result<Created> {
    let started = Instant::now();
    let catalogue = catalogue::of_cluster(cluster, pace).await?;
    let mut lease = Lease::take(repository, Holder::Create).await?;
    let created = async {
        let mut manifest = Manifest {
            format: FORMAT,
            cluster: catalogue.cluster.clone(),
            started_at_ms: match catalogue.now_ms {
                Some(now_ms) => now_ms,
                None => lease.written_at_ms().await?,
            },
            ..Manifest::default()
        };
        // A backup that is out of order is better than none.
        let (existing, warning) = match repository.backups().await {
            Ok((existing, _)) => (existing, None),
            Err(error) => {
                let warning = format!(
                    "the backup is ordered by its time alone, because another is unreadable: {error}"
                );
                (Vec::new(), Some(warning))
            }
        };
        if existing.is_empty() && warning.is_none() {
            (repository.note)(
                "warning: backups are not signed, so whoever can write to this location can alter the messages, keys and \
                 permissions that a restore brings back; restrict that access",
            );
        }
        if follows_its_source(&catalogue, &existing) {
            (repository.note)(
                "warning: this cluster was restored from one that also backs up to this location, so its changes of keys and \
                 permissions will apply to restores of those backups; for a drill, use another location",
            );
        }
        manifest.follow(&existing);
        drop(existing);
        let waiting = || {
            pace.step(
                "waiting for a prune; the lease of a killed one lasts 5 minutes",
                0,
                0,
            )
        };
        lease.wait_for_others(waiting).await?;
        let inventory = match options.is_full {
            true => {
                pack_index::delete_all(repository, &catalogue.cluster).await?;
                Inventory::new()
            }
            false => repository.inventory().await?,
        };
        let run = Run {
            cluster,
            pace,
            writer: Writer {
                repository,
                lease: &mut lease,
                inventory,
                packs: BTreeSet::new(),
                written_bytes: 0,
            },
            manifest,
            started,
            catalogue,
            counts: Counts::new(),
            missing_debounced: 0,
            outboxes: Vec::new(),
            marks: BTreeMap::new(),
            last_numbers: BTreeMap::new(),
            arrived_items: BTreeSet::new(),
            split_floors: BTreeMap::new(),
            later_sections: Vec::new(),
            copied_at: BTreeMap::new(),
            forwarded_through: BTreeMap::new(),
            stalled_through: BTreeMap::new(),
            late_outboxes: Vec::new(),
            waiting_items: WaitingItems::default(),
            reached_queues: BTreeSet::new(),
            repeated_items: 0,
        };
        let mut created = run.run().await?;
        created.warnings.extend(warning);
        Result::Ok(created)
    };
    let created = created.await;
    lease.release().await;
    created
}

/// Whether a cluster that this one was restored from has a later backup than any of its own. `existing` is oldest first.
fn follows_its_source(catalogue: &Catalogue, existing: &[Backup]) -> bool {
    let tenants = catalogue.records.tenants.values();
    let sources: BTreeSet<u128> = tenants
        .flat_map(|record| record.lineage.clusters.keys().copied())
        .collect();
    existing
        .iter()
        .rev()
        .take_while(|backup| backup.manifest.cluster != catalogue.cluster)
        .any(|backup| sources.contains(&cluster_number(&backup.manifest.cluster)))
}

impl<C: Cluster> Run<'_, '_, '_, C> {
    async fn run(mut self) -> Result<Created> {
        let changed = changed_ids(&self.catalogue.records);
        let mut last = self.pass(&changed).await?;
        for _ in 1..PASSES_MAX {
            if !self.wait_for_dead_letters(&last.records).await? && !self.has_uncertain_items() {
                break;
            }
            self.discard_pass();
            last = self.pass(&changed_ids(&last.records)).await?;
        }
        // A restore follows the order of the sections.
        self.later_sections
            .sort_by_key(|(generation, _)| *generation);
        let later = self.later_sections.drain(..).map(|(_, section)| section);
        self.manifest.sections.extend(later);
        let has_uncertain_items = self.has_uncertain_items();
        let mut warnings = self.list_outboxes(&last.records).await?;
        self.list_late_outboxes().await?;
        if has_uncertain_items {
            warnings.push("copies for a FIFO queue that has changed its spread were delayed, so some may be saved twice".to_owned());
        }
        if self.repeated_items > 0 {
            warnings.push(format!(
                "FIFO messages that were delayed on their way to another partition, and may be saved twice: {}",
                self.repeated_items
            ));
        }
        self.finish(last, warnings).await
    }

    /// The bodies stay in the location, and the next pass reuses them.
    fn discard_pass(&mut self) {
        self.manifest.sections.clear();
        self.manifest.contents.corrupted = 0;
        self.writer.packs.clear();
        self.counts.clear();
        self.missing_debounced = 0;
        self.outboxes.clear();
        self.marks.clear();
        self.arrived_items.clear();
        self.split_floors.clear();
        self.later_sections.clear();
        self.forwarded_through.clear();
        self.stalled_through.clear();
        self.late_outboxes.clear();
        self.waiting_items = WaitingItems::default();
        self.reached_queues.clear();
        self.repeated_items = 0;
    }

    /// Runs the stages. The catalogue is read last, so that it has the queue and the data key of every message.
    ///
    /// `changed` has the FIFO queues that are known to have changed their spread.
    async fn pass(&mut self, changed: &BTreeSet<QueueId>) -> Result<Catalogue> {
        self.copy_schedules().await?;
        let partitions = self.catalogue.partitions;
        for partition in 0..partitions {
            self.pace.step(
                "undelivered publishes",
                partition as usize,
                partitions as usize,
            );
            self.copy_outboxes(partition).await?;
        }
        self.wait_for_split_outboxes(changed).await?;
        let queues = self.catalogue.records.queues.values();
        let buffers: Vec<_> = queues
            .filter(|queue| match queue.role() {
                QueueRole::Buffer => true,
                QueueRole::Queue | QueueRole::Topic | QueueRole::Bus | QueueRole::ScheduleGroup => {
                    false
                }
            })
            .collect();
        let hosts: BTreeSet<_> = buffers
            .iter()
            .flat_map(|it| it.descriptor.visited())
            .collect();
        let buffers: BTreeSet<_> = buffers.iter().map(|it| it.descriptor.id).collect();
        for (done, partition) in hosts.iter().enumerate() {
            self.pace.step("HTTP subscriptions", done, hosts.len());
            self.copy_queues(partition.0, |it| buffers.contains(it))
                .await?;
        }
        for partition in 0..partitions {
            self.pace
                .step("partitions", partition as usize, partitions as usize);
            self.copy_queues(partition, |it| !buffers.contains(it))
                .await?;
        }
        self.pace.step("catalogue", 0, 0);
        let last = catalogue::of_cluster(self.cluster, self.pace).await?;
        self.check_cluster(&last.cluster)?;
        self.copy_forwarded(last).await
    }

    /// `None` if `only_with_outboxes` and it has none.
    async fn state(
        &mut self,
        partition: u32,
        only_with_outboxes: bool,
    ) -> Result<Option<Partition>> {
        self.writer.keep_lease().await?;
        let request = wire::ReadSnapshotRequest {
            partition: Some(partition),
            only_with_outboxes,
            ..Default::default()
        };
        let whole = snapshot(self.cluster, request, self.pace).await?;
        self.check_cluster(&hex::encode(&whole.cluster_id))?;
        let is_omitted = only_with_outboxes && whole.data.is_empty();
        (!is_omitted)
            .then(|| Partition::decode(&whole.data))
            .transpose()
            .map_err(undecodable)
    }

    fn check_cluster(&self, cluster: &str) -> Result<()> {
        let mixed =
            || BackupError::Cluster("the admin addresses belong to different clusters".to_owned());
        (cluster == self.catalogue.cluster)
            .then_some(())
            .ok_or_else(mixed)
    }

    async fn store_bodies(&mut self, state: &Partition, names: Vec<u64>) -> Result<StoredBodies> {
        let partition = state.id().0;
        let mut reader = BodyReader {
            cluster: self.cluster,
            pace: self.pace,
            partition,
            version: state.applied().index,
        };
        let folder = pack_index::folder(&self.catalogue.cluster, partition);
        let stored = StoredBodies::store(names, &folder, &mut reader, &mut self.writer).await?;
        self.manifest.contents.corrupted += stored.corrupted;
        Ok(stored)
    }

    async fn copy_outboxes(&mut self, partition: u32) -> Result<()> {
        let state = self.state(partition, true).await?;
        let last_number = state
            .as_ref()
            .map_or(0, |state| state.outboxes().last_number());
        self.last_numbers.entry(partition).or_insert(last_number);
        self.forwarded_through.insert(partition, last_number);
        let Some(state) = state else {
            return Ok(());
        };
        let mut names = Vec::new();
        for (to, ..) in state.outboxes().ends() {
            names.extend(messages::items(&state, to, 0).map(|it| it.name));
            self.marks.insert((to, state.id()), 0);
        }
        let bodies = self.store_bodies(&state, names).await?;
        self.outboxes.push((state, bodies));
        Ok(())
    }

    /// A backup has no cursors of replays. The catalogue shows those that are ordered, but not those that outlast their order.
    fn note_removed_replays(&mut self, state: &Partition) {
        let subscriptions = &self.catalogue.records.subscriptions;
        for (topic, id) in state.running_replays() {
            if subscriptions
                .get(&SubscriptionKey { topic, id })
                .is_some_and(|record| record.replay().is_none())
            {
                self.manifest.catching_up.insert(id.to_string());
            }
        }
    }

    async fn copy_queues(
        &mut self,
        partition: u32,
        is_wanted: impl Fn(&QueueId) -> bool,
    ) -> Result<()> {
        let Some(state) = self.state(partition, false).await? else {
            return Ok(());
        };
        for ((to, source), mark) in &mut self.marks {
            if !is_wanted(&to.queue) {
                continue;
            }
            if to.partition == state.id() {
                *mark = state.high_water_mark(to.queue, *source).max(*mark);
            }
            let split_marks = state.split_marks(*to, *source);
            let floor = self.split_floors.entry((*to, *source)).or_default();
            *floor = split_marks.floor().max(*floor);
            let listed = split_marks.listed().iter();
            self.arrived_items
                .extend(listed.map(|number| (*to, *source, *number)));
        }
        self.copied_at.insert(state.id(), state.applied().index);
        self.note_removed_replays(&state);
        let queues: Vec<_> = state.queues().filter(is_wanted).collect();
        self.note_arrivals(&state, &queues);
        let all = queues
            .iter()
            .flat_map(|it| messages::waiting(&state, *it).chain(messages::history(&state, *it)));
        let bodies = self
            .store_bodies(&state, all.map(|it| it.name).collect())
            .await?;
        self.missing_debounced += self.count_missing_debounced(&state, &bodies);

        let history = queues.iter().flat_map(|it| messages::history(&state, *it));
        self.list(SectionKind::History, partition, history, &bodies)
            .await?;
        let waiting = queues
            .iter()
            .flat_map(|queue| messages::with_generations(&state, *queue));
        self.list_by_generation(partition, waiting, &bodies).await
    }

    /// A debounced message that is replaced after the snapshot has lost its body, and the snapshot lacks its replacement.
    fn count_missing_debounced(&self, state: &Partition, bodies: &StoredBodies) -> usize {
        let debouncing: BTreeSet<QueueId> = self
            .catalogue
            .records
            .queues
            .values()
            .filter(|record| record.options().debounce.is_some())
            .map(|record| record.descriptor.id)
            .collect();
        state
            .queues()
            .filter(|queue| debouncing.contains(queue))
            .flat_map(|queue| messages::waiting(state, queue))
            .filter(|message| bodies.find(message.name).is_none())
            .count()
    }

    async fn finish(self, mut last: Catalogue, mut warnings: Vec<String>) -> Result<Created> {
        let (omitted, sources) = omit_unfinished(&self.catalogue.records, &mut last.records);
        if !omitted.is_empty() {
            warnings.push(format!(
                "left out, because their restore is unfinished: {}",
                some_of(&omitted)
            ));
        }
        if self.missing_debounced > 0 {
            warnings.push(format!(
                "debounced messages that were consumed or replaced meanwhile, and are left out with any replacements: {}",
                self.missing_debounced
            ));
        }
        let records: Vec<_> = last.records.all().iter().map(catalogue::saved).collect();
        let (mut manifest, mut writer) = (self.manifest, self.writer);
        count(&last.records, &self.counts, &mut manifest.contents);
        manifest.contents.unfinished_restores.extend(sources);
        manifest.catalogue = write_catalogue(&records, &mut writer).await?;
        manifest.packs = writer.packs.iter().copied().collect();
        manifest.format_level = last.format_level;
        manifest.finished_at_ms =
            manifest.started_at_ms + self.started.elapsed().as_millis() as u64;
        let (id, bytes) = manifest.encode();
        let backup = Backup { id, manifest };

        writer.commit(&backup, bytes).await?;
        if backup.manifest.contents.is_complete() {
            let request = wire::RecordBackupRequest {
                backup: backup.id.clone(),
            };
            if let Err(error) = self.cluster.record_backup(request).await {
                warnings.push(format!(
                    "the backup is complete, but the metric of its age was not updated: {error}"
                ));
            }
        }
        Ok(Created {
            backup,
            written_bytes: writer.written_bytes,
            warnings,
        })
    }
}

/// Removes the queues whose restore had not finished when the backup began: a part of their messages must not pass for all.
/// Returns their names, and the backups that they come from.
fn omit_unfinished(first: &Records, last: &mut Records) -> (Vec<String>, BTreeSet<String>) {
    let (mut ids, mut names, mut backups) = (Vec::new(), Vec::new(), BTreeSet::new());
    for queue in last.queues.values() {
        if let Some(backup) = unfinished_origin(first, queue) {
            ids.push(queue.descriptor.id);
            names.push(queue.name.clone());
            backups.insert(backup);
        }
    }
    for id in ids {
        last.apply(RecordChange::Queue(Update::Remove(id)));
    }
    (names, backups)
}

/// The backup from which a queue is restored, if that restore had not finished in the `first` catalogue.
fn unfinished_origin(first: &Records, queue: &QueueRecord) -> Option<String> {
    let origin = queue.restore_origin()?;
    let before = first.queues.get(&queue.descriptor.id);
    let was_unfinished = before.is_none_or(|before| before.is_restoring());
    was_unfinished.then_some(origin.backup)
}

fn count(records: &Records, counts: &Counts, contents: &mut Contents) {
    let tenants = || records.tenants.values().filter(|it| !it.state.is_gone());
    contents.tenants = tenants().count() as u64;
    let secrets = tenants()
        .flat_map(|it| it.keys.values())
        .map(|it| it.sealed.key);
    let data_keys = tenants()
        .flat_map(|it| it.ring.keys.values())
        .filter(|it| !it.is_abandoned);
    let data_keys = data_keys.filter_map(|it| match it.wrapped.wrapper {
        Wrapper::Sealing(number) => Some(number),
        Wrapper::Transit(_) => None,
    });
    let keys: BTreeSet<_> = secrets.chain(data_keys).collect();
    contents.sealing_keys = keys.iter().map(|it| format!("{it:08x}")).collect();
    for queue in records
        .queues
        .values()
        .filter(|it| it.tenant != TenantId::SYSTEM)
    {
        let of_kind = |kind| {
            counts
                .get(&(queue.descriptor.id.0, kind))
                .copied()
                .unwrap_or(0)
        };
        let waiting = of_kind(SectionKind::Messages) + of_kind(SectionKind::Outboxes);
        match queue.role() == QueueRole::ScheduleGroup {
            true => contents.schedules += waiting,
            false => contents.messages += waiting,
        }
        contents.history += of_kind(SectionKind::History);
        match queue.role() {
            QueueRole::Queue => contents.queues += 1,
            QueueRole::Topic => contents.topics += 1,
            QueueRole::Buffer | QueueRole::Bus | QueueRole::ScheduleGroup => {}
        }
    }
}
