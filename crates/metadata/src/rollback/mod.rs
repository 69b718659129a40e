//! Plans the commands that repeat the changes of grants which the metadata lost in a forced recovery or a restore of disk images.
//!
//! Nothing is switched on or created again, because the copy that knows of it may have missed its revocation. Other changes
//! are repeated as they were last known, since it cannot be told whether they allow more or less. Tenants and
//! access keys are suspended or disabled instead of deleted, because undoing a deletion may be the purpose of the rollback.

mod namesakes;
mod steps;

use std::collections::{BTreeMap, BTreeSet};

use crate::catalogue::Records;
use crate::command::Command;
use crate::command::event::change_rule::{ChangeRule, RuleChange};
use crate::command::identity::change::IdentityChange;
use crate::command::queue::replace_policy::ReplacePolicy;
use crate::command::restore::grant::{GrantChange, MergeGrant};
use crate::command::tenant::change_access_key::ChangeAccessKey;
use crate::command::tenant::restrict_access_key::RestrictAccessKey;
use crate::command::tenant::set_tenant_state::SetTenantState;
use crate::command::tenant::tokens::DeleteToken;
use crate::command::topic::change_subscription::{ChangeSubscription, SubscriptionChange};
use crate::grant::decide::{Claim, decide};
use crate::grant::{Grant, GrantKind};
use crate::record::grant::{GrantKey, GrantRecord, GrantVersion, Standing};
use crate::record::iam_role::IamRoleRecord;
use crate::record::rule::RuleRecord;
use crate::record::tenant::{AccessKeyState, TenantRecord, TenantState};
use steps::{is_lost, replace_subscription, retag};

/// Bounds the size of a command. No role is revoked this often between two backups of its metadata.
const REPEATED_REVOCATIONS_MAX: u64 = 1_000;

/// Two catalogues of one cluster.
struct Rollback<'a> {
    /// A copy from before the rollback, which may also be merely behind.
    before: &'a Records,
    now: &'a Records,
    cluster: u128,
}

/// The commands that take away what `now` grants and `before` had revoked, each with a description.
pub fn plan_revocations(before: &Records, now: &Records) -> Vec<(String, Command)> {
    let mut commands = namesakes::plan(before, now);
    commands.extend(plan_lost_changes(before, now));
    commands.extend(namesakes::plan_deleted_roles(before, now));
    commands
}

fn plan_lost_changes(before: &Records, now: &Records) -> Vec<(String, Command)> {
    let mut lost: BTreeMap<GrantKey, &GrantRecord> = before
        .grants
        .values()
        .filter(|record| is_lost(record, now))
        .map(|record| (record.key, record))
        .collect();
    let is_older = |record: &TenantRecord| {
        before
            .tenants
            .get(&record.tenant)
            .is_some_and(|known| known.revision > record.revision)
    };
    if lost.is_empty() && !now.tenants.values().any(is_older) {
        return Vec::new();
    }
    let cluster = now.cluster.as_ref().map_or(0, |cluster| cluster.cluster_id);
    let rollback = Rollback {
        before,
        now,
        cluster,
    };
    let known: BTreeMap<GrantKey, Grant> = before
        .all_grants()
        .into_iter()
        .map(|grant| (grant.key(), grant))
        .collect();
    let (mut commands, mut deleted_tenants) = (Vec::new(), BTreeSet::new());
    for grant in now.all_grants() {
        let (key, record) = (grant.key(), lost.remove(&grant.key()));
        if let Grant::Token(token) = &grant
            && deleted_tenants.contains(&key.owner)
        {
            commands.push((
                grant.to_string(),
                DeleteToken {
                    name: token.name.clone(),
                }
                .into(),
            ));
            continue;
        }
        let Some(changes) = rollback.changes(&grant, record, known.get(&key)) else {
            continue;
        };
        if grant.kind() == GrantKind::Tenant && !changes.is_empty() {
            deleted_tenants.insert(key.owner);
        }
        commands.extend(
            rollback
                .command(&grant, record, changes)
                .map(|command| (grant.to_string(), command)),
        );
    }
    for record in lost
        .into_values()
        .filter(|record| record.standing != Standing::Held)
        .filter(|record| record.standing == Standing::Revoked || !rollback.may_be_outdated(record))
    {
        let (record, changes) = (record.clone(), Vec::new());
        commands.push((
            "a former grant".to_owned(),
            MergeGrant {
                record,
                changes,
                planned_for: None,
            }
            .into(),
        ));
    }
    commands
}

