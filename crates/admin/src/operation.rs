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
    ///
    /// This function is compiled once for each operation, so its steps are functions without type parameters.
    pub(crate) async fn run<O: Handler>(
        &self,
        caller: Caller,
        request: O,
    ) -> Result<O::Response, Status> {
        let declaration = request.declaration();
        let mut call = match self.begin_call(caller, declaration, request.bytes()) {
            Ok(call) => call,
            Err(message) => return O::throttled(message),
        };
        let authorised = authorise_call(&mut call, declaration, &|| request.audit_target());
        let result = match authorised {
            Ok(()) => request.handle(&mut call).await,
            Err(denied) => Err(denied),
        };
        finish_call(&mut call, result.as_ref().err()).await;
        result
    }

    /// Applies the caller's rate limits, and opens the audit event. The error says which limit was exceeded.
    fn begin_call(
        &self,
        caller: Caller,
        declaration: Declaration<'_>,
        request_bytes: u64,
    ) -> Result<Call<'_>, String> {
        // Before the audit event, so that a tenant cannot fill the log faster than its rate.
        if let (Some(tenant), Some(actions)) = (caller.scope, &self.actions) {
            actions.admit(tenant, declaration.name, request_bytes)?;
        }
        Ok(Call {
            service: self,
            audit: AuditEvent::new(declaration, &caller, self.records().ok()),
            caller,
            preconditions: Vec::new(),
            idempotency_key: None,
            version: None,
        })
    }
}

/// Checks the caller's role, and adds the target of a denied call to the audit event.
fn authorise_call(
    call: &mut Call<'_>,
    declaration: Declaration<'_>,
    target: &dyn Fn() -> AuditTarget,
) -> Result<(), Status> {
    let result = call.service.authorise(&call.caller, declaration);
    result.inspect_err(|_| record_denied(call, target()))
}

/// Stores the outcome of a call in the audit log.
fn finish_call<'a>(call: &'a mut Call<'_>, error: Option<&Status>) -> BoxFuture<'a, ()> {
    let outcome = format!("{:?}", error.map_or(Code::Ok, Status::code));
    let audit = &mut call.audit;
    Box::pin(async move { audit.finish(&outcome).await })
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
