//! Operations on tenants and access keys.

use std::fmt::Write as _;
use std::sync::Arc;

use base64::display::Base64Display;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hikyaku_cluster::{ControlError, ControlUnavailable, Entropy, Node};
use hikyaku_metadata::{
    AccessKeyRecord, AccessKeyState, ChangeAccessKey, ChangeAccessKeyError, CreateAccessKey,
    CreateAccessKeyError, CreateTenant, CreateTenantError, DEFAULT_TENANT_NAME, SetTenantState,
    SetTenantStateError, TenantId, TenantRecord, TenantState,
};
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::AccessKeyChange;
use tonic::Status;
use zeroize::Zeroizing;

use crate::responses;
use crate::service::Call;

/// Random bytes in a secret: 240 bits in 40 characters, the length of AWS's secrets.
const SECRET_BYTES: usize = 30;

/// The prefix of access key ids, and the number of random characters after it.
const KEY_PREFIX: &str = "HIKY";
const KEY_DRAWN: usize = 16;

/// The characters of access key ids: 32, so that each has five random bits.
const KEY_LETTERS: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

/// A tenant in this node's copy of the metadata. The default tenant may have no record.
fn shown(node: &Node, tenant: TenantId) -> Option<wire::Tenant> {
    let queues = node.catalogue().list(tenant, "", None, usize::MAX).len();
    match node.catalogue().tenant(tenant) {
        Some(record) => Some(responses::tenant(&record, queues)),
        None if tenant == TenantId::DEFAULT => Some(wire::Tenant {
            tenant: tenant.to_string(),
            name: DEFAULT_TENANT_NAME.to_owned(),
            state: wire::TenantState::Active.into(),
            created_at_ms: 0,
            queues: responses::count(queues),
            keys: 0,
        }),
        None => None,
    }
}

fn shown_now(node: &Node, tenant: TenantId) -> Result<wire::Tenant, Status> {
    // A command returns after this node's copy has its effect.
    shown(node, tenant)
        .ok_or_else(|| Status::internal("the tenant is not in this node's catalogue yet"))
}

/// Creates a tenant, or finds one with the same name.
pub(super) async fn create(
    call: &mut Call<'_>,
    request: wire::CreateTenantRequest,
) -> Result<wire::CreateTenantResponse, Status> {
    call.audit.record("name", &request.name);
    let node = &call.service.node()?;
    let given = if request.tenant.is_empty() {
        None
    } else {
        Some(id(&request.tenant)?)
    };
    let create = CreateTenant {
        tenant: given.unwrap_or_else(|| draw_tenant(node.entropy())),
        name: request.name,
    };
    let mut tenant = create.tenant;
    let existed = match node.create_tenant(create).await {
        Ok(existed) => existed,
        Err(ControlError::Refused(CreateTenantError::NameTaken(owner))) if given.is_none() => {
            tenant = owner;
            true
        }
        Err(ControlError::Refused(refused)) => return Err(tenant_refused(&refused)),
        Err(ControlError::Unavailable(error)) => return Err(unavailable(error)),
    };
    call.audit.record("tenant", tenant);
    call.audit.record("existed", existed);
    Ok(wire::CreateTenantResponse {
        tenant: Some(shown_now(node, tenant)?),
        existed,
    })
}

/// Lists all tenants, the default one first.
pub(super) async fn list(
    call: &Call<'_>,
    _: wire::ListTenantsRequest,
) -> Result<wire::ListTenantsResponse, Status> {
    let node = &call.service.node()?;
    let tenants = node.read_tenants().await.map_err(unavailable)?;
    let default = shown(node, TenantId::DEFAULT);
    let others = tenants
        .iter()
        .filter(|(record, _)| record.tenant != TenantId::DEFAULT)
        .map(|(record, queues)| responses::tenant(record, *queues));
    Ok(wire::ListTenantsResponse {
        tenants: default.into_iter().chain(others).collect(),
    })
}

