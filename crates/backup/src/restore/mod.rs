//! Restores a backup, or a part of it, into a running cluster.
//!
//! All checks come before the first change. Queues are created paused and closed to senders, filled, and then opened. Each
//! keeps the id of its backup, so running the same restore again continues it.

pub(crate) mod abandon;
mod access_report;
mod admission;
mod body_keys;
mod empty_groups;
mod finish;
mod grant_records;
mod identities;
mod messages;
pub(crate) mod plan;
mod protection;
mod reader;
mod records;
mod renaming;
pub(crate) mod summary;
mod tenants;

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_metadata::{
    Feature, FormatLevel, QueueRecord, QueueRole, RecordChange, Records, RuleRecord, TenantId,
    TenantRecord,
};
use hikyaku_proto::admin as wire;

use crate::access::{Access, LaterChanges, cluster_number};
use crate::catalogue;
use crate::cluster::Cluster;
use crate::error::{BackupError, Result, some_of};
use crate::manifest::Backup;
use crate::pace::Pace;
use crate::repository::{Repository, absent};
use body_keys::BodyKeys;
use messages::{Target, Transfer};
use plan::{Plan, Selection, Sides};
use reader::Reader;
use records::RecordWriter;
use summary::{Restored, Summary};

/// The most warnings that are shown before the first change.
const ANNOUNCED_MAX: usize = 1_000;

/// How to restore.
#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// What to restore.
    pub selection: Selection,
    /// Whether to leave out what exists in the cluster, instead of failing.
    pub skips_existing: bool,
    /// Whether to leave out what is corrupted or cannot be decrypted, instead of failing.
    pub skips_unreadable: bool,
    /// Whether HTTP subscriptions post nothing until they are resumed.
    pub pauses_http_subscriptions: bool,
    /// Whether schedules and scheduled rules are restored as disabled.
    pub disables_schedules: bool,
    /// Which changes of grants since the backup apply.
    pub later_changes: LaterChanges,
    /// Whether revoked access may return. Otherwise a restore that would return any fails, and lists that access.
    pub confirms_returned_access: bool,
    /// Whether to check everything, including each message, and change nothing.
    pub dry_run: bool,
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
    pace.step("checks", 0, 0);
    let level = backup.manifest.format_level.max(Feature::Restore.level().0);
    let target = catalogue::at_level(cluster, level, pace).await?;
    let lease = match options.dry_run {
        true => None,
        false => protection::protect(repository, backup, &target, &options.selection, pace).await?,
    };
    let mut is_unfinished = target
        .records
        .queues
        .values()
        .any(|queue| queue.restoring_from().as_ref() == Some(&backup.id));
    let restored = Box::pin(run(
        repository,
        backup,
        (cluster, target),
        options,
        pace,
        &mut is_unfinished,
    ))
    .await;
    if let Some(lease) = lease.filter(|_| restored.is_ok() || !is_unfinished) {
        lease.release().await;
    }
    restored
}

/// Empty unless the selection is one bus.
fn rules_of_named_bus(saved: &Records, selection: &Selection) -> Vec<Arc<RuleRecord>> {
    let Selection::Queue { tenant, name, .. } = selection else {
        return Vec::new();
    };
    let tenant = plan::find_tenant(saved, tenant).ok();
    let named = saved
        .queues
        .values()
        .filter(|bus| Some(bus.tenant) == tenant && bus.name == *name);
    named
        .flat_map(|bus| saved.rules.of_bus(bus.descriptor.id))
        .cloned()
        .collect()
}

