//! The HTTP admin API under `/v1`.
//!
//! [`routes`] maps each method and path to a typed operation; the router and the OpenAPI document both follow from that
//! table. A request is authenticated before anything else of it is read, and passes the same guards as the console's.

mod conditional;
mod conditions;
mod export;
mod input;
mod openapi;
mod output;
mod round_trip;
mod route;
mod routes;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::extract::Request;
use axum::http::header::{
    ALLOW, CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::any;

use crate::authentication::Authenticator;
use crate::console::guards;
use crate::http_error::HttpError;
use crate::json_body::JSON;
use crate::service::AdminService;

use route::Route;

/// The only path that needs no token, so that code generators can read it.
const DOCUMENT_PATH: &str = "/v1/openapi.json";

static DOCUMENT: LazyLock<String> = LazyLock::new(|| openapi::document(&routes::all()).to_string());

/// Serves the API.
#[derive(Clone)]
pub(crate) struct HttpApi {
    pub(crate) service: Arc<AdminService>,
    pub(crate) authenticator: Authenticator,
}

impl HttpApi {
    /// Adds the routes of the API to those of the port.
    pub(crate) fn route(self, mut router: Router) -> Router {
        let mut by_path = BTreeMap::<&str, Vec<Route>>::new();
        for route in routes::all() {
            by_path.entry(route.path).or_default().push(route);
        }
        // Otherwise the gRPC router would respond to an unknown path with 200.
        by_path.extend(["/v1", "/v1/", "/v1/{*unknown}"].map(|path| (path, Vec::new())));
        for (path, routes) in by_path {
            let (api, routes) = (self.clone(), Arc::new(routes));
            let handler = move |request: Request| async move {
                let result = api.respond(&routes, request).await;
                with_headers(result.unwrap_or_else(error_response))
            };
            router = router.route(path, any(handler));
        }
        router
    }

    /// Responds to a request, given the routes of its path.
    async fn respond(&self, routes: &[Route], request: Request) -> Result<Response, HttpError> {
        let (head, body) = request.into_parts();
        guards::check_host(&head, self.authenticator.has_token())?;
        let method = match &head.method {
            &Method::HEAD => Method::GET,
            other => other.clone(),
        };
        if head.uri.path() == DOCUMENT_PATH {
            return Ok(match method {
                Method::GET => ([(CONTENT_TYPE, JSON)], DOCUMENT.as_str()).into_response(),
                _ => method_not_allowed(&method, "GET"),
            });
        }
        let caller = guards::check_caller(&head, &self.authenticator)?;
        if routes.is_empty() {
            let text = format!("unknown path {:?}; see {DOCUMENT_PATH}", head.uri.path());
            return Err(HttpError::new(StatusCode::NOT_FOUND, "NotFound", text).in_field("path"));
        }
        match routes.iter().find(|route| route.method == method) {
            Some(route) => route.run(&self.service, caller, head, body).await,
            None => {
                let allowed: Vec<_> = routes.iter().map(|it| it.method.as_str()).collect();
                Ok(method_not_allowed(&method, &allowed.join(", ")))
            }
        }
    }
}

fn method_not_allowed(method: &Method, allowed: &str) -> Response {
    let text = format!("this path supports {allowed}, not {method}");
    let error = HttpError::new(StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed", text);
    ([(ALLOW, allowed)], error_response(error.in_field("method"))).into_response()
}

fn error_response(error: HttpError) -> Response {
    (error.status, output::json_response(&error)).into_response()
}

fn with_headers(mut response: Response) -> Response {
    let by_status = match response.status() {
        StatusCode::UNAUTHORIZED => Some((WWW_AUTHENTICATE, "Bearer")),
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS => Some((RETRY_AFTER, "1")),
        _ => None,
    };
    let always = [
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    for (name, value) in always.into_iter().chain(by_status) {
        let value = HeaderValue::from_static(value);
        response.headers_mut().insert(name, value);
    }
    response
}
