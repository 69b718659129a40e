//! Turns what clusters know of a grant into claims, and the verdict on them into the grant to restore.
//!
//! The record of a grant is exact. Without one, as below format level 16, a claim follows from the grant's revision, its
//! tenant's lineage, or its provenance.

use std::sync::Arc;

use hikyaku_metadata::{
    Claim, Grant, GrantKey, GrantKind, GrantRecord, GrantVersion, Inheritable, InheritedValue,
    Lineage, Origin, ProvenanceRecord, Standing, TenantId, TenantState, decide, digest_of_text,
};

use super::cluster_history::{ClusterHistory, ParentIdentity};

/// By how much the end of a backup and the times in its records may disagree.
pub(super) const CLOCK_TOLERANCE_MS: u64 = 60_000;

/// The terms of a grant that may have changed in a way that nothing shows.
const UNKNOWN_TERMS: u64 = u64::MAX;

/// Stands for a cluster in the versions of issuers and roles, whose time of change orders their copies in all clusters.
const ANY_CLUSTER: u128 = 0;

/// What is in force for a grant.
pub(super) struct Ruling {
    /// `None` if it was removed.
    pub terms: Option<u64>,
    /// The grant with these terms, or else as it was asked about.
    pub grant: Grant,
    /// Whether clusters disagree, or no backup has the grant with these terms.
    pub is_doubtful: bool,
    /// The cluster whose claim holds.
    pub cluster: u128,
    origin: Origin,
    /// What the restored cluster is to know.
    pub record: GrantRecord,
}

/// The claim of one cluster.
struct Witness<'a> {
    cluster: &'a ClusterHistory,
    claim: Claim,
    /// Where a lineage would say that its terms were set.
    origin: Origin,
}

impl Ruling {
    /// What a lineage stores of it; nothing for the default terms.
    pub fn to_inherited(&self) -> Option<InheritedValue> {
        let digest = self.terms.filter(|terms| *terms != 0)?;
        Some(InheritedValue {
            origin: self.origin,
            digest,
        })
    }
}

/// The key of a grant in [`Lineage::values`], if it has one. The texts are a stored format.
pub(super) fn lineage_subject(grant: &Grant) -> Option<u64> {
    match grant {
        Grant::Tenant(_) | Grant::TenantState(_) | Grant::Policy(_) => Some(grant.key().digest),
        Grant::KeyState(_, id) => Some(digest_of_text(&format!("state {id}"))),
        Grant::AccessKey(_, id) => Some(digest_of_text(&format!("restrictions {id}"))),
        _ => None,
    }
}

/// Decides about a grant. `clusters` begins with that of the backup. `has_removed` tells whether one that lacks the grant
/// has had it. `None` if none knows of it.
pub(super) fn judge(
    grant: &Grant,
    clusters: &[&ClusterHistory],
    has_removed: impl Fn(&ClusterHistory) -> bool,
) -> Option<Ruling> {
    let (key, kind, own) = (grant.key(), grant.kind(), clusters[0]);
    let mut witnesses: Vec<_> = clusters
        .iter()
        .filter_map(|cluster| cluster.witness(grant, key, cluster.id == own.id, &has_removed))
        .collect();
    let is_off = |witness: &Witness<'_>| kind.is_switch() && witness.claim.terms != Some(0);
    if witnesses
        .first()
        .is_some_and(|first| first.cluster.id == own.id && is_off(first))
    {
        // A drill has not replaced production once that has a later backup, so it switches nothing on.
        witnesses.retain(|witness| is_off(witness) || witness.cluster.position >= own.position);
    }
    let claims: Vec<_> = witnesses
        .iter()
        .map(|witness| witness.claim.clone())
        .collect();
    let verdict = decide(kind, &claims)?;
    let Witness {
        cluster,
        claim,
        origin,
    } = &witnesses[verdict.claim];

    let held = witnesses
        .iter()
        .filter_map(|witness| Some(&witness.cluster.held.get(&key)?.0));
    let derived = derived_policies(grant, clusters);
    let withheld = clusters
        .iter()
        .filter_map(|cluster| cluster.withheld.get(&key));
    let values = held
        .chain(withheld)
        .chain([grant])
        .chain(&derived)
        .filter(|value| Some(value.terms()) == claim.terms);
    let value = values.rev().max_by_key(|value| match value {
        Grant::Issuer(issuer) => issuer.keys_changed_at_ms,
        _ => 0,
    });
    Some(Ruling {
        terms: claim.terms,
        grant: value.unwrap_or(grant).clone(),
        is_doubtful: verdict.is_conflict
            || (claim.terms.is_some() && value.is_none() && !kind.is_switch()),
        cluster: cluster.id,
        origin: *origin,
        record: GrantRecord {
            key,
            version: verdict.version,
            base: claim.base.or(claim.terms).unwrap_or(0),
            standing: claim.terms.map_or(Standing::Revoked, |_| Standing::Held),
            revision: 0,
        },
    })
}

