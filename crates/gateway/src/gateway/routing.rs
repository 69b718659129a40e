//! Sends each HTTP request to a health or metrics page, or to the pipeline.

use std::sync::atomic::Ordering;

use hikyaku_aws::protocol::Protocol;
use http::header::{CONNECTION, HeaderValue};
use http::request::Parts;
use tokio::sync::watch;

use super::Gateway;
use crate::http::client::{Client, RequestSource};
use crate::http::connection::{RequestBody, Response};
use crate::http::cors;
use crate::http::responses::text;
use crate::http::route::Route;
use crate::metering::PendingCharges;
use crate::pipeline::Pipeline;

impl Gateway {
    /// Responds to a request, with the headers for browsers and for a connection that is to close.
    pub(super) async fn respond(
        &self,
        request: &Parts,
        body: RequestBody,
        direct: RequestSource,
        charges: &PendingCharges,
        stop: watch::Receiver<bool>,
    ) -> Response {
        let origin = cors::allowed_origin(&self.config.cors_origins, &request.headers);
        let mut response = match origin {
            Some(_) if cors::is_preflight(request) => cors::preflight_response(request),
            Some(_) | None => {
                let client = Client::of(&request.headers, direct, &self.config.trusted_proxies);
                self.route(request, body, client, charges, &stop).await
            }
        };
        if let Some(origin) = origin {
            cors::allow_reading(&mut response, origin.clone());
        }
        if self.draining.load(Ordering::Relaxed) {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(CONNECTION, close);
        }
        response
    }

    async fn route(
        &self,
        head: &Parts,
        body: RequestBody,
        client: Client<'_>,
        charges: &PendingCharges,
        stop: &watch::Receiver<bool>,
    ) -> Response {
        let pipeline = Pipeline {
            gateway: self,
            head,
            client,
            charges,
            stop,
        };
        match Route::of(head) {
            Route::Live => text(200, "alive\n"),
            Route::Ready => self.readiness(*stop.borrow()),
            Route::Metrics => self.metrics_response(),
            Route::Health => {
                // If the wait fails, the response gives the reason.
                self.startup_gate.wait().await.ok();
                self.readiness(*stop.borrow())
            }
            Route::Json(action) => pipeline.handle(Protocol::Json, Some(action), body).await,
            Route::Query(protocol) => pipeline.handle(protocol, None, body).await,
            Route::UnknownTarget(name) => pipeline.reject_target(&name, body).await,
            Route::Unknown => pipeline.reject_route(),
        }
    }

    /// `/metrics` on the client port.
    fn metrics_response(&self) -> Response {
        match self.node.get() {
            _ if !self.config.serves_metrics => text(404, "metrics are on the admin port\n"),
            Some(node) => text(200, self.metrics_page(node)),
            None => text(
                503,
                "metrics are unavailable until the node joins a cluster\n",
            ),
        }
    }
}
