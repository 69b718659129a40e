//! The cluster that a volume belongs to, or the stage of the founding of one.
//!
//! The file is text, so that an operator can read it. Its last line marks the end, so that a truncated file is not read as a
//! shorter one. Releases before version 2 of the format read version 1 alone, so version 2 is written only for what
//! version 1 cannot express.
//!
//! If a volume is found to be a copy while its node runs with another volume, a second file marks it. It lacks the votes and
//! entries that the node has acknowledged since, so it must never be used for that node, even when the other volume is gone.

use crate::volume::small_file;
use hikyaku_cluster::{Founded, FoundingStage, FoundingVolume};
use hikyaku_metadata::FormatLevel;
use hikyaku_storage::{Disk, is_full};
use std::fmt::Write as _;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// The file, in the root of the volume.
const FILE: &str = "cluster";

/// The file that marks a copy.
const COPY_FILE: &str = "copy";

/// The file with the highest format level of the release that bootstrapped the cluster.
const BOOTSTRAP_FILE: &str = "bootstrap";

/// First and last line.
const FORM: &str = "hikyaku cluster 1";
const END: &str = "end";

/// First line of version 2, whose second line has the id of the cluster that the volume was copied from.
const COPY_FORM: &str = "hikyaku cluster 2";

/// The text in the file that marks a copy, for operators.
const COPY_TEXT: &str = "This volume was started while its node ran with another one.\n";

/// How often a write is retried on a full disk.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The membership file of a volume.
pub struct Membership {
    disk: Arc<dyn Disk>,
}

impl Membership {
    /// The membership file of this volume.
    pub fn new(disk: Arc<dyn Disk>) -> Self {
        Self { disk }
    }

    /// Whether this release bootstraps the cluster, now or before a restart. A full disk does not prevent the start.
    pub fn resume_bootstrap(&self, is_bootstrapping: bool) -> io::Result<bool> {
        if !is_bootstrapping {
            return self.bootstrapped_at_latest_level();
        }
        match self.record_bootstrap_level() {
            Err(error) if !is_full(&error) => Err(error),
            _ => Ok(true),
        }
    }

    /// Records that this release bootstraps the cluster, so that a restart is not mistaken for an upgrade.
    fn record_bootstrap_level(&self) -> io::Result<()> {
        small_file::replace(
            &*self.disk,
            BOOTSTRAP_FILE,
            &format!("{}\n", FormatLevel::LATEST),
        )
    }

    /// Whether a release with the same format level as this one bootstrapped the cluster.
    fn bootstrapped_at_latest_level(&self) -> io::Result<bool> {
        let recorded = small_file::read(&*self.disk, BOOTSTRAP_FILE)?;
        Ok(recorded.is_some_and(|level| level.trim_end().parse() == Ok(FormatLevel::LATEST.0)))
    }

    /// Marks the volume as a copy of one that is in use.
    pub fn mark_copy(&self) -> io::Result<()> {
        small_file::replace(&*self.disk, COPY_FILE, COPY_TEXT)
    }

    /// Whether the volume is marked as a copy.
    pub fn is_copy(&self) -> io::Result<bool> {
        Ok(small_file::read(&*self.disk, COPY_FILE)?.is_some())
    }

    /// Makes a copied volume part of a new cluster. The volumes of all its nodes get the same id. Repeating it has no
    /// effect.
    pub fn give_cluster(&self, cluster_id: u128) -> io::Result<()> {
        let problem = |text: &str| io::Error::new(io::ErrorKind::InvalidInput, text);
        let (cluster, groups_founded) = match self.load()? {
            FoundingStage::Member {
                cluster,
                groups_founded,
            } => (cluster, groups_founded),
            FoundingStage::Empty | FoundingStage::Promised { .. } => {
                return Err(problem("the volume does not belong to a cluster yet"));
            }
        };
        let origin = cluster.copy_of.unwrap_or(cluster.cluster_id);
        if cluster_id == origin {
            return Err(problem(
                "the new cluster id must differ from the id of the original cluster",
            ));
        }
        let cluster = Founded {
            cluster_id,
            copy_of: Some(origin),
            ..cluster
        };
        self.store(&FoundingStage::Member {
            cluster,
            groups_founded,
        })?;
        if self.is_copy()? {
            self.disk.remove(COPY_FILE)?;
            self.disk.sync_dir("")?;
        }
        Ok(())
    }
}

impl FoundingVolume for Membership {
    fn load(&self) -> io::Result<FoundingStage> {
        let Some(text) = small_file::read(&*self.disk, FILE)? else {
            return Ok(FoundingStage::Empty);
        };
        parse(&text).ok_or_else(|| {
            let problem = format!("cannot parse the file `{FILE}` in the volume: {text:?}");
            io::Error::new(io::ErrorKind::InvalidData, problem)
        })
    }

