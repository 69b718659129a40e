//! Authentication by a bearer token: one of the node's configuration, or a named token of the cluster.

use hikyaku_admin_api::Role;
use tokio::sync::watch;
use tonic::service::Interceptor;
use tonic::{Extensions, Request, Status};

use crate::caller::{Caller, Credential};
use crate::connection_slots::{mark_authenticated, source_of};
use crate::named_token;
use crate::service::StartupState;
use crate::token::Token;

/// The header with the token: `authorization: Bearer TOKEN`.
const HEADER: &str = "authorization";
const SCHEME: &str = "Bearer";

/// The header in which browsers name the web page that sends a request.
const ORIGIN: &str = "origin";

/// Identifies the caller from the headers of a request, before its body is read.
#[derive(Clone)]
pub struct Authenticator {
    token: Option<Token>,
    metrics_token: Option<Token>,
    /// Has the catalogue with the named tokens, once the node is a cluster member.
    startup_state: watch::Receiver<StartupState>,
}

/// Why a caller is not authenticated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AuthenticationError {
    #[error("the admin token is required, as `authorization: Bearer TOKEN`")]
    NoToken,
    #[error("invalid admin token")]
    WrongToken,
    #[error("the token has expired")]
    Expired,
    #[error(
        "this node cannot verify named tokens without current cluster metadata: retry, or use the admin token of its \
         configuration"
    )]
    Unverifiable,
}

impl Authenticator {
    /// The holder of `token` is an admin. With `None`, so is every caller that presents no named token.
    pub fn new(token: Option<Token>) -> Self {
        Self {
            token,
            metrics_token: None,
            startup_state: watch::channel(StartupState::Starting).1,
        }
    }

    /// Also accepts a token for [`Role::Metrics`].
    pub(crate) fn with_metrics_token(mut self, token: Option<Token>) -> Self {
        self.metrics_token = token;
        self
    }

    /// Also accepts the named tokens of this node's cluster.
    pub(crate) fn with_named_tokens(mut self, node: watch::Receiver<StartupState>) -> Self {
        self.startup_state = node;
        self
    }

    /// Whether a token is required.
    pub(crate) fn has_token(&self) -> bool {
        self.token.is_some()
    }

    /// Authenticates a request by the value of its `authorization` header, and marks its connection.
    pub(crate) fn authenticate(
        &self,
        header: Option<&[u8]>,
        extensions: &Extensions,
    ) -> Result<Caller, AuthenticationError> {
        let mut caller = self.identify(header)?;
        caller.source = source_of(extensions);
        mark_authenticated(extensions, &caller);
        Ok(caller)
    }

    fn identify(&self, header: Option<&[u8]>) -> Result<Caller, AuthenticationError> {
        let text = header.map(String::from_utf8_lossy);
        let presented = text.as_deref().and_then(bearer_token).unwrap_or_default();
        let is_presented = |token: &Token| token.is(presented);
        if self.token.as_ref().is_some_and(is_presented) {
            Ok(Caller::configured(Role::Admin))
        } else if self.has_token() && self.metrics_token.as_ref().is_some_and(is_presented) {
            Ok(Caller::configured(Role::Metrics))
        } else if presented.starts_with(named_token::PREFIX) {
            self.verify_named(presented)
        } else if !self.has_token() {
            Ok(Caller {
                credential: Credential::Anonymous,
                ..Caller::configured(Role::Admin)
            })
        } else if header.is_none() {
            Err(AuthenticationError::NoToken)
        } else {
            Err(AuthenticationError::WrongToken)
        }
    }

    fn verify_named(&self, secret: &str) -> Result<Caller, AuthenticationError> {
        let StartupState::Member(records) = self.startup_state.borrow().clone() else {
            return Err(AuthenticationError::Unverifiable);
        };
        let node = records.node();
        // A stale catalogue may still have a deleted token, or lack a new one.
        if !node.has_recent_catalogue() {
            return Err(AuthenticationError::Unverifiable);
        }
        let record = named_token::name_in(secret).and_then(|name| node.catalogue().token(name));
        let record = record.filter(|record| named_token::is_secret_of(record, secret));
        let record = record.ok_or(AuthenticationError::WrongToken)?;
        let now_ms = node.clock().wall_ms();
        if record.expires_at_ms.is_some_and(|at_ms| at_ms <= now_ms) {
            return Err(AuthenticationError::Expired);
        }
        let (role, scope) = named_token::role_and_scope(record.role);
        Ok(Caller {
            credential: Credential::Named(record.name.clone()),
            scope,
            ..Caller::configured(role)
        })
    }
}

