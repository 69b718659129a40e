//! Recognises requests for AWS APIs that are not served. Their clients get an error that names the API.
//!
//! Only the head of a request is read, and its signature is not verified.

mod encoding;
mod services;

use hikyaku_aws::error::{AwsError, CommonCode};
use hikyaku_aws::protocol::Reply;
use hikyaku_aws::protocol::json::JSON_CONTENT_TYPE;
use hikyaku_aws::sigv4::unverified_service;
use http::request::Parts;

use self::encoding::Encoding;
use crate::services::SIGNING_NAMES;

/// The name of the error in metrics.
pub(crate) const ERROR_NAME: &str = CommonCode::UnknownOperation.shape().name;

/// How the targets of the served APIs begin, in any of their versions.
const OWN_TARGETS: [&str; 3] = ["AmazonSQS", "AmazonSNS", "AWSEvents"];

/// The longest name of a service in a path or a target, in bytes.
const NAME_BYTES_MAX: usize = 128;

/// The error for a request to an API that is not served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnsupportedApi {
    error: AwsError,
    encoding: Encoding,
}

impl UnsupportedApi {
    /// The API that a path belongs to.
    pub(crate) fn of_path(path: &str) -> Option<Self> {
        if let Some(service) = cbor_service(path) {
            let api = format!("The CBOR protocol of {service}");
            return Some(Self::unknown_operation(&api, Encoding::Cbor));
        }
        if services::SSO_PATHS.contains(&path) {
            return Some(Self::not_offered(services::SSO, Encoding::RestJson));
        }
        match path.strip_prefix("/v1/")?.split('/').next()? {
            "pipes" => Self::of_related_service("pipes"),
            "discover" | "discoverers" | "policy" | "registries" => {
                Self::of_related_service("schemas")
            }
            _ => None,
        }
    }

    /// The service that a request is signed for, unless it is served. `is_query`: whether it has the Query protocol.
    pub(crate) fn of_signature(request: &Parts, is_query: bool) -> Option<Self> {
        let service = signed_service(request).filter(|name| !SIGNING_NAMES.contains(name))?;
        // Tools such as curl and Postman guess a signing name, and a server without access keys serves their forms.
        if is_query && services::xml_encoding(service).is_none() {
            return None;
        }
        Self::of_related_service(service).or_else(|| {
            Some(Self::not_offered(
                service,
                encoding_of(request, service, is_query),
            ))
        })
    }

    /// The same for a request to a path that is served here. Any other signing name may be a tool's guess.
    pub(crate) fn of_overlapping_service(request: &Parts) -> Option<Self> {
        signed_service(request).filter(|name| services::has_overlapping_paths(name))?;
        Self::of_signature(request, false)
    }

    /// The service in an `X-Amz-Target` header, for the operations that SDKs do not sign, such as Cognito's.
    pub(crate) fn of_unsigned_target(request: &Parts, target: &str) -> Option<Self> {
        let (service, _) = target.rsplit_once('.')?;
        let is_own = OWN_TARGETS.iter().any(|own| service.starts_with(own));
        (is_name(service) && !is_own && signed_service(request).is_none())
            .then(|| Self::not_offered(service, encoding_of(request, service, false)))
    }

    /// The error, in the API's own protocol.
    pub(crate) fn reply(self, request_id: &str) -> Reply {
        self.encoding.reply(request_id, self.error)
    }

    /// The parts of EventBridge that have an API of their own.
    fn of_related_service(signing_name: &str) -> Option<Self> {
        let api = match signing_name {
            "pipes" => "EventBridge Pipes",
            "schemas" => "EventBridge Schemas",
            _ => return None,
        };
        Some(Self::unknown_operation(api, Encoding::RestJson))
    }

    fn unknown_operation(api: &str, encoding: Encoding) -> Self {
        let message = format!("{api} is not supported by this endpoint.");
        let error = AwsError::new(CommonCode::UnknownOperation, message);
        Self { error, encoding }
    }

    fn not_offered(service: &str, encoding: Encoding) -> Self {
        let error = AwsError::new(CommonCode::InvalidAction, services::rejection(service));
        Self { error, encoding }
    }
}

fn encoding_of(request: &Parts, service: &str, is_query: bool) -> Encoding {
    if cbor_service(request.uri.path()).is_some() && request.headers.contains_key("smithy-protocol")
    {
        return Encoding::Cbor;
    }
    if request.headers.contains_key("x-amz-target") {
        return match header(request, "content-type") {
            Some(JSON_CONTENT_TYPE) => Encoding::Json10,
            Some(content_type) if content_type.contains("cbor") => Encoding::Cbor11,
            Some(_) | None => Encoding::Json11,
        };
    }
    match services::xml_encoding(service) {
        // S3 Control has the signing name of S3, but not its errors.
        Some(Encoding::S3) if request.headers.contains_key("x-amz-account-id") => Encoding::RestXml,
        // The second version of SES has the signing name of the first.
        Some(Encoding::Query) if !is_query => Encoding::RestJson,
        Some(encoding) => encoding,
        None => Encoding::RestJson,
    }
}

/// The name in `/service/NAME/operation/OPERATION`.
fn cbor_service(path: &str) -> Option<&str> {
    let (service, _) = path.strip_prefix("/service/")?.split_once("/operation/")?;
    is_name(service).then_some(service)
}

/// Whether a text from a client may be the name of a service, which needs no escapes in any encoding.
fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_allowed)
}

fn signed_service(request: &Parts) -> Option<&str> {
    unverified_service(header(request, "authorization"), request.uri.query())
}

fn header<'a>(request: &'a Parts, name: &str) -> Option<&'a str> {
    request.headers.get(name)?.to_str().ok()
}

#[cfg(test)]
mod tests {
    use super::UnsupportedApi;

    #[test]
    fn a_cbor_request_gets_a_cbor_error() {
        let api = UnsupportedApi::of_path("/service/EventBridgeV2/operation/PutEvents");
        let expected = b"\xa2\x79\0\x06__type\x79\0\x19UnknownOperationException\x79\0\x07message\
            \x79\0\x45The CBOR protocol of EventBridgeV2 is not supported by this endpoint.";
        assert_eq!(api.unwrap().reply("id").body, expected);
    }

    #[test]
    fn only_a_plain_name_is_repeated() {
        for name in ["", "<a>", "a%0D", &"a".repeat(129)] {
            let path = format!("/service/{name}/operation/Get");
            assert_eq!(UnsupportedApi::of_path(&path), None, "{name}");
        }
    }
}
