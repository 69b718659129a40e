//! Decides which issuers and IAM roles a restore adds: those that the cluster has never had.
//!
//! A role refers to its issuer by name, so it is left out where that name means another issuer.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_metadata::{
    IamRoleRecord, Inheritable, IssuerRecord, KeySource, ProvenanceRecord, TenantId,
};

use super::plan::{Plan, Sides};

const KEEPS_SETTINGS: &str = "exists with other settings, and keeps them";

/// An issuer or role, in a message.
pub(super) fn describe(record: &impl Inheritable) -> String {
    let owner = record.owner().map(|tenant| format!(" of tenant {tenant}"));
    record.label() + &owner.unwrap_or_default()
}

impl Plan {
    /// Adds the roles and issuers of its tenants, and the shared issuers that they use.
    pub fn add_identities(&mut self, sides: &Sides<'_>) {
        let living = self.tenants.iter().filter(|record| !record.state.is_gone());
        let mut owners: BTreeSet<_> = living.map(|record| Some(record.tenant)).collect();
        owners.extend(self.is_whole.then_some(None));
        let (saved, merges) = (sides.saved, self.merges);
        let mut roles: Vec<_> = saved.iam_roles.values().collect();
        roles.retain(|role| owners.contains(&role.owner()) && sides.is_due(*role, merges));
        let used: BTreeSet<_> = roles
            .iter()
            .map(|role| {
                role.settings
                    .untrusted_issuer()
                    .unwrap_or(&role.settings.issuer)
            })
            .collect();
        let issuers = saved
            .issuers
            .values()
            .filter(|issuer| match issuer.owner() {
                owner if owners.contains(&owner) => sides.is_due(*issuer, merges),
                owner => {
                    owner.is_none()
                        && used.contains(issuer.name.as_str())
                        && sides.is_due(*issuer, true)
                }
            });

        let in_force = saved.issuers.values().map(Inheritable::provenance_key);
        let in_force: BTreeSet<_> = in_force
            .chain(saved.iam_roles.values().map(Inheritable::provenance_key))
            .collect();
        let former = sides.access.provenance.values().filter(|origin| {
            !in_force.contains(&origin.key)
                && owners.contains(&origin.owner())
                && (merges || sides.lacks_tenant(origin.owner()))
        });
        self.provenance.extend(former.cloned());

        let existing = sides.target.issuers.values();
        let mut by_name: BTreeMap<_, _> = existing.map(|issuer| (&issuer.name, issuer)).collect();
        for issuer in issuers {
            self.add_issuer(issuer, by_name.get(&issuer.name).copied(), sides);
            by_name.entry(&issuer.name).or_insert(issuer);
        }
        for role in roles {
            self.add_role(role, by_name.get(&role.settings.issuer).copied(), sides);
        }
    }

    /// For a cluster that cannot store them.
    pub fn leave_out_identities(&mut self) {
        (self.issuers, self.iam_roles, self.provenance) = Default::default();
        self.warnings.push("the issuers and IAM roles of later backups require `hikyaku cluster finalize`; then restore again".to_owned());
    }

    fn add_issuer(
        &mut self,
        saved: &IssuerRecord,
        namesake: Option<&IssuerRecord>,
        sides: &Sides<'_>,
    ) {
        let mut issuer = saved.clone();
        match namesake {
            Some(other) if !saved.is_same_as(other) => {
                self.warn(
                    &issuer,
                    "is left out, because its name belongs to one with another URL, keys or tenant",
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
        self.provenance.extend(sides.provenance_of(saved).cloned());
    }

    /// `issuer` is the one that the role would trust.
    fn add_role(&mut self, role: &IamRoleRecord, issuer: Option<&IssuerRecord>, sides: &Sides<'_>) {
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
                if issuer.is_none() && role.settings.untrusted_issuer().is_none() {
                    let name = &role.settings.issuer;
                    self.warn(role, &format!("cannot be assumed until issuer {name} exists, and is set on the role again"));
                }
                self.iam_roles.push(role.clone());
            }
        }
        self.provenance.extend(sides.provenance_of(role).cloned());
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

    fn provenance_of(&self, record: &impl Inheritable) -> Option<&ProvenanceRecord> {
        self.access.provenance.get(&record.provenance_key())
    }

    /// Whether the cluster has never had a record, or lost it with its tenant.
    fn is_due(&self, saved: &impl Inheritable, merges: bool) -> bool {
        if self
            .target
            .provenance
            .get(&saved.provenance_key())
            .is_some()
        {
            return false;
        }
        let is_foreign = self
            .provenance_of(saved)
            .is_none_or(|origin| origin.creator != self.target_cluster);
        // A restore that brought the tenant back may have been interrupted before this record.
        let owner = saved.owner();
        let revived_up_to = owner.and_then(|tenant| {
            self.target
                .tenants
                .get(&tenant)?
                .lineage
                .clusters
                .get(&self.target_cluster)
        });
        let is_revived = self.is_same_cluster && revived_up_to >= Some(&saved.revision());
        self.lacks_tenant(owner) || is_revived || (merges && is_foreign)
    }

    /// Whether an issuer is the one that a role of the backup trusts.
    fn has_trusted(&self, role: &IamRoleRecord, issuer: &IssuerRecord) -> bool {
        let trusted = self.saved.issuers.get(&issuer.name);
        let serves = |issuer: &IssuerRecord| issuer.serves(role.key.tenant);
        serves(issuer) && trusted.is_some_and(|saved| serves(saved) && saved.is_same_as(issuer))
    }
}
