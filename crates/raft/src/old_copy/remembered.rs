//! What this node remembers of the replicas of others: in memory, and in a note beside the log. The note also lists
//! the local replicas that must not vote.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard};

use hikyaku_proto::node as wire;
use hikyaku_storage::{GroupId, Log, Work};
use hikyaku_tasks::Mutex;
use prost::Message;

use super::participation::CopyStatus;
use super::progress::Progress;
use super::voters::Voters;
use crate::blocking::on_disk;
use crate::group::directory::Directory;

/// Cheap to clone; clones remember together.
#[derive(Clone)]
pub struct RememberedReplicas {
    log: Log,
    work: Work,
    known: Arc<Mutex<Known>>,
}

#[derive(Default)]
struct Known {
    /// By group and replica.
    replicas: BTreeMap<(u64, u64), Progress>,
    /// Something is not in the note yet.
    changed: bool,
    /// What this node's own replicas had confirmed when that was reported last, by group.
    own: ProgressByGroup,
    /// Local replicas that must not vote.
    marks: BTreeSet<(Mark, ReplicaKey)>,
    /// The marks in the note on disk.
    durable_marks: BTreeSet<(Mark, ReplicaKey)>,
}

/// A replica by its group and its own id.
pub type ReplicaKey = (u64, u64);

/// Why a local replica must not vote. It outlasts restarts, since the evidence may be unavailable by then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// It is from a stale volume.
    Stale,
    /// It has committed entries that its group does not have.
    Diverged,
}

/// Replicas by group, and what they have confirmed.
pub type ProgressByGroup = BTreeMap<u64, (u64, Progress)>;

