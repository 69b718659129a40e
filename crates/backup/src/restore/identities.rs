//! Decides which issuers and IAM roles a restore adds: those that the cluster has never had.
//!
//! A role refers to its issuer by name, so it is left out where that name means another issuer.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_metadata::{
    IamRoleRecord, Inheritable, IssuerRecord, KeySource, ProvenanceRecord, TenantId,
};

use super::plan::{Plan, Sides};
use crate::access::identities::{InForce, describe};

const KEEPS_SETTINGS: &str = "exists with other settings, and keeps them";

impl Plan {
    /// Adds the roles and issuers of its tenants, and the shared issuers that they use.
    pub fn add_identities(&mut self, sides: &Sides<'_>) {
        let all = &sides.access.identities;
        let living = self.tenants.iter().filter(|record| !record.state.is_gone());
        let mut owners: BTreeSet<_> = living.map(|record| Some(record.tenant)).collect();
        owners.extend(self.is_whole.then_some(None));
        let (mut issuers, mut roles) = (Vec::new(), Vec::new());
        for (owner, saved) in all.iter().filter(|(owner, _)| owners.contains(*owner)) {
            issuers.extend(
                saved
                    .issuers
                    .iter()
                    .filter(|issuer| sides.is_due(issuer, self.merges)),
            );
            roles.extend(
                saved
                    .roles
                    .iter()
                    .filter(|role| sides.is_due(role, self.merges)),
            );
            if self.merges || sides.lacks_tenant(*owner) {
                self.provenance.extend_from_slice(&saved.deleted);
                self.warnings.extend_from_slice(&saved.warnings);
            }
        }
        if let Some(shared) = all.get(&None).filter(|_| !self.is_whole) {
            let used: BTreeSet<_> = roles
                .iter()
                .map(|role| &role.record.settings.issuer)
                .collect();
            let shared = shared.issuers.iter();
            issuers.extend(
                shared.filter(|issuer| {
                    used.contains(&issuer.record.name) && sides.is_due(issuer, true)
                }),
            );
        }

        let existing = sides.target.issuers.values();
        let mut by_name: BTreeMap<_, _> = existing.map(|issuer| (&issuer.name, issuer)).collect();
        for issuer in issuers {
            self.add_issuer(issuer, by_name.get(&issuer.record.name).copied());
            by_name.entry(&issuer.record.name).or_insert(&issuer.record);
        }
        for role in roles {
            self.add_role(
                role,
                by_name.get(&role.record.settings.issuer).copied(),
                sides,
            );
        }
    }

    /// For a cluster that cannot store them.
    pub fn leave_out_identities(&mut self) {
        (self.issuers, self.iam_roles, self.provenance) = Default::default();
        self.warnings.push("the issuers and IAM roles of later backups require `hikyaku cluster finalize`; then restore again".to_owned());
    }

    fn add_issuer(&mut self, saved: &InForce<IssuerRecord>, namesake: Option<&IssuerRecord>) {
        let mut issuer = saved.record.clone();
        match namesake {
            Some(other)
                if other.settings.url != issuer.settings.url || other.owner() != issuer.owner() =>
            {
                self.warn(
                    &issuer,
                    "is left out, because its name belongs to one with another URL or tenant",
                );
                return self.left_out_issuers.push(issuer.name);
            }
            Some(other) if other.settings != issuer.settings => self.warn(&issuer, KEEPS_SETTINGS),
            Some(_) => {}
            None => {
                if !self.is_whole && issuer.owner().is_none() {
                    self.warn(&issuer, "is restored too, and every tenant can use it");
                }
                // They may be those of another Kubernetes cluster.
                if issuer.settings.source == KeySource::Kubernetes {
                    issuer.keys = None;
                }
                self.issuers.push(issuer);
            }
        }
        self.provenance.extend_from_slice(&saved.provenance);
    }

    /// `issuer` is the one that the role would trust.
    fn add_role(
        &mut self,
        saved: &InForce<IamRoleRecord>,
        issuer: Option<&IssuerRecord>,
        sides: &Sides<'_>,
    ) {
        let role = &saved.record;
        match (sides.target.iam_roles.get(&role.key), issuer) {
            (Some(other), _) if other.settings != role.settings => self.warn(role, KEEPS_SETTINGS),
            (Some(_), _) => {}
            (None, Some(issuer)) if !sides.has_trusted(role, issuer) => {
                self.warn(
                    role,
                    &format!(
                        "is left out, because {} is another issuer in the cluster",
                        issuer.name
                    ),
                );
                return self
                    .left_out_roles
                    .push(format!("{}/{}", role.key.tenant, role.key.name));
            }
            (None, _) => {
                if issuer.is_none() {
                    self.warn(
                        role,
                        &format!(
                            "cannot be assumed until issuer {} exists",
                            role.settings.issuer
                        ),
                    );
                }
                self.iam_roles.push(role.clone());
            }
        }
        self.provenance.extend_from_slice(&saved.provenance);
    }

    fn warn(&mut self, record: &impl Inheritable, text: &str) {
        self.warnings.push(format!("{} {text}", describe(record)));
    }
}

impl Sides<'_> {
    fn lacks_tenant(&self, owner: Option<TenantId>) -> bool {
        owner.is_some_and(|tenant| {
            self.target
                .tenants
                .get(&tenant)
                .is_none_or(|record| record.state.is_gone())
        })
    }

    /// Whether the cluster has never had a record, or lost it with its tenant.
    fn is_due<R: Inheritable>(&self, saved: &InForce<R>, merges: bool) -> bool {
        let is_restored =
            |origin: &ProvenanceRecord| self.target.provenance.get(&origin.key).is_some();
        if saved.provenance.iter().any(is_restored) {
            return false;
        }
        let is_foreign = saved
            .provenance
            .iter()
            .all(|origin| origin.creator != self.target_cluster);
        // A restore that brought the tenant back may have been interrupted before this record.
        let owner = saved.record.owner();
        let revived_up_to = owner.and_then(|tenant| {
            self.target
                .tenants
                .get(&tenant)?
                .lineage
                .clusters
                .get(&self.target_cluster)
        });
        let is_revived = self.is_same_cluster && revived_up_to >= Some(&saved.record.revision());
        self.lacks_tenant(owner) || is_revived || (merges && is_foreign)
    }

    /// Whether an issuer is the one that a role of the backup trusts, or has its URL.
    fn has_trusted(&self, role: &IamRoleRecord, issuer: &IssuerRecord) -> bool {
        let owners = [role.owner(), None];
        let usable = owners
            .iter()
            .filter_map(|owner| self.access.identities.get(owner));
        let mut usable = usable
            .flat_map(|saved| &saved.issuers)
            .map(|saved| &saved.record);
        let trusted = usable.find(|saved| saved.name == issuer.name);
        issuer.serves(role.key.tenant)
            && trusted.is_some_and(|saved| {
                saved.settings.url == issuer.settings.url
                    || saved.provenance_key() == issuer.provenance_key()
            })
    }
}