impl Rollback<'_> {
    /// Whether a lost record may outrank a change since the rollback only because the clocks were ahead.
    fn may_be_outdated(&self, lost: &GrantRecord) -> bool {
        let current = self.now.grants.get(&lost.key);
        let future_date = self.before.grants.get(&lost.key.of_future_date());
        current
            .zip(future_date)
            .is_some_and(|(current, future_date)| lost.may_predate(current, future_date))
    }

    /// Without a record, the changes are those of switches, which every format level has a command for.
    fn command(
        &self,
        grant: &Grant,
        record: Option<&GrantRecord>,
        mut changes: Vec<GrantChange>,
    ) -> Option<Command> {
        let Some(mut record) = record.cloned() else {
            return match changes.pop()? {
                GrantChange::Tenant(command) => Some(command.into()),
                GrantChange::KeyState(command) => Some(command.into()),
                _ => None,
            };
        };
        let is_removed = changes.iter().any(|change| {
            matches!(
                change,
                GrantChange::Subscription(ChangeSubscription {
                    change: SubscriptionChange::Remove,
                    ..
                })
            )
        });
        if is_removed {
            record.standing = Standing::Revoked;
        } else if record.standing != Standing::Revoked || grant.kind() == GrantKind::AccessKey {
            record.standing = Standing::Held;
        }
        let planned_for = Some(
            self.now
                .grants
                .get(&record.key)
                .map(|kept| kept.version.clone())
                .unwrap_or_default(),
        );
        Some(
            MergeGrant {
                record,
                changes,
                planned_for,
            }
            .into(),
        )
    }

    /// What a grant needs, given the record that was lost and the grant as it was known; `None` if it stays as it is.
    fn changes(
        &self,
        grant: &Grant,
        lost: Option<&GrantRecord>,
        known: Option<&Grant>,
    ) -> Option<Vec<GrantChange>> {
        let earlier = match lost {
            Some(record) => Claim::of_record(record, known.map(Grant::terms)),
            None => self.unrecorded_claim(grant, known),
        }?;
        let recorded = self
            .now
            .grants
            .get(&grant.key())
            .and_then(|record| Claim::of_record(record, Some(grant.terms())));
        let claims = [
            recorded.unwrap_or_else(|| self.claim_at(grant.revision(), grant.terms())),
            earlier,
        ];
        let verdict = decide(grant.kind(), &claims)?;
        let wanted = match claims[verdict.claim].terms {
            _ if verdict.claim == 0 => return None,
            None => None,
            Some(terms) if terms == grant.terms() => return Some(Vec::new()),
            Some(0) if grant.kind().is_switch() || grant.kind() == GrantKind::AccessKey => {
                return None;
            }
            Some(_) if known.is_some() && lost.is_some_and(|lost| self.may_be_outdated(lost)) => {
                let common = grant.restricted_by(known?, &[self.now, self.before]);
                // `replace` would disable a key whose restrictions stay the same.
                if grant.kind() == GrantKind::AccessKey
                    && common.as_ref().map(Grant::terms) == Some(grant.terms())
                {
                    return Some(Vec::new());
                }
                common
            }
            Some(_) if grant.tags().is_some() => match known {
                Some(known)
                    if grant.conflicts_with_tags(known.tags()?, &[self.now, self.before]) =>
                {
                    Some(grant.with_tags(known.tags()?))
                }
                Some(known) => grant.restricted_by(known, &[self.now, self.before]),
                None => grant.after_unknown_change(&[self.now, self.before]),
            },
            // A policy that allowed nothing gets only the new denials.
            Some(_) if grant.allows_nothing() => grant.restricted_by(known?, &[]),
            Some(terms) => known
                .filter(|known| known.terms() == terms)
                .cloned()
                .or_else(|| match terms {
                    0 => grant.clone().disabled(),
                    _ => grant.after_unknown_change(&[]),
                }),
        };
        let mut changes = self.replace(grant, wanted.as_ref());
        if let (Grant::Tags(queue), None) = (grant, known)
            && let Some(closed) = Grant::policy_after_unknown_tags(queue)
        {
            changes.extend(self.replace(&Grant::Policy(queue.clone()), Some(&closed)));
        }
        Some(changes)
    }

    /// What the record of a tenant shows. Revisions can be reused after a rollback, so this only switches off.
    fn unrecorded_claim(&self, grant: &Grant, known: Option<&Grant>) -> Option<Claim> {
        let tenant = self
            .before
            .tenants
            .get(&grant.owner())
            .filter(|_| grant.kind().is_switch())?;
        let terms = known.map_or_else(|| Grant::switch_terms(true), Grant::terms);
        (tenant.revision > grant.revision()).then(|| self.claim_at(tenant.revision, terms))
    }

    fn claim_at(&self, revision: u64, terms: u64) -> Claim {
        Claim {
            terms: Some(terms),
            version: GrantVersion::of_revisions([(self.cluster, revision)]),
            ..Claim::default()
        }
    }

    /// The changes that turn a grant into `wanted`, or take it away.
    fn replace(&self, grant: &Grant, wanted: Option<&Grant>) -> Vec<GrantChange> {
        let change = match (grant, wanted) {
            (Grant::Tenant(record) | Grant::TenantState(record), _) => {
                GrantChange::Tenant(SetTenantState {
                    tenant: record.tenant,
                    state: TenantState::Suspended,
                })
            }
            (Grant::AccessKey(..), Some(wanted @ Grant::AccessKey(record, id)))
                if wanted.terms() != grant.terms() =>
            {
                let restrictions = record.keys[id].restrictions.clone();
                GrantChange::Restrictions(RestrictAccessKey {
                    key: id.clone(),
                    policy: Some(restrictions.policy),
                    expires_at_ms: Some(restrictions.expires_at_ms),
                })
            }
            (Grant::AccessKey(_, id) | Grant::KeyState(_, id), _) => {
                GrantChange::KeyState(ChangeAccessKey {
                    key: id.clone(),
                    state: Some(AccessKeyState::Disabled),
                })
            }
            (Grant::Token(token), _) => GrantChange::Token(DeleteToken {
                name: token.name.clone(),
            }),
            (Grant::Issuer(_), Some(Grant::Issuer(wanted))) => {
                GrantChange::Identity(IdentityChange::PutIssuer {
                    name: wanted.name.clone(),
                    id: wanted.id,
                    settings: wanted.settings.clone(),
                })
            }
            (Grant::Issuer(issuer), _) => GrantChange::Identity(IdentityChange::DeleteIssuer {
                name: issuer.name.clone(),
            }),
            (Grant::IamRole(role), Some(Grant::IamRole(wanted))) => {
                return self.replace_role(role, wanted);
            }
            (Grant::IamRole(role), _) => GrantChange::Identity(IdentityChange::DeleteRole {
                key: role.key.clone(),
            }),
            (Grant::Policy(queue), wanted) => GrantChange::Policy(ReplacePolicy {
                queue: queue.descriptor.id,
                current: queue.settings.policy.clone(),
                policy: match wanted {
                    Some(Grant::Policy(wanted)) => wanted.settings.policy.clone(),
                    _ => String::new(),
                },
            }),
            (Grant::Subscription(subscription), wanted) => {
                GrantChange::Subscription(replace_subscription(subscription, wanted))
            }
            (Grant::Tags(queue), wanted) => {
                let (untag, tag) =
                    retag(queue, wanted.and_then(Grant::tags).unwrap_or(&queue.tags));
                return vec![GrantChange::Untag(untag), GrantChange::Tag(tag)];
            }
            (Grant::Rule(rule) | Grant::RuleTarget(rule, _) | Grant::RuleTags(rule), _) => {
                let (key, changes) = (&rule.key, replace_in_rule(grant, rule, wanted).into_iter());
                return changes
                    .map(|change| {
                        GrantChange::Rule(ChangeRule {
                            key: key.clone(),
                            change,
                        })
                    })
                    .collect();
            }
        };
        vec![change]
    }

    fn replace_role(&self, role: &IamRoleRecord, wanted: &IamRoleRecord) -> Vec<GrantChange> {
        let (key, mut settings) = (role.key.clone(), wanted.settings.clone());
        let created = |records: &Records| {
            records
                .issuers
                .get(&settings.issuer)
                .map(|issuer| issuer.created_at_ms)
        };
        if settings.issuer != role.settings.issuer
            && (created(self.now).is_none() || created(self.now) != created(self.before))
        {
            settings.distrust_issuer();
        }
        let revocations = wanted
            .generation
            .saturating_sub(role.generation)
            .min(REPEATED_REVOCATIONS_MAX);
        let revocations =
            vec![IdentityChange::RevokeRole { key: key.clone() }; revocations as usize];
        let put = IdentityChange::PutRole {
            key,
            id: role.id,
            settings,
        };
        revocations
            .into_iter()
            .chain([put])
            .map(GrantChange::Identity)
            .collect()
    }
}

