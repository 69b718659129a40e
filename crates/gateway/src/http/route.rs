//! The route of a request, by its method, path and headers alone.

use hikyaku_aws::protocol::Protocol;
use hikyaku_sns::envelope::certificate_id;
use http::Method;
use http::header::{ACCEPT, CONTENT_TYPE, HeaderName};
use http::request::Parts;

use super::peek::implied_form;
use super::unsupported::UnsupportedApi;
use crate::services::ActionId;

/// A `POST` to this path resets a development server.
pub const RESET_PATH: &str = "/_hikyaku/reset";

/// What a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// `/livez`: whether the process runs.
    Live,
    /// `/readyz`: whether the node can answer requests.
    Ready,
    /// `/health`, as ElasticMQ and goaws have it: `/readyz`, but it waits for the startup of a development server.
    Health,
    /// `/metrics`.
    Metrics,
    /// [`RESET_PATH`].
    Reset,
    /// The signing certificate with this id.
    Certificate(String),
    /// An action in the JSON protocol.
    Json(ActionId),
    /// An action in the REST protocol.
    Rest(ActionId),
    /// An action in the Query protocol, named by its parameters; and how it is answered.
    Query(Protocol),
    /// A target in the JSON protocol that is no action of any service.
    UnknownTarget(String),
    /// An AWS API that is not served.
    Unsupported(UnsupportedApi),
    /// Nothing that is served here.
    Unknown,
}

impl Route {
    /// Finds a request's route. JSON and Query are served at any path, so they take precedence over REST.
    pub(crate) fn of(request: &Parts) -> Self {
        let route = Self::by_protocol(request);
        let unsupported = match &route {
            Self::Query(_) => {
                // A REST request without a content type has this route too.
                let is_query =
                    is_form(request) || names_action(request) || implied_form(request).is_some();
                UnsupportedApi::of_signature(request, is_query)
            }
            Self::UnknownTarget(target) => UnsupportedApi::of_signature(request, false)
                .or_else(|| UnsupportedApi::of_unsigned_target(request, target)),
            Self::Unsupported(_) | Self::Unknown => UnsupportedApi::of_signature(request, false),
            Self::Rest(_) if has_foreign_tags_path(request) => {
                UnsupportedApi::of_signature(request, false)
            }
            Self::Rest(_) | Self::Live | Self::Ready | Self::Health | Self::Metrics => {
                UnsupportedApi::of_overlapping_service(request)
            }
            Self::Reset | Self::Certificate(_) | Self::Json(_) => None,
        };
        unsupported.map_or(route, Self::Unsupported)
    }

    fn by_protocol(request: &Parts) -> Self {
        if let Some(action) = ActionId::from_route(request.method.as_str(), request.uri.path())
            && !request.headers.contains_key("x-amz-target")
            && !names_action(request)
        {
            return Self::Rest(action);
        }
        if let Some(api) = UnsupportedApi::of_path(request.uri.path())
            && !request.headers.contains_key("x-amz-target")
            && !names_action(request)
            && !is_form(request)
        {
            return Self::Unsupported(api);
        }
        if matches!(request.method, Method::GET | Method::HEAD) {
            return match request.uri.path() {
                "/livez" => Self::Live,
                "/readyz" => Self::Ready,
                "/health" if !names_action(request) => Self::Health,
                "/metrics" => Self::Metrics,
                path if let Some(id) = certificate_id(path) => Self::Certificate(id.to_owned()),
                _ if request.method == Method::GET && names_action(request) => {
                    Self::Query(query_protocol(request))
                }
                _ if implied_form(request).is_some() => Self::Query(query_protocol(request)),
                _ => Self::Unknown,
            };
        }
        if request.method == Method::POST && request.uri.path() == RESET_PATH {
            return Self::Reset;
        }
        let target = request.headers.get("x-amz-target");
        match target.map(|target| target.to_str()) {
            Some(Ok(target)) if request.method == Method::POST => {
                match ActionId::from_target(target) {
                    Some(action) => Self::Json(action),
                    None if is_form(request) => Self::Query(query_protocol(request)),
                    None => Self::UnknownTarget(target.to_owned()),
                }
            }
            // Without a content type the parameters may be in the URL.
            None if request.method == Method::POST && !has(request, &CONTENT_TYPE, "json") => {
                Self::Query(query_protocol(request))
            }
            Some(_) | None => Self::Unknown,
        }
    }

    /// The Query protocol, if the body is a form although the head names a JSON or REST action. The content type alone does
    /// not decide, because `curl -d` labels JSON as a form.
    pub(crate) fn protocol_of_form(request: &Parts, body: &[u8]) -> Option<Protocol> {
        let starts_with_name = body.first().is_some_and(u8::is_ascii_alphabetic);
        (starts_with_name && is_form(request)).then(|| query_protocol(request))
    }
}

