//! Issuers and IAM roles: writing and removing their records.

use super::ClusterState;
use crate::catalogue::table::Removal;
use crate::ensure::{Checked, ensure};
use crate::record::iam_role::{IamRoleKey, IamRoleRecord};
use crate::record::issuer::IssuerRecord;
use crate::record::provenance::{Inheritable, ProvenanceRecord};
use crate::record::tenant_id::TenantId;

impl ClusterState {
    /// The issuer of this name.
    pub fn issuer(&self, name: &str) -> Option<&IssuerRecord> {
        self.records
            .issuers
            .by_key()
            .get(name)
            .map(|issuer| &**issuer)
    }

    /// A role by its tenant and name.
    pub fn iam_role(&self, key: &IamRoleKey) -> Option<&IamRoleRecord> {
        self.records.iam_roles.get(key)
    }

    /// Whether a tenant can have issuers and roles.
    pub(crate) fn can_own_identities(&self, tenant: TenantId) -> bool {
        self.tenant(tenant)
            .map_or(tenant == TenantId::DEFAULT, |record| {
                !record.state.is_gone()
            })
    }

    /// Gives the default tenant a record, by which backups find what it owns.
    fn record_owner(&mut self, owner: Option<TenantId>) {
        let unrecorded = owner.filter(|tenant| self.tenant(*tenant).is_none());
        if let Some(record) = unrecorded.and_then(|tenant| self.tenant_to_change(tenant)) {
            self.put_tenant(record);
        }
    }

    pub(crate) fn put_issuer(&mut self, mut issuer: IssuerRecord) {
        self.record_owner(issuer.owner());
        issuer.revision = self.next_revision();
        self.records.issuers.put(issuer);
    }

    pub(crate) fn put_iam_role(&mut self, mut role: IamRoleRecord) {
        self.record_owner(role.owner());
        role.revision = self.next_revision();
        self.iam_role_bytes += role.charged_bytes();
        if let Some(replaced) = self.records.iam_roles.put(role) {
            self.iam_role_bytes -= replaced.charged_bytes();
        }
    }

    /// `None` if it did not exist.
    pub(crate) fn remove_issuer(&mut self, name: String) -> Option<()> {
        self.records.issuers.remove(&name)?;
        let (revision, removal) = (self.next_revision(), Removal::new(name, self.now));
        self.records.issuers.removals.insert(revision, removal);
        Some(())
    }

    /// `None` if it did not exist.
    pub(crate) fn remove_iam_role(&mut self, key: IamRoleKey) -> Option<()> {
        self.iam_role_bytes -= self.records.iam_roles.remove(&key)?.charged_bytes();
        let (revision, removal) = (self.next_revision(), Removal::new(key, self.now));
        self.records.iam_roles.removals.insert(revision, removal);
        Some(())
    }

    pub(crate) fn remove_identities_of(&mut self, tenant: TenantId) {
        let roles = self.records.iam_roles.of_tenant(tenant, None);
        for key in Vec::from_iter(roles.map(|role| role.key.clone())) {
            self.remove_iam_role(key);
        }
        let issuers = self.records.issuers.values();
        let issuers = issuers.filter(|issuer| issuer.owner() == Some(tenant));
        for name in Vec::from_iter(issuers.map(|issuer| issuer.name.clone())) {
            self.remove_issuer(name);
        }
        let provenance = self.records.provenance.by_key().range(tenant.to_string()..);
        let provenance = provenance.take_while(|(_, record)| record.owner() == Some(tenant));
        for key in Vec::from_iter(provenance.map(|(key, _)| key.clone())) {
            self.records.provenance.remove(&key);
            let (revision, removal) = (self.next_revision(), Removal::new(key, self.now));
            self.records.provenance.removals.insert(revision, removal);
        }
    }

    pub(super) fn sum_iam_role_bytes(&self) -> usize {
        self.records
            .iam_roles
            .values()
            .map(IamRoleRecord::charged_bytes)
            .sum()
    }

    pub(super) fn check_identities(&self) -> Checked {
        let records = &self.records;
        let owners = records
            .issuers
            .values()
            .map(IssuerRecord::owner)
            .chain(records.iam_roles.values().map(IamRoleRecord::owner))
            .chain(records.provenance.values().map(ProvenanceRecord::owner));
        ensure(
            owners
                .flatten()
                .all(|tenant| self.can_own_identities(tenant)),
            "issuers and roles are deleted with their tenant",
        )?;
        ensure(
            self.iam_role_bytes == self.sum_iam_role_bytes(),
            "roles are counted",
        )
    }
}
