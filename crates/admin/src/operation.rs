//! What an admin operation is, and the path that every one takes: limit, authorise, run, audit.

use futures_util::future::BoxFuture;
use hikyaku_admin_api::Declaration;
use hikyaku_metadata::TenantId;
use tonic::{Code, Status};

use crate::audit::{AuditEvent, AuditTarget};
use crate::caller::Caller;
use crate::service::{AdminService, Call};

/// The request of an admin operation.
pub trait Operation {
    /// Its response.
    type Response;

    /// Its name, permission and retry rule.
    fn declaration(&self) -> Declaration<'_>;
}

/// The implementation of an operation.
pub(crate) trait Handler: Operation {
    /// Runs it. Boxed, so that a handler is compiled once and not into each transport that calls it.
    fn handle<'a>(self, call: &'a mut Call<'_>) -> BoxFuture<'a, Result<Self::Response, Status>>;

    /// What to audit when the caller's role is denied, and the handler therefore does not run.
    fn audit_target(&self) -> AuditTarget;

    /// Its size for the limit on sent bytes.
    fn bytes(&self) -> u64 {
        0
    }

    /// The response if it exceeds a rate limit.
    fn throttled(message: String) -> Result<Self::Response, Status> {
        Err(Status::resource_exhausted(message))
    }
}

impl AdminService {
    /// Runs an operation for an authenticated caller.
    pub(crate) async fn run<O: Handler>(
        &self,
        caller: Caller,
        request: O,
    ) -> Result<O::Response, Status> {
        let declaration = request.declaration();
        // Before the audit event, so that a tenant cannot fill the log faster than its rate.
        if let (Some(tenant), Some(actions)) = (caller.scope, &self.actions)
            && let Err(message) = actions.admit(tenant, declaration.name, request.bytes())
        {
            return O::throttled(message);
        }
        let mut call = Call {
            service: self,
            audit: AuditEvent::new(declaration, &caller, self.records().ok()),
            caller,
            preconditions: Vec::new(),
            idempotency_key: None,
            version: None,
        };
        let result = match self.authorise(&call.caller, declaration) {
            Ok(()) => request.handle(&mut call).await,
            Err(denied) => {
                record_denied(&mut call, request.audit_target());
                Err(denied)
            }
        };
        let code = result.as_ref().map_or_else(Status::code, |_| Code::Ok);
        call.audit.finish(&format!("{code:?}")).await;
        result
    }
}

fn record_denied(call: &mut Call<'_>, target: AuditTarget) {
    for (name, value) in target.0 {
        if name != "tenant" {
            call.audit.record(name, value);
            continue;
        }
        let named = || call.service.node().ok()?.catalogue().tenant_named(&value);
        match TenantId::parse(&value).ok().or_else(named) {
            Some(tenant) if call.caller.sees(tenant) => call.audit.record("tenant", tenant),
            Some(_) | None => call.audit.record("requested_tenant", value),
        }
    }
}
