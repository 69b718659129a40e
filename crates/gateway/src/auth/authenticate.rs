//! Authentication: finds the tenant of a request by its signature, before the request is parsed.
//!
//! A signature is checked in two steps. [`Access::check_head`] checks its form, date,
//! scope and access key, so that no body is read for a client without a key. [`CheckedHead::verify`] also needs
//! the body, and gives the [`Caller`].
//!
//! Access keys are in this node's configuration, in the metadata, or in a session token. With none may a tenant that is
//! suspended in the metadata make requests.

use std::collections::HashMap;
use std::sync::Arc;

use hikyaku_aws::error::AwsError;
use hikyaku_aws::policy::{IdentityPolicy, Principal};
use hikyaku_aws::sigv4::key::AccessKey;
use hikyaku_aws::sigv4::refusal::Refusal;
use hikyaku_aws::sigv4::{BoundClaim, Claim, Policy, RequestHead, unverified_region};
use hikyaku_cluster::{Clock, Node};
use hikyaku_identity::SESSION_KEY_PREFIX;
use hikyaku_metadata::{AccessKeyState, RecordKeyUse, SealingKeys, TenantId, TenantState};
use http::header::{AUTHORIZATION, HOST};
use http::request::Parts;
use smallvec::SmallVec;

use crate::auth::key_holder::{KeyError, KeyHolder};
use crate::auth::key_users::KeyUsers;
use crate::auth::opened_keys::{OpenedKeys, StoredKey};
use crate::auth::sessions::Sessions;
use crate::auth::tenant::Tenant;
use crate::http::link::is_link;

/// An SDK behind a proxy sends fewer headers than this.
const USUAL_HEADERS_MAX: usize = 24;

/// Who may make requests.
pub struct Access(Kind);

enum Kind {
    /// Any credentials or none are accepted, and all requests are the same tenant's.
    Anyone(Arc<Tenant>),
    Keys(Box<Keys>),
}

struct Keys {
    /// The access keys of this node's configuration, by id. They take precedence over those of the metadata.
    holders: HashMap<String, KeyHolder>,
    /// Opens the secrets of the access keys in the metadata; without it this node accepts none of them.
    sealing: Option<SealingKeys>,
    opened: OpenedKeys,
    users: KeyUsers,
    sessions: Sessions,
    region: Option<String>,
    clock: Arc<dyn Clock>,
    /// Whether requests without a signature are accepted, for queues whose policy allows them.
    anonymous: bool,
    /// Descriptions of the mistakes in the policies of configured users.
    policy_mistakes: Vec<String>,
}

impl Access {
    /// Accepts any credentials or none, for the default tenant. For development: every client that reaches the
    /// port may do everything.
    #[must_use]
    pub fn anyone() -> Self {
        Self::anyone_as(TenantId::DEFAULT)
    }

    /// Accepts any credentials or none, for this tenant.
    #[must_use]
    pub fn anyone_as(tenant: TenantId) -> Self {
        Self(Kind::Anyone(Arc::new(Tenant::new(tenant))))
    }

    /// Accepts requests that are signed with one of these access keys; with a region, only signatures for it.
    #[must_use]
    pub fn of_keys(
        keys: impl IntoIterator<Item = (TenantId, AccessKey)>,
        region: Option<String>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let mut holders = HashMap::new();
        for (tenant, key) in keys {
            let id = key.id().to_owned();
            let holder = KeyHolder {
                key: Arc::new(key),
                tenant: Arc::new(Tenant::new(tenant)),
                is_use_due: false,
            };
            let before = holders.insert(id, holder);
            assert!(before.is_none(), "an access key id names one key");
        }
        Self(Kind::Keys(Box::new(Keys {
            holders,
            sealing: None,
            opened: OpenedKeys::default(),
            users: KeyUsers::default(),
            sessions: Sessions::default(),
            region,
            clock,
            anonymous: false,
            policy_mistakes: Vec::new(),
        })))
    }

    /// Accepts requests without a signature as well, for what the policies of queues allow everyone.
    #[must_use]
    pub fn with_anonymous(mut self) -> Self {
        if let Kind::Keys(keys) = &mut self.0 {
            keys.anonymous = true;
        }
        self
    }

