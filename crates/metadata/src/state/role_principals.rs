//! Ends what the policies of queues and topics grant to a deleted IAM role, so that a new role of its name inherits nothing.
//!
//! A policy grants to the roles in the `Principal` of an `Allow`, and to those in the `NotPrincipal` of a `Deny`. Their ARNs are
//! replaced by one that every release parses and that no role can have. The rest of the text stays as it is.
//! Replicas must agree on the result, so a change of these rules needs a format level.

use std::collections::BTreeSet;
use std::ops::Range;

use hikyaku_queue::QueueId;

use crate::catalogue::Records;
use crate::record::grant::GrantKey;
use crate::record::iam_role::{IamRoleKey, is_role_name};
use crate::record::queue::QueueRecord;
use crate::record::tenant_id::TenantId;

/// The size limit of a queue's policy. A policy that outgrew its limit would be ignored, together with its denials.
const GROWN_POLICY_BYTES_MAX: usize = 8_192;

/// An index of the live queues and topics by the roles that their policies grant to. A deletion reads only those policies.
///
/// The digest of [`GrantKey::of_role_deletion`] stands for the role, so an item is smaller than any ARN.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RolePrincipals(BTreeSet<(u64, QueueId)>);

/// A role that a policy grants to.
struct Grantee {
    role: IamRoleKey,
    /// The position of its JSON string in the policy, with the quotes.
    bytes: Range<usize>,
}

impl RolePrincipals {
    /// Adds a live queue or topic.
    pub(crate) fn index(&mut self, record: &QueueRecord) {
        for grantee in grantees(&record.settings.policy) {
            let key = GrantKey::of_role_deletion(&grantee.role);
            self.0.insert((key.digest, record.descriptor.id));
        }
    }

    /// Removes what [`RolePrincipals::index`] added for this record.
    pub(crate) fn unindex(&mut self, record: &QueueRecord) {
        for grantee in grantees(&record.settings.policy) {
            let key = GrantKey::of_role_deletion(&grantee.role);
            self.0.remove(&(key.digest, record.descriptor.id));
        }
    }

    /// The highest id below `end` of a queue or topic whose policy grants to the role of a deletion.
    pub(super) fn last_before(&self, deletion: GrantKey, end: QueueId) -> Option<QueueId> {
        let range = (deletion.digest, QueueId(0))..(deletion.digest, end);
        self.0.range(range).next_back().map(|(_, queue)| *queue)
    }
}

impl Records {
    /// Whether a role was deleted, but some policies may still grant to it.
    pub fn is_deleting_role(&self, role: &IamRoleKey) -> bool {
        self.iam_roles.get(role).is_none()
            && self.grants.get(&GrantKey::of_role_deletion(role)).is_some()
    }
}

impl QueueRecord {
    /// Its policy after the deletion of these roles. `None` if the policy grants to none of them.
    pub fn policy_without_roles(&self, is_deleted: impl Fn(&IamRoleKey) -> bool) -> Option<String> {
        let policy = &self.settings.policy;
        let mut deleted = grantees(policy);
        deleted.retain(|grantee| is_deleted(&grantee.role));
        if deleted.is_empty() {
            return None;
        }
        let marked = rename(policy, &deleted, |name| format!("{name} (deleted)"));
        Some(match marked.len() <= GROWN_POLICY_BYTES_MAX {
            true => marked,
            // No name is shorter, so the policy does not grow.
            false => rename(policy, &deleted, |_| "!".to_owned()),
        })
    }
}

/// The policy with other names for some of its grantees.
fn rename(policy: &str, grantees: &[Grantee], new_name: fn(&str) -> String) -> String {
    let mut text = String::with_capacity(policy.len());
    let mut copied = 0;
    for Grantee { role, bytes } in grantees {
        let arn = format!(
            "\"arn:aws:iam::{}:role/{}\"",
            role.tenant,
            new_name(&role.name)
        );
        text.push_str(&policy[copied..bytes.start]);
        text.push_str(&arn);
        copied = bytes.end;
    }
    text.push_str(&policy[copied..]);
    text
}

/// The roles that a policy grants to, in the order of its text. An invalid policy has none.
fn grantees(policy: &str) -> Vec<Grantee> {
    // Most policies name no role, and need no parsing.
    if !policy.contains("role") && !policy.contains("\\u") {
        return Vec::new();
    }
    let statements = element(policy, "Statement", 2).into_iter().flat_map(items);
    let principals = statements.filter_map(granted_principals).flat_map(items);
    let grantees = principals.filter_map(|principal| {
        let role = role_of(&string(principal)?)?;
        let start = principal.as_ptr().addr() - policy.as_ptr().addr();
        Some(Grantee {
            role,
            bytes: start..start + principal.len(),
        })
    });
    grantees.collect()
}

/// The JSON of the AWS principals that a statement allows, or exempts from its denial.
fn granted_principals(statement: &str) -> Option<&str> {
    let principals = match string(element(statement, "Effect", 1)?)?.as_str() {
        "Allow" => element(statement, "Principal", 2),
        _ => element(statement, "NotPrincipal", 3),
    };
    member(principals?, "AWS")
}

/// The role in the ARN of a role, which may have a path, or in the ARN of a session.
fn role_of(arn: &str) -> Option<IamRoleKey> {
    let (service, rest) = arn.strip_prefix("arn:aws:")?.split_once("::")?;
    let (account, resource) = rest.split_once(':')?;
    let name = match (service, resource.split_once('/')?) {
        ("iam", ("role", path)) => path.rsplit('/').next()?,
        ("sts", ("assumed-role", session)) => session.split_once('/')?.0,
        _ => return None,
    };
    let tenant = TenantId::parse(account).ok()?;
    is_role_name(name).then(|| IamRoleKey::new(tenant, name))
}

/// An element of a policy or statement. The parser of policies also accepts either as an array of its elements.
fn element<'a>(json: &'a str, name: &str, position: usize) -> Option<&'a str> {
    member(json, name).or_else(|| items(json).get(position).copied())
}

/// A member of a JSON object, as a slice of the object's text.
fn member<'a>(object: &'a str, name: &str) -> Option<&'a str> {
    hikyaku_json_slices::members(object).ok()?.remove(name)
}

/// The items of a JSON array, as slices of its text. Any other value is the only item.
fn items(json: &str) -> Vec<&str> {
    hikyaku_json_slices::items(json).unwrap_or_else(|_| vec![json])
}

fn string(json: &str) -> Option<String> {
    serde_json::from_str(json).ok()
}