    fn store(&self, stage: &FoundingStage) -> io::Result<()> {
        // Recorded now, because the disk may be full when the node starts. A founder without this record would
        // bootstrap the cluster without a format level.
        if let FoundingStage::Member {
            groups_founded: false,
            ..
        } = stage
        {
            self.record_bootstrap_level()?;
        }
        small_file::replace(&*self.disk, FILE, &show(stage))
    }
}

/// Repeats a write of the file until the disk has space for it. For a node that already serves clients: it must keep
/// running, so that consumers can drain it.
pub async fn retry_while_full(write: impl Fn() -> io::Result<()>) -> io::Result<()> {
    let mut is_logged = false;
    loop {
        match write() {
            Err(error) if is_full(&error) => {
                if !std::mem::replace(&mut is_logged, true) {
                    tracing::warn!(%error, file = FILE, "failed to update the membership file; retrying");
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            result => return result,
        }
    }
}

fn show(stage: &FoundingStage) -> String {
    let mut text = match stage {
        FoundingStage::Member {
            cluster: Founded {
                copy_of: Some(id), ..
            },
            ..
        } => format!("{COPY_FORM}\ncopy of {id:032x}\n"),
        FoundingStage::Empty | FoundingStage::Promised { .. } | FoundingStage::Member { .. } => {
            format!("{FORM}\n")
        }
    };
    let written = match stage {
        FoundingStage::Empty => writeln!(text, "empty"),
        FoundingStage::Promised { founder } => writeln!(text, "promised {founder:016x}"),
        FoundingStage::Member {
            cluster,
            groups_founded,
        } => {
            let groups = if *groups_founded { "founded" } else { "new" };
            let id = cluster.cluster_id;
            let partitions = cluster.partitions;
            let mut lines = format!("member {id:032x}\npartitions {partitions}\ngroups {groups}\n");
            for (node, address) in &cluster.founders {
                lines.push_str(&format!("founder {node:016x} {address}\n"));
            }
            write!(text, "{lines}")
        }
    };
    written.expect("a String takes every character");
    text.push_str(END);
    text.push('\n');
    text
}

fn parse(text: &str) -> Option<FoundingStage> {
    let mut lines = text.strip_suffix('\n')?.lines();
    if lines.next_back()? != END {
        return None;
    }
    let id = |text: &str| u128::from_str_radix(text, 16).ok();
    let copy_of = match lines.next()? {
        FORM => None,
        COPY_FORM => Some(id(lines.next()?.strip_prefix("copy of ")?)?),
        _ => return None,
    };
    let first = lines.next()?;
    if first == "empty" {
        return lines.next().is_none().then_some(FoundingStage::Empty);
    }
    if let Some(founder) = first.strip_prefix("promised ") {
        let founder = u64::from_str_radix(founder, 16).ok()?;
        return lines
            .next()
            .is_none()
            .then_some(FoundingStage::Promised { founder });
    }
    let cluster_id = id(first.strip_prefix("member ")?)?;
    let partitions = lines.next()?.strip_prefix("partitions ")?.parse().ok()?;
    let groups_founded = match lines.next()?.strip_prefix("groups ")? {
        "founded" => true,
        "new" => false,
        _ => return None,
    };
    let founders = lines.map(|line| {
        let (node, address) = line.strip_prefix("founder ")?.split_once(' ')?;
        Some((u64::from_str_radix(node, 16).ok()?, address.to_owned()))
    });
    Some(FoundingStage::Member {
        cluster: Founded {
            cluster_id,
            partitions,
            founders: founders.collect::<Option<_>>()?,
            copy_of,
        },
        groups_founded,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use hikyaku_storage::{CrashKind, SimDisk};

    fn member(groups_founded: bool) -> FoundingStage {
        FoundingStage::Member {
            cluster: Founded {
                cluster_id: 0xabc,
                partitions: 32,
                founders: vec![(1, "a:1".to_owned()), (0xfeed, "[::1]:2".to_owned())],
                copy_of: None,
            },
            groups_founded,
        }
    }

    #[test]
    fn every_stage_survives_a_power_cut() {
        let mut disk = Arc::new(SimDisk::new(1));
        let load = |disk: &Arc<SimDisk>| Membership::new(Arc::clone(disk) as _).load().unwrap();
        assert_eq!(load(&disk), FoundingStage::Empty);
        let stages = [
            FoundingStage::Promised { founder: 7 },
            member(false),
            member(true),
        ];
        for stage in stages {
            Membership::new(Arc::clone(&disk) as _)
                .store(&stage)
                .unwrap();
            disk = Arc::new(disk.crash(CrashKind::PowerCut));
            assert_eq!(load(&disk), stage);
        }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn the_end_of_the_bootstrap_is_recorded_once_a_full_disk_has_space() {
        let disk = Arc::new(SimDisk::new(1));
        let volume = Membership::new(Arc::clone(&disk) as _);
        volume.store(&member(false)).unwrap();
        disk.set_capacity(Some(disk.used_bytes()));
        let mut write = std::pin::pin!(retry_while_full(|| volume.store(&member(true))));
        let waited = tokio::time::timeout(10 * RETRY_INTERVAL, &mut write).await;
        assert!(waited.is_err(), "{waited:?}");
        assert_eq!(volume.load().unwrap(), member(false));

        disk.set_capacity(None);
        write.await.unwrap();
        assert_eq!(volume.load().unwrap(), member(true));
    }

    /// Files of the first version must stay readable.
    #[test]
    fn reads_the_files_of_the_first_version() {
        let text = "hikyaku cluster 1\nmember 00000000000000000000000000000abc\npartitions 32\n\
                    groups founded\nfounder 0000000000000001 a:1\n\
                    founder 000000000000feed [::1]:2\nend\n";
        assert_eq!(show(&member(true)), text);
        assert_eq!(parse(text), Some(member(true)));
        let text = "hikyaku cluster 1\npromised 0000000000000007\nend\n";
        assert_eq!(parse(text), Some(FoundingStage::Promised { founder: 7 }));
    }

    #[test]
    fn a_truncated_file_is_refused() {
        for text in [show(&member(false)), show(&copied(0xdef))] {
            for end in 0..text.len() {
                assert_eq!(parse(&text[..end]), None, "{:?}", &text[..end]);
            }
        }
    }

    /// What [`member`] becomes in a cluster of copied volumes.
    fn copied(cluster_id: u128) -> FoundingStage {
        let FoundingStage::Member { cluster, .. } = member(true) else {
            unreachable!("a member");
        };
        FoundingStage::Member {
            cluster: Founded {
                cluster_id,
                copy_of: Some(0xabc),
                ..cluster
            },
            groups_founded: true,
        }
    }

    #[test]
    fn a_copy_gets_another_cluster_and_remembers_which_one_it_was_of() {
        let disk = Arc::new(SimDisk::new(1));
        let volume = Membership::new(Arc::clone(&disk) as _);
        assert!(volume.give_cluster(0xdef).is_err(), "it has none to copy");
        volume.store(&member(true)).unwrap();
        assert!(volume.give_cluster(0xabc).is_err(), "it is the original's");
        // A copy of a copy has metadata of the first.
        for cluster_id in [0xdef, 0xdef, 0x123] {
            volume.give_cluster(cluster_id).unwrap();
            assert_eq!(volume.load().unwrap(), copied(cluster_id));
        }
        let disk = Arc::new(disk.crash(CrashKind::PowerCut));
        assert_eq!(Membership::new(disk).load().unwrap(), copied(0x123));
    }

    #[test]
    fn a_bootstrap_is_resumed_only_by_a_release_of_the_same_level() {
        let disk = Arc::new(SimDisk::new(1));
        let volume = Membership::new(Arc::clone(&disk) as _);
        assert!(!volume.bootstrapped_at_latest_level().unwrap());
        volume.record_bootstrap_level().unwrap();
        assert!(volume.bootstrapped_at_latest_level().unwrap());
        small_file::replace(&*disk, BOOTSTRAP_FILE, "11\n").unwrap();
        assert!(!volume.bootstrapped_at_latest_level().unwrap());
    }

    #[test]
    fn a_founder_remembers_the_bootstrap_although_its_disk_was_full_at_its_start() {
        let disk = Arc::new(SimDisk::new(1));
        let volume = Membership::new(Arc::clone(&disk) as _);
        volume.store(&member(false)).unwrap();
        disk.set_capacity(Some(disk.used_bytes()));
        assert!(volume.resume_bootstrap(true).unwrap());
        disk.set_capacity(None);
        volume.store(&member(true)).unwrap();
        assert!(volume.resume_bootstrap(false).unwrap());
    }

    #[test]
    fn a_bootstrap_resumes_on_a_full_disk() {
        let disk = Arc::new(SimDisk::new(1));
        let volume = Membership::new(Arc::clone(&disk) as _);
        assert!(volume.resume_bootstrap(true).unwrap());
        disk.set_capacity(Some(disk.used_bytes()));
        assert!(volume.resume_bootstrap(true).unwrap());
        assert!(volume.resume_bootstrap(false).unwrap());
    }

    #[test]
    fn the_mark_of_a_copy_stays_until_it_has_a_cluster_of_its_own() {
        let disk = Arc::new(SimDisk::new(1));
        let volume = Membership::new(Arc::clone(&disk) as _);
        volume.store(&member(true)).unwrap();
        assert!(!volume.is_copy().unwrap());
        volume.mark_copy().unwrap();
        let disk = Arc::new(disk.crash(CrashKind::PowerCut));
        let volume = Membership::new(Arc::clone(&disk) as _);
        assert!(volume.is_copy().unwrap());
        volume.give_cluster(0xdef).unwrap();
        let disk = Arc::new(disk.crash(CrashKind::PowerCut));
        assert!(!Membership::new(disk).is_copy().unwrap());
    }
}
