//! Records in the metadata when access keys were last used.
//!
//! The gateway reports a key only when its recorded use is older than the precision, so a busy key costs one update
//! every 15 minutes. Uses that are pending when the process stops are lost.

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_metadata::{KEY_USES_PER_COMMAND_MAX, RecordKeyUse};
use hikyaku_tasks::Mutex;
use tokio::sync::Notify;

use crate::metadata::control_plane::ControlPlane;

/// How long uses are collected, since each entry of the metadata wakes every node.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// The keys whose use is not recorded yet: at most one entry per stored key.
#[derive(Default)]
pub(super) struct KeyUse {
    pending: Mutex<BTreeSet<String>>,
    added: Notify,
}

impl KeyUse {
    fn pending(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.pending.lock()
    }

    pub(super) fn add(&self, key: &str) {
        let mut pending = self.pending();
        if !pending.contains(key) {
            pending.insert(key.to_owned());
            self.added.notify_one();
        }
    }

    pub(super) async fn run(self: Arc<Self>, control: Arc<ControlPlane>) {
        loop {
            if self.pending().is_empty() {
                self.added.notified().await;
            }
            tokio::time::sleep(BATCH_DELAY).await;
            let keys: Vec<String> = self
                .pending()
                .iter()
                .take(KEY_USES_PER_COMMAND_MAX)
                .cloned()
                .collect();
            if !keys.is_empty()
                && control
                    .execute(RecordKeyUse { keys: keys.clone() })
                    .await
                    .is_ok()
            {
                let mut pending = self.pending();
                for key in &keys {
                    pending.remove(key);
                }
            }
        }
    }
}
