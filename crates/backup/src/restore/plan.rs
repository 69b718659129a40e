//! Decides which records of a backup a restore creates, from the two catalogues.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hikyaku_metadata::{
    DEFAULT_SOURCE_NAME, DEFAULT_TENANT_NAME, Endpoint, GrantRecord, IamRoleRecord, IssuerRecord,
    ProvenanceRecord, QueueRecord, QueueRole, Records, RuleRecord, SubscriptionRecord, TenantId,
    TenantRecord,
};
use hikyaku_queue::QueueId;

use super::renaming::renamed;
use crate::access::Access;
use crate::error::{BackupError, Result, some_of};

/// What to restore.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Selection {
    /// All that the backup has.
    #[default]
    Everything,
    /// A tenant, by its id or name in the backup, with its queues and topics.
    Tenant(String),
    /// One queue, or one schedule group as `schedules:NAME`.
    Queue {
        /// Its owner.
        tenant: String,
        /// Its name in the backup.
        name: String,
        /// Its name in the cluster, if that is another.
        new_name: Option<String>,
    },
}

/// The backup and the cluster.
pub(super) struct Sides<'a> {
    pub backup: &'a str,
    pub saved: &'a Records,
    pub target: &'a Records,
    /// The id of the cluster that was backed up.
    pub source: &'a str,
    pub is_same_cluster: bool,
    pub access: &'a Access,
    pub target_cluster: u128,
    /// Whether the cluster's format level has lineages.
    pub stores_lineages: bool,
    /// The cluster's `default` schedule groups that have no schedules, and can be filled.
    pub empty_groups: &'a BTreeSet<QueueId>,
}

/// The records to restore, as the backup has them.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub tenants: Vec<TenantRecord>,
    /// Records for tenants that have none in the backup, but need a lineage.
    pub lineage_holders: Vec<TenantRecord>,
    /// Queue records of any role that are new or unfinished.
    pub queues: Vec<QueueRecord>,
    /// Those of them that an earlier run has created.
    pub resumed: BTreeSet<QueueId>,
    pub subscriptions: Vec<SubscriptionRecord>,
    pub issuers: Vec<IssuerRecord>,
    pub iam_roles: Vec<IamRoleRecord>,
    /// The provenance of both, also of those that exist or were deleted.
    pub provenance: Vec<ProvenanceRecord>,
    /// What the cluster is to know of the changes and removals of grants.
    pub grant_records: Vec<GrantRecord>,
    /// The issuers whose names belong to others.
    pub left_out_issuers: Vec<String>,
    /// The roles that would trust another issuer.
    pub left_out_roles: Vec<String>,
    /// See [`Self::revive_rules`].
    pub deleted_rules: Vec<RuleRecord>,
    /// Whether schedules and scheduled rules are restored as disabled.
    pub disables_schedules: bool,
    /// Whether existing tenants get the access keys that they lack. In their own cluster, those were revoked.
    pub merges: bool,
    /// Whether usage and the audit log, all plans, and the tokens of no tenant are restored.
    pub is_whole: bool,
    /// Queues and topics that an earlier run has finished.
    pub finished: u64,
    /// What exists in the cluster, and so cannot be restored.
    pub conflicts: Vec<String>,
    /// The ids of the access keys that are left out, because the cluster cannot decrypt them.
    pub unreadable_keys: Vec<String>,
    /// See [`Self::list_differences`].
    pub differences: Vec<String>,
    pub warnings: Vec<String>,
}

impl Sides<'_> {
    /// Whether an earlier restore of the whole source cluster got as far as its journals.
    pub fn is_repeated(&self) -> bool {
        self.restored_journals().next().is_some()
    }

    fn restored_journals(&self) -> impl Iterator<Item = &QueueRecord> {
        let queues = self.target.queues.values();
        queues.filter(|queue| queue.tenant == TenantId::SYSTEM && queue.name.contains(self.source))
    }
}

