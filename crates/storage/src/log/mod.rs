//! The shared log, as other crates use it: `Log` for a node, `GroupLog` for one of its groups.

pub(crate) mod claim;
pub(crate) mod engine;
mod flush_time;
pub(crate) mod free_space;
pub(crate) mod shared;
pub(crate) mod signal;
mod simulated_waits;
pub(crate) mod state;
pub(crate) mod workers;
pub(crate) mod writer;
mod zero_fill;

use crate::checkpoint::install::Install;
use crate::checkpoint::pin::CheckpointPin;
use crate::checkpoint::remove_temporary_files;
use crate::config::LogConfig;
use crate::disk::Disk;
use crate::disk::space::DiskSpace;
use crate::disk::watchdog::DiskWatchdog;
use crate::error::{CheckpointError, ClaimError, OpenError, ReadError};
use crate::integrity::damage::{Damages, Grade, Place};
use crate::integrity::{loss_marker, quarantine, repair, scrub};
use crate::log::engine::Engine;
use crate::log::shared::{Shared, lock};
use crate::log::state::{Change, Group};
use crate::log::workers::Workers;
use crate::note;
use crate::read::reader::DamagedBodies;
use crate::recovery::{Recovered, recover};
use crate::segment::record::{RECORD_HEADER, TABLE_LINE};
use crate::stats::LogStats;
use crate::types::{BodyName, Checkpoint, Done, Entry, GroupId, GroupState, LogId, Work};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;

/// The shared log of a node. Clones are the same log; dropping the last one stops its work.
#[derive(Clone)]
pub struct Log {
    workers: Arc<Workers>,
    engine: Arc<Engine>,
}

impl Log {
    /// Opens the log on a disk, founding it when the disk is empty. On return, recovery is done, and the reserve
    /// for a full disk exists if there was space for it.
    ///
    /// Blocks. `Work::Task` has to be called within a tokio runtime with its timer enabled.
    pub fn open(disk: Arc<dyn Disk>, config: LogConfig, work: Work) -> Result<Log, OpenError> {
        config.validate()?;
        let Recovered {
            files,
            state,
            writer,
            extent,
            findings,
        } = recover(disk, &config)?;
        remove_temporary_files(&*files.disk)?;
        files.fill_reserve(config.reserve_segments)?;
        let mut shared = Shared::new(files, extent, config, work, state, findings);
        shared.has_loss_marker = loss_marker::is_set(shared.disk())?.into();
        shared.quarantined_files = quarantine::list(shared.disk())?;
        let engine = Arc::new(Engine::new(shared, writer));
        let workers = Arc::new(Workers::start(engine.clone())?);
        Ok(Log { workers, engine })
    }

    /// A handle to one group's log, which is empty when the group is new. It is a handle to what the
    /// group is now: once that was forgotten, the handle writes nothing any longer.
    pub fn group(&self, id: GroupId) -> GroupLog {
        let incarnation = self.engine.shared.state().incarnation(id);
        self.handle(id, incarnation)
    }

    /// A handle to one group's log for the replica that its records on this disk belong to. The first
    /// replica that is opened becomes the owner of an empty group, and of one on a volume from before
    /// owners were recorded; that is durable on return. Any other is refused until the owner was
    /// dropped with `GroupLog::forget`. Blocks.
    pub fn open_replica(&self, id: GroupId, replica: u64) -> Result<GroupLog, ClaimError> {
        let incarnation = self.engine.claim(id, replica)?;
        Ok(self.handle(id, incarnation))
    }

    fn handle(&self, id: GroupId, incarnation: u64) -> GroupLog {
        GroupLog {
            log: self.clone(),
            id,
            incarnation,
        }
    }

    /// The groups that the log knows, with the replica that each one's records belong to; `None` before
    /// the first `open_replica`.
    pub fn replicas(&self) -> BTreeMap<GroupId, Option<u64>> {
        let state = self.engine.shared.state();
        let owner = |group: &Group| group.markers.owner.map(|owner| owner.replica);
        let groups = state.groups.iter();
        groups.map(|(id, group)| (*id, owner(group))).collect()
    }

