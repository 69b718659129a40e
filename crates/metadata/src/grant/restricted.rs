//! Combines two states of a grant into one that allows only what both allow.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use super::policy::{self, CLOSED_IDENTITY, Document, includes_items, includes_pattern, is_denial};
use super::{Grant, Parent, queue_policy, rules, tags};
use crate::catalogue::Records;
use crate::record::grant::{GrantRecord, Standing};
use crate::record::iam_role::IamRoleSettings;
use crate::record::queue::QueueRecord;
use crate::record::subscription::{FILTER_POLICY, SubscriptionRecord, SubscriptionState};
use crate::record::tenant_id::TenantId;

const FILTER_SCOPE: &str = "FilterPolicyScope";
const REDRIVE_POLICY: &str = "RedrivePolicy";

/// Ends the attributes which say that a queue must admit the topic by its policy.
const NEEDS_POLICY: &str = "NeedsPolicy";

/// What is known of the later queues that had the name of a deleted queue, topic, bus or schedule group.
#[derive(Clone, Copy)]
pub struct Namesake<'a> {
    /// The latest such queue in any catalogue.
    pub queue: Option<&'a Arc<QueueRecord>>,
    /// The record with the key [`Grant::name_key`].
    pub deleted: Option<&'a GrantRecord>,
    /// The same record for the tags, on which a policy may depend.
    pub deleted_tags: Option<&'a GrantRecord>,
}

impl Namesake<'_> {
    /// Whether a deleted namesake that no catalogue has may have been created to exclude a subscription's owner.
    /// The subscriptions of that namesake are unknown. [`Self::deleted`] must be the record of the policy.
    pub fn may_exclude(&self, topic: &Arc<QueueRecord>, subscription: &SubscriptionRecord) -> bool {
        subscription.owner != topic.tenant && self.record_of_other_permissions(topic).is_some()
    }

    /// The record which shows that such a namesake may have had other permissions than the last known topic.
    pub fn record_of_other_permissions(&self, topic: &Arc<QueueRecord>) -> Option<&GrantRecord> {
        let last = self.queue.unwrap_or(topic);
        let differs = |record: &GrantRecord, known: Grant| {
            record.base > last.created_at_ms && record.standing != Standing::Orphaned(known.terms())
        };
        let policy = self
            .deleted
            .filter(|record| differs(record, Grant::Policy(last.clone())));
        let tags = self.deleted_tags.filter(|record| {
            differs(record, Grant::Tags(last.clone()))
                && last
                    .settings
                    .policy
                    .to_ascii_lowercase()
                    .contains("resourcetag")
        });
        policy.or(tags)
    }
}

impl Grant {
    /// The grant without what its `later` state takes away; `None` if the grant has no such form. `catalogues` have the
    /// policies that give tags their meaning, and the first catalogue has the grant.
    pub fn restricted_by(&self, later: &Self, catalogues: &[&Records]) -> Option<Self> {
        if self.terms() == later.terms() {
            return Some(self.clone());
        }
        let mut common = self.clone();
        match (&mut common, later) {
            (Self::AccessKey(record, id), Self::AccessKey(later, _)) => {
                let own = &mut Arc::make_mut(record).keys.get_mut(id)?.restrictions;
                let later = &later.keys.get(id)?.restrictions;
                own.expires_at_ms = own
                    .expires_at_ms
                    .into_iter()
                    .chain(later.expires_at_ms)
                    .min();
                own.policy = match (own.policy.take(), later.policy.clone()) {
                    (Some(own), Some(later)) => Some(common_identity_policy(&own, &later)),
                    (own, later) => own.or(later),
                };
            }
            (Self::Issuer(issuer), Self::Issuer(later)) => {
                let audiences = &issuer.settings.audiences & &later.settings.audiences;
                if issuer.trust() != later.trust()
                    || issuer.settings.source != later.settings.source
                    || audiences.is_empty()
                {
                    return None;
                }
                issuer.clone_from(later);
                Arc::make_mut(issuer).settings.audiences = audiences;
            }
            (Self::IamRole(role), Self::IamRole(later)) => {
                let settings = common_role_settings(&role.settings, &later.settings);
                role.clone_from(later);
                Arc::make_mut(role).settings = settings;
            }
            (Self::Policy(queue), Self::Policy(later)) => {
                Arc::make_mut(queue).settings.policy =
                    queue_policy::intersection(queue, &later.settings.policy);
            }
            (Self::Subscription(subscription), Self::Subscription(later)) => {
                *subscription = Arc::new(common_subscription(subscription, later)?);
            }
            (Self::Tags(_) | Self::RuleTags(_), _) => {
                return self.with_common_tags(later.tags(), catalogues);
            }
            (Self::Rule(rule), Self::Rule(later)) if rules::has_same_events(rule, later) => {
                let rule = Arc::make_mut(rule);
                if rules::base_url(rule) == rules::base_url(later) {
                    rule.definition.clone_from(&later.definition);
                }
                rule.is_enabled &= later.is_enabled;
            }
            (Self::RuleTarget(rule, id), Self::RuleTarget(later, _))
                if rules::gives_same_access(
                    &rule.targets[id.as_str()],
                    &later.targets[id.as_str()],
                ) =>
            {
                Arc::make_mut(rule)
                    .targets
                    .insert(id.clone(), later.targets[id.as_str()].clone());
            }
            // One state of a switch is off. Two patterns or targets cannot be compared.
            _ => return common.disabled(),
        }
        Some(common)
    }

