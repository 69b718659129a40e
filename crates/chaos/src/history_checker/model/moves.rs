//! Move tasks of the model's dead-letter queues.

use rand::RngExt;

use super::{Deed, MS_US, SECOND_US, Task, World};
use crate::history::{Action, ListedTask, Outcome};

/// Messages that a task moves at a time.
const STEP: usize = 4;

/// A listing shows so many.
const LISTED: usize = 10;

impl World {
    /// The queue whose dead letters come here.
    pub(super) fn source_of(&self, dead: usize) -> Option<usize> {
        let mut queues = self.queues.iter();
        queues.position(|queue| queue.dead_letters == Some(dead))
    }

    fn runs(&self, queue: usize) -> bool {
        let latest = self.tasks.get(&queue).and_then(|tasks| tasks.first());
        latest.is_some_and(|task| task.status == "RUNNING")
    }

    pub(super) fn start_moves(&mut self, queue: usize) {
        if self.source_of(queue).is_none() {
            return;
        }
        let outcome = match self.lost() {
            Some(late) => {
                if let Some(at) = late {
                    self.later(at, queue, Deed::StartMoves);
                }
                Outcome::Info
            }
            None if self.runs(queue) => Outcome::Fail,
            None => {
                self.begin_moves(queue);
                self.told(())
            }
        };
        let destination = None;
        self.record(
            queue,
            false,
            Action::StartMoveTask {
                destination,
                outcome,
            },
        );
    }

    pub(super) fn begin_moves(&mut self, queue: usize) {
        if self.runs(queue) {
            return;
        }
        let task = Task {
            those: self.queues[queue].ids(),
            moved: 0,
            status: "RUNNING",
        };
        self.tasks.entry(queue).or_default().insert(0, task);
        let at = self.now + self.rng.random_range(1..300 * MS_US);
        self.later(at, queue, Deed::Move);
    }

    pub(super) fn move_some(&mut self, queue: usize) {
        let Some(source) = self.source_of(queue).filter(|_| self.runs(queue)) else {
            return;
        };
        let t = self.t;
        let Some(task) = self.tasks.get_mut(&queue).and_then(|it| it.first_mut()) else {
            return;
        };
        let taken = self.queues[queue].take_out(&task.those, STEP, t);
        task.moved += taken.len() as u64;
        for held in taken {
            self.queues[source].take_back(held, t);
        }
        let left = self.queues[queue].ids();
        if self.queues[queue].has_stray(&task.those, t) {
            task.status = "FAILED";
        } else if left.iter().any(|id| task.those.contains(id)) {
            let at = self.now + self.rng.random_range(1..SECOND_US);
            self.later(at, queue, Deed::Move);
        } else {
            task.status = "COMPLETED";
        }
    }

    pub(super) fn cancel_moves(&mut self, queue: usize) {
        if self.source_of(queue).is_none() {
            return;
        }
        let outcome = match self.lost() {
            Some(late) => {
                if let Some(at) = late {
                    self.later(at, queue, Deed::CancelMoves);
                }
                Outcome::Info
            }
            None if !self.runs(queue) => Outcome::Fail,
            None => {
                self.halt_moves(queue);
                self.told(())
            }
        };
        self.record(queue, false, Action::CancelMoveTask { outcome });
    }

    pub(super) fn halt_moves(&mut self, queue: usize) {
        if let Some(task) = self.tasks.get_mut(&queue).and_then(|it| it.first_mut())
            && task.status == "RUNNING"
        {
            task.status = "CANCELLED";
        }
    }

    pub(super) fn list_moves(&mut self, queue: usize) {
        if self.source_of(queue).is_none() {
            return;
        }
        let tasks = self.tasks.get(&queue).into_iter().flatten();
        let listed = tasks.take(LISTED).map(|task| ListedTask {
            status: task.status.into(),
            moved: task.moved,
        });
        let listed = listed.collect();
        let outcome = self.told(listed);
        self.record(queue, true, Action::ListMoveTasks { outcome });
    }
}
