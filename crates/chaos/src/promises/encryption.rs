//! Encryption at rest: no file of the cluster contains a body of the side loads.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::PathBuf;

use serde_json::Value;

use super::context::{MARKER, retry};
use crate::faults::status::{Cli, query};
use crate::report::Tally;

/// A new cluster begins to encrypt shortly after its bootstrap.
pub async fn wait_until_enabled(cluster: &impl Cli) -> anyhow::Result<()> {
    let step = async || {
        let status: Value = query(cluster, &["encryption", "status"]).await?;
        anyhow::ensure!(status["enabled"] == true, "encryption is not enabled");
        Ok(())
    };
    retry(step).await
}

/// Each file that can be read is a case; the nodes may delete some meanwhile.
pub fn scan(directory: PathBuf) -> Tally {
    let mut tally = Tally::new("plaintext", "no file contains an unencrypted message body");
    let mut paths = vec![directory];
    while let Some(path) = paths.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            paths.extend(entries.flatten().map(|entry| entry.path()));
        } else if path.is_file()
            && let Ok(is_exposed) = File::open(&path).and_then(has_marker)
        {
            tally.count_case();
            if is_exposed {
                tally.violate(format!("{} contains {MARKER}", path.display()));
            }
        }
    }
    tally
}

/// Relies on the marker's first byte not recurring in it.
fn has_marker(file: impl Read) -> io::Result<bool> {
    let (mut reader, marker) = (BufReader::new(file), MARKER.as_bytes());
    'candidates: while reader.skip_until(marker[0])? > 0 {
        for byte in &marker[1..] {
            if reader.fill_buf()?.first() != Some(byte) {
                continue 'candidates;
            }
            reader.consume(1);
        }
        return Ok(true);
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_whole_marker_is_found_even_across_reads() {
        let (head, tail) = MARKER.as_bytes().split_at(5);
        assert!(!has_marker(tail.chain(head).chain(head)).unwrap());
        assert!(has_marker(head.chain(head).chain(tail)).unwrap());
    }
}
