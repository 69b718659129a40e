//! The issuers and IAM roles that are in force: those of the backup's cluster, as changed or deleted by any other that has
//! had them. Of several changes, the latest wins.

use hikyaku_metadata::{IamRoleRecord, Inheritable, IssuerRecord, ProvenanceRecord};

use super::identity_history::{ByLabel, Snapshot};

/// What is in force for one owner.
#[derive(Default)]
pub(crate) struct Identities {
    pub issuers: Vec<InForce<IssuerRecord>>,
    pub roles: Vec<InForce<IamRoleRecord>>,
    /// The provenance of what is gone. It is passed on, because the backups that show the deletion may be elsewhere.
    pub deleted: Vec<ProvenanceRecord>,
    /// What other clusters have changed or deleted.
    pub warnings: Vec<String>,
}

/// An issuer or role to restore.
pub(crate) struct InForce<R> {
    pub record: R,
    /// Its own, and that of the namesake which it replaces, if any.
    pub provenance: Vec<ProvenanceRecord>,
}

impl Identities {
    pub(super) fn new(own: &Snapshot, others: &[&Snapshot]) -> Self {
        let mut identities = Self::default();
        let mut gone = own.provenance.clone();
        let issuers = own.issuers.values().map(|issuer| issuer.provenance_key());
        for key in issuers.chain(own.roles.values().map(|role| role.provenance_key())) {
            gone.remove(&key);
        }
        identities.deleted.extend(gone.into_values());
        identities.issuers = identities.resolve(own, others, |snapshot| &snapshot.issuers);
        identities.roles = identities.resolve(own, others, |snapshot| &snapshot.roles);
        identities
    }

    fn resolve<R: Inheritable>(
        &mut self,
        own: &Snapshot,
        others: &[&Snapshot],
        records: fn(&Snapshot) -> &ByLabel<R>,
    ) -> Vec<InForce<R>> {
        let mut in_force = Vec::new();
        for (label, saved) in records(own) {
            let origin = own.provenance_of(&**saved);
            let mut relatives = others.to_vec();
            relatives.retain(|other| other.has_had(&origin, saved.created_at_ms()));
            if let Some(revoker) = relatives
                .iter()
                .find(|other| !records(other).contains_key(label))
            {
                self.warnings.push(format!(
                    "{} is not restored, because it was deleted in cluster {:032x}",
                    describe(&**saved),
                    revoker.cluster
                ));
                self.deleted.push(origin);
                continue;
            }
            let holders = relatives.into_iter().chain([own]);
            let holder = holders
                .max_by_key(|holder| records(holder)[label].recency())
                .unwrap_or(own);
            let record = R::clone(&records(holder)[label]);
            if record.recency().0 != saved.recency().0 {
                self.warnings.push(format!(
                    "{} is restored as it was changed in cluster {:032x}; check it",
                    describe(&record),
                    holder.cluster
                ));
            }
            let mut provenance = vec![holder.provenance_of(&record), origin];
            provenance.dedup();
            in_force.push(InForce { record, provenance });
        }
        in_force
    }
}

/// An issuer or role, in a message.
pub(crate) fn describe(record: &impl Inheritable) -> String {
    let owner = record.owner().map(|tenant| format!(" of tenant {tenant}"));
    record.label() + &owner.unwrap_or_default()
}
