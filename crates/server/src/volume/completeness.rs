//! Finds a file that a volume has lost by the files that were written after it. Without the check, the node would draw a new
//! id, bootstrap a new cluster or begin an empty log among the remains of the old ones.

use crate::volume::membership::Membership;
use hikyaku_cluster::{FoundingStage, FoundingVolume};
use hikyaku_storage::Disk;
use std::io;

/// Checks that a volume with data has its node id and its log. Runs before a new volume gets them.
pub(crate) fn check_files(disk: &dyn Disk) -> io::Result<()> {
    let names = disk.list("")?;
    let has = |name: &str| names.iter().any(|found| found == name);
    let has_log = !disk.list("log")?.is_empty();
    if !has("node") && (has("cluster") || has_log) {
        return Err(incomplete("the file `node` is missing"));
    }
    // With any of these, the log itself reports the loss, or has done so.
    let is_reported = ["extent", "ckpt", "lost-replicas"].into_iter().any(has);
    if has("cluster") && !has_log && !is_reported {
        return Err(incomplete("the log is missing"));
    }
    Ok(())
}

/// Checks that a volume with replicas belongs to a cluster.
pub(crate) fn check_membership(membership: &Membership, has_replicas: bool) -> io::Result<()> {
    if has_replicas && !matches!(membership.load()?, FoundingStage::Member { .. }) {
        return Err(incomplete("the file `cluster` is missing or outdated"));
    }
    Ok(())
}

fn incomplete(problem: &str) -> io::Error {
    let advice = "put it back, or start with an empty volume (docs/recovery.md)";
    let text = format!("the volume is incomplete: {problem}; {advice}");
    io::Error::new(io::ErrorKind::InvalidData, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hikyaku_storage::SimDisk;
    use std::sync::Arc;

    #[test]
    fn a_lost_file_is_named_and_a_new_volume_is_accepted() {
        for (files, problem) in [
            (&[][..], None),
            (&["node"], None),
            (&["node", "cluster", "log/1.seg"], None),
            (&["node", "cluster", "lost-replicas"], None),
            (&["cluster"], Some("`node` is missing")),
            (&["log/1.seg"], Some("`node` is missing")),
            (&["node", "cluster"], Some("the log is missing")),
        ] {
            let disk = SimDisk::new(1);
            disk.create_dir("log").unwrap();
            for file in files {
                disk.create(file).unwrap();
            }
            match (check_files(&disk), problem) {
                (Err(error), Some(problem)) => assert!(error.to_string().contains(problem)),
                (checked, _) => assert!(checked.is_ok() && problem.is_none(), "{files:?}"),
            }
        }
    }

    #[test]
    fn replicas_need_a_cluster() {
        let membership = Membership::new(Arc::new(SimDisk::new(1)));
        assert!(check_membership(&membership, false).is_ok());
        let error = check_membership(&membership, true).unwrap_err();
        assert!(error.to_string().contains("`cluster` is missing"));
    }
}