    /// Makes an access key that of a user with this policy, instead of the account's root. `None` if there is no
    /// such key or the name is not valid for a user.
    #[must_use]
    pub fn with_user(mut self, key: &str, name: &str, policy: IdentityPolicy) -> Option<Self> {
        let Kind::Keys(keys) = &mut self.0 else {
            return None;
        };
        let tenant = &mut keys.holders.get_mut(key)?.tenant;
        let mut user = Tenant::clone(tenant);
        user.principal = Principal::user(user.account.clone(), name)?;
        user.policy = Some(policy);
        *tenant = Arc::new(user);
        Some(self)
    }

    /// Notes a mistake in a user's policy, which the gateway reports as a condition of its node.
    #[must_use]
    pub fn with_policy_mistake(mut self, description: String) -> Self {
        if let Kind::Keys(keys) = &mut self.0 {
            keys.policy_mistakes.push(description);
        }
        self
    }

    /// The mistakes that were noted.
    #[must_use]
    pub fn policy_mistakes(&self) -> &[String] {
        match &self.0 {
            Kind::Anyone(_) => &[],
            Kind::Keys(keys) => &keys.policy_mistakes,
        }
    }

    /// Accepts access keys of the metadata as well; the sealing keys open their secrets. Changes nothing where any
    /// credentials are accepted.
    #[must_use]
    pub fn with_sealing_keys(mut self, sealing: SealingKeys) -> Self {
        if let Kind::Keys(keys) = &mut self.0 {
            keys.sealing = Some(sealing);
        }
        self
    }

    /// Whether ARNs in responses have the region that the request is signed for. With access keys they have the
    /// configured one: policies compare it, so a client that could choose it could evade a Deny.
    pub(crate) fn uses_signed_region(&self) -> bool {
        self.accepts_anyone()
    }

    /// Whether any credentials are accepted.
    pub(crate) fn accepts_anyone(&self) -> bool {
        matches!(self.0, Kind::Anyone(_))
    }

    /// Whether this node's configuration gives clients access as this tenant.
    pub(crate) fn is_configured(&self, tenant: TenantId) -> bool {
        match &self.0 {
            Kind::Anyone(only) => only.id == tenant,
            Kind::Keys(keys) => keys
                .holders
                .values()
                .any(|holder| holder.tenant.id == tenant),
        }
    }

    /// The keys that seal sessions.
    pub(crate) fn sealing_keys(&self) -> Option<&SealingKeys> {
        match &self.0 {
            Kind::Anyone(_) => None,
            Kind::Keys(keys) => keys.sealing.as_ref(),
        }
    }

    /// Whether a tenant has a user of this name. Where any credentials are accepted, it has every user.
    pub(crate) fn has_user(&self, tenant: TenantId, name: &str) -> bool {
        match &self.0 {
            Kind::Anyone(_) => true,
            Kind::Keys(keys) => keys.holders.values().any(|holder| {
                holder.tenant.id == tenant && holder.tenant.principal.user_name() == Some(name)
            }),
        }
    }

    /// Checks the head of a request: form, date, scope and access key of its signature. `outer_host` is the host
    /// that the client asked a proxy for, if the request has another; the signature may be for either. `services` are the
    /// names that it may be signed for.
    pub(crate) fn check_head(
        &self,
        request: &Parts,
        outer_host: Option<&str>,
        services: &[&str],
        node: Option<&Node>,
    ) -> Result<CheckedHead, KeyError> {
        match &self.0 {
            Kind::Anyone(tenant) => Ok(CheckedHead::unsigned(Arc::clone(tenant))),
            Kind::Keys(keys) => keys.check_head(request, outer_host, services, node),
        }
    }
}

