//! Notes the log time of each group in the volume, for the start after a stop of the whole cluster.
//!
//! While any member runs, the others hear log time from it. A note counts only when none did (see
//! `clock.rs`).

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_raft::DatedTime;
use tokio::time::{Instant, sleep};

use crate::clock::{LogClock, has_jumped};
use crate::metadata::cluster_view::ClusterView;

/// How often log time is noted.
const INTERVAL: Duration = Duration::from_secs(60);

/// How soon the first log time of a group is noted, and an accepted jump of its time of day.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Log time by the number of the group.
pub type TimeNote = BTreeMap<u64, DatedTime>;

/// Where a node keeps its note. A note may be lost or a little old without harm.
pub trait TimeNotes: Send + Sync + 'static {
    /// The last note; `None` when there is none.
    fn load(&self) -> io::Result<Option<TimeNote>>;

    /// Replaces the note as a whole.
    fn store(&self, note: TimeNote) -> BoxFuture<'static, io::Result<()>>;
}

/// Notes the log time of all groups.
pub(crate) struct TimeKeeper {
    pub view: Arc<ClusterView>,
    pub(crate) notes: Arc<dyn TimeNotes>,
}

impl TimeKeeper {
    /// Gives the groups' clocks what the volume has noted.
    pub(crate) fn restore(&self) {
        let note = match self.notes.load() {
            Ok(note) => note.unwrap_or_default(),
            Err(error) => {
                tracing::warn!(%error, "failed to read the saved log time; resuming from the latest log entries");
                return;
            }
        };
        for (group, clock) in self.clocks() {
            if let Some(noted) = note.get(&group) {
                clock.remember(*noted);
            }
        }
    }

    /// Notes log time when it becomes known, when the time of day has jumped, and every minute, until it is dropped.
    pub(crate) async fn run(self: Arc<Self>) {
        let (mut noted_groups, mut noted_at) = (0, Instant::now());
        let mut previous = self.times();
        loop {
            sleep(CHECK_INTERVAL).await;
            let groups = self
                .clocks()
                .filter_map(|(_, clock)| clock.now_ms())
                .count();
            let times = self.times();
            let is_outdated = previous.iter().any(|(group, earlier)| {
                times
                    .get(group)
                    .is_some_and(|later| has_jumped(*earlier, *later))
            });
            previous = times;
            if is_outdated || groups > noted_groups || noted_at.elapsed() >= INTERVAL {
                (noted_groups, noted_at) = (groups, Instant::now());
                self.note().await;
            }
        }
    }

    /// Notes log time for the groups where it is known with its time of day. The others keep their last note.
    pub(crate) async fn note(&self) {
        let note = self.times();
        if note.is_empty() {
            return; // the last note says more
        }
        if let Err(error) = self.notes.store(note).await {
            tracing::warn!(%error, "failed to save the log time");
        }
    }

    fn times(&self) -> TimeNote {
        let times = self
            .clocks()
            .map(|(group, clock)| (group, clock.time_to_note()));
        times.filter(|(_, time)| time.time_ms > 0).collect()
    }

    /// The clock of each group, by the group's number.
    fn clocks(&self) -> impl Iterator<Item = (u64, &LogClock)> {
        let partitions = self
            .view
            .router
            .routes()
            .iter()
            .map(|route| (route.group(), &**route.clock()));
        let metadata = self.view.control.route();
        partitions.chain([(metadata.group(), &**metadata.clock())])
    }
}