/// The token of an `authorization` header. The scheme is case-insensitive (RFC 9110).
fn bearer_token(header: &str) -> Option<&str> {
    let (scheme, token) = header.split_once(' ')?;
    let token = token.trim_start_matches(' ');
    scheme.eq_ignore_ascii_case(SCHEME).then_some(token)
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
        let header = request.metadata().get(HEADER).map(|it| it.as_bytes());
        let caller = match self.authenticate(header, request.extensions()) {
            Ok(caller) if caller.role != Role::Metrics => caller,
            Err(error @ AuthenticationError::Unverifiable) => {
                return Err(Status::unavailable(error.to_string()));
            }
            Err(error @ AuthenticationError::Expired) => {
                return Err(Status::unauthenticated(error.to_string()));
            }
            Ok(_) | Err(AuthenticationError::NoToken | AuthenticationError::WrongToken) => {
                tracing::warn!("rejected an admin request without a valid token");
                return Err(Status::unauthenticated(
                    "this node requires the admin token",
                ));
            }
        };
        request.extensions_mut().insert(caller);
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zeroize::Zeroizing;

    const TEXT: &str = "cGxhbnRlZC10b2tlbi1vZi10aGUtdGVzdHM";

    fn token(text: &str) -> Option<Token> {
        Some(Token::new(Zeroizing::new(text.to_owned())).expect("long enough"))
    }

    fn role(authenticator: &Authenticator, header: &str) -> Result<Role, AuthenticationError> {
        let caller = authenticator.identify(Some(header.as_bytes()));
        caller.map(|it| it.role)
    }

    #[test]
    fn only_the_token_is_accepted() {
        let authenticator = Authenticator::new(token(TEXT));
        for header in [format!("Bearer {TEXT}"), format!("bearer  {TEXT}")] {
            assert_eq!(role(&authenticator, &header), Ok(Role::Admin));
        }
        let others = [
            "",
            TEXT,
            &format!("Basic {TEXT}"),
            &format!("Bearer {TEXT}x"),
            "Bearer ",
        ];
        for header in others {
            let rejected = Err(AuthenticationError::WrongToken);
            assert_eq!(role(&authenticator, header), rejected, "{header:?}");
        }
        let rejected = Err(AuthenticationError::NoToken);
        assert_eq!(authenticator.identify(None), rejected);
    }

    #[test]
    fn the_metrics_token_reads_only_metrics() {
        let authenticator = Authenticator::new(token(TEXT));
        let mut authenticator = authenticator.with_metrics_token(token(&format!("m{TEXT}")));
        let header = format!("Bearer m{TEXT}");
        assert_eq!(role(&authenticator, &header), Ok(Role::Metrics));
        let mut request = Request::new(());
        let header = header.parse().expect("it is ASCII");
        request.metadata_mut().insert(HEADER, header);
        let rejected = authenticator.call(request).expect_err("it is gRPC");
        assert_eq!(rejected.code(), tonic::Code::Unauthenticated);
    }

    #[test]
    fn without_a_token_all_requests_are_accepted() {
        let caller = Authenticator::new(None).identify(None).unwrap();
        assert_eq!(caller.role, Role::Admin);
        assert_eq!(caller.credential, Credential::Anonymous);
    }

    #[test]
    fn a_named_token_is_unverifiable_until_the_node_has_metadata() {
        let secret = format!("hkt_signup_{TEXT}");
        let header = format!("Bearer {secret}");
        for configured in [None, token(TEXT)] {
            let rejected = Err(AuthenticationError::Unverifiable);
            assert_eq!(role(&Authenticator::new(configured), &header), rejected);
        }
        let same_form = Authenticator::new(token(&secret));
        assert_eq!(role(&same_form, &header), Ok(Role::Admin));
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