impl Plan {
    pub fn new(sides: &Sides<'_>, selection: &Selection) -> Result<Self> {
        let only = match selection {
            Selection::Everything => None,
            Selection::Tenant(tenant) | Selection::Queue { tenant, .. } => {
                Some(find_tenant(sides.saved, tenant)?)
            }
        };
        let mut plan = Self {
            merges: !sides.is_same_cluster && !matches!(selection, Selection::Queue { .. }),
            is_whole: only.is_none() && !sides.is_same_cluster,
            ..Self::default()
        };
        let excluded = plan.add_tenants(sides, only, matches!(selection, Selection::Tenant(_)));
        let is_restored = |tenant: TenantId| {
            let is_gone = sides
                .saved
                .tenants
                .get(&tenant)
                .is_some_and(|it| it.state.is_gone());
            tenant != TenantId::SYSTEM
                && only.is_none_or(|it| it == tenant)
                && !is_gone
                && !excluded.contains(&tenant)
        };
        plan.note_other_plans(sides);
        let mut existing = by_name(sides.target);
        existing.retain(|_, record| {
            !sides.target.is_blank_default_bus(record, sides.backup)
                && !sides.empty_groups.contains(&record.descriptor.id)
        });
        if let (Selection::Queue { name, new_name, .. }, Some(tenant)) = (selection, only) {
            let mut queue = renamed(sides.saved, tenant, name, new_name.as_deref())?;
            if queue.name != *name {
                plan.restrict_copy(&mut queue, sides);
            }
            if queue.role() == QueueRole::ScheduleGroup
                && queue.name != *name
                && existing.contains_key(&(tenant, name.as_str()))
            {
                plan.disables_schedules = true;
                plan.warnings.push(format!(
                    "{name} still exists, so the schedules of its copy are restored as disabled; enable those that you need"
                ));
            }
            if is_restored(tenant) {
                plan.add_queue(queue, sides.backup, &existing);
            }
            return Ok(plan);
        }
        for queue in sides.saved.queues.values() {
            if is_restored(queue.tenant) && is_standalone(queue) {
                plan.add_queue(queue.clone(), sides.backup, &existing);
            }
        }
        plan.add_subscriptions(sides, is_restored, &existing);
        Ok(plan)
    }

    /// Carries over the restrictions that name the original. Only a queue has a policy that can hold them.
    fn restrict_copy(&mut self, copy: &mut QueueRecord, sides: &Sides<'_>) {
        let original = &sides.saved.queues[&copy.descriptor.id];
        let principals =
            original.principals_restricted_by_name(copy.own_name(), &[sides.saved, sides.target]);
        let mut outcome = "so add the name of the copy to their policies";
        if copy.role() == QueueRole::Queue {
            copy.settings.policy = original.policy_for_copy(&principals);
            outcome = "so the policy of the copy denies them everything";
        }
        if copy.settings.policy != original.settings.policy {
            self.warnings.push(format!(
                "the policy of {} is changed to keep the restrictions of the original",
                describe(copy)
            ));
        }
        if !principals.is_empty() {
            let principals = Vec::from_iter(principals);
            self.warnings.push(format!(
                "these users and roles have restrictions that name {}, {outcome}: {}",
                describe(original),
                some_of(&principals)
            ));
        }
    }

    /// Returns the tenants that conflict with those of the cluster.
    fn add_tenants(
        &mut self,
        sides: &Sides<'_>,
        only: Option<TenantId>,
        revives: bool,
    ) -> BTreeSet<TenantId> {
        let living = sides
            .target
            .tenants
            .values()
            .filter(|it| !it.state.is_gone());
        let named: BTreeMap<_, _> = living.map(|it| (&it.name, it.tenant)).collect();
        let mut excluded = BTreeSet::new();
        for saved in sides
            .saved
            .tenants
            .values()
            .filter(|it| only.is_none_or(|only| only == it.tenant))
        {
            let (id, name) = (saved.tenant, &saved.name);
            let existing = sides.target.tenants.get(&id);
            let is_alive = existing.is_some_and(|it| !it.state.is_gone());
            let conflict = match named.get(name) {
                _ if saved.state.is_gone() => None,
                _ if let Some(other) = existing.filter(|it| it.is_other_than(saved)) => {
                    Some(format!(
                        "the id {id} of tenant {name} belongs to tenant {} in the cluster",
                        other.name
                    ))
                }
                _ if is_alive => None,
                Some(other) => Some(format!(
                    "tenant {name} has the id {other} in the cluster, and {id} in the backup"
                )),
                None if existing.is_some() && !revives => Some(format!(
                    "tenant {name} is deleted in the cluster (--tenant {id} without --queue restores it)"
                )),
                None => None,
            };
            if let Some(conflict) = conflict {
                self.conflicts.push(conflict);
                excluded.insert(id);
            } else if !saved.state.is_gone() || existing.is_none() {
                self.tenants.push(saved.clone());
            }
        }
        excluded
    }