/// The later states of a policy that its digest alone can identify: no policy, and the policy after deletions of roles.
fn derived_policies(grant: &Grant, clusters: &[&ClusterHistory]) -> Vec<Grant> {
    let Grant::Policy(queue) = grant else {
        return Vec::new();
    };
    let marked = queue.policy_without_roles(|role| {
        let keys = clusters[0].roles.get(role).into_iter().flatten();
        let mut records = keys.flat_map(|key| {
            clusters
                .iter()
                .filter_map(move |cluster| cluster.records.get(key))
        });
        // A backup from the middle of a role's deletion no longer has the role.
        clusters[0]
            .records
            .contains_key(&GrantKey::of_role_deletion(role))
            || records.any(|record| record.standing == Standing::Revoked)
    });
    let with_policy = |policy| {
        let mut queue = queue.clone();
        Arc::make_mut(&mut queue).settings.policy = policy;
        Grant::Policy(queue)
    };
    marked
        .into_iter()
        .chain([String::new()])
        .map(with_policy)
        .collect()
}

/// Whether it is a target in version 2 of its stored form, which needs a data key of its tenant.
pub(super) fn has_encrypted_input(grant: &Grant) -> bool {
    matches!(grant, Grant::RuleTarget(rule, id) if rule.targets[id].starts_with("2:"))
}

/// The terms that count if the order of two states is unknown. A removal holds, and so does a switch that is off.
fn safer_terms(kind: GrantKind, first: Option<u64>, second: Option<u64>) -> Option<u64> {
    let first = first?;
    let second = second?;
    if first == second || kind.is_switch() {
        Some(first.max(second))
    } else {
        Some(UNKNOWN_TERMS)
    }
}

fn version_of(Origin { cluster, revision }: Origin) -> GrantVersion {
    GrantVersion::of_revisions([(cluster, revision)])
}

impl ClusterHistory {
    fn witness(
        &self,
        grant: &Grant,
        key: GrantKey,
        is_own: bool,
        has_removed: impl Fn(&Self) -> bool,
    ) -> Option<Witness<'_>> {
        let (held, seen_at_ms) = self
            .held
            .get(&key)
            .map(|(held, at_ms)| (held, *at_ms))
            .unzip();
        // A deleted tenant is restored as suspended, so only an active one undoes a deletion.
        if matches!(held, Some(Grant::Tenant(record)) if record.state == TenantState::Suspended) {
            return None;
        }
        let (terms, no_lineage) = (held.map(Grant::terms), Lineage::default());
        let tenant = self
            .current
            .get(&key.owner)
            .map(|record| &**record)
            .or(self.tenant(key.owner));
        let lineage = tenant.map_or(&no_lineage, |record| &record.lineage);
        let subject = lineage_subject(grant);
        let inherited = subject.and_then(|subject| lineage.values.get(&subject));
        let (cluster, revision) = match held {
            Some(Grant::Issuer(issuer)) => (ANY_CLUSTER, issuer.modified_at_ms),
            Some(Grant::IamRole(role)) => (ANY_CLUSTER, role.modified_at_ms),
            held => (self.id, held.map_or(0, Grant::revision)),
        };
        let recorded = Origin { cluster, revision };
        let origin = inherited
            .filter(|value| Some(value.digest) == terms)
            .map_or(recorded, |value| value.origin);

