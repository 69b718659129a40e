//! The keys of conditions, and their values for a request.
//!
//! A policy may name any key. A condition cannot be decided if its key is unknown here: see
//! [`super::condition`].

use std::net::IpAddr;

use super::budget::{Budget, OPERATION_STEPS};
use super::request::PolicyRequest;

/// The longest `User-Agent` that conditions match, in bytes: SDKs send up to 300. The client chooses
/// this text, and matching a pattern takes longer for a longer one. A longer text counts as absent.
const MAX_USER_AGENT_BYTES: usize = 512;

/// The older name of `aws:SourceAccount`. It is known only for the requests of a service.
const SOURCE_OWNER: &str = "aws:SourceOwner";

/// The keys that have a value only for the requests to, or of, one service.
const SERVICE_KEYS: [&str; 5] = [
    SOURCE_OWNER,
    "sns:Protocol",
    "sns:Endpoint",
    "events:source",
    "events:detail-type",
];

const PRINCIPAL_TAG: &str = "aws:PrincipalTag/";
const REQUEST_TAG: &str = "aws:RequestTag/";
const RESOURCE_TAG: &str = "aws:ResourceTag/";
/// A restore gives this value to a resource's tag that has no safe value. No condition on such a tag can be decided.
const UNKNOWN_TAG_VALUE: &str = "hikyaku:unknown";
/// A tag with this key makes all tags of its resource unknown, including absent ones.
const ALL_UNKNOWN_KEY: &str = "hikyaku:all-tags";

/// A key of conditions; case means nothing in its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Key {
    Named(NamedKey),
    /// Any tag of the caller. Neither access keys nor services have tags.
    PrincipalTag,
    /// The tag of this key that the request sets.
    RequestTag(String),
    /// The tag of this key that the resource has.
    ResourceTag(String),
    /// Any other: its value for a request is not known here.
    Unknown(String),
}

/// The keys that are known by their whole names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NamedKey {
    CurrentTime,
    EpochTime,
    PrincipalAccount,
    PrincipalArn,
    PrincipalIsAwsService,
    PrincipalOrgId,
    PrincipalServiceName,
    PrincipalType,
    RequestedRegion,
    ResourceAccount,
    ResourceOrgId,
    SecureTransport,
    SourceAccount,
    SourceArn,
    SourceIp,
    SourceOrgId,
    TagKeys,
    UserAgent,
    UserId,
    UserName,
    ViaAwsService,
}

/// What kind of value a key has, and so which operators go with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Text,
    Arn,
    Flag,
    Moment,
    Address,
}

/// A value that a key has for a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Found {
    Text(String),
    Flag(bool),
    /// Milliseconds since the epoch.
    Moment(i64),
    Address(IpAddr),
}

#[rustfmt::skip] // a table: one line each
const NAMED: [(&str, NamedKey, Kind); 22] = [
    ("aws:CurrentTime", NamedKey::CurrentTime, Kind::Moment),
    ("aws:EpochTime", NamedKey::EpochTime, Kind::Moment),
    ("aws:PrincipalAccount", NamedKey::PrincipalAccount, Kind::Text),
    ("aws:PrincipalArn", NamedKey::PrincipalArn, Kind::Arn),
    ("aws:PrincipalIsAWSService", NamedKey::PrincipalIsAwsService, Kind::Flag),
    ("aws:PrincipalOrgID", NamedKey::PrincipalOrgId, Kind::Text),
    ("aws:PrincipalServiceName", NamedKey::PrincipalServiceName, Kind::Text),
    ("aws:PrincipalServiceNamesList", NamedKey::PrincipalServiceName, Kind::Text),
    ("aws:PrincipalType", NamedKey::PrincipalType, Kind::Text),
    ("aws:RequestedRegion", NamedKey::RequestedRegion, Kind::Text),
    ("aws:ResourceAccount", NamedKey::ResourceAccount, Kind::Text),
    ("aws:ResourceOrgID", NamedKey::ResourceOrgId, Kind::Text),
    ("aws:SecureTransport", NamedKey::SecureTransport, Kind::Flag),
    ("aws:SourceAccount", NamedKey::SourceAccount, Kind::Text),
    ("aws:SourceArn", NamedKey::SourceArn, Kind::Arn),
    ("aws:SourceIp", NamedKey::SourceIp, Kind::Address),
    ("aws:SourceOrgID", NamedKey::SourceOrgId, Kind::Text),
    ("aws:TagKeys", NamedKey::TagKeys, Kind::Text),
    ("aws:UserAgent", NamedKey::UserAgent, Kind::Text),
    ("aws:userid", NamedKey::UserId, Kind::Text),
    ("aws:username", NamedKey::UserName, Kind::Text),
    ("aws:ViaAWSService", NamedKey::ViaAwsService, Kind::Flag),
];

