//! Abandons a restore: deletes the queues, topics and buffers that it has not opened. It needs no backup.

use std::collections::BTreeMap;

use hikyaku_metadata::QueueRole;
use hikyaku_proto::admin as wire;
use serde::Serialize;

use crate::catalogue::{self, REQUEST_RECORDS};
use crate::cluster::Cluster;
use crate::error::{BackupError, Result};
use crate::pace::Pace;

/// What a running or interrupted restore has created and not opened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct UnfinishedRestore {
    /// The id of its backup.
    pub backup: String,
    /// Queues.
    pub queues: u64,
    /// Topics.
    pub topics: u64,
    /// Buffers of HTTP subscriptions.
    pub buffers: u64,
    /// Event buses.
    pub event_buses: u64,
    /// Schedule groups.
    pub schedule_groups: u64,
    /// Topics come first and take their subscriptions with them, so that none is left without its buffer.
    #[serde(skip)]
    stages: [Vec<u64>; 2],
}

impl UnfinishedRestore {
    /// Those of a cluster, by the id of the backup.
    ///
    /// # Errors
    /// If the cluster fails.
    pub async fn list(cluster: &mut impl Cluster, pace: &mut Pace<'_>) -> Result<Vec<Self>> {
        let records = catalogue::of_cluster(cluster, pace).await?.records;
        let mut restores = BTreeMap::<String, Self>::new();
        for queue in records.queues.values() {
            let Some(backup) = queue.restoring_from() else {
                continue;
            };
            let restore = restores.entry(backup).or_default();
            let (count, stage) = match queue.role() {
                QueueRole::Topic => (&mut restore.topics, 0),
                QueueRole::Queue => (&mut restore.queues, 1),
                QueueRole::Buffer => (&mut restore.buffers, 1),
                QueueRole::Bus => (&mut restore.event_buses, 0),
                QueueRole::ScheduleGroup => (&mut restore.schedule_groups, 0),
            };
            *count += 1;
            restore.stages[stage].push(queue.descriptor.id.0);
        }
        let named = |(backup, restore)| Self { backup, ..restore };
        Ok(restores.into_iter().map(named).collect())
    }

    /// Deletes all of it that is still unfinished.
    ///
    /// # Errors
    /// If the cluster fails, or a part remains.
    pub async fn abandon(&self, cluster: &mut impl Cluster, pace: &mut Pace<'_>) -> Result<()> {
        for stage in &self.stages {
            for queues in stage.chunks(REQUEST_RECORDS) {
                let request = wire::FinishRestoreRequest {
                    abandoned: queues.to_vec(),
                    ..Default::default()
                };
                cluster.finish_restore(request).await?;
            }
        }
        let remaining = Self::list(cluster, pace).await?;
        if remaining.iter().any(|other| other.backup == self.backup) {
            return Err(BackupError::Invalid(format!(
                "unfinished queues of backup {} remain: its restore is still running, or the node is older than 0.10.0",
                self.backup
            )));
        }
        Ok(())
    }
}
