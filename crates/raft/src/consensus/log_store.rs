//! openraft's view of one group's part of the shared log.
//!
//! Writes are handed over and reported by callback after the write batch's `fdatasync`; votes, truncations
//! and purges travel through the same ordered stream, so nothing overtakes.
//!
//! openraft's core sends no heartbeats while it awaits a vote or a purge. So the flush is awaited only where losing the
//! write in a crash would be unsafe.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use hikyaku_storage::{self as storage, BodyName, GroupLog, ReadError, Work};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use tokio::sync::oneshot;

use crate::blocking::{completion, on_disk, wait};
use crate::consensus::codec;
use crate::consensus::election_hold::ElectionHold;
use crate::consensus::types::{Entry, LogId, TypeConfig, Vote};
use crate::group::fetch::BodyFetcher;

/// The pause before replication reads an entry again whose bodies could not be fetched.
const UNREADABLE_PAUSE: Duration = Duration::from_secs(1);

/// One group's log. Cloned freely: openraft reads from several tasks.
#[derive(Clone)]
pub struct LogStore {
    log: GroupLog,
    work: Work,
    /// Most bytes of entries read at once; one entry always fits.
    read_bytes: usize,
    /// Where damaged bodies come from; none in the storage suite.
    fetcher: Option<BodyFetcher>,
    election_hold: ElectionHold,
}

/// What entries are read for.
#[derive(Clone, Copy)]
enum Purpose {
    /// This replica applies or inspects them, and needs no bodies.
    Local,
    /// They are sent to another replica. openraft reads those only through `limited_get_log_entries`.
    Replication,
}

impl LogStore {
    pub fn new(log: GroupLog, work: Work, read_bytes: usize, fetcher: Option<BodyFetcher>) -> Self {
        Self {
            log,
            work,
            read_bytes,
            fetcher,
            election_hold: ElectionHold::default(),
        }
    }

    /// Activates `election_hold` whenever a vote is flushed.
    pub fn with_election_hold(self, election_hold: ElectionHold) -> Self {
        Self {
            election_hold,
            ..self
        }
    }

