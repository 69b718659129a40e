//! `hikyaku backup`: creates, lists, verifies, restores and prunes backups.

mod abandon;
mod connection;
mod show;
mod verdict;
mod view;

use anyhow::{bail, ensure};
use clap::{Args, Subcommand};
use hikyaku_backup::{
    self as backup, BackupError, CreateOptions, LaterChanges, Location, Pace, Repository,
    RestoreOptions, Retention, Selection,
};
use serde_json::json;

use super::{Unhealthy, block_on};
use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::output::note;
use crate::times::Time;
use verdict::Verdict;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Back up the running cluster. Only new messages are written, and an interrupted backup is resumed.
    Create(Create),
    /// List the backups in a location, oldest first.
    List(At),
    /// List the tenants, queues and topics of a backup, with their message counts.
    Show(show::Show),
    /// Check that a backup is complete, not corrupted, and that a cluster has its keys. Exits with 3 otherwise.
    Verify(Verify),
    /// Restore everything, one tenant or one queue into a running cluster. Run it again to resume.
    Restore(Restore),
    /// Delete the queues, topics and subscriptions that an interrupted restore has left closed.
    Abandon(abandon::Abandon),
    /// Delete old backups, and the objects that only they need.
    Prune(Prune),
}

#[derive(Debug, Args)]
pub struct At {
    /// A directory, or `s3://BUCKET[/PREFIX]` with the endpoint and credentials in the `AWS_*` variables or the AWS profile.
    location: Location,
}

#[derive(Debug, Args)]
pub struct Create {
    #[command(flatten)]
    at: At,
    /// Read and write everything again. This replaces corrupted objects.
    #[arg(long)]
    full: bool,
    /// The maximum rate of reading from the cluster; 0 for no limit.
    #[arg(long, value_name = "MIB_PER_SECOND", default_value = "16", value_parser = rate)]
    rate: u64,
}

#[derive(Debug, Args)]
pub struct Verify {
    #[command(flatten)]
    at: At,
    /// The backup to verify. Defaults to the latest.
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// Verify every backup.
    #[arg(long, conflicts_with = "backup")]
    all: bool,
    /// Require the check of the keys. Otherwise it runs only if a cluster is configured and reachable.
    #[arg(long)]
    keys: bool,
}

#[derive(Debug, Args)]
pub struct Restore {
    #[command(flatten)]
    at: At,
    /// The backup to restore. Defaults to the latest, if all are of one cluster.
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// Restore only this tenant, given by its id or name in the backup. This also brings back a deleted tenant.
    #[arg(long)]
    tenant: Option<String>,
    /// Restore only this queue of the tenant, which defaults to `default`. `schedules:NAME` is a schedule group, and `bus:NAME` an event bus.
    #[arg(long, value_name = "NAME")]
    queue: Option<String>,
    /// Give the restored queue this name.
    #[arg(long = "as", value_name = "NAME", requires = "queue")]
    new_name: Option<String>,
    /// Leave out the queues and topics that exist in the cluster, instead of failing.
    #[arg(long)]
    skip_existing: bool,
    /// Leave out what is corrupted or cannot be decrypted, instead of failing.
    #[arg(long)]
    skip_unreadable: bool,
    /// Post nothing to HTTP subscriptions until `hikyaku topic resume`. Use this for a drill.
    #[arg(long)]
    pause_http_subscriptions: bool,
    /// Restore schedules and scheduled rules as disabled, so that they fire no missed tick.
    #[arg(long)]
    disable_schedules: bool,
    /// Also restore the access that was added after the backup: keys, tokens, issuers, roles and wider permissions.
    #[arg(long)]
    with_later_access: bool,
    /// Restore the selection as it was, including the access that was revoked since. Lists that access, and requires --yes.
    #[arg(long, conflicts_with = "with_later_access")]
    ignore_revocations: bool,
    /// Accept the access that --ignore-revocations lists.
    #[arg(long, requires = "ignore_revocations")]
    yes: bool,
    /// The maximum rate of writing to the cluster; 0 for no limit.
    #[arg(long, value_name = "MIB_PER_SECOND", default_value = "0", value_parser = rate)]
    rate: u64,
    /// Check names and keys, and read and decrypt every message, but change nothing.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub struct Prune {
    #[command(flatten)]
    at: At,
    /// Keep this many of each cluster's latest backups. 0 requires --cluster.
    #[arg(long, value_name = "COUNT")]
    keep: usize,
    /// Also keep the backups since this time, or of this duration (12h, 30d) before the latest one.
    #[arg(long, value_name = "TIME", value_parser = Time::parse)]
    keep_within: Option<Time>,
    /// Delete only backups of this cluster.
    #[arg(long, value_name = "ID")]
    cluster: Option<String>,
    /// Show what would be deleted.
    #[arg(long)]
    dry_run: bool,
}

