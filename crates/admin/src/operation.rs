//! What an admin operation is, and the path that every one takes: authorise, run, audit.

use hikyaku_admin_api::Declaration;
use tonic::{Code, Status};

use crate::audit::AuditEvent;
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
    fn handle(
        self,
        call: &mut Call<'_>,
    ) -> impl Future<Output = Result<Self::Response, Status>> + Send;
}

impl AdminService {
    /// Runs an operation for an authenticated caller.
    pub(crate) async fn run<O: Handler>(
        &self,
        caller: Caller,
        request: O,
    ) -> Result<O::Response, Status> {
        let (declaration, role) = (request.declaration(), caller.role);
        let mut call = Call {
            service: self,
            caller,
            audit: AuditEvent::new(declaration, role),
        };
        let result = match self.authorise(&call.caller, declaration) {
            Ok(()) => request.handle(&mut call).await,
            Err(denied) => Err(denied),
        };
        let code = result.as_ref().map_or_else(Status::code, |_| Code::Ok);
        call.audit.finish(format_args!("{code:?}"));
        result
    }
}
