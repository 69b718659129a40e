//! Requests for tenants and access keys that also work with nodes before 0.4.0, which have only their own RPCs for them.
//!
//! A request falls back to such an RPC only if that can express all of it, so a limit or restriction is never dropped.

use crate::connection::admin::{Connection, INCOMPLETE_ANSWER, Rejected, Unsupported};
use crate::connection::channel::Client;
use crate::connection::pages;
use anyhow::{Context, bail};
use hikyaku_admin_api::v1::{self, TenantState, time};
use hikyaku_proto::admin as wire;
use std::collections::BTreeMap;
use tonic::Code;

pub async fn create_tenant(
    connection: &mut Connection,
    request: v1::CreateTenant,
) -> anyhow::Result<v1::CreatedTenant> {
    let is_plain = request.plan.is_none()
        && request.labels.is_empty()
        && request.limits == v1::Limits::default();
    match connection.request(&request).await {
        Err(error) if error.is::<Unsupported>() && is_plain => {}
        result => return result,
    }
    let request = wire::CreateTenantRequest {
        name: request.name,
        tenant: request.id.unwrap_or_default(),
    };
    let response = connection.call(Client::create_tenant, request).await?;
    Ok(v1::CreatedTenant {
        tenant: tenant(response.tenant.context(INCOMPLETE_ANSWER)?)?,
        existed: response.existed,
    })
}

/// The tenants that match the filter, by id.
pub async fn tenants(
    connection: &mut Connection,
    filter: v1::ListTenants,
    with_deleted: bool,
) -> anyhow::Result<Vec<v1::Tenant>> {
    let mut tenants = match pages::all(connection, filter.clone()).await {
        Err(error) if error.is::<Unsupported>() && filter == v1::ListTenants::default() => {
            let mut tenants = older_tenants(connection).await?;
            tenants.retain(|it| with_deleted || it.state != TenantState::Deleted);
            return Ok(tenants);
        }
        result => result?,
    };
    if with_deleted {
        tenants.extend(deleted_tenants(connection, filter).await?);
    }
    // A tenant whose deletion ended meanwhile is in both lists; the later entry is kept.
    let by_id: BTreeMap<_, _> = tenants.into_iter().map(|it| (it.id.clone(), it)).collect();
    Ok(by_id.into_values().collect())
}

/// The tenant with this id or name, which may be deleted.
pub async fn find_tenant(connection: &mut Connection, meant: &str) -> anyhow::Result<v1::Tenant> {
    let request = v1::GetTenant {
        tenant: meant.to_owned(),
    };
    let candidates = match connection.request(&request).await {
        Err(error) if error.is::<Unsupported>() => older_tenants(connection).await?,
        Err(error) if Rejected::is(&error, Code::NotFound) => {
            deleted_tenants(connection, v1::ListTenants::default()).await?
        }
        result => return result,
    };
    let found = candidates
        .into_iter()
        .find(|it| it.id == meant || it.name == meant);
    found.with_context(|| {
        format!("tenant {meant:?} not found; list tenants with `hikyaku tenant list --all`")
    })
}

/// Suspends, resumes or deletes a tenant.
pub async fn set_tenant_state(
    connection: &mut Connection,
    meant: String,
    state: wire::TenantState,
) -> anyhow::Result<v1::Tenant> {
    let changes = |state| v1::UpdateTenant {
        tenant: meant.clone(),
        changes: v1::TenantChanges {
            state: Some(state),
            ..v1::TenantChanges::default()
        },
    };
    let result = match tenant_state(state)? {
        TenantState::Deleted => {
            connection
                .request(&v1::DeleteTenant {
                    tenant: meant.clone(),
                })
                .await
        }
        state => connection.request(&changes(state)).await,
    };
    match result {
        Err(error) if error.is::<Unsupported>() => {}
        result => return result,
    }
    let request = wire::SetTenantStateRequest {
        tenant: meant,
        state: state.into(),
    };
    let response = connection.call(Client::set_tenant_state, request).await?;
    tenant(response.tenant.context(INCOMPLETE_ANSWER)?)
}

pub async fn create_key(
    connection: &mut Connection,
    request: v1::CreateKey,
) -> anyhow::Result<v1::CreatedKey> {
    let plain = v1::NewKey {
        description: request.key.description.clone(),
        ..v1::NewKey::default()
    };
    match connection.request(&request).await {
        Err(error) if error.is::<Unsupported>() && request.key == plain => {}
        result => return result,
    }
    let request = wire::CreateAccessKeyRequest {
        tenant: request.tenant,
        description: plain.description,
    };
    let response = connection.call(Client::create_access_key, request).await?;
    Ok(v1::CreatedKey {
        key: key(response.key.context(INCOMPLETE_ANSWER)?),
        secret: response.secret,
        existed: false,
    })
}

/// The access keys of one tenant, or of all.
pub async fn keys(
    connection: &mut Connection,
    tenant: Option<String>,
) -> anyhow::Result<Vec<v1::AccessKey>> {
    let request = v1::ListKeys {
        tenant: tenant.clone(),
        ..v1::ListKeys::default()
    };
    match pages::all(connection, request).await {
        Err(error) if error.is::<Unsupported>() => {}
        result => return result,
    }
    let request = wire::ListAccessKeysRequest {
        tenant: tenant.unwrap_or_default(),
    };
    let response = connection.call(Client::list_access_keys, request).await?;
    Ok(response.keys.into_iter().map(key).collect())
}

async fn deleted_tenants(
    connection: &mut Connection,
    filter: v1::ListTenants,
) -> anyhow::Result<Vec<v1::Tenant>> {
    let state = Some(TenantState::Deleted);
    pages::all(connection, v1::ListTenants { state, ..filter }).await
}

/// All tenants of an older node, including deleted ones.
async fn older_tenants(connection: &mut Connection) -> anyhow::Result<Vec<v1::Tenant>> {
    let response = connection.call(Client::list_tenants, wire::ListTenantsRequest {});
    response.await?.tenants.into_iter().map(tenant).collect()
}

fn tenant(tenant: wire::Tenant) -> anyhow::Result<v1::Tenant> {
    Ok(v1::Tenant {
        state: tenant_state(tenant.state())?,
        id: tenant.tenant,
        name: tenant.name,
        created_at: (tenant.created_at_ms > 0).then(|| time::format(tenant.created_at_ms)),
        labels: BTreeMap::new(),
        plan: None,
        limits: v1::Limits::default(),
        effective_limits: v1::Limits::default(),
        queues: tenant.queues.into(),
        keys: tenant.keys.into(),
        erasure: None,
    })
}

fn tenant_state(state: wire::TenantState) -> anyhow::Result<TenantState> {
    Ok(match state {
        wire::TenantState::Unspecified => bail!(INCOMPLETE_ANSWER),
        wire::TenantState::Active => TenantState::Active,
        wire::TenantState::Suspended => TenantState::Suspended,
        wire::TenantState::Deleting => TenantState::Deleting,
        wire::TenantState::Deleted => TenantState::Deleted,
    })
}

fn key(key: wire::AccessKey) -> v1::AccessKey {
    v1::AccessKey {
        id: key.key,
        tenant: key.tenant,
        state: if key.active {
            v1::KeyState::Active
        } else {
            v1::KeyState::Disabled
        },
        description: key.description,
        policy: None,
        created_at: time::format(key.created_at_ms),
        expires_at: None,
        last_used_at: None,
        sealed_by: format!("{:08x}", key.sealed_by),
    }
}