/// Whether the path is `/tags/ARN`, which many services have, with an ARN that is not the Scheduler's.
fn has_foreign_tags_path(request: &Parts) -> bool {
    let Some(arn) = request.uri.path().strip_prefix("/tags/") else {
        return false;
    };
    let arn = arn.to_ascii_lowercase().replace("%3a", ":");
    arn.split(':').nth(2) != Some("scheduler")
}

fn is_form(request: &Parts) -> bool {
    has(request, &CONTENT_TYPE, "application/x-www-form-urlencoded")
}

fn names_action(request: &Parts) -> bool {
    let mut parameters = request.uri.query().unwrap_or_default().split('&');
    parameters.any(|parameter| parameter.starts_with("Action="))
}

/// XML, unless the client accepts JSON or asks for it in the URL. It may yet ask in its form.
fn query_protocol(request: &Parts) -> Protocol {
    let mut parameters = request.uri.query().unwrap_or_default().split('&');
    if has(request, &ACCEPT, "application/json")
        || parameters.any(|parameter| parameter == "ContentType=JSON")
    {
        Protocol::QueryJson
    } else {
        Protocol::Query
    }
}

fn has(request: &Parts, header: &HeaderName, text: &str) -> bool {
    let value = request.headers.get(header);
    value.is_some_and(|value| value.to_str().is_ok_and(|value| value.contains(text)))
}

#[cfg(test)]
mod tests {
    use super::{ActionId, Protocol, Route};

    fn route(method: &str, uri: &str, target: Option<&str>) -> Route {
        let mut request = http::Request::builder().method(method).uri(uri);
        if let Some(target) = target {
            request = request.header("X-Amz-Target", target);
        }
        Route::of(&request.body(()).unwrap().into_parts().0)
    }

    #[test]
    fn the_target_names_the_action_on_any_path() {
        let target = Some("AmazonSQS.SendMessage");
        for path in ["/", "/000000000000/orders", "/livez"] {
            let expected = Route::Json(target.and_then(ActionId::from_target).unwrap());
            assert_eq!(route("POST", path, target), expected, "{path}");
        }
        let other = route("POST", "/", Some("AmazonSNS.Publish"));
        assert_eq!(other, Route::UnknownTarget("AmazonSNS.Publish".to_owned()));
    }

    #[test]
    fn a_form_names_its_action_itself() {
        let query = Route::Query(Protocol::Query);
        for path in ["/", "/000000000000/orders", "/?Action=ListQueues"] {
            assert_eq!(route("POST", path, None), query, "{path}");
        }
        for path in ["/?Action=ListQueues", "/000000000000/orders?a=b&Action=x"] {
            assert_eq!(route("GET", path, None), query, "{path}");
        }
        for (header, value, expected) in [
            (
                "Accept",
                "application/json",
                Route::Query(Protocol::QueryJson),
            ),
            (
                "Accept",
                "text/xml, application/json;q=0.5",
                Route::Query(Protocol::QueryJson),
            ),
            ("Content-Type", "application/x-www-form-urlencoded", query),
            ("Content-Type", "application/x-amz-json-1.0", Route::Unknown),
        ] {
            let request = http::Request::post("/").header(header, value);
            let parts = request.body(()).unwrap().into_parts().0;
            assert_eq!(Route::of(&parts), expected, "{value}");
        }
    }

    #[test]
    fn operators_ask_with_get_or_head() {
        for method in ["GET", "HEAD"] {
            assert_eq!(route(method, "/livez", None), Route::Live);
            assert_eq!(route(method, "/readyz?verbose", None), Route::Ready);
            assert_eq!(route(method, "/metrics", None), Route::Metrics);
        }
        assert_eq!(route("HEAD", "/?Action=ListQueues", None), Route::Unknown);
        let form = Route::Query(Protocol::Query);
        assert_eq!(route("POST", "/livez", None), form);
    }

    #[test]
    fn a_signing_name_takes_precedence_only_on_a_path_that_services_share() {
        for (service, path, is_served) in [
            ("127", "/schedules", true),
            ("execute-api", "/schedule-groups/default", true),
            ("execute-api", "/tags/arn%3Aaws%3Ascheduler%3Aa", true),
            ("aps", "/metrics", true),
            ("eks", "/tags/arn%3Aaws%3Aeks%3Aa", false),
            ("databrew", "/schedules", false),
            ("s3", "/schedules", false),
            ("s3", "/metrics", false),
            ("s3", "/health", false),
        ] {
            let signature = format!(
                "AWS4-HMAC-SHA256 Credential=a/20260101/us-east-1/{service}/aws4_request, Signature=0"
            );
            let request = http::Request::get(path).header("Authorization", signature);
            let route = Route::of(&request.body(()).unwrap().into_parts().0);
            let is_rejected = matches!(route, Route::Unsupported(_));
            assert_eq!(is_rejected, !is_served, "{service} {path}");
        }
    }

    #[test]
    fn the_rest_is_unknown() {
        let target = Some("AmazonSQS.SendMessage");
        assert_eq!(route("GET", "/", target), Route::Unknown);
        assert_eq!(route("PUT", "/", target), Route::Unknown);
    }
}