    /// The groups that the log knows, in order.
    pub fn groups(&self) -> Vec<GroupId> {
        self.engine.shared.state().groups.keys().copied().collect()
    }

    /// False when new bodies (sends) should be refused; receives and deletes still fit the reserve.
    pub fn has_room(&self) -> bool {
        self.engine.shared.has_room()
    }

    /// The configured free space that sends need, in bytes.
    pub fn min_free_bytes(&self) -> u64 {
        self.engine.shared.config.min_free_bytes
    }

    /// Follows the space on the disk: notified when the level changes.
    pub fn watch_space(&self) -> watch::Receiver<DiskSpace> {
        self.engine.shared.space.subscribe()
    }

    /// How long the disk currently takes for a small flush; `None` until that is measured.
    pub fn flush_time(&self) -> Option<Duration> {
        lock(&self.engine.shared.flush_time).estimate()
    }

    /// Tells whether the disk completes its calls.
    pub fn watchdog(&self) -> &DiskWatchdog {
        &self.engine.shared.files.watchdog
    }

    /// Whether so many entries wait in memory for the disk that new bodies should wait.
    pub fn is_backlogged(&self) -> bool {
        self.engine.shared.is_backlogged.load(Ordering::Relaxed)
    }

    /// The numbers of this moment.
    pub fn stats(&self) -> LogStats {
        self.engine.shared.stats()
    }

    /// The groups that should be checkpointed if behind and purged up to their oldest checkpoint,
    /// because the node's purge budget is exceeded and they hold the oldest of it.
    pub fn wanted_checkpoints(&self) -> watch::Receiver<Vec<GroupId>> {
        self.engine.shared.wanted.subscribe()
    }

    /// Says whether other nodes have replicas of the groups here. Without them, hardly any entries are kept for
    /// followers that were away. They have some until this is called.
    pub fn set_has_followers(&self, has_followers: bool) {
        let shared = &self.engine.shared;
        if shared.has_followers.swap(has_followers, Ordering::Relaxed) != has_followers {
            shared.reclaim_signal.raise();
        }
    }

    /// What is known to be damaged here and waits to be repaired.
    pub fn damages(&self) -> Damages {
        self.engine.shared.damage.open()
    }

    /// Follows `damages`: the number changes when something was added, or a replica was dropped.
    pub fn watch_damages(&self) -> watch::Receiver<u64> {
        self.engine.shared.damage.watch()
    }

    /// Counts the damage for which this log was salvaged.
    pub fn count_salvaged(&self, damage: &OpenError) {
        if let OpenError::Damaged {
            segment,
            offset,
            what,
            ..
        } = damage
        {
            self.engine.shared.damage.salvaged(*segment, *offset, what);
        }
    }

    /// Whether the log was salvaged, and may have lost acknowledged records. It stays true until `acknowledge_loss`.
    pub fn lost_its_records(&self) -> bool {
        self.engine.shared.has_loss_marker.load(Ordering::Acquire)
    }

    /// Records that no replica is affected by the loss any longer. Durable on return.
    pub fn acknowledge_loss(&self) -> io::Result<()> {
        let shared = &self.engine.shared;
        loss_marker::clear(shared.disk())?;
        shared.has_loss_marker.store(false, Ordering::Release);
        Ok(())
    }

    /// The damaged files and directories that were beside the log when it was opened.
    pub fn quarantined_files(&self) -> &[String] {
        &self.engine.shared.quarantined_files
    }

    /// Deletes the quarantined files. Blocks.
    pub fn delete_quarantined_files(&self) -> io::Result<()> {
        quarantine::delete(self.engine.shared.disk())
    }

    /// The note that was kept beside the log last, if there is a whole one. Blocks.
    pub fn note(&self) -> io::Result<Option<Bytes>> {
        note::read(self.engine.shared.disk())
    }

    /// Replaces the note beside the log. Durable on return; after a crash meanwhile there is the one
    /// before or the one after. Blocks.
    pub fn keep_note(&self, content: &[u8]) -> io::Result<()> {
        note::replace(self.engine.shared.disk(), content)
    }