impl Command {
    pub fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        block_on(async {
            match self {
                Self::Create(create) => create.run(args).await,
                Self::List(at) => list(at, args).await,
                Self::Show(show) => show.run(args).await,
                Self::Verify(verify) => verify.run(args).await,
                Self::Restore(restore) => restore.run(args).await,
                Self::Abandon(abandon) => abandon.run(args).await,
                Self::Prune(prune) => prune.run(args).await,
            }
        })
        .map_err(without_source)
    }
}

/// A backup error without its source, which its text includes.
fn without_source(error: anyhow::Error) -> anyhow::Error {
    match error.downcast::<BackupError>() {
        Ok(error) => anyhow::Error::msg(error.to_string()),
        Err(other) => other,
    }
}

impl Create {
    async fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        args.output.check_columns(&view::backups(&[], Some(0)))?;
        let mut connection = Connection::open(args).await?;
        let is_bucket = matches!(self.at.location, Location::S3(..));
        let repository = Repository::open(self.at.location, true, note)?;
        let (options, mut report) = (CreateOptions { is_full: self.full }, view::progress());
        let created = backup::create(
            &repository,
            &mut connection,
            options,
            &mut Pace::new(Some(self.rate), &mut report),
        )
        .await;
        drop(report);
        let created = created?;
        view::warn(&created.warnings);
        let table = view::backups(
            std::slice::from_ref(&created.backup),
            Some(created.written_bytes),
        );
        args.output.print(&table, || {
            let mut value = view::json(&created.backup);
            value["written_bytes"] = json!(created.written_bytes);
            value["warnings"] = json!(created.warnings);
            value
        })?;
        let contents = &created.backup.manifest.contents;
        if args.output.is_text() && !contents.sealing_keys.is_empty() {
            let keys = contents.sealing_keys.join(" and ");
            note(&format!(
                "A restore needs sealing key {keys}, which is not in the backup. Keep a copy outside the cluster."
            ));
        }
        if is_bucket && !self.full {
            note(
                "Backups share objects: let no lifecycle rule expire current versions. Object Lock runs from an object's first \
                 upload, and only `create --full` renews it.",
            );
        }
        if let Some(source) = contents.unfinished_restores.first() {
            bail!(Unhealthy(format!(
                "the backup lacks queues that are being restored; finish `hikyaku backup restore --backup {source}`, or run `hikyaku backup abandon`"
            )));
        }
        match contents.corrupted {
            0 => Ok(()),
            count => bail!(Unhealthy(format!(
                "the backup lacks {count} messages that no replica could read; see `hikyaku cluster status`"
            ))),
        }
    }
}

async fn list(at: At, args: &ConnectionArgs) -> anyhow::Result<()> {
    let repository = Repository::open(at.location, false, note)?;
    let (backups, corrupted) = repository.backups().await?;
    args.output.print(&view::backups(&backups, None), || {
        backups.iter().map(view::json).collect()
    })?;
    for backup in backups
        .iter()
        .filter(|it| !it.manifest.contents.is_complete())
    {
        note(&format!("backup {} is incomplete", backup.id));
    }
    let corrupted: Vec<_> = corrupted.iter().map(|(_, it)| it.to_string()).collect();
    ensure!(corrupted.is_empty(), Unhealthy(corrupted.join("; ")));
    Ok(())
}

impl Verify {
    async fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        let repository = Repository::open(self.at.location, false, note)?;
        let (mut backups, mut unreadable) = repository.backups().await?;
        if !self.all {
            let last = backups.last();
            let corrupted = unreadable.iter().map(|(id, _)| id).max();
            let latest = corrupted
                .filter(|id| last.is_none_or(|last| last.may_precede(id)))
                .or(last.map(|last| &last.id));
            let id = self.backup.or(latest.cloned());
            backups.retain(|it| Some(&it.id) == id.as_ref());
            unreadable.retain(|(it, _)| Some(it) == id.as_ref());
            if unreadable.is_empty() && backups.is_empty() {
                backups.push(repository.choose(id.as_deref(), false).await?);
            }
        }
        ensure!(
            !backups.is_empty() || !unreadable.is_empty(),
            repository.no_backups()
        );
        let mut report = view::progress();
        let corrupted =
            backup::verify(&repository, &backups, &mut Pace::new(None, &mut report)).await;
        drop(report);
        let corrupted = corrupted?;
        let keys = verdict::check_keys(&repository, &backups, args, self.keys).await?;
        let (mut keys, mut verdicts) = (keys.into_iter(), Vec::new());
        for (backup, corrupted) in backups.into_iter().zip(corrupted) {
            verdicts.push(Verdict::new(
                backup.id,
                &backup.manifest.contents,
                corrupted,
                keys.next(),
            ));
        }
        for (id, corruption) in unreadable {
            verdicts.push(Verdict::new(
                id,
                &Default::default(),
                vec![corruption],
                None,
            ));
        }
        verdict::report(&verdicts, &args.output)
    }
}