/// Suspends, resumes or deletes a tenant.
pub(super) async fn set_state(
    call: &mut Call<'_>,
    request: wire::SetTenantStateRequest,
) -> Result<wire::SetTenantStateResponse, Status> {
    let node = &call.service.node()?;
    let state = responses::tenant_state_of(request.state);
    let state = state.ok_or_else(|| Status::invalid_argument("unknown tenant state"))?;
    let tenant = find(node, &request.tenant).await?;
    call.audit.record("tenant", tenant);
    call.audit.record("state", state);
    let set = node.set_tenant_state(SetTenantState { tenant, state });
    match set.await {
        Ok(_) => {}
        Err(ControlError::Refused(refused)) => return Err(state_refused(&refused)),
        Err(ControlError::Unavailable(error)) => return Err(unavailable(error)),
    }
    Ok(wire::SetTenantStateResponse {
        tenant: Some(shown_now(node, tenant)?),
    })
}

/// Creates an access key. Only this response contains its secret.
pub(super) async fn create_key(
    call: &mut Call<'_>,
    request: wire::CreateAccessKeyRequest,
) -> Result<wire::CreateAccessKeyResponse, Status> {
    let node = &call.service.node()?;
    let sealing = call.service.sealing.as_ref().ok_or_else(|| {
        Status::failed_precondition(
            "this node has no sealing key to encrypt secrets with: generate one with `openssl rand -hex 64`, \
             set auth.sealing_key_file to the same key on every node, and restart them",
        )
    })?;
    let tenant = find(node, &request.tenant).await?;
    let key = draw_key(node.entropy());
    call.audit.record("tenant", tenant);
    call.audit.record("key", &key);
    let secret = draw_secret(node.entropy());
    let create = CreateAccessKey {
        tenant,
        key: key.clone(),
        sealed: sealing.seal(tenant, &key, &secret),
        description: request.description,
    };
    match node.create_access_key(create).await {
        Ok(()) => {}
        Err(ControlError::Refused(refused)) => return Err(key_refused(&refused)),
        Err(ControlError::Unavailable(error)) => return Err(unavailable(error)),
    }
    let owner = node.catalogue().owner_of_key(&key);
    let record = owner.as_ref().and_then(|owner| owner.keys.get(&key));
    // Another operator may have deleted it already.
    let record =
        record.ok_or_else(|| Status::aborted("the new access key has already been deleted"))?;
    Ok(wire::CreateAccessKeyResponse {
        key: Some(responses::access_key(tenant, &key, record)),
        secret: String::clone(&secret),
    })
}

/// Lists the access keys of one tenant or of all.
pub(super) async fn list_keys(
    call: &Call<'_>,
    request: wire::ListAccessKeysRequest,
) -> Result<wire::ListAccessKeysResponse, Status> {
    let node = &call.service.node()?;
    let only = if request.tenant.is_empty() {
        None
    } else {
        Some(find(node, &request.tenant).await?)
    };
    let tenants = node.read_tenants().await.map_err(unavailable)?;
    let of = |record: &Arc<TenantRecord>| {
        let keys = record.keys.iter();
        let shown = |(key, held): (&String, &AccessKeyRecord)| {
            responses::access_key(record.tenant, key, held)
        };
        keys.map(shown).collect::<Vec<_>>()
    };
    let wanted = tenants
        .iter()
        .filter(|(record, _)| only.is_none_or(|only| record.tenant == only));
    Ok(wire::ListAccessKeysResponse {
        keys: wanted.flat_map(|(record, _)| of(record)).collect(),
    })
}

/// Enables, disables or deletes an access key.
pub(super) async fn change_key(
    call: &mut Call<'_>,
    request: wire::ChangeAccessKeyRequest,
) -> Result<wire::ChangeAccessKeyResponse, Status> {
    let node = call.service.node()?;
    let change = request.change();
    call.audit.record("key", &request.key);
    call.audit.record("change", format_args!("{change:?}"));
    let state = match change {
        AccessKeyChange::Unspecified => {
            return Err(Status::invalid_argument("unknown access key change"));
        }
        AccessKeyChange::Enable => Some(AccessKeyState::Active),
        AccessKeyChange::Disable => Some(AccessKeyState::Disabled),
        AccessKeyChange::Delete => None,
    };
    let changed = ChangeAccessKey {
        key: request.key,
        state,
    };
    match node.change_access_key(changed).await {
        Ok(()) => {}
        Err(ControlError::Refused(refused @ ChangeAccessKeyError::NoSuchKey)) => {
            return Err(Status::not_found(refused.to_string()));
        }
        Err(ControlError::Unavailable(error)) => return Err(unavailable(error)),
    }
    Ok(wire::ChangeAccessKeyResponse {})
}

