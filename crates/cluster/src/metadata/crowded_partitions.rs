//! Keeps new queues off partitions that are busy or hold much state.
//!
//! Partition leaders report this with the groups that they lead. The metadata leader passes it to the state machine in
//! each command that creates a queue, so nothing about load is stored.

use std::collections::BTreeMap;
use std::sync::MutexGuard;

use hikyaku_metadata::{Command, CreateQueueWithin, Feature, FormatLevel, Hint, PlaceQueue};
use hikyaku_queue::PartitionId;
use hikyaku_tasks::Mutex;

/// The crowded partitions, by the node that leads them.
#[derive(Default)]
pub struct CrowdedPartitions(Mutex<BTreeMap<u64, Vec<PartitionId>>>);

impl CrowdedPartitions {
    /// Replaces what a node reported before.
    pub fn report(&self, node: u64, crowded: Vec<PartitionId>) {
        self.lock().insert(node, crowded);
    }

    /// Forgets the reports of nodes that are no longer heard.
    pub fn retain(&self, is_heard: impl Fn(u64) -> bool) {
        self.lock().retain(|node, _| is_heard(*node));
    }

    /// Adds the crowded partitions to a command that creates a queue, if the metadata's `level` allows it.
    pub fn steer(&self, command: Command, level: FormatLevel) -> Command {
        let crowded: Vec<PartitionId> = self.lock().values().flatten().copied().collect();
        if crowded.is_empty() || !level.supports(Feature::SharedPartitions) {
            return command;
        }
        let (create, limit) = match command {
            Command::CreateQueue(create) => (create, None),
            Command::CreateQueueWithin(CreateQueueWithin { create, limit }) => {
                (create, Some(limit))
            }
            other => return other,
        };
        Command::PlaceQueue(PlaceQueue {
            create,
            limit,
            hint: Hint::Avoid(crowded),
        })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Vec<PartitionId>>> {
        self.0.lock()
    }
}