    /// The grant after a later change of which only the digest is known.
    pub fn after_unknown_change(&self, catalogues: &[&Records]) -> Option<Self> {
        let mut grant = self
            .with_common_tags(None, catalogues)
            .or_else(|| self.clone().disabled())?;
        if let Self::Policy(queue) = &mut grant {
            Arc::make_mut(queue).settings.policy =
                queue_policy::to_stored(queue, Some(queue.settings.policy.clone()));
        }
        Some(grant)
    }

    /// The policy of a queue without its `Allow` statements, if an unknown change of tags may have put a `Deny` in force.
    /// Unlike a tag that is marked as unknown, this also holds below format level 20.
    pub fn policy_after_unknown_tags(queue: &Arc<QueueRecord>) -> Option<Self> {
        let denies_by_tag = |statement: &Value| {
            is_denial(statement)
                && statement
                    .to_string()
                    .to_ascii_lowercase()
                    .contains("aws:resourcetag/")
        };
        let statements = Document::parse(&queue.settings.policy).statements;
        statements
            .iter()
            .any(denies_by_tag)
            .then(|| Self::Policy(queue.clone()).disabled())?
    }

    /// The policy or the tags of a queue without what a namesake takes away; `None` if nothing is taken away.
    pub fn restricted_by_namesake(
        &self,
        namesake: Namesake<'_>,
        catalogues: &[&Records],
    ) -> Option<Self> {
        let (last_queue, last) = match self {
            Self::Policy(own) | Self::Tags(own) => {
                let queue = namesake.queue.unwrap_or(own);
                let kind = if self.tags().is_some() {
                    Self::Tags
                } else {
                    Self::Policy
                };
                (queue, kind(queue.clone()))
            }
            _ => return None,
        };
        let is_unknown = |record: &GrantRecord, known: &Self| {
            let is_of_namesake = record.base > last_queue.created_at_ms
                || (namesake.queue.is_some() && record.base == last_queue.created_at_ms);
            is_of_namesake && record.standing != Standing::Orphaned(known.terms())
        };
        let mut common = self.restricted_by(&last, catalogues)?;
        if let Some(record) = namesake.deleted.filter(|record| is_unknown(record, &last)) {
            common = match &common {
                // The digest 0 shows that the namesake had no policy.
                Self::Policy(queue) if record.standing == Standing::Orphaned(0) => {
                    let mut blank = queue.clone();
                    Arc::make_mut(&mut blank).settings.policy.clear();
                    common.restricted_by(&Self::Policy(blank), catalogues)?
                }
                _ => common.after_unknown_change(catalogues)?,
            };
        }
        let last_tags = Self::Tags(last_queue.clone());
        if namesake
            .deleted_tags
            .is_some_and(|record| is_unknown(record, &last_tags))
            && let Self::Policy(queue) = &common
            && let Some(closed) = Self::policy_after_unknown_tags(queue)
        {
            common = closed;
        }
        (common.terms() != self.terms()).then_some(common)
    }

    /// `None` unless the grant consists of tags.
    fn with_common_tags(
        &self,
        later: Option<&tags::Tags>,
        catalogues: &[&Records],
    ) -> Option<Self> {
        Some(self.with_tags(&self.common_tags(later, catalogues)?.tags))
    }

    /// Whether the grant consists of tags, and a tag allows something else with its `later` value than with its own.
    /// [`Self::restricted_by`] marks such a tag as unknown.
    pub fn conflicts_with_tags(&self, later: &tags::Tags, catalogues: &[&Records]) -> bool {
        self.common_tags(Some(later), catalogues)
            .is_some_and(|common| common.has_conflict)
    }

