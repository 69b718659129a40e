//! Q18: batches.

use crate::history::{Action, Mentions};
use crate::history_checker::index::Index;
use crate::history_checker::{Rule, Verdict};

/// Q18, each entry of a batch is decided alone, and the answer names it once: not as ok and failed,
/// not twice, not never. (That what is named ok was done is for the other rules.)
pub(super) fn answers(index: &Index<'_>, verdict: &mut Verdict) {
    for (place, operation) in index.history.operations.iter().enumerate() {
        let mentions: Vec<Option<Mentions>> = match &operation.action {
            Action::Send { entries } | Action::Publish { entries, .. } => {
                entries.iter().map(|entry| entry.mentions).collect()
            }
            Action::Delete { entries } => entries.iter().map(|entry| entry.mentions).collect(),
            Action::ChangeVisibility { entries } => {
                entries.iter().map(|entry| entry.mentions).collect()
            }
            _ => continue,
        };
        for (entry, mentions) in mentions.iter().enumerate() {
            let Some(Mentions { successful, failed }) = mentions else {
                continue;
            };
            verdict.exercise(Rule::Batch);
            if successful + failed != 1 {
                let text = format!(
                    "a response lists batch entry {entry} {successful} times as successful and {failed} times as failed"
                );
                verdict.find(Rule::Batch, text, &[place]);
            }
        }
    }
}