    /// Reads and checks everything that is kept on the disk once, on the calling thread and without a
    /// rate limit. What is wrong is in `damages` then, unless it could be made anew at once.
    pub fn scrub(&self) {
        lock(&self.engine.scrubber).pass(&self.engine.shared, &|_| {});
    }

    /// Reclaims until nothing is left to do, on the calling thread and without a rate limit.
    pub fn reclaim(&self) {
        while lock(&self.engine.reclaimer).run(&self.engine.shared, &|_| {}) {}
    }

    /// Writes what waits, leaves a closing mark, and ends the log's work. Later writes are refused.
    pub async fn close(self) {
        self.workers.stop().await;
    }
}

/// One group's part of the log. Clones are the same group.
#[derive(Clone)]
pub struct GroupLog {
    log: Log,
    id: GroupId,
    incarnation: u64,
}

impl GroupLog {
    /// The group.
    pub fn id(&self) -> GroupId {
        self.id
    }

    /// See [`Log::watchdog`].
    pub fn watchdog(&self) -> &DiskWatchdog {
        self.log.watchdog()
    }

    /// The size of the largest entry that [`GroupLog::append`] accepts.
    pub fn max_entry_bytes(&self) -> u64 {
        self.shared().config.max_entry_bytes
    }

    fn engine(&self) -> &Engine {
        &self.log.engine
    }

    fn shared(&self) -> &Shared {
        &self.log.engine.shared
    }

    fn submit(&self, change: Change, done: Option<Done>) {
        self.shared()
            .submit(self.id, self.incarnation, change, done);
    }

    /// Appends entries, which must follow the last one without a gap. An entry larger than
    /// `max_entry_bytes` is refused, and nothing is appended.
    pub fn append(&self, entries: Vec<Entry>, done: Done) {
        let config = &self.shared().config;
        if let Some(entry) = entries
            .iter()
            .find(|e| encoded_len(e) > config.max_entry_bytes)
        {
            let text = format!(
                "entry {} has {} bytes, more than max_entry_bytes {}",
                entry.id,
                encoded_len(entry),
                config.max_entry_bytes
            );
            done(Err(io::Error::new(io::ErrorKind::InvalidInput, text)));
            return;
        }
        let mut parts = split(entries, config.max_batch_bytes);
        let last = parts.pop().unwrap_or_default();
        for part in parts {
            self.submit(Change::Append(part), None);
        }
        self.submit(Change::Append(last), Some(done));
    }

    /// Saves the vote.
    pub fn save_vote(&self, vote: Bytes, done: Done) {
        self.submit(Change::Vote(vote), Some(done));
    }

    /// Voids the entries after `last_kept`. What is purged stays purged.
    pub fn truncate_after(&self, last_kept: Option<LogId>, done: Done) {
        self.submit(Change::Truncate(last_kept), Some(done));
    }

    /// Purges the entries up to `upto`. Never past the first of `checkpoint_ids`.
    pub fn purge(&self, upto: LogId, done: Done) {
        self.submit(Change::Purge(upto), Some(done));
    }

    /// Answers when everything that was submitted before is durable, other groups' changes included.
    pub fn when_durable(&self, done: Done) {
        self.submit(Change::Barrier, Some(done));
    }

    /// Remembers the committed mark. It is written with the next batch and not waited for.
    pub fn save_committed(&self, committed: Option<LogId>) {
        self.shared()
            .submit_committed(self.id, self.incarnation, committed);
    }

    /// What the log remembers of the group, submitted operations included.
    pub fn state(&self) -> GroupState {
        let state = self.shared().state();
        state
            .groups
            .get(&self.id)
            .map(|group| group.markers.state())
            .unwrap_or_default()
    }

    /// Reads entries from the first readable index of the range on: at least one if there is one,
    /// then as many as fit `max_bytes`. Submitted entries are visible before they are durable.
    pub fn read_entries(
        &self,
        range: Range<u64>,
        max_bytes: usize,
    ) -> Result<Vec<Entry>, ReadError> {
        self.shared()
            .read_entries(self.id, range, max_bytes, DamagedBodies::Fail)
    }

