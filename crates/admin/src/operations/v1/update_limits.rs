//! Changes a tenant's limits, and returns them with its usage.

use hikyaku_admin_api::v1;
use tonic::Status;

use super::{limits, tenants};
use crate::service::Call;

pub(crate) async fn update(
    call: &mut Call<'_>,
    request: v1::UpdateLimits,
) -> Result<v1::TenantLimits, Status> {
    let update = v1::UpdateTenant {
        tenant: request.tenant,
        changes: v1::TenantChanges {
            limits: request.limits,
            ..v1::TenantChanges::default()
        },
    };
    let tenant = tenants::update(call, update).await?.id;
    limits::get(call, v1::GetLimits { tenant }).await
}