/// Sets `has_begun` before the first change.
async fn run(
    repository: &Repository,
    backup: &Backup,
    (cluster, target): (&mut impl Cluster, catalogue::Catalogue),
    options: &RestoreOptions,
    pace: &mut Pace<'_>,
    has_begun: &mut bool,
) -> Result<Restored> {
    let manifest = &backup.manifest;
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
    let named_rules = rules_of_named_bus(&saved, &options.selection);
    let access = Access::for_restore(
        repository,
        backup,
        &mut saved,
        &target,
        options.later_changes,
    )
    .await?;
    let empty_groups = Box::pin(empty_groups::find(
        (cluster, &target),
        (&backup.id, &saved),
        &options.selection,
        pace,
    ))
    .await?;
    let sides = Sides {
        backup: &backup.id,
        saved: &saved,
        target: &target.records,
        source: &manifest.cluster,
        is_same_cluster: target.cluster == manifest.cluster,
        access: &access,
        empty_groups: &empty_groups,
        target_cluster: cluster_number(&target.cluster),
        stores_lineages: target.format_level >= Feature::TenantLineage.level().0,
    };
    let mut plan = Plan::new(&sides, &options.selection)?;
    plan.disables_schedules |= options.disables_schedules;
    plan.note_removed_replays(&saved, &manifest.catching_up);
    plan.revive_rules(&sides, named_rules);
    plan.check_conflicts(options.skips_existing)?;
    let has_holds = target.format_level >= Feature::RestoreHolds.level().0;
    plan.check_dead_letter_sources(&sides, has_holds)?;
    plan.prepare_tenants(
        &sides,
        cluster,
        &options.selection,
        options.skips_unreadable,
    )
    .await?;
    // A deleted tenant may come from a backup at a higher level than the restored one.
    for record in &mut plan.tenants {
        if target.format_level < Feature::PlanHistory.level().0 {
            (record.plans, record.labels_erased_at_ms) = Default::default();
        }
        if target.format_level < Feature::TenantHistory.level().0 {
            (record.label_history, record.arrival) = Default::default();
        }
    }
    let keeps_usage = plan.keeps_usage(&sides, target.now_ms.unwrap_or(0));
    plan.add_identities(&sides);
    if !plan.provenance.is_empty() && target.format_level < Feature::WebIdentity.level().0 {
        // They come from a backup at a higher level than the restored one.
        plan.leave_out_identities();
    }
    if target.format_level >= Feature::GrantRecords.level().0 {
        plan.add_grant_records(
            &sides,
            target.now_ms.unwrap_or(0),
            FormatLevel(target.format_level),
        );
    }
    plan.check_unknown_tags(&sides, FormatLevel(target.format_level))?;
    plan.list_differences(&sides, &options.selection);
    let needs_confirmation =
        options.later_changes == LaterChanges::Ignored && !plan.differences.is_empty();
    if needs_confirmation && !options.confirms_returned_access && !options.dry_run {
        plan.differences
            .iter()
            .for_each(|line| (repository.note)(line));
        return Err(BackupError::Invalid("nothing was restored, because the access above would return; to accept that, add --yes".to_owned()));
    }
    let request = wire::RestoreRecordsRequest {
        backup: backup.id.clone(),
        merges: plan.merges,
        revives: matches!(options.selection, Selection::Tenant(_)),
        ..Default::default()
    };
    admission::check(&plan, &sides)?;
    if !sides.is_same_cluster && !options.pauses_http_subscriptions {
        warn_of_webhooks(repository, &plan);
    }
    if !sides.is_same_cluster || target.format_level < Feature::GrantRecords.level().0 {
        (repository.note)(
            "warning: keys, tokens, roles and permissions that were revoked after the latest backup become valid again; \
             repeat those revocations",
        );
    }
    warn_of_labels(repository, &plan, sides.target);
    if manifest.contents.schedules > 0 && !plan.disables_schedules {
        warn_of_ticks(repository, &plan);
    }

    let mut transfer = Transfer {
        cluster,
        pace,
        reader: Reader::new(repository, manifest, inventory, options.skips_unreadable),
        targets: plan.queues.iter().map(check_target).collect(),
        source: hex::decode(&manifest.cluster).unwrap_or_default().into(),
        keys: BodyKeys::new(
            plan.tenants
                .iter()
                .chain(saved.tenants.values())
                .chain(access.other_wrappings()),
        ),
        counts: BTreeMap::new(),
        has_unchecked: false,
        disables_schedules: plan.disables_schedules,
    };
    let summary = Summary {
        contents: &manifest.contents,
        sides: &sides,
        plan: &plan,
        selection: &options.selection,
        pauses_buffers: options.pauses_http_subscriptions,
    };
    let journals = saved.queues.values();
    let journals: Vec<_> = journals
        .filter(|queue| plan.is_whole && queue.tenant == TenantId::SYSTEM)
        .filter(|journal| !(keeps_usage && journal.name.contains("usage-")))
        .collect();
    if options.dry_run {
        for journal in journals {
            transfer
                .targets
                .insert(journal.descriptor.id.0, Target::Discard);
        }
        transfer.run(manifest).await.map_err(not_begun)?;
        return summary.of(&transfer);
    }
    if !options.skips_unreadable {
        // Only these can need the key of a tenant that was not checked.
        transfer.check_outboxes(manifest).await.map_err(not_begun)?;
        transfer.counts.clear();
    }

    // An interrupted run reports nothing, and the next one finds its changes made.
    let announced = Vec::from_iter(plan.warnings.iter().take(ANNOUNCED_MAX).cloned());
    announced
        .iter()
        .for_each(|warning| (repository.note)(&format!("warning: {warning}")));
    *has_begun = true;
    transfer.pace.step("records", 0, 0);
    let mut records = RecordWriter {
        cluster: &mut *transfer.cluster,
        request,
    };
    transfer.targets = records.write_all(&plan, &sides).await.map_err(unfinished)?;
    Box::pin(records.write_withheld(&plan, &sides, transfer.pace))
        .await
        .map_err(unfinished)?;
    for journal in journals {
        let target = Target::Journal(journal.name.clone());
        transfer.targets.insert(journal.descriptor.id.0, target);
    }
    transfer.keys.omit(&plan.tenants);
    transfer.run(manifest).await.map_err(unfinished)?;
    transfer.count_missing().await.map_err(unfinished)?;
    if !options.skips_unreadable {
        transfer.require_all_messages(&plan, has_holds)?;
    }
    let opened = transfer.open_queues(&plan, options.pauses_http_subscriptions);
    opened.await.map_err(unfinished)?;
    Ok(Restored {
        announced,
        ..summary.of(&transfer)?
    })
}

