//! Bootstraps a replica that has voted but has no entries.
//!
//! If the first candidate of a new group is lost between its election and its first append, the other replicas know no
//! members and never campaign, and openraft does not initialize a replica that has voted. The first entry is the same on
//! all replicas and belongs to no leader, so it is written directly while the core is stopped. The vote is kept.

use std::collections::BTreeMap;
use std::io;
use std::sync::OnceLock;

use hikyaku_storage::GroupLog;
use openraft::EntryPayload;

use crate::blocking::{completion, wait};
use crate::consensus::codec;
use crate::consensus::types::{CommittedLeaderId, Entry, LogId, Membership, Placement};

/// The initial members of a group, to be written when its core is reopened.
#[derive(Default)]
pub struct FirstEntry(OnceLock<BTreeMap<u64, Placement>>);

impl FirstEntry {
    /// Sets the members, which are the same in every call.
    pub fn request(&self, members: BTreeMap<u64, Placement>) {
        self.0.get_or_init(|| members);
    }

    /// Whether the entry is requested and the replica is still empty.
    pub fn is_pending(&self, log: &GroupLog) -> bool {
        self.0.get().is_some() && log.state().last.is_none() && log.checkpoint_ids().is_empty()
    }

    /// Writes the entry if it is pending. The core must be stopped.
    pub async fn write(&self, log: &GroupLog) -> io::Result<()> {
        let Some(members) = self.0.get().filter(|_| self.is_pending(log)) else {
            return Ok(());
        };
        let membership = Membership::new(vec![members.keys().copied().collect()], members.clone());
        let entry = Entry {
            log_id: LogId::new(CommittedLeaderId::new(0), 0),
            payload: EntryPayload::Membership(membership.map_err(io::Error::other)?),
        };
        let (done, appended) = completion();
        log.append(vec![codec::entry_to_storage(entry)], done);
        wait(appended).await
    }
}