    /// Entries from the start of `range`, at most about `max_bytes` of them.
    async fn read(
        &self,
        range: Range<u64>,
        max_bytes: usize,
        purpose: Purpose,
    ) -> io::Result<Vec<Entry>> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let entries = if self.log.cached(&range) {
            self.log.read_entries(range, max_bytes)
        } else {
            self.log.simulate_hang(storage::Operation::Read).await;
            match purpose {
                Purpose::Local => {
                    let log = self.log.clone();
                    on_disk(self.work, move || {
                        log.read_entries_to_apply(range, max_bytes)
                    })
                    .await
                }
                Purpose::Replication => self.read_whole(range, max_bytes).await,
            }
        };
        let entries = entries.map_err(io::Error::other)?;
        entries
            .into_iter()
            .map(|entry| Ok(codec::entry_from_storage(entry)?))
            .collect()
    }

    /// From the disk; bodies that are damaged there come from other replicas first.
    async fn read_whole(
        &self,
        range: Range<u64>,
        max_bytes: usize,
    ) -> Result<Vec<storage::Entry>, ReadError> {
        let mut repaired = None;
        let start = range.start;
        loop {
            let (log, range) = (self.log.clone(), range.clone());
            let read = on_disk(self.work, move || log.read_entries(range, max_bytes)).await;
            let (fetcher, damaged, entry, ordinals) = match (read, &self.fetcher) {
                (
                    Err(ReadError::Bodies {
                        group,
                        entry,
                        ordinals,
                    }),
                    Some(fetcher),
                ) if repaired != Some(entry) => (fetcher, group, entry, ordinals),
                (
                    Err(ReadError::Bodies {
                        entry, ordinals, ..
                    }),
                    Some(_),
                ) => {
                    let is_lost = |ordinal: &u32| self.log.is_beyond_repair((entry, *ordinal));
                    if start == entry.index && !ordinals.iter().all(is_lost) {
                        // A member that is down may have the bodies. An error would stop the Raft core, and so the whole
                        // group. After an empty result, openraft sends a heartbeat and reads again.
                        tokio::time::sleep(UNREADABLE_PAUSE).await;
                        return Ok(Vec::new());
                    }
                    let log = self.log.clone();
                    return on_disk(self.work, move || {
                        read_up_to_loss(&log, start, entry, max_bytes)
                    })
                    .await;
                }
                (read, _) => return read,
            };
            let names: Vec<BodyName> = ordinals.iter().map(|it| (entry, *it)).collect();
            // If that fails the next read says so.
            fetcher.repair(damaged.0, &self.log, &names).await;
            repaired = Some(entry);
        }
    }

    fn bounds(&self, range: &impl RangeBounds<u64>) -> Range<u64> {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(start) => start + 1,
            Bound::Unbounded => self.log.state().last_purged.map_or(0, |id| id.index + 1),
        };
        let end = match range.end_bound() {
            Bound::Included(end) => end + 1,
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        let last = self.log.state().last.map_or(0, |id| id.index + 1);
        start..end.min(last)
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = Result<Entry, io::Error>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let store = self.clone();
        let bounds = self.bounds(&range);
        // Read piece by piece: after a restart the range may be all that was not checkpointed.
        stream::unfold(Some((store, bounds)), |state| async move {
            let (store, range) = state.filter(|(_, range)| !range.is_empty())?;
            match store
                .read(range.clone(), store.read_bytes, Purpose::Local)
                .await
            {
                Ok(entries) if entries.is_empty() => {
                    let gap = format!("log entries {range:?} are missing");
                    Some((vec![Err(io::Error::other(gap))], None))
                }
                Ok(entries) => {
                    let next = range.start + entries.len() as u64..range.end;
                    Some((entries.into_iter().map(Ok).collect(), Some((store, next))))
                }
                Err(error) => Some((vec![Err(error)], None)),
            }
        })
        .flat_map(stream::iter)
    }

    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        self.read(self.bounds(&range), usize::MAX, Purpose::Local)
            .await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        let vote = self.log.state().vote;
        Ok(vote.map(|bytes| codec::decode_vote(&bytes)).transpose()?)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        self.read(start..end, self.read_bytes, Purpose::Replication)
            .await
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let state = self.log.state();
        let last_purged_log_id = state.last_purged.map(codec::log_id_from_storage);
        let last_log_id = state
            .last
            .map(codec::log_id_from_storage)
            .or(last_purged_log_id);
        Ok(LogState {
            last_purged_log_id,
            last_log_id,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let previous = self.read_vote().await?;
        let (done, durable) = completion();
        self.log.save_vote(codec::encode_vote(vote), done);
        // Term and candidate are durable already. That the candidate won can be learned again.
        if previous.is_some_and(|it| it.leader_id == vote.leader_id && !it.committed) {
            return submitted(durable);
        }
        self.election_hold.during(wait(durable)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.log
            .save_committed(committed.as_ref().map(codec::log_id_to_storage));
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.log.state().committed.map(codec::log_id_from_storage))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<_> = entries.into_iter().map(codec::entry_to_storage).collect();
        let last = entries.last().map(|entry| entry.id);
        self.log.append(
            entries,
            Box::new(move |result| callback.io_completed(result)),
        );
        // A closed log drops them. Raft applies committed entries before the callback, and would skip those it cannot read.
        match last.filter(|last| self.log.state().last != Some(*last)) {
            Some(last) => Err(io::Error::other(format!(
                "the log rejected the entries up to {last}: it is closed, or one is too large"
            ))),
            None => Ok(()),
        }
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        tracing::trace!(target: "rare_path", "conflicting_suffix_truncated");
        let (done, durable) = completion();
        self.log
            .truncate_after(last_log_id.as_ref().map(codec::log_id_to_storage), done);
        wait(durable).await
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        let last = self.log.state().last.map(codec::log_id_from_storage);
        let (done, durable) = completion();
        self.log.purge(codec::log_id_to_storage(&log_id), done);
        // Only a purge after a snapshot installation moves the end of the log. Any other just frees space.
        if last.is_some_and(|last| log_id <= last && log_id.index() <= last.index()) {
            return submitted(durable);
        }
        wait(durable).await
    }
}

/// Reads the entries before one whose damaged bodies cannot be fetched. If that entry is the first, it reads only that
/// entry, with those bodies empty.
fn read_up_to_loss(
    log: &GroupLog,
    start: u64,
    id: storage::LogId,
    max_bytes: usize,
) -> Result<Vec<storage::Entry>, ReadError> {
    if start < id.index {
        return log.read_entries(start..id.index, max_bytes);
    }
    let mut entries = log.read_entries_to_apply(start..start + 1, max_bytes)?;
    let bodies = entries.iter_mut().flat_map(|entry| &mut entry.bodies);
    // A body that was repaired is stored apart from its entry.
    for (ordinal, body) in (0..).zip(bodies) {
        if body.is_empty() && !log.is_beyond_repair((id, ordinal)) {
            *body = log.read_body(id, ordinal)?;
        }
    }
    Ok(entries)
}

/// Fails if the log rejected a write at once. A flush that fails later ends the process.
fn submitted(mut durable: oneshot::Receiver<io::Result<()>>) -> io::Result<()> {
    durable.try_recv().unwrap_or(Ok(()))
}
