//! The links that SNS sends to subscribers. They are opened without credentials, also from other sites.

use http::Method;
use http::header::AUTHORIZATION;
use http::request::Parts;

/// Whether an unsigned request confirms or ends a subscription by its URL. A form cannot name a second action.
pub(crate) fn is_link(request: &Parts) -> bool {
    let parameters = || request.uri.query().unwrap_or_default().split('&');
    request.method == Method::GET
        && parameters().any(|it| matches!(it, "Action=ConfirmSubscription" | "Action=Unsubscribe"))
        && !parameters().any(|it| it.starts_with("X-Amz-"))
        && !request.headers.contains_key(AUTHORIZATION)
}
