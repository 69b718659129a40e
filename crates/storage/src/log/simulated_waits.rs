//! Waits for a simulated disk. A simulation has one thread, so its tasks sleep where a real call would block.

use crate::disk::fault::Operation;
use crate::log::GroupLog;
use crate::log::shared::Shared;
use std::time::Duration;

/// How often a call checks whether the disk still hangs.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

impl Shared {
    /// Waits until the simulated disk completes calls of this kind.
    pub(crate) async fn wait_out_hang(&self, operation: Operation) {
        while self.disk().simulates_hang(operation) {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}

impl GroupLog {
    /// Waits while a simulated disk hangs in calls of this kind. Returns at once on a real disk.
    pub async fn simulate_hang(&self, operation: Operation) {
        if !self.shared().disk().simulates_hang(operation) {
            return;
        }
        let log = self.clone();
        // A separate task, because a real call also continues after its caller has given up.
        let call = tokio::spawn(async move {
            let _read = (operation == Operation::Read).then(|| log.watchdog().begin_read());
            log.shared().wait_out_hang(operation).await;
        });
        call.await.ok();
    }
}
