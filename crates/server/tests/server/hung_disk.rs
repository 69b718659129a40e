//! A node that starts on a disk whose flushes block.

use crate::harness::{Client, Node, Pair, WAIT};
use hikyaku_server::{Config, OperatingSystem, Platform};
use hikyaku_storage::{Disk, DiskFile, Work};
use hikyaku_tasks::Supervisor;
use hikyaku_test_support::wait::{retry, retry_unless};
use std::io;
use std::sync::{Arc, OnceLock};

#[derive(Default)]
struct HungPlatform {
    inner: OperatingSystem,
    recovery: Arc<OnceLock<()>>,
}

/// Flushes no directory until `recovery` is set.
struct HungDisk {
    inner: Arc<dyn Disk>,
    recovery: Arc<OnceLock<()>>,
}

impl Platform for HungPlatform {
    fn supervisor(&self) -> Supervisor {
        self.inner.supervisor()
    }

    fn open_disk(&self, config: &Config) -> io::Result<(Arc<dyn Disk>, Work)> {
        let (inner, work) = self.inner.open_disk(config)?;
        let recovery = Arc::clone(&self.recovery);
        let disk: Arc<dyn Disk> = Arc::new(HungDisk { inner, recovery });
        Ok((disk, work))
    }
}

impl Disk for HungDisk {
    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.recovery.wait();
        self.inner.sync_dir(dir)
    }

    fn create_dir(&self, path: &str) -> io::Result<()> {
        self.inner.create_dir(path)
    }

    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.inner.create(path)
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.inner.open(path)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.inner.remove(path)
    }

    fn remove_dir(&self, path: &str) -> io::Result<()> {
        self.inner.remove_dir(path)
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.inner.list(dir)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.inner.free_bytes()
    }

    fn abort(&self, reason: &str) {
        self.inner.abort(reason);
    }
}

#[tokio::test(crate = "seeded", flavor = "multi_thread")]
async fn a_node_that_starts_with_hung_flushes_names_its_disk() {
    let pair = Pair::new();
    let platform = Arc::new(HungPlatform::default());
    let node = Node::start_on(platform.clone(), &pair, &[]);

    let named = WAIT.poll(async || {
        let mut client = Client::connect(node.address, &[&pair])
            .await
            .map_err(retry)?;
        let (status, reason) = client.get("/readyz").await;
        retry_unless(reason.contains("disk_stalled"), reason.as_str())?;
        Ok(status)
    });
    assert_eq!(named.await.unwrap(), 503);

    platform.recovery.set(()).unwrap();
    node.client(&[&pair]).await;
    node.stop().await;
}