fn replace_in_rule(grant: &Grant, rule: &RuleRecord, wanted: Option<&Grant>) -> Vec<RuleChange> {
    match (grant, wanted) {
        (_, Some(Grant::Rule(wanted))) => vec![RuleChange::Put {
            definition: wanted.definition.clone(),
            schedule: wanted
                .schedule
                .as_ref()
                .map(|schedule| schedule.expression.clone()),
            is_enabled: wanted.is_enabled && rule.is_enabled,
            tags: BTreeMap::new(),
        }],
        (_, Some(Grant::RuleTarget(wanted, id))) if wanted.targets[id] != rule.targets[id] => {
            vec![RuleChange::PutTargets(
                [(id.clone(), wanted.targets[id].clone())].into(),
            )]
        }
        (_, Some(Grant::RuleTags(wanted))) => vec![
            RuleChange::Untag(rule.tags.keys().cloned().collect()),
            RuleChange::Tag(wanted.tags.clone()),
        ],
        (_, Some(_)) => vec![RuleChange::SetEnabled(false)],
        (Grant::RuleTarget(_, id), None) => vec![RuleChange::RemoveTargets([id.clone()].into())],
        (_, None) => vec![
            RuleChange::RemoveTargets(rule.targets.keys().cloned().collect()),
            RuleChange::Remove,
        ],
    }
}