impl Restore {
    async fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        args.output
            .check_columns(&view::restored(&Default::default()))?;
        let selection = match (self.tenant, self.queue) {
            (None, None) => Selection::Everything,
            (Some(tenant), None) => Selection::Tenant(tenant),
            (tenant, Some(name)) => Selection::Queue {
                tenant: tenant.unwrap_or_else(|| "default".to_owned()),
                name,
                new_name: self.new_name,
            },
        };
        let options = RestoreOptions {
            selection,
            skips_existing: self.skip_existing,
            skips_unreadable: self.skip_unreadable,
            pauses_http_subscriptions: self.pause_http_subscriptions,
            disables_schedules: self.disable_schedules,
            later_changes: match (self.ignore_revocations, self.with_later_access) {
                (true, _) => LaterChanges::Ignored,
                (false, true) => LaterChanges::All,
                (false, false) => LaterChanges::Revocations,
            },
            confirms_returned_access: self.yes,
            dry_run: self.dry_run,
        };
        let repository = Repository::open(self.at.location, false, note)?;
        let chosen = repository.choose(self.backup.as_deref(), true).await?;
        let mut connection = Connection::open(args).await?;
        let mut report = view::progress();
        let restored = backup::restore(
            &repository,
            &chosen,
            &mut connection,
            &options,
            &mut Pace::new(Some(self.rate), &mut report),
        )
        .await;
        drop(report);
        let restored = restored?;
        let mut warnings = restored.warnings.clone();
        warnings.retain(|warning| !restored.announced.contains(warning));
        view::warn(&warnings);
        if restored.unreadable > 0 {
            note(&format!(
                "warning: {} unreadable messages were left out",
                restored.unreadable
            ));
        }
        if restored.already_restored > 0 {
            note(&format!(
                "queues and topics already restored from this backup: {}; to restore one again, delete it or use --as",
                restored.already_restored
            ));
        }
        if restored.issuers + restored.iam_roles > 0 {
            note(&format!(
                "issuers: {}, IAM roles: {}",
                restored.issuers, restored.iam_roles
            ));
        }
        if restored.event_buses + restored.schedule_groups > 0 {
            note(&format!(
                "event buses: {}, rules: {}, schedule groups: {}, schedules: {}",
                restored.event_buses, restored.rules, restored.schedule_groups, restored.schedules
            ));
        }
        if restored.paused_subscriptions > 0 {
            note(&format!(
                "paused HTTP subscriptions: {}; `hikyaku topic resume` starts their deliveries",
                restored.paused_subscriptions
            ));
        }
        if self.dry_run {
            note("dry run: nothing was changed");
        }
        args.output
            .print(&view::restored(&restored), || json!(restored))
    }
}

impl Prune {
    async fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        args.output
            .check_columns(&view::pruned(&Default::default()))?;
        ensure!(
            self.keep > 0 || self.cluster.is_some(),
            "--keep 0 can delete every backup, so it requires --cluster"
        );
        let retention = Retention {
            last: self.keep,
            since_ms: self.keep_within.map(Time::past_ms),
            within_ms: match self.keep_within {
                Some(Time::Relative(seconds)) => Some(seconds * 1_000),
                Some(Time::Absolute(_)) | None => None,
            },
            cluster: self.cluster,
        };
        let repository = Repository::open(self.at.location, false, note)?;
        let pruned = backup::prune(&repository, &retention, self.dry_run).await?;
        if args.output.is_text() {
            let verb = if self.dry_run {
                "would delete"
            } else {
                "deleted"
            };
            pruned
                .deleted
                .iter()
                .for_each(|id| note(&format!("{verb} {id}")));
        }
        if pruned.noncurrent_bytes > 0 {
            note(&format!(
                "the bucket is versioned: {} deleted bytes stay stored and readable until a lifecycle rule expires noncurrent versions",
                pruned.noncurrent_bytes
            ));
        }
        for id in &pruned.kept_for_access {
            note(&format!(
                "kept {id}: it has revocations or keys that apply to a remaining backup"
            ));
        }
        for id in &pruned.kept_for_restore {
            note(&format!(
                "kept {id}: a restore of it is running, or was interrupted"
            ));
        }
        if pruned.is_deferred {
            note(
                "a backup is running, or was interrupted in the last 5 minutes; a later prune frees the space",
            );
        }
        args.output.print(&view::pruned(&pruned), || json!(pruned))
    }
}

/// Reads a number of MiB per second, or a size such as `512KiB`, as bytes per second.
fn rate(text: &str) -> anyhow::Result<u64> {
    const MIB: f64 = 1_048_576.0;
    let mib = match text.parse::<f64>() {
        Ok(mib) => mib,
        Err(_) => hikyaku_units::bytes::<u64>(text)? as f64 / MIB,
    };
    anyhow::ensure!(
        mib == 0.0 || (0.01..=1e6).contains(&mib),
        "expected 0.01 to 1000000 MiB per second, or 0 for no limit"
    );
    Ok((mib * MIB) as u64)
}