        let exact = self
            .records
            .get(&key)
            .and_then(|record| Claim::of_record(record, terms));
        // A restore encrypts inputs. Anyone else who had done so would have left a record.
        if !is_own
            && exact.is_none()
            && held.is_some_and(has_encrypted_input)
            && !has_encrypted_input(grant)
        {
            return None;
        }
        let seen_at_ms = seen_at_ms.max(self.records_seen_at_ms.get(&key).copied());
        let mut claim = match (exact, self.forgotten_after(grant, seen_at_ms)) {
            (Some(claim), Some(until_ms)) if claim.terms.is_some() => Claim {
                terms: Some(UNKNOWN_TERMS),
                version: claim.version.merged(&GrantVersion::at(self.id, until_ms)),
                ..claim
            },
            (Some(claim), _) => Claim {
                terms: claim
                    .terms
                    .map(|terms| self.withheld.get(&key).map_or(terms, Grant::terms)),
                ..claim
            },
            (None, _) if held.is_none() => {
                has_removed(self).then(|| self.claim_at(None, self.finished_at_ms))?
            }
            (None, Some(until_ms)) => self.claim_at(Some(UNKNOWN_TERMS), until_ms),
            (None, None) => {
                let is_copy = subject.is_some()
                    && !lineage.is_empty()
                    && lineage.values.len() < Lineage::VALUES_MAX;
                Claim {
                    terms,
                    version: version_of(origin),
                    base: inherited.map(|value| value.digest).or(is_copy.then_some(0)),
                    is_blank_copy: is_copy && inherited.is_none() && terms == Some(0),
                    ..Claim::default()
                }
            }
        };
        if let Some(later) = self.possibly_later_claim(key, terms) {
            claim.terms = safer_terms(grant.kind(), claim.terms, later.terms);
        }
        let seen = [recorded]
            .into_iter()
            .chain(inherited.map(|value| value.origin));
        claim.seen = seen.fold(
            GrantVersion::of_revisions(lineage.clusters.clone()),
            |all, origin| all.merged(&version_of(origin)),
        );
        Some(Witness {
            cluster: self,
            claim,
            origin,
        })
    }

    /// The claim that may have given way to a lost change only because the clocks were ahead.
    fn possibly_later_claim(&self, key: GrantKey, saved_terms: Option<u64>) -> Option<Claim> {
        let (record, current_terms) = self.outranked.get(&key)?;
        let future_date = self.records.get(&key.of_future_date())?;
        if !self.records.get(&key)?.may_predate(record, future_date) {
            return None;
        }
        Claim::of_record(record, current_terms.or(saved_terms))
    }

    fn claim_at(&self, terms: Option<u64>, at_ms: u64) -> Claim {
        Claim {
            terms,
            version: GrantVersion::at(self.id, at_ms),
            ..Claim::default()
        }
    }

    /// Until when records of the grant's tenant were dropped, if that is after the last backup with the grant.
    fn forgotten_after(&self, grant: &Grant, seen_at_ms: Option<u64>) -> Option<u64> {
        // The first record is never dropped, and the grant of a key speaks for its state.
        if matches!(grant.kind(), GrantKind::Tenant | GrantKind::KeyState) {
            return None;
        }
        let forgotten = self.records.get(&match grant.tags() {
            Some(_) => GrantKey::of_forgotten_secondary(grant.owner()),
            None => GrantKey::of_forgotten(grant.owner()),
        })?;
        forgotten
            .version
            .changed_at_ms()
            .filter(|until_ms| Some(*until_ms) > seen_at_ms)
    }

    /// The provenance that a copy of one of its issuers or roles gets.
    pub fn provenance_of(&self, record: &impl Inheritable) -> ProvenanceRecord {
        let key = record.provenance_key();
        let creator = self
            .provenance
            .get(&key)
            .map_or(self.id, |inherited| inherited.creator);
        ProvenanceRecord {
            key,
            creator,
            revision: 0,
        }
    }

    /// Whether it had created an issuer or role by its last backup with the owner, or was given it by a restore.
    pub fn has_had(&self, origin: &ProvenanceRecord, created_at_ms: u64) -> bool {
        let owner = ParentIdentity::Tenant(origin.owner().unwrap_or(TenantId::SYSTEM));
        let is_created =
            |until_ms: &u64| created_at_ms.saturating_sub(CLOCK_TOLERANCE_MS) <= *until_ms;
        self.provenance.contains_key(&origin.key)
            || (origin.creator == self.id && self.listed.get(&owner).is_some_and(is_created))
    }
}

