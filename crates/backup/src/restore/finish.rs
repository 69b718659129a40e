//! Checks that the restored queues hold their messages, and opens them.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_metadata::{QueueRecord, QueueRole};
use hikyaku_proto::admin as wire;

use super::messages::{Target, Transfer};
use super::plan::{Plan, describe};
use crate::catalogue::REQUEST_RECORDS;
use crate::cluster::{Cluster, incomplete_response};
use crate::error::{BackupError, Result, some_of};

/// What each of these queues of the cluster has taken.
pub(super) async fn progress_of(
    cluster: &mut impl Cluster,
    queues: Vec<u64>,
) -> Result<BTreeMap<u64, wire::RestoredProgress>> {
    let mut progress = BTreeMap::new();
    for queues in queues.chunks(REQUEST_RECORDS) {
        let empty = |queue: &u64| wire::RestoredBatch {
            queue: *queue,
            ..Default::default()
        };
        let request = wire::RestoreMessagesRequest {
            batches: queues.iter().map(empty).collect(),
            ..Default::default()
        };
        let response = cluster.restore_messages(request).await?;
        if response.progress.len() != queues.len() {
            return Err(incomplete_response());
        }
        progress.extend(queues.iter().copied().zip(response.progress));
    }
    Ok(progress)
}

impl<C: Cluster> Transfer<'_, '_, C> {
    /// Lowers the counts to what the queues hold.
    pub async fn count_missing(&mut self) -> Result<()> {
        let filled = self.counts.iter().filter(|(_, counts)| counts.messages > 0);
        let ids: BTreeMap<_, _> = filled
            .filter_map(|(old, _)| Some((self.new_id(*old)?, *old)))
            .collect();
        let queues = Vec::from_iter(ids.keys().copied());
        for (id, progress) in progress_of(self.cluster, queues).await? {
            let counts = self.counts.entry(ids[&id]).or_default();
            self.has_unchecked |= progress.messages.is_none();
            counts.missing = progress
                .messages
                .map_or(0, |held| counts.messages.saturating_sub(held));
            counts.messages -= counts.missing;
        }
        Ok(())
    }

    /// Fails if a queue lacks messages. Unless the cluster `holds_timers`, times to live end during a restore.
    pub fn require_all_messages(&self, plan: &Plan, holds_timers: bool) -> Result<()> {
        let mut short = Vec::new();
        for queue in &plan.queues {
            let counts = self.counts.get(&queue.descriptor.id.0);
            let missing = counts.map_or(0, |counts| counts.missing);
            if missing > 0 && (holds_timers || queue.options().on_expiry.is_none()) {
                short.push(format!("{} lacks {missing}", describe(queue)));
            }
        }
        if short.is_empty() {
            return Ok(());
        }
        Err(BackupError::Invalid(format!(
            "messages expired, were deleted or were skipped during the restore: {}. The queues stay closed; run `hikyaku \
             backup abandon` and restore again, or accept the loss with --skip-unreadable",
            some_of(&short)
        )))
    }

    /// Opens dead-letter queues first, since their sources may wait for them. Topics follow: a repeated restore finds a
    /// buffer only through its unfinished topic. Buses and schedule groups are last, so that their targets are open.
    pub async fn open_queues(&mut self, plan: &Plan, pauses_buffers: bool) -> Result<()> {
        let dead_letter_queue =
            |queue: &QueueRecord| Some(queue.descriptor.redrive.as_ref()?.target);
        let dead_letter_queues: BTreeSet<_> =
            plan.queues.iter().filter_map(dead_letter_queue).collect();
        let mut stages: [Vec<(u64, bool)>; 5] = Default::default();
        for queue in &plan.queues {
            let (old, was_paused) = (queue.descriptor.id, queue.descriptor.has_own_pause());
            let (stage, is_paused) = match queue.role() {
                QueueRole::Queue if dead_letter_queues.contains(&old) => (0, was_paused),
                QueueRole::Queue => (1, was_paused),
                QueueRole::Buffer => (1, was_paused || pauses_buffers),
                QueueRole::Topic => (2, was_paused),
                QueueRole::Bus => (3, was_paused),
                QueueRole::ScheduleGroup => (4, was_paused),
            };
            stages[stage].extend(self.new_id(old.0).map(|id| (id, is_paused)));
        }
        for stage in stages {
            for queues in stage.chunks(REQUEST_RECORDS) {
                let mut request = wire::FinishRestoreRequest::default();
                for (id, is_paused) in queues {
                    request.queues.push(*id);
                    request.paused.extend(is_paused.then_some(*id));
                }
                self.cluster.finish_restore(request).await?;
            }
        }
        Ok(())
    }

    fn new_id(&self, old: u64) -> Option<u64> {
        match self.targets.get(&old)? {
            Target::Queue { id, .. } => Some(*id),
            Target::Journal(_) | Target::Check(_) | Target::Discard => None,
        }
    }
}
