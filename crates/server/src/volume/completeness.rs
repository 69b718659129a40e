//! Finds a file that a volume has lost by the files that were written after it. Without the check, the node would draw a new
//! id, bootstrap a new cluster or begin an empty log among the remains of the old ones.

use crate::volume::membership::Membership;
use hikyaku_cluster::{FoundingStage, FoundingVolume};
use hikyaku_storage::Disk;
use std::io;

/// Checks that a volume with data has its node id. Runs before a new volume gets one.
pub(crate) fn check_node_id(disk: &dyn Disk) -> io::Result<()> {
    let names = disk.list("")?;
    let has = |name: &str| names.iter().any(|found| found == name);
    if !has("node") && (has("cluster") || has("log")) {
        return Err(incomplete("the file `node` is missing"));
    }
    Ok(())
}

/// Checks that the log and the membership file belong together.
pub(crate) fn check_membership(
    membership: &Membership,
    has_replicas: bool,
    is_standalone: bool,
) -> io::Result<()> {
    match membership.load()? {
        FoundingStage::Empty | FoundingStage::Promised { .. } if has_replicas => {
            Err(incomplete("the file `cluster` is missing or outdated"))
        }
        // In a cluster, a node may have no replicas, and gets lost ones back.
        FoundingStage::Member {
            groups_founded: true,
            cluster,
        } if is_standalone && cluster.founders.len() <= 1 && !has_replicas => {
            Err(incomplete("the log is missing"))
        }
        _ => Ok(()),
    }
}

fn incomplete(problem: &str) -> io::Error {
    let advice = "put it back, or start with an empty volume (docs/recovery.md)";
    let text = format!("the volume is incomplete: {problem}; {advice}");
    io::Error::new(io::ErrorKind::InvalidData, text)
}