    /// Whether usage is left out, and warns if so: an hour has ended since that of the source was restored, so
    /// more of it could change complete records.
    pub fn keeps_usage(&mut self, sides: &Sides<'_>, now_ms: u64) -> bool {
        const HOUR_MS: u64 = 3_600_000;
        let is_earlier = |journal: &QueueRecord| journal.created_at_ms / HOUR_MS < now_ms / HOUR_MS;
        let keeps_usage =
            self.is_whole && self.resumed.is_empty() && sides.restored_journals().any(is_earlier);
        if keeps_usage {
            let warning = "usage is left out, because that of this cluster was restored in an earlier hour, and complete records never change";
            self.warnings.push(warning.to_owned());
        }
        keeps_usage
    }

    /// The names of the plans that the tenants have.
    pub fn used_plans(&self) -> BTreeSet<String> {
        let settings = self.tenants.iter().map(|tenant| &tenant.settings);
        settings.filter_map(|own| own.plan.clone()).collect()
    }

    /// The rules of its buses.
    pub fn rules(&self, saved: &Records) -> Vec<RuleRecord> {
        let rules = self.queues.iter().flat_map(|bus| {
            saved
                .rules
                .of_bus(bus.descriptor.id)
                .map(move |rule| (bus, rule))
        });
        let may_fire =
            |bus: &QueueRecord| !self.disables_schedules && bus.own_name() == DEFAULT_SOURCE_NAME;
        let restored = rules.map(|(bus, rule)| RuleRecord {
            is_enabled: rule.is_enabled && (rule.schedule.is_none() || may_fire(bus)),
            ..RuleRecord::clone(rule)
        });
        restored.chain(self.deleted_rules.iter().cloned()).collect()
    }

    /// A bus can only be deleted after its rules, so those of a deleted bus that is selected by name return, but disabled.
    /// `earlier` are its rules before revocations were applied.
    pub fn revive_rules(&mut self, sides: &Sides<'_>, earlier: Vec<Arc<RuleRecord>>) {
        let existing = by_name(sides.target);
        for rule in earlier
            .iter()
            .filter(|rule| sides.saved.rules.get(&rule.key).is_none())
        {
            let bus = sides.saved.queues.get(&rule.key.bus);
            if bus.is_some_and(|bus| !existing.contains_key(&(bus.tenant, bus.name.as_str())))
                && !self.queues.is_empty()
            {
                self.warnings.push(format!(
                    "rule {} was deleted with its bus, and is restored as disabled; check it",
                    rule.key.name
                ));
                self.deleted_rules.push(RuleRecord {
                    is_enabled: false,
                    ..RuleRecord::clone(rule)
                });
            }
        }
    }

    fn note_other_plans(&mut self, sides: &Sides<'_>) {
        for name in &self.used_plans() {
            let limits = |records: &Records| records.plans.get(name).map(|it| it.limits);
            if limits(sides.target).is_some_and(|it| Some(it) != limits(sides.saved)) {
                self.warnings.push(format!(
                    "plan {name} exists with other limits, and keeps them"
                ));
            }
        }
    }

    fn add_queue(&mut self, queue: QueueRecord, backup: &str, existing: &ByName<'_>) {
        let id = queue.descriptor.id;
        let Some(found) = existing.get(&(queue.tenant, queue.name.as_str())) else {
            return self.queues.push(queue);
        };
        match found.restore_origin() {
            Some(origin) if (origin.backup.as_str(), origin.queue) == (backup, id) => {
                if origin.is_complete {
                    self.finished += u64::from(is_standalone(&queue));
                } else {
                    self.resumed.insert(id);
                    self.queues.push(queue);
                }
            }
            Some(origin) if !origin.is_complete => self.conflicts.push(format!(
                "{} is partly restored from another backup (--backup {} finishes it, `hikyaku backup abandon` deletes it)",
                describe(&queue),
                origin.backup
            )),
            Some(_) | None => self.conflicts.push(format!("{} exists", describe(&queue))),
        }
    }