/// Another cluster may be that of a drill, beside a production that still posts the same messages.
fn warn_of_webhooks(repository: &Repository, plan: &Plan) {
    let is_posting = |queue: &&QueueRecord| {
        queue.role() == QueueRole::Buffer && !queue.descriptor.has_own_pause()
    };
    let count = plan.queues.iter().filter(is_posting).count();
    if count > 0 {
        (repository.note)(&format!(
            "warning: when this restore ends, its HTTP subscriptions ({count}) post to their real endpoints; for a drill, \
             stop it and repeat it with --pause-http-subscriptions"
        ));
    }
}

/// The backup cannot know of later ticks, nor of schedules that were deleted or disabled since.
fn warn_of_ticks(repository: &Repository, plan: &Plan) {
    let is_group = |queue: &QueueRecord| queue.role() == QueueRole::ScheduleGroup;
    if plan.queues.iter().any(is_group) {
        (repository.note)(
            "warning: schedules resume from the backup, so they repeat later ticks, and fire even if they were deleted or \
             disabled since; to check them first, restore with --disable-schedules",
        );
    }
}

/// The backup cannot know of a later erasure.
fn warn_of_labels(repository: &Repository, plan: &Plan, target: &Records) {
    let brings_labels = |record: &&TenantRecord| {
        let existing = target.tenants.get(&record.tenant);
        existing.is_none_or(|existing| existing.state.is_gone())
            && !record.settings.labels.is_empty()
    };
    let count = plan.tenants.iter().filter(brings_labels).count();
    if count > 0 {
        (repository.note)(&format!(
            "warning: tenants ({count}) are restored with the labels in the backup; repeat any later \
             `hikyaku tenant erase-labels`"
        ));
    }
}

fn check_target(queue: &QueueRecord) -> (u64, Target) {
    let record = catalogue::saved(&RecordChange::Queue(records::put(queue)));
    (queue.descriptor.id.0, Target::Check(record))
}

fn not_begun(error: BackupError) -> BackupError {
    let advice = match is_skippable(&error) {
        true => "; leave that out with --skip-unreadable",
        false => "",
    };
    BackupError::Invalid(format!("{error}. Nothing was changed{advice}"))
}

fn unfinished(error: BackupError) -> BackupError {
    let flag = match is_skippable(&error) {
        true => ", with --skip-unreadable to leave that out",
        false => "",
    };
    BackupError::Invalid(format!(
        "{error}. Unfinished queues stay closed; run the same command again to continue{flag}, or `hikyaku backup abandon`"
    ))
}

fn is_skippable(error: &BackupError) -> bool {
    match error {
        BackupError::Cluster(text) => text.contains("cannot be read"),
        other => matches!(other, BackupError::Corrupted(_)),
    }
}