impl Keys {
    fn check_head(
        &self,
        request: &Parts,
        outer_host: Option<&str>,
        services: &[&str],
        node: Option<&Node>,
    ) -> Result<CheckedHead, KeyError> {
        let headers = request.headers.iter();
        let mut headers: SmallVec<(&str, &[u8]), USUAL_HEADERS_MAX> = headers
            .map(|(name, value)| (name.as_str(), value.as_bytes()))
            .collect();
        let claim = match self.claim(request, &headers, services) {
            // The ARN in a link is not percent-encoded, as a signed query has to be.
            Err(refusal)
                if is_link(request) || (self.anonymous && refusal == Refusal::NoCredentials) =>
            {
                return Ok(CheckedHead::unsigned(Arc::new(Tenant::none())));
            }
            claim => claim?,
        };
        let holder = self.holder(&claim, node)?;
        let claim = claim.bind(Arc::clone(&holder.key))?;
        let mut outer_claim = None;
        if let Some(outer) = outer_host {
            let host = headers.iter_mut().find(|(name, _)| *name == HOST.as_str());
            if let Some((_, host)) = host.filter(|(_, host)| *host != outer.as_bytes()) {
                *host = outer.as_bytes();
                outer_claim = Some(self.claim(request, &headers, services)?.bind(holder.key)?);
            }
        }
        Ok(CheckedHead {
            tenant: holder.tenant,
            is_use_due: holder.is_use_due,
            is_exchange: false,
            claim: Some(claim),
            outer_claim,
        })
    }

    fn claim(
        &self,
        request: &Parts,
        headers: &[(&str, &[u8])],
        services: &[&str],
    ) -> Result<Claim, Refusal> {
        let head = RequestHead {
            method: request.method.as_str(),
            path: request.uri.path(),
            query: request.uri.query(),
            headers,
        };
        let policy = Policy {
            now_ms: self.clock.wall_ms(),
            region: self.region.as_deref(),
            services,
        };
        Claim::read(&head, &policy)
    }

    fn holder(&self, claim: &Claim, node: Option<&Node>) -> Result<KeyHolder, KeyError> {
        let id = claim.access_key_id();
        match self.holders.get(id) {
            // This tenant cannot be suspended.
            Some(holder) if holder.tenant.id == TenantId::DEFAULT => Ok(holder.clone()),
            Some(holder) => {
                let node = node
                    .filter(|node| node.catalogue().is_confirmed())
                    .ok_or(KeyError::Unknown)?;
                let tenant = node.catalogue().tenant(holder.tenant.id);
                if tenant.is_none_or(|it| it.state == TenantState::Active) {
                    Ok(holder.clone())
                } else {
                    Err(Refusal::InactiveAccessKey.into())
                }
            }
            None if id.starts_with(SESSION_KEY_PREFIX)
                && let (Some(token), Some(sealing)) = (claim.session_token(), &self.sealing) =>
            {
                let node = node
                    .filter(|node| node.has_recent_catalogue())
                    .ok_or(KeyError::Unknown)?;
                let now_s = self.clock.wall_ms() / 1000;
                self.sessions.holder(id, token, sealing, node, now_s)
            }
            None => self.metadata_holder(id, node),
        }
    }

    /// Finds an access key in this node's copy of the metadata.
    fn metadata_holder(&self, id: &str, node: Option<&Node>) -> Result<KeyHolder, KeyError> {
        let node = node
            .filter(|node| node.has_recent_catalogue())
            .ok_or(KeyError::Unknown)?;
        let owner = node.catalogue().owner_of_key(id);
        let Some(sealing) = &self.sealing else {
            if owner.is_some() {
                tracing::debug!(
                    key = id,
                    "cannot authenticate a client: this node has no sealing key"
                );
                return Err(KeyError::Unknown);
            }
            return Err(Refusal::UnknownAccessKey.into());
        };
        let owner = owner.ok_or(Refusal::UnknownAccessKey)?;
        let key = owner.keys.get(id).ok_or(Refusal::UnknownAccessKey)?;
        let (now_ms, restrictions) = (self.clock.wall_ms(), &key.restrictions);
        let is_expired = restrictions
            .expires_at_ms
            .is_some_and(|at_ms| at_ms <= now_ms);
        if owner.state != TenantState::Active || key.state != AccessKeyState::Active || is_expired {
            return Err(Refusal::InactiveAccessKey.into());
        }
        let stored = StoredKey {
            tenant: owner.tenant,
            id,
            sealed: &key.sealed,
        };
        let mut holder = self.opened.get(&stored, sealing)?;
        if let Some(policy) = &restrictions.policy {
            holder.tenant = self
                .users
                .get(owner.tenant, id, policy)
                .ok_or(KeyError::Unknown)?;
        }
        holder.is_use_due = RecordKeyUse::is_due(key.last_used_at_ms, now_ms);
        Ok(holder)
    }
}

