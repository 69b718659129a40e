//! `hikyaku volume`: commands for the volume of a node that does not run.

use anyhow::Context;
use clap::Subcommand;
use hikyaku_server::move_to_new_cluster;
use std::io::{Write, stdout};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Assign a copied volume to a new cluster, so that it cannot join the original one.
    ///
    /// Run this on the copy of every node's volume, with the same cluster id, before starting any of the new nodes.
    /// They discover each other through `cluster.peers`.
    NewCluster {
        /// The data directory of the copied volume.
        #[arg(long, value_name = "DIR")]
        data_dir: PathBuf,

        /// The new cluster id, 32 hexadecimal digits. Generate one with `openssl rand -hex 16`.
        #[arg(long, value_name = "ID", value_parser = cluster_id)]
        cluster: u128,
    },
}

impl Command {
    pub fn run(self) -> anyhow::Result<()> {
        let Self::NewCluster { data_dir, cluster } = self;
        let volume = data_dir.display();
        let moved = move_to_new_cluster(&data_dir, cluster);
        moved.with_context(|| format!("{volume} was not modified"))?;
        Ok(writeln!(
            stdout(),
            "{volume} now belongs to cluster {cluster:032x}"
        )?)
    }
}

fn cluster_id(text: &str) -> Result<u128, String> {
    let id = u128::from_str_radix(text, 16).ok();
    let id = id.filter(|id| *id != 0 && text.len() == 32);
    id.ok_or_else(|| "expected 32 hexadecimal digits, not all zero".to_owned())
}

#[cfg(test)]
mod tests {
    use super::cluster_id;

    #[test]
    fn an_id_has_all_its_digits() {
        assert_eq!(cluster_id(&format!("{:032x}", 0xabc)), Ok(0xabc));
        for text in ["", "abc", &"0".repeat(32), &"x".repeat(32), &"+".repeat(32)] {
            assert!(cluster_id(text).is_err(), "{text:?}");
        }
    }
}