/// Finds a tenant by its id or its name. An id need not have a record.
pub(super) async fn find(node: &Node, meant: &str) -> Result<TenantId, Status> {
    if let Ok(tenant) = TenantId::parse(meant) {
        return Ok(tenant);
    }
    if meant == DEFAULT_TENANT_NAME {
        return Ok(TenantId::DEFAULT);
    }
    let tenants = node.read_tenants().await.map_err(unavailable)?;
    let mut living = tenants
        .iter()
        .filter(|(record, _)| record.state != TenantState::Deleted);
    let found = living.find(|(record, _)| record.name == meant);
    let none = || Status::not_found(format!("tenant {meant:?} does not exist"));
    found.map(|(record, _)| record.tenant).ok_or_else(none)
}

fn id(text: &str) -> Result<TenantId, Status> {
    TenantId::parse(text).map_err(|error| Status::invalid_argument(error.to_string()))
}

fn draw_tenant(entropy: &dyn Entropy) -> TenantId {
    TenantId::from_random(entropy.draw_nonzero_u64())
}

fn draw_key(entropy: &dyn Entropy) -> String {
    let mut drawn = [0; KEY_DRAWN];
    entropy.fill(&mut drawn);
    let letters = drawn.iter().map(|byte| KEY_LETTERS[usize::from(byte % 32)]);
    let mut key = KEY_PREFIX.to_owned();
    key.extend(letters.map(char::from));
    key
}

fn draw_secret(entropy: &dyn Entropy) -> Zeroizing<String> {
    let mut drawn = Zeroizing::new([0; SECRET_BYTES]);
    entropy.fill(&mut *drawn);
    let mut secret = Zeroizing::new(String::with_capacity(SECRET_BYTES / 3 * 4));
    let text = Base64Display::new(&*drawn, &URL_SAFE_NO_PAD);
    write!(secret, "{text}").expect("a String takes every character");
    secret
}

fn unavailable(error: ControlUnavailable) -> Status {
    Status::unavailable(error.to_string())
}

fn tenant_refused(error: &CreateTenantError) -> Status {
    let text = error.to_string();
    match error {
        CreateTenantError::InvalidName => Status::invalid_argument(text),
        CreateTenantError::IdTaken
        | CreateTenantError::NameTaken(_)
        | CreateTenantError::TooMany => Status::failed_precondition(text),
    }
}

fn state_refused(error: &SetTenantStateError) -> Status {
    let text = error.to_string();
    match error {
        SetTenantStateError::NoSuchTenant(_) => Status::not_found(text),
        SetTenantStateError::Deleted(_) | SetTenantStateError::DefaultStays => {
            Status::failed_precondition(text)
        }
    }
}

fn key_refused(error: &CreateAccessKeyError) -> Status {
    let text = error.to_string();
    match error {
        CreateAccessKeyError::NoSuchTenant(_) => Status::not_found(text),
        CreateAccessKeyError::TooLong => Status::invalid_argument(text),
        CreateAccessKeyError::Deleted(_)
        | CreateAccessKeyError::IdTaken
        | CreateAccessKeyError::TooMany
        | CreateAccessKeyError::TooManyInAll => Status::failed_precondition(text),
    }
}

#[cfg(test)]
mod tests {
    use super::{draw_key, draw_secret, draw_tenant};
    use hikyaku_cluster::SystemEntropy;
    use std::collections::BTreeSet;

    #[test]
    fn random_ids_and_secrets_are_unique_and_as_long_as_those_of_aws() {
        let mut drawn = BTreeSet::new();
        for _ in 0..100 {
            let tenant = draw_tenant(&SystemEntropy).to_string();
            assert!(!tenant.starts_with('0'), "{tenant}");
            let key = draw_key(&SystemEntropy);
            assert_eq!(key.len(), 20);
            assert!(
                key.bytes().all(|byte| byte.is_ascii_alphanumeric()),
                "{key}"
            );
            let secret = draw_secret(&SystemEntropy);
            assert_eq!(secret.len(), 40);
            assert!(drawn.insert(tenant) && drawn.insert(key) && drawn.insert(secret.to_string()));
        }
    }
}
