//! Authentication of operators by a bearer token.

use tonic::service::Interceptor;
use tonic::{Request, Status};

use crate::connection_slots::mark_authenticated;
use crate::token::Token;

/// The header with the token: `authorization: Bearer TOKEN`.
const HEADER: &str = "authorization";
const SCHEME: &str = "Bearer ";

/// The header in which browsers name the web page that sends a request.
const ORIGIN: &str = "origin";

/// Checks the head of a request before its message is read.
#[derive(Clone)]
pub struct Authenticator {
    token: Option<Token>,
}

impl Authenticator {
    /// Accepts requests with this token; `None` accepts all requests.
    pub fn new(token: Option<Token>) -> Self {
        Self { token }
    }

    /// Whether a token is wanted at all.
    pub(crate) fn has_token(&self) -> bool {
        self.token.is_some()
    }

    /// Whether the value of a request's `authorization` header is accepted.
    pub(crate) fn accepts(&self, head: Option<&str>) -> bool {
        let Some(token) = &self.token else {
            return true;
        };
        let presented = head.and_then(|head| head.strip_prefix(SCHEME));
        presented.is_some_and(|presented| token.is(presented))
    }
}

impl Interceptor for Authenticator {
    fn call(&mut self, request: Request<()>) -> Result<Request<()>, Status> {
        // Only browsers send this header, and no web page uses this service. One whose host name was made to lead to
        // loopback could, on a port without a token.
        if !self.has_token() && request.metadata().contains_key(ORIGIN) {
            tracing::warn!("a request of a web page was refused");
            return Err(Status::permission_denied(
                "web pages may not use this service",
            ));
        }
        let head = request.metadata().get(HEADER);
        // A value that is not ASCII text is no token.
        if self.accepts(head.and_then(|head| head.to_str().ok())) {
            mark_authenticated(request.extensions());
            return Ok(request);
        }
        tracing::warn!("a request without the operator's token was refused");
        Err(Status::unauthenticated(
            "this node wants the operator's token",
        ))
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
        assert!(authenticator.accepts(Some(&format!("Bearer {TEXT}"))));
        let others = [
            "",
            TEXT,
            &format!("Basic {TEXT}"),
            &format!("Bearer {TEXT}x"),
            "Bearer ",
        ];
        for head in others {
            assert!(!authenticator.accepts(Some(head)), "{head:?}");
        }
        assert!(!authenticator.accepts(None));
    }

    #[test]
    fn without_a_token_all_requests_are_accepted() {
        assert!(Authenticator::new(None).accepts(None));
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