/// The keys that the first release knew.
#[rustfmt::skip] // short names
const FIRST: [NamedKey; 10] = [
    NamedKey::CurrentTime, NamedKey::EpochTime, NamedKey::PrincipalAccount, NamedKey::PrincipalArn,
    NamedKey::SecureTransport, NamedKey::SourceAccount, NamedKey::SourceArn, NamedKey::SourceIp,
    NamedKey::UserAgent, NamedKey::UserName,
];

impl Key {
    /// The key of this name; nothing if none is written so.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        let mut named = NAMED.into_iter();
        if let Some((_, key, _)) = named.find(|(known, ..)| known.eq_ignore_ascii_case(name)) {
            return Some(Self::Named(key));
        }
        let below = |prefix: &str| {
            let (start, tag) = name.split_at_checked(prefix.len())?;
            start.eq_ignore_ascii_case(prefix).then(|| tag.to_owned())
        };
        if below(PRINCIPAL_TAG).is_some() {
            return Some(Self::PrincipalTag);
        }
        if let Some(tag) = below(REQUEST_TAG) {
            return Some(Self::RequestTag(tag));
        }
        if let Some(tag) = below(RESOURCE_TAG) {
            return Some(Self::ResourceTag(tag));
        }
        let (service, key) = name.split_once(':')?;
        let written = !service.is_empty() && !key.is_empty();
        written.then(|| Self::Unknown(name.to_owned()))
    }

    /// Whether the first release knew it.
    pub(super) fn is_first(&self) -> bool {
        matches!(self, Self::Named(key) if FIRST.contains(key))
    }

    /// The kind of its values, where that is known.
    pub(super) fn kind(&self) -> Option<Kind> {
        match self {
            Self::Named(key) => {
                let known = NAMED.into_iter().find(|(_, known, _)| known == key);
                known.map(|(.., kind)| kind)
            }
            Self::PrincipalTag | Self::RequestTag(_) | Self::ResourceTag(_) => Some(Kind::Text),
            Self::Unknown(name) => is_service_key(name).then_some(Kind::Text),
        }
    }

    /// The values of the key for a request, possibly none; `None` if they are unknown here, or the budget is exhausted.
    pub(super) fn of(&self, request: &PolicyRequest<'_>, budget: &Budget) -> Option<Vec<Found>> {
        budget.spend(OPERATION_STEPS)?;
        let values = self.look_up(request, budget)?;
        for value in &values {
            if let Found::Text(text) = value {
                budget.spend_on_text(text)?;
            }
        }
        (!budget.is_exhausted()).then_some(values)
    }

    fn look_up(&self, request: &PolicyRequest<'_>, budget: &Budget) -> Option<Vec<Found>> {
        let tag = |tag: &str, (key, value): (&str, &str)| {
            // Only keys of the same length are compared byte by byte.
            budget.spend(if key.len() == tag.len() {
                1 + key.len()
            } else {
                1
            })?;
            key.eq_ignore_ascii_case(tag).then(|| value.to_owned())
        };
        let context = request.context;
        match self {
            Self::Named(key) => key.of(request),
            Self::PrincipalTag => Some(Vec::new()),
            Self::RequestTag(key) => {
                budget.spend(context.request_tags.len())?;
                let mut set = context.request_tags.iter();
                let value = set.find_map(|(name, value)| tag(key, (*name, (*value)?)));
                Some(value.map(Found::Text).into_iter().collect())
            }
            Self::ResourceTag(key) => {
                let mut tags = context.resource_tags.into_iter().flatten();
                let value =
                    tags.find_map(|(name, value)| tag(key, (name.as_str(), value.as_str())));
                let are_all_unknown = context
                    .resource_tags
                    .is_some_and(|tags| tags.contains_key(ALL_UNKNOWN_KEY));
                if are_all_unknown || value.as_deref() == Some(UNKNOWN_TAG_VALUE) {
                    return None;
                }
                Some(value.map(Found::Text).into_iter().collect())
            }
            Self::Unknown(name) if name.eq_ignore_ascii_case(SOURCE_OWNER) => {
                NamedKey::SourceAccount
                    .of(request)
                    .filter(|found| !found.is_empty())
            }
            Self::Unknown(name) => {
                let (service, _) = name.split_once(':')?;
                let is_known =
                    is_service_key(name) && service.eq_ignore_ascii_case(request.action.service);
                let values = context.service_keys.iter().filter_map(|it| tag(name, *it));
                let found: Vec<_> = values.map(Found::Text).collect();
                // A rule handles events of any source and type, so without an event these keys are unknown, not absent.
                let lacks_event = found.is_empty() && request.action.service == "events";
                (is_known && !lacks_event).then_some(found)
            }
        }
    }
}

