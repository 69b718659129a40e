//! Finds the backups that a prune must keep, because others would be restored with other access without them.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use hikyaku_metadata::Records;

use super::history::History;
use super::update::Access;
use super::wrappings::{Wrapping, wrappings_by_key};
use crate::catalogue;
use crate::error::{BackupError, Result};
use crate::manifest::Backup;
use crate::repository::Repository;

/// Takes those backups out of `expired` that are the last record of a revocation, a key or a policy for one that remains.
/// `backups` has all of them, oldest first.
pub(crate) async fn take_needed(
    repository: &Repository,
    backups: &[Backup],
    expired: &mut Vec<String>,
) -> Result<Vec<String>> {
    let mut all = Vec::new();
    // Those can be restored too, and may need others.
    loop {
        let needed = needed_by_the_rest(repository, backups, expired).await?;
        if needed.is_empty() {
            return Ok(all);
        }
        expired.retain(|id| !needed.contains(id));
        all.extend(needed);
    }
}

async fn needed_by_the_rest(
    repository: &Repository,
    backups: &[Backup],
    expired: &[String],
) -> Result<Vec<String>> {
    let mut remaining: Vec<_> = backups.iter().collect();
    // Nothing depends on an earlier backup of its own cluster.
    let (mut dependents, mut has_later) = (Vec::new(), false);
    let expired_backups = backups.iter().filter(|backup| expired.contains(&backup.id));
    let clusters: BTreeSet<_> = expired_backups
        .map(|backup| &backup.manifest.cluster)
        .collect();
    for backup in backups.iter().rev() {
        if expired.contains(&backup.id) {
            has_later = true;
        } else if has_later
            || clusters
                .iter()
                .any(|cluster| **cluster != backup.manifest.cluster)
        {
            dependents.push(backup);
        }
    }
    if dependents.is_empty() {
        return Ok(Vec::new());
    }

    let history = History::read(repository, &remaining).await?;
    let expected = outcome(repository, &history, &dependents).await?;
    let (candidates, unused): (Vec<_>, Vec<_>) =
        expired.iter().partition(|id| history.sources.contains(*id));
    drop(history);
    remaining.retain(|backup| !unused.contains(&&backup.id));
    // Bisects, because few are needed and each trial reads the catalogues.
    let (mut groups, mut needed) = (vec![&candidates[..]], Vec::new());
    while let Some(group) = groups.pop().filter(|group| !group.is_empty()) {
        let mut without = remaining.clone();
        without.retain(|backup| !group.contains(&&backup.id));
        let history = History::read(repository, &without).await?;
        if outcome(repository, &history, &dependents).await? == expected {
            remaining = without;
        } else if let [id] = group {
            needed.push((*id).clone());
        } else {
            let (older, newer) = group.split_at(group.len() / 2);
            groups.extend([newer, older]);
        }
    }
    Ok(needed)
}

/// A hash of the access that the backups would be restored with.
async fn outcome(repository: &Repository, history: &History, backups: &[&Backup]) -> Result<u64> {
    let mut hasher = DefaultHasher::new();
    for backup in backups {
        match catalogue::of_backup(repository, &backup.manifest).await {
            Ok(saved) => hash_access(history, backup, saved, &mut hasher),
            Err(BackupError::Corrupted(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(hasher.finish())
}

fn hash_access(history: &History, backup: &Backup, mut saved: Records, hasher: &mut impl Hasher) {
    let access = Access::new(history, backup, &mut saved, None);
    for grant in saved.all_grants() {
        (grant.key(), grant.terms()).hash(hasher);
    }
    saved
        .issuers
        .values()
        .for_each(|issuer| issuer.keys.hash(hasher));
    let later = history
        .clusters
        .values()
        .filter(|cluster| cluster.position > history.positions[&backup.id]);
    for record in saved.tenants.values() {
        access.tenants[&record.tenant]
            .deleted
            .is_some()
            .hash(hasher);
        let copies: Vec<_> = later
            .clone()
            .filter_map(|cluster| cluster.living.get(&record.tenant).cloned())
            .collect();
        let wrappings = wrappings_by_key(record, &copies).into_iter().flatten();
        let optional = &access.tenants[&record.tenant].wrappings.optional_data_keys;
        let wrappings = wrappings.filter(
            |wrapping| !matches!(wrapping, Wrapping::DataKey(id, _) if optional.contains(id)),
        );
        let bytes = wrappings.map(|wrapping| match wrapping {
            Wrapping::Secret(_, sealed) => sealed.bytes,
            Wrapping::DataKey(_, key) => key.wrapped.bytes,
        });
        bytes.collect::<BTreeSet<_>>().hash(hasher);
    }
}
