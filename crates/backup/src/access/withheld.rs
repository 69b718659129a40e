//! Keeps access that an earlier restore withheld from counting as revoked.
//!
//! A cluster records a restricted grant like any other change. The restore adds a second record with the digest of the
//! withheld state. Until the grant changes again, that state is the latest one for the backups from before that restore.
//! If the record or the state is missing, the restriction stays.

use std::collections::BTreeMap;

use hikyaku_metadata::{Grant, GrantKey, Records, Standing};

use super::cluster_history::ClusterHistory;
use super::history::History;

impl History {
    /// Fills [`ClusterHistory::withheld`] for a restore of the catalogue `saved`.
    pub(super) fn find_withheld(&mut self, saved: &Records) {
        let grants = saved.all_grants();
        for id in Vec::from_iter(self.clusters.keys().copied()) {
            let mut withheld = BTreeMap::new();
            for grant in &grants {
                let key = grant.key();
                let Some(terms) = self.clusters[&id].withheld_terms(key, saved) else {
                    continue;
                };
                if let Some(state) = self.state_with_terms(grant, terms) {
                    withheld.insert(key, state.clone());
                } else if let Grant::RuleTarget(rule, _) = grant {
                    // The rule, which precedes its targets, was disabled because of this target.
                    withheld.remove(&Grant::Rule(rule.clone()).key());
                }
            }
            self.clusters.entry(id).or_default().withheld = withheld;
        }
    }

    fn state_with_terms<'a>(&'a self, grant: &'a Grant, terms: u64) -> Option<&'a Grant> {
        let key = grant.key();
        let known = self.clusters.values().flat_map(|cluster| {
            let held = cluster.held.get(&key).map(|(held, _)| held);
            held.into_iter()
                .chain(cluster.superseded.get(&(key, terms)))
        });
        known.chain([grant]).find(|state| state.terms() == terms)
    }
}

impl ClusterHistory {
    /// The terms that a restore withheld, if that restore made the grant's last change and followed the backup `saved`.
    fn withheld_terms(&self, key: GrantKey, saved: &Records) -> Option<u64> {
        let record = self.records.get(&key)?;
        let withheld = self.records.get(&key.of_withheld())?;
        let Standing::Orphaned(terms) = withheld.standing else {
            return None;
        };
        let is_unchanged = record.to_withheld(terms).version == withheld.version;
        let is_in_backup = saved
            .grants
            .get(&key)
            .is_some_and(|known| known.to_withheld(terms).version.covers(&withheld.version));
        (is_unchanged && !is_in_backup).then_some(terms)
    }
}