    /// A subscription comes with its topic, if its owner is restored or exists; that of a URL needs its buffer too.
    fn add_subscriptions(
        &mut self,
        sides: &Sides<'_>,
        is_restored: impl Fn(TenantId) -> bool,
        existing: &ByName<'_>,
    ) {
        let topics: BTreeSet<_> = self.queues.iter().map(|it| it.descriptor.id).collect();
        let saved_queues = by_name(sides.saved);
        let is_alive = |tenant| {
            let is_same = |it: &TenantRecord| {
                sides
                    .saved
                    .tenants
                    .get(&tenant)
                    .is_none_or(|saved| !it.is_other_than(saved))
            };
            sides
                .target
                .tenants
                .get(&tenant)
                .is_some_and(|it| !it.state.is_gone() && is_same(it))
        };
        for record in sides.saved.subscriptions.values() {
            let Some(topic) = sides.saved.queues.get(&record.key.topic) else {
                continue;
            };
            let what = || format!("subscription {} of {}", record.key.id, describe(topic));
            if !topics.contains(&record.key.topic) {
                if is_restored(record.owner) && !is_restored(topic.tenant) {
                    self.warnings
                        .push(format!("{} is left out, because its topic is", what()));
                }
                continue;
            }
            let is_url = matches!(record.endpoint, Endpoint::Url(_));
            if !is_restored(record.owner) && (is_url || !is_alive(record.owner)) {
                self.warnings.push(format!(
                    "{} is left out, because its owner {} is",
                    what(),
                    record.owner
                ));
                continue;
            }
            let buffer = QueueRole::Buffer.record_name(record.key.id);
            if let Some(buffer) = saved_queues.get(&(record.owner, buffer.as_str())) {
                self.add_queue((*buffer).clone(), sides.backup, existing);
            }
            if record.replay().is_some() {
                self.warnings.push(format!(
                    "{} had a replay; start it again if it had not finished",
                    what()
                ));
            }
            self.subscriptions.push(record.clone());
        }
    }

    /// `catching_up` has the ids of the subscriptions that still got messages from the archive after the removal of their replay.
    pub fn note_removed_replays(&mut self, saved: &Records, catching_up: &BTreeSet<String>) {
        for record in &self.subscriptions {
            if catching_up.contains(&record.key.id.to_string())
                && let Some(topic) = saved.queues.get(&record.key.topic)
            {
                self.warnings.push(format!(
                    "subscription {} of {} still lacked messages that were published during or after its removed replay; \
                     replay the archive to get them",
                    record.key.id,
                    describe(topic)
                ));
            }
        }
    }

    pub fn note_later_policies(&mut self, changed: &BTreeSet<QueueId>) {
        let queues = self
            .queues
            .iter()
            .filter(|it| changed.contains(&it.descriptor.id));
        let names: Vec<_> = queues.map(describe).collect();
        if !names.is_empty() {
            self.warnings.push(format!(
                "restored with the policy of a later backup: {}",
                some_of(&names)
            ));
        }
    }

    /// Leaves out tenants with all that they own.
    pub fn exclude(&mut self, tenants: &BTreeSet<TenantId>) {
        self.tenants.retain(|it| !tenants.contains(&it.tenant));
        self.queues.retain(|it| !tenants.contains(&it.tenant));
        let queues: BTreeSet<_> = self.queues.iter().map(|it| it.descriptor.id).collect();
        let (kept, dropped): (_, Vec<_>) = std::mem::take(&mut self.subscriptions)
            .into_iter()
            .partition(|it| !tenants.contains(&it.owner) && queues.contains(&it.key.topic));
        self.subscriptions = kept;
        let buffers: BTreeSet<_> = dropped
            .iter()
            .map(|it| QueueRole::Buffer.record_name(it.key.id))
            .collect();
        self.queues.retain(|it| !buffers.contains(&it.name));
    }