/// Whether a key is known for some requests, though not for all.
pub(super) fn is_service_key(name: &str) -> bool {
    SERVICE_KEYS.iter().any(|it| it.eq_ignore_ascii_case(name))
}

impl NamedKey {
    fn of(self, request: &PolicyRequest<'_>) -> Option<Vec<Found>> {
        let PolicyRequest {
            principal, context, ..
        } = request;
        let text = |text: &str| Some(Found::Text(text.to_owned()));
        // The sender of an unsigned request has neither a name nor an organisation, nor has a service.
        let signed = |text: &str| {
            let signed = !principal.is_anonymous() && !principal.is_service();
            signed.then(|| Found::Text(text.to_owned()))
        };
        let found = match self {
            Self::PrincipalArn | Self::PrincipalType | Self::UserId | Self::UserName
                if principal.is_any_member() =>
            {
                return None;
            }
            Self::CurrentTime | Self::EpochTime => {
                // In whole seconds, as policies write them.
                let now_ms = context.now_ms / 1_000 * 1_000;
                Some(Found::Moment(i64::try_from(now_ms).unwrap_or(i64::MAX)))
            }
            Self::PrincipalAccount => signed(principal.account().as_str()),
            Self::PrincipalArn if let Some(role) = principal.role_arn() => text(role),
            Self::PrincipalArn => signed(&principal.to_string()),
            Self::PrincipalIsAwsService => Some(Found::Flag(principal.is_service())),
            // No service makes requests with the credentials of a user.
            Self::ViaAwsService => Some(Found::Flag(false)),
            Self::PrincipalOrgId => signed(context.organisation?),
            Self::PrincipalServiceName => principal.service_name().and_then(text),
            Self::SourceOrgId if context.source_arn.is_none() => None,
            Self::ResourceOrgId | Self::SourceOrgId => text(context.organisation?),
            Self::PrincipalType => match principal.user_name() {
                Some(_) => text("User"),
                None if principal.role_arn().is_some() => text("AssumedRole"),
                None if principal.is_service() => None,
                None if principal.is_anonymous() => text("Anonymous"),
                None => text("Account"),
            },
            Self::RequestedRegion => request.resource.split(':').nth(3).and_then(text),
            Self::ResourceAccount => text(request.owner.as_str()),
            Self::SecureTransport => Some(Found::Flag(context.encrypted)),
            Self::SourceArn => context.source_arn.and_then(text),
            Self::SourceAccount => context
                .source_arn
                .and_then(|it| it.split(':').nth(4))
                .and_then(text),
            Self::SourceIp if context.client_unknown => return None,
            Self::SourceIp => context
                .source
                .map(|source| Found::Address(source.to_canonical())),
            Self::TagKeys => {
                let keys = context.request_tags.iter();
                return Some(keys.filter_map(|(key, _)| text(key)).collect());
            }
            Self::UserAgent => context
                .user_agent
                .filter(|agent| agent.len() <= MAX_USER_AGENT_BYTES)
                .and_then(text),
            Self::UserId => signed(principal.id()),
            Self::UserName => principal.user_name().and_then(text),
        };
        Some(found.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::{Budget, Found, Key, MAX_USER_AGENT_BYTES};
    use crate::arn::AccountId;
    use crate::policy::{ConditionContext, PolicyAction, PolicyRequest, Principal};

    #[test]
    fn a_long_user_agent_is_not_looked_at() {
        let owner = AccountId::try_new("111111111111").unwrap();
        let agent_of = |bytes: usize| {
            let agent = "a".repeat(bytes);
            let context = ConditionContext {
                user_agent: Some(&agent),
                ..ConditionContext::default()
            };
            let request = PolicyRequest {
                principal: &Principal::root(owner.clone()),
                action: PolicyAction {
                    service: "sqs",
                    name: "SendMessage",
                    is_grantable: true,
                    repairs_policy: false,
                },
                owner: &owner,
                resource: "",
                context: &context,
            };
            Key::from_name("aws:UserAgent")
                .unwrap()
                .of(&request, &Budget::default())
                .unwrap()
        };
        let longest = Found::Text("a".repeat(MAX_USER_AGENT_BYTES));
        assert_eq!(agent_of(MAX_USER_AGENT_BYTES), [longest]);
        assert!(agent_of(MAX_USER_AGENT_BYTES + 1).is_empty());
    }

    #[test]
    fn a_key_is_written_with_its_service() {
        for name in ["aws:sourceVpce", "aws:SourceOrgPaths", "sts:ExternalId"] {
            assert_eq!(Key::from_name(name), Some(Key::Unknown(name.to_owned())));
        }
        for name in ["", "username", ":", "aws:"] {
            assert_eq!(Key::from_name(name), None, "{name}");
        }
    }
}
