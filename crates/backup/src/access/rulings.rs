//! Collects what a restore has decided about grants: for its report, and for the records that it gives the cluster.

use std::collections::BTreeMap;

use hikyaku_metadata::{Endpoint, Grant, GrantKey, GrantKind, GrantRecord};

use super::evidence::Ruling;

/// The outcome for tags of which each state allows something else.
pub(super) const CONFLICTING_TAGS: &str = "gets the value hikyaku:unknown for each tag whose old and new values admit different callers; set those tags again";

/// See the module.
#[derive(Default)]
pub(crate) struct Rulings {
    /// The records to pass on, with the terms that are in force; `None` for a former grant.
    pub records: BTreeMap<GrantKey, (GrantRecord, Option<u64>)>,
    /// Each is for the operator if its parent is restored.
    pub warnings: Vec<(Grant, String)>,
    /// Like `records`, but passed on only if the operator overrules the doubt.
    pub(super) doubtful_subscriptions: BTreeMap<GrantKey, (GrantRecord, Option<u64>)>,
}

impl Rulings {
    /// Notes the ruling on a grant, which has the ids of the backup. `own` is the backup's cluster.
    pub(super) fn add(&mut self, grant: &Grant, ruling: &Ruling, own: u128) {
        let (kind, cluster) = (grant.kind(), ruling.cluster);
        // The pause of a subscription comes last, so a repeated restore must find the same doubt.
        if kind == GrantKind::Subscription && ruling.is_doubtful {
            self.doubtful_subscriptions
                .insert(ruling.record.key, (ruling.record.clone(), None));
        } else {
            self.records
                .insert(ruling.record.key, (ruling.record.clone(), ruling.terms));
        }
        // A restore takes these from the cluster's latest backup, where they are simply absent.
        let is_routine = cluster == own
            && matches!(
                kind,
                GrantKind::AccessKey | GrantKind::Issuer | GrantKind::IamRole
            );
        let is_changed = ruling.terms != Some(grant.terms());
        let text = match (kind, ruling.terms) {
            (GrantKind::Tenant, _) => return,
            (_, None) if is_routine => return,
            (_, None) => {
                format!(
                    "is not restored, because it was deleted in cluster {cluster:032x}; see --ignore-revocations"
                )
            }
            _ if ruling.is_doubtful => format!(
                "{}, because its last change in cluster {cluster:032x} cannot be restored, or conflicts with another cluster's; check it",
                disabled_text(grant)
            ),
            (GrantKind::TenantState, Some(1..)) if is_changed => {
                format!("is restored as suspended, as it is in cluster {cluster:032x}")
            }
            (
                GrantKind::TenantState
                | GrantKind::KeyState
                | GrantKind::AccessKey
                | GrantKind::Policy,
                _,
            ) => return,
            _ if is_changed && !is_routine => {
                format!("is restored as it was changed in cluster {cluster:032x}; check it")
            }
            _ => return,
        };
        self.warn(grant, &text);
    }

    pub(super) fn warn(&mut self, grant: &Grant, text: &str) {
        self.warnings
            .push((grant.clone(), format!("{grant} {text}")));
    }
}

pub(super) fn disabled_text(grant: &Grant) -> &'static str {
    match grant {
        Grant::Tenant(_) | Grant::TenantState(_) => "is restored as suspended",
        Grant::AccessKey(..) | Grant::KeyState(..) | Grant::Rule(_) => "is restored as disabled",
        Grant::RuleTarget(..) => "is restored with its rule disabled",
        Grant::IamRole(_) => "is restored without trusting its issuer",
        Grant::Policy(_) => "is restored without its Allow statements",
        Grant::Tags(_) | Grant::RuleTags(_) => {
            "is restored without the tags by which a stored policy gives access, and with the value hikyaku:unknown for those by which it may deny access"
        }
        Grant::Subscription(subscription) if matches!(subscription.endpoint, Endpoint::Url(_)) => {
            "is restored as paused"
        }
        Grant::Token(_) | Grant::Issuer(_) | Grant::Subscription(_) => "is not restored",
    }
}