    /// Like `read_entries`, but a damaged body is recorded as damage and returned empty. A state machine reads no bodies,
    /// so it can apply these entries. Another replica may get them only if those bodies are beyond repair.
    pub fn read_entries_to_apply(
        &self,
        range: Range<u64>,
        max_bytes: usize,
    ) -> Result<Vec<Entry>, ReadError> {
        self.shared()
            .read_entries(self.id, range, max_bytes, DamagedBodies::LeaveEmpty)
    }

    /// The ids of the entries above an index, ascending by index. They include the entries that a salvage has found behind a
    /// corrupted one, so there may be gaps, and entries that a later leader has truncated. Blocks.
    pub fn entry_ids_after(&self, index: u64) -> io::Result<Vec<LogId>> {
        self.shared().entry_ids_after(self.id, index)
    }

    /// Reads one of those entries, with each corrupted body empty. `None` if its head is corrupted. Blocks.
    pub fn read_intact_parts(&self, id: LogId) -> io::Result<Option<Entry>> {
        self.shared().read_intact_parts(self.id, id)
    }

    /// Where the log's own work runs.
    pub fn work(&self) -> Work {
        self.shared().work
    }

    /// See [`Log::lost_its_records`].
    pub fn is_in_salvaged_log(&self) -> bool {
        self.log.lost_its_records()
    }

    /// Whether a read of the whole range would be answered from memory.
    pub fn cached(&self, range: &Range<u64>) -> bool {
        let state = self.shared().state();
        range
            .clone()
            .all(|index| state.cache.get(self.id, index).is_some())
    }

    /// Frees the memory of the entries before an index. They can still be read from the disk.
    pub fn release_cached(&self, before: u64) {
        self.shared().state().cache.release(self.id, before);
    }

    /// Reads one body of the entry that this leader wrote at this index, purged or not.
    pub fn read_body(&self, entry: LogId, ordinal: u32) -> Result<Bytes, ReadError> {
        self.shared().read_body(self.id, entry, ordinal)
    }

    /// The length of a body that has to be read from the disk; `None` for one that is in memory, or not
    /// known here.
    pub fn body_len_on_disk(&self, entry: LogId, ordinal: u32) -> Option<usize> {
        self.shared().body_len_on_disk(self.id, entry, ordinal)
    }

    /// Whether the bodies of the entry at an index are in memory.
    pub fn body_cached(&self, index: u64) -> bool {
        let state = self.shared().state();
        state.cache.get(self.id, index).is_some() || state.ahead.get(self.id, index).is_some()
    }

    /// Writes bodies that are damaged here, as other replicas have them, so that they are found again.
    /// A body that is not the one of its name, as far as that is known here, is left out. Blocks.
    pub fn repair_bodies(&self, bodies: Vec<(BodyName, Bytes)>) -> Result<(), CheckpointError> {
        repair::repair_bodies(&self.log.engine, self.id, self.incarnation, bodies)
    }

    /// Records the damage in the group's newest sealed segment. That is the salvaged one while the replica is stale, and
    /// the scrub reaches it last. Blocks.
    pub fn check_newest_segment(&self) -> io::Result<()> {
        scrub::check_newest_segment(self.shared(), self.id)
    }

    /// Records the damage in the group's needed bodies of one more segment. Returns whether segments are left. The check
    /// starts over when the group's last entry changes. Blocks.
    pub fn check_more_bodies(&self) -> io::Result<bool> {
        scrub::check_more_bodies(self.shared(), self.id)
    }

    /// The bodies that are known to be damaged, and those that the newest checkpoint names and no segment holds. Blocks.
    pub fn find_damaged_bodies(&self) -> Vec<BodyName> {
        self.shared().check_presence(&[self.id]);
        let bodies = self.shared().damage.open().bodies.remove(&self.id);
        bodies.into_iter().flatten().collect()
    }

    /// Takes bodies off the list of damage: no replica has them. The group is among `wanted_checkpoints` until their
    /// entries are purged.
    pub fn forget_damage(&self, names: &[BodyName]) {
        let highest = names.iter().map(|(entry, _)| entry.index).max();
        if let Some(group) = self.shared().state().groups.get_mut(&self.id)
            && highest >= Some(group.markers.first_index())
        {
            group.unrepairable = group.unrepairable.max(highest);
        }
        self.shared().damage.resolved(self.id, names, false);
    }