impl RememberedReplicas {
    /// Reads the note. Without one nothing is remembered, which is safe: only less is found. Blocks.
    pub fn open(log: Log, work: Work) -> Self {
        let note = log.note().unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to read the stored replica progress and stale marks");
            None
        });
        let has_lost_marks = note.is_none() && log.lost_its_records();
        let mut known = note.map(|note| decode(&note)).unwrap_or_default();
        if has_lost_marks {
            let owners = log.replicas().into_iter();
            let marks = owners.filter_map(|(group, owner)| Some((Mark::Stale, (group.0, owner?))));
            known.marks.extend(marks);
        }
        // Nodes of release 0.21 must learn what a salvaged replica has lost, or they would resume without it.
        for (_, (group, replica)) in &known.marks {
            if let Some(lost) = known.replicas.get(&(*group, *replica)) {
                known.own.insert(*group, (*replica, *lost));
            }
        }
        known.durable_marks = known.marks.clone();
        Self {
            log,
            work,
            known: Arc::new(Mutex::new(known)),
        }
    }

    /// What a replica is known to have confirmed.
    pub fn of(&self, group: u64, replica: u64) -> Progress {
        let known = self.lock();
        let progress = known.replicas.get(&(group, replica));
        progress.copied().unwrap_or_default()
    }

    /// The highest term in which any replica of the group is known to have voted.
    pub fn highest_term(&self, group: u64) -> u64 {
        self.furthest(group).term
    }

    /// The furthest progress that any replica of the group is known to have made.
    pub fn furthest(&self, group: u64) -> Progress {
        let known = self.lock();
        let replicas = known.replicas.range((group, 0)..=(group, u64::MAX));
        let progress = replicas.map(|(_, progress)| *progress);
        progress.fold(Progress::default(), Progress::max)
    }

    /// A replica has confirmed this, or something further before.
    pub fn note(&self, group: u64, replica: u64, progress: Progress) {
        if progress == Progress::default() {
            return;
        }
        let mut known = self.lock();
        let before = known.replicas.entry((group, replica)).or_default();
        let after = before.max(progress);
        let changed = *before != after;
        *before = after;
        known.changed |= changed;
    }

    /// The replica of a group on this node, and what it had confirmed when that was reported last.
    pub fn own(&self, group: u64) -> Option<(u64, Progress)> {
        self.lock().own.get(&group).copied()
    }

    /// This node's replicas have confirmed this, and cannot forget it.
    pub fn note_own(&self, confirmed: &ProgressByGroup) {
        self.lock().own.extend(confirmed.iter());
    }

    /// Sets or clears a mark; durable after the next [`Self::keep`].
    pub fn set_mark(&self, mark: Mark, replica: ReplicaKey, is_set: bool) {
        let mut known = self.lock();
        let changed = if is_set {
            known.marks.insert((mark, replica))
        } else {
            known.marks.remove(&(mark, replica))
        };
        known.changed |= changed;
    }

    pub fn has_mark(&self, mark: Mark, replica: ReplicaKey) -> bool {
        self.lock().marks.contains(&(mark, replica))
    }

    pub fn marks(&self) -> BTreeSet<(Mark, ReplicaKey)> {
        self.lock().marks.clone()
    }

    /// Whether every mark would survive a restart.
    pub fn marks_are_durable(&self) -> bool {
        let known = self.lock();
        known.marks.is_subset(&known.durable_marks)
    }

    /// The groups whose local replica has this mark.
    pub fn marked_groups(&self, mark: Mark) -> Vec<u64> {
        let marked = self.marks().into_iter().filter(|(it, _)| *it == mark);
        marked.map(|(_, (group, _))| group).collect()
    }

    /// Clears the marks of replicas that were dropped or are current again.
    pub fn clear_resolved_marks(&self, directory: &Directory) {
        let owners = self.log.replicas();
        for (mark, (group, replica)) in self.marks() {
            let owner = owners.get(&GroupId(group));
            let is_dropped = owner.is_none_or(|it| it.is_some_and(|it| it != replica));
            let status = directory.group(group).map(|it| it.participation.status());
            if is_dropped || status == Some(CopyStatus::Current) {
                self.set_mark(mark, (group, replica), false);
            }
        }
    }

    /// Writes the note if something changed, without the replicas that are no members any longer.
    pub async fn keep(&self, directory: &Directory) {
        let here = self.log.replicas();
        let is_member = |group: u64, replica: u64| match directory.group(group) {
            Some(core) => {
                let members = Voters::of(&core).nodes;
                members.is_empty() || members.contains_key(&replica)
            }
            None => here.contains_key(&GroupId(group)),
        };
        let (note, marks) = {
            let mut known = self.lock();
            if !std::mem::take(&mut known.changed) {
                return;
            }
            known
                .replicas
                .retain(|(group, replica), _| is_member(*group, *replica));
            (encode(&known), known.marks.clone())
        };
        let log = self.log.clone();
        match on_disk(self.work, move || log.keep_note(&note)).await {
            Ok(()) => self.lock().durable_marks = marks,
            Err(error) => {
                tracing::warn!(%error, "failed to persist replica progress and stale marks; retrying");
                self.lock().changed = true;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }
}

/// Adds stale marks to an encoded note, with the progress that each replica is known to have lost.
pub fn with_stale_marks(note: &[u8], replicas: &ProgressByGroup) -> Vec<u8> {
    let mut known = decode(note);
    for (group, (replica, lost)) in replicas {
        let key = (*group, *replica);
        known.marks.insert((Mark::Stale, key));
        if lost.last.is_some() {
            let progress = known.replicas.entry(key).or_default();
            *progress = progress.max(*lost);
        }
    }
    encode(&known)
}

fn encode(known: &Known) -> Vec<u8> {
    let marked = |mark| {
        let marked = known.marks.iter().filter(|(it, _)| *it == mark);
        marked
            .map(|(_, (group, replica))| Progress::default().to_wire(*group, *replica))
            .collect()
    };
    let replicas = known.replicas.iter();
    let replicas = replicas.map(|((group, replica), it)| it.to_wire(*group, *replica));
    wire::RememberedReplicas {
        replicas: replicas.collect(),
        stale: marked(Mark::Stale),
        diverged: marked(Mark::Diverged),
    }
    .encode_to_vec()
}

fn decode(note: &[u8]) -> Known {
    let note = wire::RememberedReplicas::decode(note).unwrap_or_else(|error| {
        tracing::warn!(%error, "failed to read the stored replica progress and stale marks");
        wire::RememberedReplicas::default()
    });
    let replicas = note.replicas.iter();
    let key = |it: &wire::ReplicaProgress| (it.group, it.replica);
    let stale = note.stale.iter().map(|it| (Mark::Stale, key(it)));
    let diverged = note.diverged.iter().map(|it| (Mark::Diverged, key(it)));
    Known {
        replicas: replicas
            .map(|it| (key(it), Progress::from_wire(it)))
            .collect(),
        marks: stale.chain(diverged).collect(),
        ..Known::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hikyaku_storage::{LeaderId, LogConfig, LogId, SimDisk};

    #[tokio::test(crate = "seeded")]
    async fn what_a_salvaged_replica_has_lost_is_known_here_and_reported() {
        let leader = LeaderId { term: 3, node: 0 };
        let lost = Progress {
            term: 0,
            last: Some(LogId { leader, index: 92 }),
        };
        let stale = ProgressByGroup::from([(7, (1, lost)), (8, (1, Progress::default()))]);
        let disk = Arc::new(SimDisk::new(1));
        let log = Log::open(disk, LogConfig::small(), Work::Thread).unwrap();
        log.keep_note(&with_stale_marks(&[], &stale)).unwrap();

        let remembered = RememberedReplicas::open(log.clone(), Work::Thread);
        assert_eq!(remembered.marked_groups(Mark::Stale), [7, 8]);
        assert_eq!(remembered.furthest(7), lost);
        assert_eq!(remembered.own(7), Some((1, lost)));
        assert_eq!(remembered.own(8), None);
        log.close().await;
    }

    /// The format is a promise: these are the bytes of the first version.
    #[test]
    fn notes_of_the_first_version_are_read() {
        let leader = LeaderId { term: 5, node: 0 };
        let last = Some(LogId { leader, index: 300 });
        let known = BTreeMap::from([((7, 9), Progress { term: 6, last })]);
        let bytes = [10, 13, 8, 7, 16, 9, 24, 6, 34, 5, 8, 5, 16, 172, 2];
        assert_eq!(encode(&decode(&bytes)), bytes);
        assert_eq!(decode(&bytes).replicas, known);
        assert_eq!(decode(b"something else").replicas, BTreeMap::new());
    }

    #[test]
    fn marks_are_stored_in_fields_of_their_own() {
        let bytes = [154, 2, 4, 8, 7, 16, 9, 162, 2, 4, 8, 1, 16, 2];
        let marks = BTreeSet::from([(Mark::Stale, (7, 9)), (Mark::Diverged, (1, 2))]);
        assert_eq!(decode(&bytes).marks, marks);
        assert_eq!(encode(&decode(&bytes)), bytes);
    }
}
