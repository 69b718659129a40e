//! Decides whether a caller may run an operation. Handlers restrict it to the caller's tenant.

use hikyaku_admin_api::{Declaration, Permission};
use hikyaku_metadata::TenantState;
use tonic::Status;

use crate::caller::Caller;
use crate::service::AdminService;

impl AdminService {
    /// Checks the caller's role. The token of a suspended tenant only reads that tenant's record, usage and audit log.
    pub(crate) fn authorise(
        &self,
        caller: &Caller,
        declaration: Declaration<'_>,
    ) -> Result<(), Status> {
        let (name, permission) = (declaration.name, declaration.permission);
        if !caller.role.grants(permission) {
            let role = caller.role.name();
            let message = format!("the {role} role does not permit {name:?}");
            return Err(Status::permission_denied(message));
        }
        let survives_suspension = matches!(
            permission,
            Permission::ViewTenants | Permission::ReadUsage | Permission::ReadAudit
        );
        let Some(tenant) = caller.scope.filter(|_| !survives_suspension) else {
            return Ok(());
        };
        let record = self.node()?.catalogue().tenant_or_default(tenant);
        if record.is_some_and(|it| it.state == TenantState::Active) {
            return Ok(());
        }
        let message =
            format!("tenant {tenant} is suspended, so its token does not permit {name:?}");
        Err(Status::permission_denied(message))
    }
}
