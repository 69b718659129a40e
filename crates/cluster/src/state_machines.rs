//! The state machines of partitions and metadata, as Raft groups run them, and the numbers of the groups.

use std::sync::Arc;

use hikyaku_metadata::{GroupKey, Metadata};
use hikyaku_queue::{Descriptor, Partition, PartitionId};
use hikyaku_raft::{DropInBackground, Encoder, LiveRun, Machine, MachineError};

use crate::ports::ApplyObserver;

/// The Raft group of the metadata. Partition `p` is group `p + 1`.
pub const METADATA_GROUP: u64 = 0;

/// The number of a group in Raft and on the wire.
pub fn group_number(group: GroupKey) -> u64 {
    match group {
        GroupKey::Metadata => METADATA_GROUP,
        GroupKey::Partition(partition) => group_of(partition),
    }
}

/// The group with that number.
pub fn group_with_number(number: u64) -> GroupKey {
    match number.checked_sub(1).map(u32::try_from) {
        None => GroupKey::Metadata,
        // There are never so many partitions that this would be reached.
        Some(partition) => GroupKey::Partition(PartitionId(partition.unwrap_or(u32::MAX))),
    }
}

/// The Raft group of a partition.
pub fn group_of(partition: PartitionId) -> u64 {
    u64::from(partition.0) + 1
}

/// Returns the current descriptors of a partition's queues. Only a forced recovery calls it.
type DescriptorSource = Arc<dyn Fn() -> Vec<Descriptor> + Send + Sync>;

/// The state machine of a partition, its observer, and the source of lost descriptors.
#[derive(Clone)]
pub struct PartitionMachine(
    pub Partition,
    pub Option<Arc<dyn ApplyObserver>>,
    pub DescriptorSource,
);

impl Machine for PartitionMachine {
    type Reply = Vec<hikyaku_queue::Outcome>;

    fn apply(&mut self, index: u64, head: &[u8]) -> Result<Self::Reply, MachineError> {
        let outcomes = self.0.apply_entry(index, head).map_err(unreadable)?;
        if let Some(observer) = &self.1 {
            observer.applied(self.0.id(), index, head, &outcomes);
        }
        drop(self.0.take_garbage().map(DropInBackground::new));
        Ok(outcomes)
    }

    fn memory_bytes(&self) -> usize {
        self.0.state_bytes()
    }

    fn live_runs(&self) -> Vec<LiveRun> {
        let runs = self.0.live_runs().into_iter();
        runs.map(|run| LiveRun {
            first_index: run.first_index,
            entries: run.entries,
            ordinal: run.ordinal,
            count: run.count,
        })
        .collect()
    }

    fn encode(&self) -> Vec<u8> {
        self.0.encode()
    }

    fn capture(&self) -> Encoder {
        let captured = self.clone();
        Box::new(move || (captured.live_runs(), captured.encode()))
    }

    fn restore(&mut self, state: &[u8]) -> Result<(), MachineError> {
        self.0 = Partition::decode(state).map_err(unreadable)?;
        Ok(())
    }

    fn begin_incarnation(&mut self) {
        self.0.begin_incarnation();
    }

    fn skip_lost_entries(&mut self) -> bool {
        let descriptors = (self.2)();
        self.0.skip_lost_entries(descriptors);
        true
    }

    fn rejected_entries(&self) -> u64 {
        self.0.rejected_entries()
    }
}

/// The state machine of the metadata. Its entries have no bodies: everything is state.
///
/// It skips no lost entries: a later grant could rely on a lost revocation, or reach the namesake of a lost record.
pub struct MetadataMachine(pub Metadata);

impl Machine for MetadataMachine {
    type Reply = Vec<hikyaku_metadata::Outcome>;

    const IS_READ_ON_FOLLOWERS: bool = true;

    fn apply(&mut self, index: u64, head: &[u8]) -> Result<Self::Reply, MachineError> {
        self.0.apply_entry(index, head).map_err(unreadable)
    }

    fn live_runs(&self) -> Vec<LiveRun> {
        Vec::new()
    }

    fn encode(&self) -> Vec<u8> {
        self.0.encode()
    }

    fn restore(&mut self, state: &[u8]) -> Result<(), MachineError> {
        self.0 = Metadata::decode(state).map_err(unreadable)?;
        Ok(())
    }

    fn begin_incarnation(&mut self) {
        self.0.begin_incarnation();
    }
}

fn unreadable(error: impl std::fmt::Display) -> MachineError {
    MachineError(error.to_string())
}
