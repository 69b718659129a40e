//! Authenticates the sessions of IAM roles. Each request is checked against the current catalogue.
//!
//! A cache keeps decrypted sessions with their signing keys. It never evicts one session for another; it is emptied
//! periodically instead.

use std::collections::HashMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_aws::error::AwsError;
use hikyaku_aws::policy::Principal;
use hikyaku_aws::sigv4::key::AccessKey;
use hikyaku_aws::sigv4::refusal::Refusal;
use hikyaku_cluster::Node;
use hikyaku_identity::{Session, principal_id};
use hikyaku_metadata::{IamRoleRecord, SealingKeys, TenantId, TenantState};
use hikyaku_tasks::Mutex;
use tokio::time::timeout;

use crate::auth::key_holder::{KeyError, KeyHolder};
use crate::auth::key_users::KeyUsers;
use crate::auth::tenant::Tenant;

/// The sessions in the cache, each of about a kibibyte.
const CACHED_MAX: usize = 16_384;
const CACHED_PER_TENANT_MAX: usize = CACHED_MAX / 8;
const CACHE_PERIOD_S: u64 = 300;

/// A younger session may be newer than the catalogue, which lags by 15 s at most. The rest allows for clock skew.
const NEW_SESSION_S: u64 = 60;

/// Longer than most failovers of the metadata.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// The sessions that have used this node recently.
#[derive(Default)]
pub(super) struct Sessions {
    cache: Mutex<Cache>,
    /// The parsed policies of roles, by their principal ids.
    policies: KeyUsers,
}

#[derive(Default)]
struct Cache {
    period: u64,
    by_key_id: HashMap<String, Arc<Opened>>,
    counts: HashMap<TenantId, usize>,
}

struct Opened {
    session: Arc<Session>,
    sealing_key: u32,
    /// The record that allowed it.
    role: Arc<IamRoleRecord>,
    holder: KeyHolder,
}

impl Sessions {
    /// The key of a session. The caller binds it to the signature, which compares the token with that of a cached key.
    pub(super) fn holder(
        &self,
        key_id: &str,
        token: &str,
        sealing: &SealingKeys,
        node: &Node,
        now_s: u64,
    ) -> Result<KeyHolder, KeyError> {
        if let Some(opened) = self.cached(key_id, now_s)
            && opened.is_current(sealing, node, now_s)
        {
            return Ok(opened.holder.clone());
        }
        let session = Session::open(token, key_id, sealing).map_err(|_| Refusal::SessionToken)?;
        let role = check(&session, node, now_s)?;
        let session = Arc::new(session);
        let key = AccessKey::new(key_id, session.secret.clone())
            .map_err(|_| Refusal::UnknownAccessKey)?;
        let holder = KeyHolder {
            key: Arc::new(key.of_session(token.to_owned().into())),
            tenant: Arc::new(self.caller(&session, &role).ok_or(KeyError::Unknown)?),
            is_use_due: false,
        };
        let opened = Opened {
            session,
            sealing_key: Session::sealing_key_of(token).ok_or(Refusal::SessionToken)?,
            role,
            holder: holder.clone(),
        };
        self.lock().insert(key_id, opened);
        Ok(holder)
    }

    /// `None` if this release cannot read the role's policy.
    fn caller(&self, session: &Arc<Session>, role: &IamRoleRecord) -> Option<Tenant> {
        let role_id = principal_id(role.id);
        let user = self
            .policies
            .get(role.key.tenant, &role_id, &role.settings.policy)?;
        Some(Tenant {
            id: user.id,
            account: user.account.clone(),
            principal: Principal::session(
                user.account.clone(),
                &role.key.name,
                &role_id,
                &session.name,
            ),
            policy: user.policy.clone(),
            session: Some(Arc::clone(session)),
        })
    }

    fn cached(&self, key_id: &str, now_s: u64) -> Option<Arc<Opened>> {
        let (mut cache, period) = (self.lock(), now_s / CACHE_PERIOD_S);
        if cache.period == period {
            return cache.by_key_id.get(key_id).cloned();
        }
        let _freed_after_unlocking = std::mem::take(&mut *cache);
        cache.period = period;
        drop(cache);
        None
    }

    fn lock(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock_ignoring_poison()
    }
}

impl Cache {
    fn insert(&mut self, key_id: &str, opened: Opened) {
        let count = self.counts.entry(opened.role.key.tenant).or_default();
        if let Some(outdated) = self.by_key_id.get_mut(key_id) {
            *outdated = Arc::new(opened);
        } else if *count < CACHED_PER_TENANT_MAX && self.by_key_id.len() < CACHED_MAX {
            *count += 1;
            self.by_key_id.insert(key_id.to_owned(), Arc::new(opened));
        }
    }
}

impl Opened {
    /// Whether nothing that it depends on has changed.
    fn is_current(&self, sealing: &SealingKeys, node: &Node, now_s: u64) -> bool {
        let records = node.catalogue().iam_role_with_issuer(&self.role.key);
        records.is_some_and(|(role, issuer)| {
            Arc::ptr_eq(&role, &self.role) && issuer.id == self.session.issuer_id
        }) && now_s < self.session.expires_at_s
            && sealing.has(self.sealing_key)
            && is_active(node, self.role.key.tenant)
    }
}

/// The role of a session that has not ended.
fn check(session: &Session, node: &Node, now_s: u64) -> Result<Arc<IamRoleRecord>, KeyError> {
    if session.cluster != node.cluster_id() {
        return Err(Refusal::SessionToken.into());
    }
    if session.expires_at_s <= now_s {
        return Err(Refusal::ExpiredSession.into());
    }
    match node.catalogue().iam_role_with_issuer(&session.role) {
        Some((role, issuer))
            if session.is_allowed_by(&role, &issuer) && is_active(node, role.key.tenant) =>
        {
            Ok(role)
        }
        _ if now_s < session.issued_at_s + NEW_SESSION_S => Err(KeyError::NewSession),
        _ => Err(Refusal::InactiveAccessKey.into()),
    }
}

/// Whether the tenant of a role may make requests. The default tenant may have no record.
pub(crate) fn is_active(node: &Node, tenant: TenantId) -> bool {
    let record = node.catalogue().tenant(tenant);
    record.map_or(tenant == TenantId::DEFAULT, |record| {
        record.state == TenantState::Active
    })
}

/// Waits briefly until the catalogue has every acknowledged change. Concurrent callers share a request to the leader.
pub(crate) async fn catch_up(node: &Node) -> Result<(), AwsError> {
    match timeout(CATCH_UP_TIMEOUT, node.read_barrier()).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) | Err(_) => Err(AwsError::service_unavailable()),
    }
}
