//! Names a hung disk as the reason why a node does not finish starting.
//!
//! The log's watchdog runs only once the replicas are open, and opening them needs flushes. A long recovery looks the same
//! from outside, so a slow start is accompanied by flushes that test the disk.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{ConditionKind, Conditions};
use hikyaku_storage::Disk;
use hikyaku_tasks::blocking;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// The pause before each flush. Most starts take less time.
const INTERVAL: Duration = Duration::from_secs(2);

/// The age from which a flush is a stall, as in the log's watchdog.
const STALL: Duration = Duration::from_secs(3);

const FILE: &str = "probe.new";

const DETAIL: &str = "the disk of its data directory has left a flush pending for over 3 s";

/// Tests the disk of a starting node.
#[derive(Clone)]
pub(crate) struct StartupProbe {
    pub disk: Arc<dyn Disk>,
    /// What the node waits for, as `/readyz` and the admin port report it.
    pub status: watch::Sender<String>,
}

impl StartupProbe {
    /// Runs until it is dropped.
    pub async fn run(self) {
        let conditions = Conditions::default();
        let kind = ConditionKind::DiskStalled;
        let stalled = format!("{}: {DETAIL}", kind.name());
        loop {
            sleep(INTERVAL).await;
            let disk = Arc::clone(&self.disk);
            // A disk that returns an error does not hang, and the start reports its own errors.
            let mut flush = pin!(blocking(move || drop(flush_directory(&*disk))));
            if timeout(STALL, &mut flush).await.is_ok() {
                continue;
            }
            conditions.raise(kind, DETAIL);
            let previous = self.status.send_replace(stalled.clone());
            flush.await;
            conditions.clear(kind);
            self.status.send_modify(|status| {
                if *status == stalled {
                    *status = previous;
                }
            });
        }
    }
}

/// Changes the directory first, because a file system may skip the flush of an unchanged one. Blocks.
fn flush_directory(disk: &dyn Disk) -> io::Result<()> {
    disk.create(FILE)?;
    disk.remove(FILE)?;
    disk.sync_dir("")
}
