//! The two kinds of disk that a test runs on.

use crate::common::threaded;
use hikyaku_storage::{Disk, Log, LogConfig, RealDisk, SimDisk};
use std::cell::RefCell;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

/// A place for a log that can be opened again and again.
pub trait Place {
    fn disk(&self) -> Arc<dyn Disk>;
}

/// A temporary directory that is removed only after its logs have stopped. The threads of a dropped log run on for a
/// moment, and abort the process if they cannot sync the directory.
pub struct OnDisk {
    folder: tempfile::TempDir,
    opened: RefCell<Vec<Weak<RealDisk>>>,
}

impl OnDisk {
    pub fn create() -> Self {
        Self {
            folder: tempfile::tempdir().unwrap(),
            opened: RefCell::default(),
        }
    }
}

impl Place for OnDisk {
    fn disk(&self) -> Arc<dyn Disk> {
        let disk = Arc::new(RealDisk::open(self.folder.path()).unwrap());
        self.opened.borrow_mut().push(Arc::downgrade(&disk));
        disk
    }
}

impl Drop for OnDisk {
    fn drop(&mut self) {
        let deadline = Instant::now() + Duration::from_secs(60);
        let is_in_use = |disk: &Weak<RealDisk>| disk.strong_count() > 0;
        while self.opened.get_mut().iter().any(is_in_use) && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
        let has_stopped = !self.opened.get_mut().iter().any(is_in_use);
        assert!(has_stopped || thread::panicking(), "a log does not stop");
    }
}

pub struct InMemory(pub SimDisk);

impl Place for InMemory {
    fn disk(&self) -> Arc<dyn Disk> {
        Arc::new(self.0.clone())
    }
}

pub fn open(place: &dyn Place) -> Log {
    threaded(place.disk(), LogConfig::small())
}

pub fn close(log: Log) {
    seeded::runtime::Builder::new_current_thread()
        .build()
        .unwrap()
        .block_on(log.close());
}

/// Runs each test on both disks.
macro_rules! stories {
    ($($name:ident)*) => {
        mod real_disk {
            $(#[test] fn $name() {
                super::$name(&$crate::common::places::OnDisk::create());
            })*
        }
        mod sim_disk {
            $(#[test] fn $name() {
                let disk = hikyaku_storage::SimDisk::new(1);
                disk.set_short_writes(true);
                super::$name(&$crate::common::places::InMemory(disk));
            })*
        }
    };
}

pub(crate) use stories;
