//! Restores a backup, or a part of it, into a running cluster.
//!
//! All checks come before the first change. Queues are created paused and closed to senders, filled, and then opened. Each
//! keeps the id of its backup, so running the same restore again continues it.

mod messages;
pub(crate) mod plan;
mod reader;
mod records;
mod revocations;

use hikyaku_metadata::{Feature, QueueRole, TenantId};
use hikyaku_proto::admin as wire;
use serde::Serialize;

use crate::catalogue;
use crate::cluster::Cluster;
use crate::error::{BackupError, Result, some_of};
use crate::manifest::Backup;
use crate::pace::Pace;
use crate::repository::{Repository, absent};
use messages::{Counts, Target, Transfer};
use plan::{Plan, Selection, Sides};
use reader::Reader;
use records::RecordWriter;
use revocations::Revocations;

/// How to restore.
#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// What to restore.
    pub selection: Selection,
    /// Whether to leave out what exists in the cluster, instead of failing.
    pub skips_existing: bool,
    /// Whether to leave out what is corrupted or cannot be decrypted, instead of failing.
    pub skips_unreadable: bool,
    /// Whether to run only the checks.
    pub dry_run: bool,
}

/// What was restored. The counts include what an interrupted run had done for the same queues.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Restored {
    /// The id of the backup.
    pub backup: String,
    /// Tenants that were created or already existed.
    pub tenants: u64,
    /// Queues.
    pub queues: u64,
    /// Topics.
    pub topics: u64,
    /// Subscriptions.
    pub subscriptions: u64,
    /// Messages of queues, and undelivered publishes.
    pub messages: u64,
    /// Messages of histories and archives.
    pub history: u64,
    /// Queues and topics that an earlier run had finished.
    pub already_restored: u64,
    /// Messages that were left out as unreadable.
    pub unreadable: u64,
    /// What else was left out, and what the operator should know.
    pub warnings: Vec<String>,
}

/// Restores a backup, or continues an interrupted restore of it.
///
/// # Errors
/// If something exists, a key is missing, an object is corrupted, or the cluster or the store fails.
pub async fn restore(
    repository: &Repository,
    backup: &Backup,
    cluster: &mut impl Cluster,
    options: &RestoreOptions,
    pace: &mut Pace<'_>,
) -> Result<Restored> {
    let manifest = &backup.manifest;
    pace.step("checks", 0, 0);
    let inventory = repository.inventory().await?;
    let corrupted = absent(backup, &inventory);
    if options.selection == Selection::Everything
        && !options.skips_unreadable
        && !corrupted.is_empty()
    {
        return Err(BackupError::Invalid(format!(
            "nothing was restored, because the backup is corrupted: {}. Choose another with --backup, or restore the rest \
             with --skip-unreadable",
            some_of(&corrupted)
        )));
    }
    let mut saved = catalogue::of_backup(repository, manifest).await?;
    let revocations = Revocations::apply(repository, backup, &mut saved).await?;
    let level = manifest.format_level.max(Feature::Restore.level().0);
    let target = catalogue::at_level(cluster, level, pace).await?;
    let sides = Sides {
        backup: &backup.id,
        saved: &saved,
        target: &target.records,
        source: &manifest.cluster,
        is_same_cluster: target.cluster == manifest.cluster,
    };
    let mut plan = Plan::new(&sides, &options.selection)?;
    plan.check_conflicts(options.skips_existing)?;
    plan.check_dead_letter_sources(&sides)?;
    let request = wire::RestoreRecordsRequest {
        backup: backup.id.clone(),
        merges: plan.merges,
        revives: matches!(options.selection, Selection::Tenant(_)),
        ..Default::default()
    };
    let mut records = RecordWriter { cluster, request };
    records
        .check_keys(&mut plan, options.skips_unreadable)
        .await?;
    if options.selection == Selection::Everything {
        plan.apply_deletions(revocations.deleted, &target.records);
    }
    plan.note_later_policies(&revocations.policies);
    plan.warnings.extend(revocations.warnings);
    if options.dry_run {
        return Ok(summary(backup, plan, Counts::default()));
    }

    pace.step("records", 0, 0);
    let mut targets = records.write_all(&plan, &sides).await?;
    let journals = saved
        .queues
        .values()
        .filter(|it| plan.is_whole && it.tenant == TenantId::SYSTEM);
    targets.extend(journals.map(|it| (it.descriptor.id.0, Target::Journal(it.name.clone()))));
    let mut transfer = Transfer {
        cluster: records.cluster,
        pace,
        reader: Reader::new(repository, manifest, inventory, options.skips_unreadable),
        targets,
        source: hex::decode(&manifest.cluster).unwrap_or_default().into(),
        counts: Counts::default(),
    };
    transfer.run(manifest).await.map_err(unfinished)?;
    let Transfer {
        targets,
        counts,
        reader,
        ..
    } = transfer;
    plan.warnings.extend(
        reader
            .skipped
            .iter()
            .flatten()
            .map(|it| format!("skipped: {it}")),
    );
    records.finish(&plan, &targets).await.map_err(unfinished)?;
    Ok(summary(backup, plan, counts))
}

fn unfinished(error: BackupError) -> BackupError {
    let text = error.to_string();
    let flag = match error {
        BackupError::Corrupted(_) => ", with --skip-unreadable to leave that out",
        BackupError::Cluster(_) if text.contains("cannot be read") => {
            ", with --skip-unreadable to leave that out"
        }
        _ => "",
    };
    BackupError::Invalid(format!(
        "{text}. Unfinished queues stay closed; run the same command again to continue{flag}"
    ))
}

fn summary(backup: &Backup, plan: Plan, counts: Counts) -> Restored {
    let mut warnings: Vec<_> = plan
        .conflicts
        .iter()
        .map(|it| format!("skipped: {it}"))
        .collect();
    warnings.extend(plan.warnings);
    let corrupted = backup.manifest.contents.corrupted;
    if corrupted > 0 {
        warnings.push(format!(
            "the backup lacks {corrupted} messages that were corrupted in its cluster"
        ));
    }
    for source in &backup.manifest.contents.unfinished_restores {
        warnings.push(format!(
            "the backup lacks the queues that were being restored from backup {source}"
        ));
    }
    let roles = plan.queues.iter().map(|queue| queue.role());
    let count = |wanted| roles.clone().filter(|role| *role == wanted).count() as u64;
    Restored {
        backup: backup.id.clone(),
        tenants: plan.tenants.iter().filter(|it| !it.state.is_gone()).count() as u64,
        queues: count(QueueRole::Queue),
        topics: count(QueueRole::Topic),
        subscriptions: plan.subscriptions.len() as u64,
        messages: counts.messages.saturating_sub(counts.unreadable),
        history: counts.history,
        already_restored: plan.finished,
        unreadable: counts.unreadable,
        warnings,
    }
}
