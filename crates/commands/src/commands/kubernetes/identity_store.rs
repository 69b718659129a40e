//! The controller's access to issuers and IAM roles.

use crate::connection::admin::{Connection, Rejected, Unsupported};
use crate::connection::pages::{self, List};
use hikyaku_admin_api::v1;
use hikyaku_kubernetes::controller::{IdentityStore, RecordKey};
use serde_json::{Value, from_value, json};
use std::collections::BTreeMap;
use tonic::Code;

impl IdentityStore for Connection {
    async fn tenant_id(&mut self, tenant: &str) -> anyhow::Result<Option<String>> {
        let tenant = tenant.to_owned();
        match self.request(&v1::GetTenant { tenant }).await {
            Ok(tenant) => Ok(Some(tenant.id)),
            Err(error) if Rejected::is(&error, Code::NotFound) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn list_records(
        &mut self,
        managed_by: &str,
    ) -> anyhow::Result<BTreeMap<RecordKey, Value>> {
        let mut records = BTreeMap::new();
        for issuer in list(self, v1::ListIssuers::default()).await? {
            if issuer.managed_by == managed_by {
                records.insert(
                    RecordKey::Issuer(issuer.name.clone()),
                    without_status(issuer),
                );
            }
        }
        for role in list(self, v1::ListIamRoles::default()).await? {
            if role.managed_by == managed_by {
                let (tenant, name) = (role.tenant.clone(), role.name.clone());
                records.insert(RecordKey::Role { tenant, name }, json!(role));
            }
        }
        Ok(records)
    }

    async fn put_record(&mut self, key: RecordKey, definition: Value) -> anyhow::Result<Value> {
        match key {
            RecordKey::Issuer(name) => {
                let request = v1::PutIssuer {
                    name,
                    issuer: from_value(definition)?,
                    replace: true,
                };
                Ok(without_status(self.request(&request).await?))
            }
            RecordKey::Role { tenant, name } => {
                let request = v1::PutIamRole {
                    tenant,
                    name,
                    role: from_value(definition)?,
                    replace: true,
                };
                Ok(json!(self.request(&request).await?))
            }
        }
    }

    async fn delete_record(&mut self, key: RecordKey) -> anyhow::Result<()> {
        match key {
            RecordKey::Issuer(name) => self.request(&v1::DeleteIssuer { name }).await.map(drop),
            RecordKey::Role { tenant, name } => self
                .request(&v1::DeleteIamRole { tenant, name })
                .await
                .map(drop),
        }
    }
}

/// A cluster that still has a node before 0.13.0 has no such records.
async fn list<L: List>(connection: &mut Connection, request: L) -> anyhow::Result<Vec<L::Item>> {
    match pages::all(connection, request).await {
        Err(error) if error.is::<Unsupported>() => Ok(Vec::new()),
        result => result,
    }
}

/// Omits what a fetch of its keys changes.
fn without_status(issuer: v1::Issuer) -> Value {
    json!(v1::Issuer {
        key_ids: Vec::new(),
        fetched_at: None,
        fetch_error: None,
        ..issuer
    })
}