    fn common_tags(
        &self,
        later: Option<&tags::Tags>,
        catalogues: &[&Records],
    ) -> Option<tags::CommonTags> {
        let own = self.tags()?;
        let queue = match self.parent() {
            Parent::Queue(queue) => catalogues.first()?.queues.get(&queue),
            Parent::Tenant(_) => None,
        };
        let identities = catalogues
            .iter()
            .flat_map(|records| identity_policies(records, self.owner()));
        let policies = identities
            .map(|(_, policy)| policy)
            .chain(queue.map(|queue| queue.settings.policy.as_str()));
        Some(tags::intersection(own, later, policies))
    }
}

/// The ARN and the policy of each stored access key and IAM role of a tenant.
pub(super) fn identity_policies(
    records: &Records,
    tenant: TenantId,
) -> impl Iterator<Item = (String, &str)> {
    let keys = records
        .tenants
        .get(&tenant)
        .into_iter()
        .flat_map(|record| &record.keys);
    let users = keys.filter_map(move |(id, key)| {
        Some((
            format!("arn:aws:iam::{tenant}:user/{id}"),
            key.restrictions.policy.as_deref()?,
        ))
    });
    let roles = records.iam_roles.of_tenant(tenant, None);
    users.chain(roles.map(move |role| {
        (
            format!("arn:aws:iam::{tenant}:role/{}", role.key.name),
            &*role.settings.policy,
        )
    }))
}

fn common_identity_policy(earlier: &str, later: &str) -> Arc<str> {
    let common = policy::intersection(earlier, later).filter(|text| !text.is_empty());
    common.as_deref().unwrap_or(CLOSED_IDENTITY).into()
}

fn common_role_settings(earlier: &IamRoleSettings, later: &IamRoleSettings) -> IamRoleSettings {
    let admits = |patterns: &BTreeSet<String>, subject: &str| {
        patterns
            .iter()
            .any(|pattern| includes_pattern(pattern, subject))
    };
    let mut subjects = &earlier.subjects | &later.subjects;
    subjects
        .retain(|subject| admits(&earlier.subjects, subject) && admits(&later.subjects, subject));
    let mut common = IamRoleSettings {
        issuer: earlier.issuer.clone(),
        subjects,
        max_session_seconds: earlier.max_session_seconds.min(later.max_session_seconds),
        policy: common_identity_policy(&earlier.policy, &later.policy),
        managed_by: later.managed_by.clone(),
    };
    if earlier.issuer != later.issuer {
        common.distrust_issuer();
    }
    common
}

/// `None` if neither filter includes the other.
fn common_subscription(
    earlier: &SubscriptionRecord,
    later: &SubscriptionRecord,
) -> Option<SubscriptionRecord> {
    let mut common = earlier.clone();
    common.attributes.clone_from(&later.attributes);
    let marks = earlier.attributes.clone().into_iter();
    common
        .attributes
        .extend(marks.filter(|(name, _)| name.ends_with(NEEDS_POLICY)));
    common.is_authenticated |= later.is_authenticated;
    if later.state != SubscriptionState::Confirmed {
        common.state = later.state;
        common.token = later.token;
    }
    if earlier.attributes.get(REDRIVE_POLICY) != later.attributes.get(REDRIVE_POLICY) {
        common.attributes.remove(REDRIVE_POLICY);
    }
    if includes_filter(earlier, later) {
        return Some(common);
    }
    for name in [FILTER_POLICY, FILTER_SCOPE] {
        common.attributes.remove(name);
        common.attributes.extend(
            earlier
                .attributes
                .get(name)
                .map(|value| (name.to_owned(), value.clone())),
        );
    }
    includes_filter(later, earlier).then_some(common)
}

/// Whether the subscription `wide` accepts every message that `narrow` accepts.
fn includes_filter(wide: &SubscriptionRecord, narrow: &SubscriptionRecord) -> bool {
    let filter = |record: &SubscriptionRecord| -> Value {
        let text = record.attributes.get(FILTER_POLICY);
        text.and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    };
    !wide.has_filter()
        || (wide.attributes.get(FILTER_SCOPE) == narrow.attributes.get(FILTER_SCOPE)
            && includes_fields(&filter(wide), &filter(narrow)))
}

/// A filter requires all its fields, and one of the values of each field.
fn includes_fields(wide: &Value, narrow: &Value) -> bool {
    match wide {
        Value::Object(fields) => fields
            .iter()
            .all(|(name, values)| includes_fields(values, &narrow[name])),
        values => values == narrow || (narrow.is_array() && includes_items(values, narrow)),
    }
}