#[cfg(test)]
mod tests {
    use hikyaku_metadata::{RecordChange, Records, TokenDigest, TokenRecord, TokenRole, Update};

    use super::*;

    fn token() -> Grant {
        Grant::Token(Arc::new(TokenRecord {
            name: "portal".to_owned(),
            role: TokenRole::Admin,
            digest: TokenDigest([0; 32]),
            created_at_ms: 0,
            expires_at_ms: None,
            revision: 1,
        }))
    }

    fn catalogue_of(grants: &[GrantRecord]) -> Records {
        let mut records = Records::default();
        for record in grants {
            records.apply(RecordChange::Grant(Update::Put(Arc::new(record.clone()))));
        }
        records
    }

    #[test]
    fn a_lost_change_with_a_future_date_outranks_only_earlier_changes() {
        let grant = token();
        let record = |at_ms, standing| GrantRecord {
            key: grant.key(),
            version: GrantVersion::at(0, at_ms),
            base: 0,
            standing,
            revision: 1,
        };
        let change = record(1_000, Standing::Held);
        let lost = catalogue_of(&[change.to_future_date(10), change]);
        for (at_ms, standing, expected) in [
            (5, Standing::Revoked, Some(grant.terms())),
            (30, Standing::Revoked, None),
            (30, Standing::Orphaned(7), Some(UNKNOWN_TERMS)),
        ] {
            let later = catalogue_of(&[record(at_ms, standing)]);
            let mut running = ClusterHistory::default();
            running.add_part(&lost, false, 20);
            running.add_current(&later);
            let mut saved = ClusterHistory::default();
            saved.add_part(&later, false, 40);
            saved.add_part(&lost, false, 20);
            for mut cluster in [running, saved] {
                cluster.held.insert(grant.key(), (grant.clone(), 20));
                let ruling = judge(&grant, &[&cluster], |_| false).unwrap();
                assert_eq!(ruling.terms, expected, "{standing:?} at {at_ms}");
            }
        }
    }

    #[test]
    fn a_record_in_a_backup_proves_nothing_once_later_ones_were_dropped() {
        let grant = token();
        let record = |key, at_ms| {
            let (version, standing) = (GrantVersion::at(0, at_ms), Standing::Held);
            (
                key,
                Arc::new(GrantRecord {
                    key,
                    version,
                    base: 0,
                    standing,
                    revision: 1,
                }),
            )
        };
        for (dropped_until_ms, is_doubtful) in [(15, false), (25, true)] {
            let mut cluster = ClusterHistory::default();
            cluster.held.insert(grant.key(), (grant.clone(), 20));
            cluster.records.extend([
                record(grant.key(), 10),
                record(GrantKey::of_forgotten(grant.owner()), dropped_until_ms),
            ]);
            assert_eq!(
                judge(&grant, &[&cluster], |_| false).unwrap().is_doubtful,
                is_doubtful
            );
        }
    }
}