    /// Whether `forget_damage` has given a body up. Other replicas then get it empty, so that they can catch up.
    pub fn is_beyond_repair(&self, name: BodyName) -> bool {
        self.shared().damage.is_beyond_repair(self.id, name)
    }

    /// Declares this replica lost, for a reason that the log cannot see: it must neither vote nor lead,
    /// and has to be replaced under another replica id. Changes nothing once the replica was dropped.
    pub fn give_up(&self, reason: &str) {
        let shared = self.shared();
        // Under this lock, since the replica may be dropped meanwhile.
        let state = shared.state();
        if state.incarnation(self.id) == self.incarnation {
            let place = Place::Replica(self.id);
            shared.damage.lost(self.id, Grade::Log, place, reason);
        }
    }

    /// Makes a lost replica usable again, after a forced recovery has replaced its log by a checkpoint.
    pub fn reinstate(&self) {
        self.shared().damage.forget(self.id);
    }

    /// Whether votes or entries that this replica confirmed may be lost here: it must neither vote nor lead.
    pub fn is_lost(&self) -> bool {
        self.shared().damage.is_lost(self.id)
    }

    /// Writes a checkpoint durably; the two newest are kept. Blocks.
    ///
    /// The log is made durable first, so that a checkpoint never names a body that is not.
    pub fn write_checkpoint(&self, checkpoint: Checkpoint) -> Result<(), CheckpointError> {
        let engine = self.engine();
        engine.submit_and_wait(self.id, self.incarnation, Change::Barrier)?;
        engine
            .shared
            .write_checkpoint(self.id, self.incarnation, &checkpoint, None)
    }

    /// Reads the newest checkpoint that is whole. Blocks.
    pub fn load_checkpoint(&self) -> Result<Option<Checkpoint>, CheckpointError> {
        self.shared().load_checkpoint(self.id)
    }

    /// The kept and pinned checkpoints, oldest first: the log may be purged up to the first.
    pub fn checkpoint_ids(&self) -> Vec<LogId> {
        let state = self.shared().state();
        state
            .groups
            .get(&self.id)
            .map(|group| group.held())
            .unwrap_or_default()
    }

    /// Holds the newest checkpoint, its live bodies and the log after it, for a snapshot. Blocks, but reads only
    /// the start of the file.
    pub fn pin(&self) -> Result<CheckpointPin, CheckpointError> {
        CheckpointPin::new(&self.log.engine, self.id, self.incarnation)
    }

    /// Begins to install a snapshot that another replica sends.
    pub fn begin_install(&self) -> Install {
        Install::new(self.log.engine.clone(), self.id, self.incarnation)
    }

    /// Drops the replica: its records, its markers and its checkpoints. On return that is durable, and
    /// the group may be opened again, empty, as another replica; all handles to this one, and what
    /// was made from them, write nothing any longer. Blocks.
    ///
    /// After an error that is not `NotFound` (a handle to what was dropped before), the replica is
    /// either whole or gone, which the next start of the log decides.
    pub fn forget(&self) -> io::Result<()> {
        self.engine().forget(self.id, self.incarnation)
    }
}

fn encoded_len(entry: &Entry) -> u64 {
    (RECORD_HEADER + entry.bodies.len() * TABLE_LINE + entry.payload_bytes()) as u64
}

/// Cuts an append into parts that fit a batch each.
fn split(entries: Vec<Entry>, max_batch_bytes: u64) -> Vec<Vec<Entry>> {
    let mut parts: Vec<Vec<Entry>> = vec![Vec::new()];
    let mut bytes = 0;
    for entry in entries {
        let more = encoded_len(&entry);
        if bytes > 0 && bytes + more > max_batch_bytes {
            parts.push(Vec::new());
            bytes = 0;
        }
        bytes += more;
        if let Some(part) = parts.last_mut() {
            part.push(entry);
        }
    }
    parts
}