    /// Fails if something exists, unless that is to be skipped.
    pub fn check_conflicts(&self, skips_existing: bool) -> Result<()> {
        if skips_existing || self.conflicts.is_empty() {
            return Ok(());
        }
        let renaming = match self.conflicts.iter().any(|it| it.starts_with("queue ")) {
            true => ", or restore a queue under another name with --queue and --as",
            false => "",
        };
        Err(BackupError::Invalid(format!(
            "nothing was restored, because a restore replaces nothing: {}. Leave these out with --skip-existing{renaming}",
            some_of(&self.conflicts)
        )))
    }

    /// A FIFO queue of the cluster must add no dead letters to one that is being restored: they would come before older
    /// messages of their groups. Warns of such queues if the cluster `holds_sources` by itself, and fails otherwise.
    pub fn check_dead_letter_sources(
        &mut self,
        sides: &Sides<'_>,
        holds_sources: bool,
    ) -> Result<()> {
        let restored = self.queues.iter().filter(|it| it.is_fifo());
        let restored: BTreeSet<_> = restored.map(|it| (it.tenant, &it.name)).collect();
        let sources = sides.target.queues.values().filter(|it| {
            let target = it.settings.redrive_target.as_ref();
            !it.descriptor.paused.queue
                && it
                    .restore_origin()
                    .is_none_or(|it| it.backup != sides.backup)
                && target.is_some_and(|target| restored.contains(&(it.tenant, &target.queue)))
        });
        let sources: Vec<_> = sources.map(describe).collect();
        if sources.is_empty() {
            return Ok(());
        }
        if holds_sources {
            self.warnings.push(format!(
                "these deliver nothing until the restore of their FIFO dead-letter queue ends or is abandoned: {}",
                some_of(&sources)
            ));
            return Ok(());
        }
        Err(BackupError::Invalid(format!(
            "nothing was restored, because new dead letters would overtake the restored ones. Pause these until the \
             restore ends: {}",
            some_of(&sources)
        )))
    }
}

type ByName<'a> = BTreeMap<(TenantId, &'a str), &'a QueueRecord>;

fn by_name(records: &Records) -> ByName<'_> {
    records
        .queues
        .values()
        .map(|it| ((it.tenant, it.name.as_str()), it))
        .collect()
}

/// Whether a queue is restored for its own sake, and not as a part of another record.
fn is_standalone(queue: &QueueRecord) -> bool {
    match queue.role() {
        QueueRole::Queue | QueueRole::Topic | QueueRole::Bus | QueueRole::ScheduleGroup => true,
        QueueRole::Buffer => false,
    }
}

pub(super) fn describe(queue: &QueueRecord) -> String {
    let (kind, name) = match queue.role() {
        QueueRole::Queue | QueueRole::Buffer => ("queue", queue.name.as_str()),
        QueueRole::Topic => ("topic", queue.own_name()),
        QueueRole::Bus => ("event bus", queue.own_name()),
        QueueRole::ScheduleGroup => ("schedule group", queue.own_name()),
    };
    format!("{kind} {name} of tenant {}", queue.tenant)
}

pub(super) fn find_tenant(saved: &Records, meant: &str) -> Result<TenantId> {
    let mut living = saved.tenants.values().filter(|it| !it.state.is_gone());
    let id = TenantId::parse(meant)
        .ok()
        .or((meant == DEFAULT_TENANT_NAME).then_some(TenantId::DEFAULT));
    let with_record = living
        .find(|it| it.name == meant || Some(it.tenant) == id)
        .map(|it| it.tenant);
    // A tenant of the configuration has queues, but no record.
    let without = id.filter(|id| {
        *id != TenantId::SYSTEM
            && saved.tenants.get(id).is_none()
            && saved.queues.values().any(|it| it.tenant == *id)
    });
    with_record.or(without).ok_or_else(|| {
        BackupError::Invalid(format!(
            "the backup has no tenant {meant:?}, or it was deleted before the backup"
        ))
    })
}
