//! Brings this node's settings for the whole cluster into the metadata.
//!
//! They are proposed once, at the start of the node, if the cluster has others. So of nodes that are
//! configured differently the last one to start decides for all. A node without such settings changes
//! nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hikyaku_metadata::{ChangeSettings, ClusterSettings};

use crate::metadata::control_plane::{ControlPlane, ControlUnavailable};

/// The pause before another attempt to reach a leader.
const PAUSE: Duration = Duration::from_millis(200);

/// A setting for the whole cluster, and whether the cluster has it.
pub struct SettingsSync {
    cooldown_ms: Option<u64>,
    done: AtomicBool,
}

impl SettingsSync {
    /// `None` when this node sets nothing.
    pub fn new(cooldown_ms: Option<u64>) -> Self {
        Self {
            cooldown_ms,
            done: AtomicBool::new(cooldown_ms.is_none()),
        }
    }

    /// Whether the cluster has the setting, or there is none.
    pub fn is_done(&self) -> bool {
        self.done.load(Ordering::Acquire)
    }

    /// Proposes the setting, as soon as there is a leader.
    pub async fn run(&self, control: Arc<ControlPlane>) {
        let Some(cooldown_ms) = self.cooldown_ms else {
            return;
        };
        while propose(&control, cooldown_ms).await.is_err() {
            tokio::time::sleep(PAUSE).await;
        }
        self.done.store(true, Ordering::Release);
    }
}

async fn propose(control: &ControlPlane, cooldown_ms: u64) -> Result<(), ControlUnavailable> {
    control.barrier().await?;
    // A router has no replica to read, so it always proposes the setting.
    let before = control.with_metadata(|metadata| metadata.settings().cooldown_ms);
    if before == Some(cooldown_ms) {
        return Ok(());
    }
    let settings = ClusterSettings { cooldown_ms };
    match control.execute(ChangeSettings(settings)).await? {
        Ok(()) => {
            tracing::info!(
                before,
                cooldown_ms,
                "applied cluster.cooldown_ms to the whole cluster"
            );
        }
        Err(error) => {
            tracing::error!(%error, cooldown_ms, "the cluster rejected cluster.cooldown_ms");
        }
    }
    Ok(())
}