/// A request whose head was checked.
pub(crate) struct CheckedHead {
    tenant: Arc<Tenant>,
    is_use_due: bool,
    is_exchange: bool,
    /// The signature that is still to be verified; `None` where none is needed.
    claim: Option<BoundClaim<Arc<AccessKey>>>,
    /// The same signature for the host that the client asked a proxy for, if the request has another.
    outer_claim: Option<BoundClaim<Arc<AccessKey>>>,
}

impl CheckedHead {
    fn unsigned(tenant: Arc<Tenant>) -> Self {
        Self {
            tenant,
            is_use_due: false,
            is_exchange: false,
            claim: None,
            outer_claim: None,
        }
    }

    /// Whether the request is from no tenant.
    pub(crate) fn is_anonymous(&self) -> bool {
        self.tenant.id == TenantId::NONE
    }

    /// The tenant that the request claims to be from.
    pub(crate) fn claimed_tenant(&self) -> TenantId {
        self.tenant.id
    }

    /// Whether there is a signature to verify.
    pub(crate) fn is_signed(&self) -> bool {
        self.claim.is_some()
    }

    /// Verifies the signature with the body, and gives the caller.
    pub(crate) fn verify(self, body: &[u8]) -> Result<Caller, AwsError> {
        let proved = self.claim.as_ref().map_or(Ok(()), |it| it.verify(body));
        let proved = match &self.outer_claim {
            Some(outer) if proved.is_err() => outer.verify(body),
            Some(_) | None => proved,
        };
        if let Err(refusal) = proved {
            tracing::debug!(%refusal, "authentication failed");
            // A client behind a proxy signs the host that it asked for.
            let claim = self.outer_claim.as_ref().or(self.claim.as_ref());
            return Err(
                claim.map_or_else(|| refusal.to_error(), |claim| claim.explain(&refusal, body))
            );
        }
        Ok(Caller(self))
    }
}

/// The authenticated caller of a request.
pub(crate) struct Caller(CheckedHead);

impl Caller {
    /// The anonymous caller of a token exchange.
    pub(crate) fn of_exchange() -> Self {
        Self(CheckedHead {
            is_exchange: true,
            ..CheckedHead::unsigned(Arc::new(Tenant::none()))
        })
    }

    /// Whether the request has passed the queue of exchanges, which replaces the limits of other anonymous requests.
    pub(crate) fn is_exchange(&self) -> bool {
        self.0.is_exchange
    }

    /// Whether the request was signed, or any credentials are accepted.
    pub(crate) fn is_known(&self) -> bool {
        !self.0.tenant.principal.is_anonymous()
    }

    /// The id of the access key that signed the request.
    pub(crate) fn access_key_id(&self) -> Option<&str> {
        self.0.claim.as_ref().map(BoundClaim::access_key_id)
    }

    /// Records the use of a stored access key, unless a recent one is recorded.
    pub(crate) fn record_use(&self, node: &Node) {
        if self.0.is_use_due
            && let Some(key) = self.access_key_id()
        {
            node.record_key_use(key);
        }
    }

    /// The region that the request is signed for.
    pub(crate) fn signed_region<'a>(&'a self, request: &'a Parts) -> Option<&'a str> {
        if let Some(claim) = &self.0.claim {
            return Some(claim.region());
        }
        let header = request.headers.get(AUTHORIZATION);
        unverified_region(header.and_then(|it| it.to_str().ok()), request.uri.query())
    }

    /// The service that the request is signed for, if its signature was verified.
    pub(crate) fn signed_service(&self) -> Option<&str> {
        self.0.claim.as_ref().map(BoundClaim::service)
    }

    /// The caller's tenant.
    pub(crate) fn tenant(&self) -> &Tenant {
        &self.0.tenant
    }

    /// Rejects a request that is signed for another service.
    pub(crate) fn check_scope(&self, service: &str) -> Result<(), AwsError> {
        match &self.0.claim {
            Some(claim) if claim.service() != service => {
                Err(KeyError::from(Refusal::ScopeService).into())
            }
            Some(_) | None => Ok(()),
        }
    }
}
