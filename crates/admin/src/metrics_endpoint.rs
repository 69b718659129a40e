//! The HTTP endpoint of the operators' port: `/metrics`, `/metrics/queues` and `/metrics/tenants`.

use std::sync::Arc;

use axum::Router;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::routing::any;
use hikyaku_admin_api::Permission;
use hikyaku_records::Records;
use tokio::sync::watch;

use crate::authentication::{AuthenticationError, Authenticator};
use crate::console::guards::check_host;
use crate::limit_metrics;
use crate::metrics_pages::{self, Filter};
use crate::service::StartupState;
use crate::tenant_names;

/// Renders the metrics of the whole process.
pub(crate) type ProcessMetrics = Arc<dyn Fn() -> String + Send + Sync>;

/// Serves metrics to requests with one of the tokens.
#[derive(Clone)]
pub(crate) struct MetricsEndpoint {
    pub(crate) process_metrics: ProcessMetrics,
    pub(crate) startup_state: watch::Receiver<StartupState>,
    pub(crate) authenticator: Authenticator,
}

impl MetricsEndpoint {
    /// Adds the paths of this endpoint.
    pub(crate) fn route(self, router: Router) -> Router {
        let handler = any(|head: Parts| async move {
            let (status, text) = self.answer(&head).await;
            let is_unauthorized = status == StatusCode::UNAUTHORIZED;
            let challenge = is_unauthorized.then_some([(WWW_AUTHENTICATE, "Bearer")]);
            let media_type = [(CONTENT_TYPE, hikyaku_prometheus::CONTENT_TYPE)];
            (status, media_type, challenge, text)
        });
        router
            .route("/metrics", handler.clone())
            .route("/metrics/{*page}", handler)
    }

    async fn answer(&self, head: &Parts) -> (StatusCode, String) {
        let has_token = self.authenticator.has_token();
        if let Err(refused) = check_host(head, has_token) {
            return (StatusCode::MISDIRECTED_REQUEST, format!("{refused}\n"));
        }
        let process = |_: &Records, _: &Filter| (self.process_metrics)();
        let page: &(dyn Fn(&Records, &Filter) -> String + Sync) = match head.uri.path() {
            "/metrics" => &process,
            "/metrics/queues" => &metrics_pages::queues,
            "/metrics/tenants" => &metrics_pages::tenants,
            _ => return (StatusCode::NOT_FOUND, "not found\n".to_owned()),
        };
        let header = head.headers.get(AUTHORIZATION).map(HeaderValue::as_bytes);
        let role = match self.authenticator.authenticate(header, &head.extensions) {
            Ok(caller) => caller.role,
            Err(error @ AuthenticationError::Unverifiable) => {
                return (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n"));
            }
            Err(_) => {
                let text = "a valid bearer token is required\n".to_owned();
                return (StatusCode::UNAUTHORIZED, text);
            }
        };
        if !role.grants(Permission::ReadMetrics) {
            let text = format!("the {} role does not permit metrics\n", role.name());
            return (StatusCode::FORBIDDEN, text);
        }
        if !matches!(head.method, Method::GET | Method::HEAD) {
            let text = "method not allowed; use GET or HEAD\n".to_owned();
            return (StatusCode::METHOD_NOT_ALLOWED, text);
        }
        let filter = match Filter::parse(head.uri.query().unwrap_or_default()) {
            Ok(filter) => filter,
            Err(reason) => return (StatusCode::BAD_REQUEST, reason + "\n"),
        };
        let records = match &*self.startup_state.borrow() {
            StartupState::Member(records) => Arc::clone(records),
            StartupState::Starting | StartupState::Waiting(_) => {
                let text =
                    "metrics are unavailable until the node has joined a cluster\n".to_owned();
                return (StatusCode::SERVICE_UNAVAILABLE, text);
            }
        };
        let mut text = page(&records, &filter);
        if head.uri.path() == "/metrics/tenants" {
            text += &limit_metrics::page(records.node(), filter.tenant, filter.top).await;
            text += &tenant_names::of_page(records.node(), &text);
        }
        (StatusCode::OK, text)
    }
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    /// A web page whose host name was made to lead to 127.0.0.1 must not read the names of queues.
    #[tokio::test(crate = "seeded")]
    async fn without_a_token_only_names_of_this_machine_are_answered() {
        let (_starting, startup_state) = watch::channel(StartupState::Starting);
        let endpoint = MetricsEndpoint {
            process_metrics: Arc::new(String::new),
            startup_state,
            authenticator: Authenticator::new(None),
        };
        let status = async |host: &str| {
            let request = Request::builder()
                .uri("/metrics/queues")
                .header("host", host);
            let (head, ()) = request.body(()).expect("valid").into_parts();
            endpoint.answer(&head).await.0
        };
        assert_eq!(
            status("localhost:9326").await,
            StatusCode::SERVICE_UNAVAILABLE
        );
        assert_eq!(
            status("rebound.example:9326").await,
            StatusCode::MISDIRECTED_REQUEST
        );
    }
}
