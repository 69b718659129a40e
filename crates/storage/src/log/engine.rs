//! The inside of a log: what its readers and workers share, and the workers.

use crate::integrity::scrub::Scrubber;
use crate::log::shared::{Shared, dead_error, lock};
use crate::log::state::Change;
use crate::log::writer::{Step, Writer};
use crate::reclaim::Reclaimer;
use crate::types::{Done, GroupId, Work};
use std::io;
use std::sync::{Mutex, mpsc};

/// A log that is open. Each worker runs under its own lock: in its own loop (`workers`), or called directly.
pub(crate) struct Engine {
    pub(crate) shared: Shared,
    pub(crate) writer: Mutex<Writer>,
    pub(crate) reclaimer: Mutex<Reclaimer>,
    pub(crate) scrubber: Mutex<Scrubber>,
}

impl Engine {
    pub(crate) fn new(shared: Shared, writer: Writer) -> Engine {
        Engine {
            shared,
            writer: Mutex::new(writer),
            reclaimer: Mutex::default(),
            scrubber: Mutex::default(),
        }
    }

    /// Submits and blocks until the change is durable.
    pub(crate) fn submit_and_wait(
        &self,
        group: GroupId,
        incarnation: u64,
        change: Change,
    ) -> io::Result<()> {
        self.and_wait(|done| self.shared.submit(group, incarnation, change, Some(done)))
    }

    /// Blocks until what `submit` hands over is durable.
    pub(crate) fn and_wait(&self, submit: impl FnOnce(Done)) -> io::Result<()> {
        let (sender, receiver) = mpsc::sync_channel(1);
        submit(Box::new(move |outcome| {
            // The receiver waits below; it can only be gone if that thread is.
            let _ = sender.send(outcome);
        }));
        if self.shared.work == Work::Task {
            self.drive_inline();
        }
        let stuck = || {
            io::Error::new(
                io::ErrorKind::StorageFull,
                "the log is waiting for disk space",
            )
        };
        match self.shared.work {
            Work::Thread => receiver.recv().unwrap_or_else(|_| Err(dead_error())),
            Work::Task => match receiver.try_recv() {
                Ok(outcome) => outcome,
                Err(mpsc::TryRecvError::Empty) => Err(stuck()),
                Err(mpsc::TryRecvError::Disconnected) => Err(dead_error()),
            },
        }
    }

    /// Writes everything that waits, on this thread. Only in task mode, where nothing else runs.
    fn drive_inline(&self) {
        let mut writer = lock(&self.writer);
        let mut retries = 3;
        loop {
            match writer.step(&self.shared) {
                Step::Wrote => {}
                Step::Full if retries > 0 => {
                    retries -= 1;
                    lock(&self.reclaimer).run(&self.shared, &|_| {});
                }
                Step::Full | Step::Idle | Step::Dead => return,
            }
        }
    }
}
