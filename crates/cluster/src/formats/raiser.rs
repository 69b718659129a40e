//! Raises the format level where no operator has to agree: up to [`FormatLevel::LAST_AUTOMATIC`], in a new
//! cluster that is to encrypt, and with `cluster.auto_finalize`.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::FormatLevel;
use hikyaku_raft::until_tick;
use tokio::time::Instant;

use super::finalize::{raise, raise_encrypted};
use crate::health::ConditionKind;
use crate::metadata::dissemination::Dissemination;

/// How often the members' levels are compared with the cluster's.
const INTERVAL: Duration = Duration::from_secs(1);

/// The interval during a node's first second with `cluster.auto_finalize`. A development server waits for the level at its start.
const URGENT_INTERVAL: Duration = Duration::from_millis(10);

/// Encryption that is still pending so long after the start is a health condition.
const REPORT_AFTER: Duration = Duration::from_secs(5);

/// Runs on every node with a replica of the metadata, and acts only on the leader.
#[derive(Clone)]
pub struct LevelRaiser {
    /// Knows the level that each member last reported.
    pub dissemination: Arc<Dissemination>,
    /// Whether upgrades are finalized without an operator.
    pub auto_finalize: bool,
}

impl LevelRaiser {
    /// Runs until it is dropped.
    pub async fn run(self) {
        let view = Arc::clone(&self.dissemination.view);
        let started = Instant::now();
        loop {
            let is_urgent = self.auto_finalize && started.elapsed() < INTERVAL;
            let pause = if is_urgent {
                URGENT_INTERVAL
            } else {
                until_tick(INTERVAL)
            };
            tokio::time::sleep(pause).await;
            let (control, fence) = (&view.control, view.control.fence());
            let awaits_encryption =
                control.with_metadata(|metadata| fence.awaits_encryption(metadata));
            if awaits_encryption == Some(true) && control.leads().is_some() {
                self.enable_encryption(started.elapsed() > REPORT_AFTER)
                    .await;
                continue;
            }
            view.conditions.clear(ConditionKind::EncryptionPending);
            let Some((current, common)) = self.levels() else {
                continue;
            };
            let allowed = if self.auto_finalize {
                FormatLevel::LATEST
            } else {
                // Recovered metadata may be behind a level that partitions already use.
                view.catalogue.formats().max(FormatLevel::LAST_AUTOMATIC)
            };
            let target = common.min(allowed);
            if target <= current {
                continue;
            }
            if let Err(error) = raise(&view, target, false).await {
                tracing::warn!(%error, "failed to raise the format level; retrying");
            }
        }
    }

    async fn enable_encryption(&self, is_overdue: bool) {
        let view = &self.dissemination.view;
        match raise_encrypted(view).await {
            Ok(attempt) if is_overdue && !attempt.blockers.is_empty() => {
                let nodes = attempt.blockers.into_iter().map(|member| member.address);
                let detail = format!(
                    "no queue is created until encryption is enabled, which needs these nodes to respond and to run this release: {}",
                    nodes.collect::<Vec<_>>().join(", ")
                );
                view.conditions
                    .raise(ConditionKind::EncryptionPending, detail);
            }
            Ok(attempt) => {
                view.conditions.clear(ConditionKind::EncryptionPending);
                if attempt.blockers.is_empty() {
                    tracing::warn!(
                        "the new cluster encrypts its messages, which are lost if the wrapping key is lost; keep a copy \
                         of that key outside the cluster"
                    );
                }
            }
            Err(error) => tracing::warn!(%error, "failed to enable encryption; retrying"),
        }
    }

    /// The metadata's level and the highest that all members support; `None` unless this node leads and every
    /// member has responded.
    fn levels(&self) -> Option<(FormatLevel, FormatLevel)> {
        let control = &self.dissemination.view.control;
        control.leads()?;
        let (current, members): (_, Vec<u64>) =
            control.with_metadata(|metadata| (metadata.formats(), metadata.members().collect()))?;
        let supported = |node| self.dissemination.known_formats(node);
        let common = members.into_iter().map(supported).min().flatten()?;
        Some((current, FormatLevel(common)))
    }
}
