//! Authentication of operators by a bearer token.

use hikyaku_admin_api::{Permission, Role};
use tonic::service::Interceptor;
use tonic::{Request, Status};

use crate::caller::Caller;
use crate::connection_slots::mark_authenticated;
use crate::token::Token;

/// The header with the token: `authorization: Bearer TOKEN`.
const HEADER: &str = "authorization";
const SCHEME: &str = "Bearer ";

/// The header in which browsers name the web page that sends a request.
const ORIGIN: &str = "origin";

/// Finds the caller's role from the headers of a request, before its body is read.
#[derive(Clone)]
pub struct Authenticator {
    token: Option<Token>,
    metrics_token: Option<Token>,
}

impl Authenticator {
    /// The holder of `token` is an admin. With `None`, every caller is.
    pub fn new(token: Option<Token>) -> Self {
        Self {
            token,
            metrics_token: None,
        }
    }

    /// Also accepts a token for [`Role::Metrics`].
    pub(crate) fn with_metrics_token(mut self, token: Option<Token>) -> Self {
        self.metrics_token = token;
        self
    }

    /// Whether a token is required.
    pub(crate) fn has_token(&self) -> bool {
        self.token.is_some()
    }

    /// The role for the value of an `authorization` header, if it grants `permission`.
    pub(crate) fn admit(&self, header: Option<&str>, permission: Permission) -> Option<Role> {
        let presented = header.and_then(|header| header.strip_prefix(SCHEME));
        let is_presented = |token: &Token| presented.is_some_and(|it| token.is(it));
        let role = if self.token.as_ref().is_none_or(is_presented) {
            Role::Admin
        } else if self.metrics_token.as_ref().is_some_and(is_presented) {
            Role::Metrics
        } else {
            return None;
        };
        role.grants(permission).then_some(role)
    }
}

impl Interceptor for Authenticator {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        // Only browsers send this header, and no web page uses this service. One whose host name was made to lead to
        // loopback could, on a port without a token.
        if !self.has_token() && request.metadata().contains_key(ORIGIN) {
            tracing::warn!("rejected an admin request from a web page");
            return Err(Status::permission_denied(
                "web pages may not use this service",
            ));
        }
        // A value that is not ASCII is not a token.
        let header = request
            .metadata()
            .get(HEADER)
            .and_then(|it| it.to_str().ok());
        let Some(role) = self.admit(header, Permission::View) else {
            tracing::warn!("rejected an admin request without a valid token");
            return Err(Status::unauthenticated(
                "this node requires the admin token",
            ));
        };
        mark_authenticated(request.extensions());
        request.extensions_mut().insert(Caller::configured(role));
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zeroize::Zeroizing;

    const TEXT: &str = "cGxhbnRlZC10b2tlbi1vZi10aGUtdGVzdHM";

    #[test]
    fn only_the_token_is_accepted() {
        let token = Token::new(Zeroizing::new(TEXT.to_owned())).expect("long enough");
        let authenticator = Authenticator::new(Some(token));
        let admit = |header: Option<&str>| authenticator.admit(header, Permission::View);
        assert_eq!(admit(Some(&format!("Bearer {TEXT}"))), Some(Role::Admin));
        let others = [
            "",
            TEXT,
            &format!("Basic {TEXT}"),
            &format!("Bearer {TEXT}x"),
            "Bearer ",
        ];
        for head in others {
            assert_eq!(admit(Some(head)), None, "{head:?}");
        }
        assert_eq!(admit(None), None);
    }

    #[test]
    fn the_metrics_token_reads_only_metrics() {
        let token = |text: String| Token::new(Zeroizing::new(text)).ok();
        let authenticator = Authenticator::new(token(TEXT.to_owned()));
        let authenticator = authenticator.with_metrics_token(token(format!("m{TEXT}")));
        let admit = |permission| authenticator.admit(Some(&format!("Bearer m{TEXT}")), permission);
        assert_eq!(admit(Permission::ReadMetrics), Some(Role::Metrics));
        assert_eq!(admit(Permission::View), None);
    }

    #[test]
    fn without_a_token_all_requests_are_accepted() {
        let role = Authenticator::new(None).admit(None, Permission::ManageCluster);
        assert_eq!(role, Some(Role::Admin));
    }

    #[test]
    fn without_a_token_web_pages_are_refused() {
        let mut authenticator = Authenticator::new(None);
        assert!(authenticator.call(Request::new(())).is_ok());
        let mut request = Request::new(());
        let page = "http://rebound.example:9326";
        request
            .metadata_mut()
            .insert(ORIGIN, page.parse().expect("it is ASCII"));
        let refused = authenticator.call(request).expect_err("a web page asks");
        assert_eq!(refused.code(), tonic::Code::PermissionDenied);
    }
}
