//! Which members of a group have space on their disks, as its leader knows it. The rules are in
//! `space_rules`.

use std::collections::BTreeSet;
use std::sync::RwLockReadGuard;

use hikyaku_tasks::RwLock;

use crate::transport::memory_pressure::MemoryPressure;

/// What a leader knows of the disks of its group; nothing where another leads.
#[derive(Debug, Default)]
pub struct GroupSpace(RwLock<Spaces>);

/// What follows from the space on the disks of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spaces {
    /// No majority has space for new messages.
    pub refuses_messages: bool,
    /// A member is short of space.
    pub is_short: bool,
    /// That of all reachable followers.
    pub memory_pressure: MemoryPressure,
    /// The replicas that get no entries.
    pub paused: BTreeSet<u64>,
}

impl GroupSpace {
    fn now(&self) -> RwLockReadGuard<'_, Spaces> {
        self.0.read()
    }

    pub fn refuses_messages(&self) -> bool {
        self.now().refuses_messages
    }

    pub fn has_follower_short_of_memory(&self) -> bool {
        self.now().memory_pressure.throttles_any()
    }

    pub fn follower_throttles(&self, tenant: u64) -> bool {
        self.now().memory_pressure.throttles(tenant)
    }

    pub fn is_short(&self) -> bool {
        self.now().is_short
    }

    /// Whether something follows from the space on a disk. A replica can be paused while no member that is heard is
    /// short of space: its node ended with a full disk.
    pub fn is_limited(&self) -> bool {
        *self.now() != Spaces::default()
    }

    pub fn is_paused(&self, replica: u64) -> bool {
        self.now().paused.contains(&replica)
    }

    pub fn has_paused(&self) -> bool {
        !self.now().paused.is_empty()
    }

    pub fn set(&self, spaces: Spaces) {
        *self.0.write() = spaces;
    }
}
