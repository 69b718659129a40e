//! Reports what a recovery of the metadata may undo.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hikyaku_metadata::{AccessKeyState, LOST_AND_FOUND, TenantId, TenantState};
use hikyaku_proto::node as wire;
use hikyaku_proto::node::record_name::Kind;
use hikyaku_raft::PeerError;
use tokio::time::{Instant, sleep};

use crate::metadata::catalogue::Catalogue;
use crate::metadata::catalogue_check::CHECK_INTERVAL;
use crate::metadata::cluster_view::ClusterView;
use crate::metadata::inventory::INVENTORY_LIMIT;

/// How long the report waits for lost queues to be recreated.
const RECONCILE_LIMIT: Duration = Duration::from_secs(60);

/// Records in one report, which keeps it well below the message limit of the admin port.
const RECORDS_MAX: usize = 10_000;

/// What continuing from an older replica of the metadata may undo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollback {
    /// The wall-clock time of that replica's last entry, in ms since the epoch. Later changes may be undone.
    /// 0 if unknown.
    pub since_ms: u64,
    /// How many queues were created later, at least. Includes those that only routers know.
    pub later_queues: u64,
    /// Records known to have changed later. After the recovery also orphaned queues and all access keys,
    /// since a revocation may have left no trace. Each has its state: `changed` in a plan, then `lost`, `present`,
    /// `orphaned`, `enabled` or `disabled`.
    pub records: BTreeMap<RecordName, &'static str>,
    /// How many more records there are.
    pub omitted: u64,
}

/// A queue, a tenant or an access key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordName {
    kind: Kind,
    /// Its owner.
    pub tenant: TenantId,
    /// Its name, or the id of the key.
    pub name: String,
}

impl RecordName {
    /// `queue`, `tenant` or `key`.
    pub fn kind_name(&self) -> &'static str {
        match self.kind {
            Kind::Queue | Kind::Unspecified => "queue",
            Kind::Tenant => "tenant",
            Kind::Key => "key",
        }
    }
}

impl Rollback {
    /// Compares the replica on node `survivor` with the newest catalogue copy of the nodes that are not lost.
    pub(super) async fn plan(
        view: &ClusterView,
        survivor: u64,
        lost: &BTreeSet<u64>,
    ) -> Result<Self, PeerError> {
        let kept = newer_records(view, survivor, None).await?.replica;
        let nodes = view.peers.nodes().into_iter().chain([view.node]);
        let nodes = nodes.filter(|node| !lost.contains(node));
        let requests = nodes.map(|node| newer_records(view, node, kept.map(|it| it.revision)));
        let copies = futures_util::future::join_all(requests).await;
        let newest = copies.into_iter().flatten().max_by_key(|it| it.revision);
        let newest = newest.unwrap_or_default();
        let mut rollback = Self {
            since_ms: kept.map_or(0, |it| it.written_at_ms),
            later_queues: kept.map_or(0, |it| it.later_queues),
            records: BTreeMap::new(),
            omitted: newest.omitted,
        };
        for record in &newest.records {
            if let Ok(tenant) = TenantId::parse(&record.tenant) {
                rollback.add(record.kind(), tenant, &record.name, "changed");
            }
        }
        Ok(rollback)
    }

    /// Waits for the repairs that follow the recovery, and fills in what became of each record.
    pub(super) async fn complete(&mut self, view: &ClusterView) {
        let deadline = Instant::now() + RECONCILE_LIMIT;
        loop {
            // Within one interval, nodes and routers repeat the revocations that they know.
            sleep(CHECK_INTERVAL).await;
            if is_reconciled(view).await == Some(true) {
                break;
            }
            if Instant::now() >= deadline {
                return; // the records stay `changed`
            }
        }
        let catalogue = &view.catalogue;
        for (record, state) in &mut self.records {
            *state = state_of(record, catalogue).unwrap_or("lost");
        }
        let tenants = catalogue.tenants();
        for (tenant, _) in tenants.iter().filter(|(it, _)| it.name == LOST_AND_FOUND) {
            for queue in catalogue.list(tenant.tenant, "", None, usize::MAX) {
                self.add(Kind::Queue, tenant.tenant, &queue.name, "orphaned");
            }
        }
        for (tenant, _) in &tenants {
            for (id, key) in &tenant.keys {
                let state = match key.state {
                    AccessKeyState::Active => "enabled",
                    AccessKeyState::Disabled => "disabled",
                };
                self.add(Kind::Key, tenant.tenant, id, state);
            }
        }
    }

    fn add(&mut self, kind: Kind, tenant: TenantId, name: &str, state: &'static str) {
        let name = name.to_owned();
        let record = RecordName { kind, tenant, name };
        if self.records.len() < RECORDS_MAX || self.records.contains_key(&record) {
            self.records.insert(record, state);
        } else {
            self.omitted += 1;
        }
    }
}

fn state_of(record: &RecordName, catalogue: &Catalogue) -> Option<&'static str> {
    let is_enabled = match record.kind {
        Kind::Queue | Kind::Unspecified => {
            return catalogue
                .find(record.tenant, &record.name)
                .map(|_| "present");
        }
        Kind::Tenant => catalogue.tenant(record.tenant)?.state == TenantState::Active,
        Kind::Key => {
            catalogue
                .tenant(record.tenant)?
                .keys
                .get(&record.name)?
                .state
                == AccessKeyState::Active
        }
    };
    Some(if is_enabled { "enabled" } else { "disabled" })
}

/// Whether the leader has finished its repairs and the local catalogue copy shows them.
async fn is_reconciled(view: &ClusterView) -> Option<bool> {
    let leader = view.control.route().leader().node?;
    let replica = newer_records(view, leader, None).await.ok()?.replica?;
    view.control.barrier().await.ok()?;
    Some(replica.reconciled)
}

async fn newer_records(
    view: &ClusterView,
    node: u64,
    after_revision: Option<u64>,
) -> Result<wire::NewerRecordsResponse, PeerError> {
    let request = wire::NewerRecordsRequest { after_revision };
    if node == view.node {
        return Ok(view.newer_records_here(request));
    }
    view.peers
        .newer_records(node, request, INVENTORY_LIMIT)
        .await
}
