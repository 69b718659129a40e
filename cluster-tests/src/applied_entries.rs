//! What the replicas of a cluster applied, entry by entry, as they disclose it themselves.
//!
//! Every replica of a partition must apply the same entries with the same outcomes, before and after a
//! restart. What one of them saw differently is kept as a disagreement.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hikyaku_cluster::ApplyObserver;
use hikyaku_queue::{Operation, Outcome, PartitionId, decode_head};

/// One entry, as the first replica that applied it reported it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppliedEntry {
    /// Its commands and T, encoded.
    pub head: Vec<u8>,
    /// What came of each command.
    pub outcomes: Vec<Outcome>,
}

/// The entries of one partition by their index.
pub type Entries = BTreeMap<u64, AppliedEntry>;

/// All that was disclosed. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct AppliedEntries(Arc<Mutex<Told>>);

#[derive(Debug, Default)]
struct Told {
    partitions: BTreeMap<PartitionId, Entries>,
    disagreements: Vec<String>,
}

impl AppliedEntries {
    /// The entries of all partitions.
    ///
    /// # Errors
    /// What replicas disagree about.
    pub fn entries(&self) -> Result<BTreeMap<PartitionId, Entries>, Vec<String>> {
        let told = self.lock();
        match told.disagreements.is_empty() {
            true => Ok(told.partitions.clone()),
            false => Err(told.disagreements.clone()),
        }
    }

    /// The longest delay with which a message was sent, in ms.
    pub fn longest_delay_ms(&self) -> u64 {
        let told = self.lock();
        let entries = told.partitions.values().flat_map(BTreeMap::values);
        let commands = entries.flat_map(|entry| decode_head(&entry.head).unwrap_or_default().1);
        let messages = commands.flat_map(|command| match command.operation {
            Operation::Send { messages } => messages,
            _ => Vec::new(),
        });
        let delays = messages.filter_map(|message| message.delay_ms);
        delays.max().unwrap_or(0)
    }

    /// Every command in the order in which it was applied, with its T and what came of it, a line each:
    /// for the analysis of a failure.
    pub fn text(&self) -> String {
        let mut text = String::new();
        for (partition, entries) in &self.lock().partitions {
            for (index, entry) in entries {
                let (now, commands) = decode_head(&entry.head).unwrap_or_default();
                for (command, outcome) in commands.iter().zip(&entry.outcomes) {
                    let reply = &outcome.reply;
                    let place = format!("partition {} entry {index} T {now}", partition.0);
                    text.push_str(&format!("{place}: {command:?} => {reply:?}\n"));
                }
            }
        }
        text
    }

    fn lock(&self) -> MutexGuard<'_, Told> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ApplyObserver for AppliedEntries {
    fn applied(&self, partition: PartitionId, index: u64, head: &[u8], outcomes: &[Outcome]) {
        let mut told = self.lock();
        let entries = told.partitions.entry(partition).or_default();
        let Some(before) = entries.get(&index) else {
            let (head, outcomes) = (head.to_vec(), outcomes.to_vec());
            entries.insert(index, AppliedEntry { head, outcomes });
            return;
        };
        if (&before.head[..], &before.outcomes[..]) != (head, outcomes) {
            let what = match before.head == head {
                true => format!("{:?} and {outcomes:?}", before.outcomes),
                false => "different commands".to_owned(),
            };
            let disagreement = format!("entry {index} of partition {}: {what}", partition.0);
            told.disagreements.push(disagreement);
        }
    }
}
