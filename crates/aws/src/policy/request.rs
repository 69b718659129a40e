//! A request, as policies decide about it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::action::PolicyAction;
use super::principal::Principal;
use crate::arn::AccountId;

/// A request, as policies decide about it. If a part of a statement cannot be decided for it, that
/// part fails in an Allow and holds in a Deny.
#[derive(Clone, Copy, Debug)]
pub struct PolicyRequest<'a> {
    /// The caller.
    pub principal: &'a Principal,
    /// The action.
    pub action: PolicyAction,
    /// The account that the resource belongs to.
    pub owner: &'a AccountId,
    /// The ARN of the resource; without a name for actions on no single resource.
    pub resource: &'a str,
    /// Everything else that conditions can ask for.
    pub context: &'a ConditionContext<'a>,
}

/// What is known of a request besides its caller, action and resource.
#[derive(Clone, Copy, Debug, Default)]
pub struct ConditionContext<'a> {
    /// The address it came from, if known.
    pub source: Option<IpAddr>,
    /// `source` is a proxy that gave no valid client address, so conditions on it cannot be decided.
    pub client_unknown: bool,
    /// Whether the connection was encrypted.
    pub encrypted: bool,
    /// When it came, in milliseconds since the epoch.
    pub now_ms: u64,
    /// Its `User-Agent`.
    pub user_agent: Option<&'a str>,
    /// The organisation that all accounts belong to, if one is configured.
    pub organisation: Option<&'a str>,
    /// The keys of the tags that it sets or removes, with the values that it sets.
    pub request_tags: &'a [(&'a str, Option<&'a str>)],
    /// Whether `Resource` and `aws:SourceArn` match whatever their region, because clients see different regions in ARNs.
    pub any_region: bool,
    /// The tags of its resource.
    pub resource_tags: Option<&'a BTreeMap<String, String>>,
    /// The ARN of the resource on whose behalf a service makes the request.
    pub source_arn: Option<&'a str>,
    /// The keys of the service, such as `sns:Protocol`, with their values.
    pub service_keys: &'a [(&'a str, &'a str)],
}
