//! Errors that any request can cause.
//!
//! Signature verification, request parsing and policy evaluation fail with an [`AwsError`]. A service converts it to
//! its `ServiceError` before it is sent, because services name some of the common errors differently.

use std::borrow::Cow;

/// An error that is not specific to a service.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}", code.shape().name)]
pub struct AwsError {
    /// The kind of error.
    pub code: CommonCode,
    /// The message for the client.
    pub message: Cow<'static, str>,
}

/// The kinds of [`AwsError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "the names are AWS's own")]
pub enum CommonCode {
    InvalidParameterValue,
    MissingParameter,
    InvalidAction,
    UnknownOperation,
    Serialization,
    AccessDenied,
    SignatureDoesNotMatch,
    InvalidClientTokenId,
    ExpiredToken,
    RequestExpired,
    IncompleteSignature,
    MissingAuthenticationToken,
    RequestTooLarge,
    InternalError,
    ServiceUnavailable,
    InvalidSecurity,
    Throttling,
}

/// Which side caused an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The request is wrong; a retry will not help.
    Sender,
    /// The server failed; the request may be retried.
    Receiver,
}

/// How an error looks on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorShape {
    /// The namespace of the JSON `__type`.
    pub namespace: &'static str,
    /// The name after `#` in the JSON `__type`.
    pub name: &'static str,
    /// The code in XML, in `x-amzn-query-error` and in a batch's `Failed`.
    pub query_code: &'static str,
    /// The HTTP status.
    pub status: u16,
    /// Who is at fault.
    pub fault: Fault,
}

impl AwsError {
    /// An error with this message.
    pub fn new(code: CommonCode, message: impl Into<Cow<'static, str>>) -> Self {
        let message = message.into();
        Self { code, message }
    }

    /// A required member is absent.
    #[must_use]
    pub fn missing_parameter(name: &str) -> Self {
        let message = format!("The request must contain the parameter {name}.");
        Self::new(CommonCode::MissingParameter, message)
    }

    /// The request exceeds the size limit.
    #[must_use]
    pub fn request_too_large(limit_bytes: usize) -> Self {
        let message = format!("The request is longer than {limit_bytes} bytes.");
        Self::new(CommonCode::RequestTooLarge, message)
    }

    /// The endpoint has no action of this name.
    #[must_use]
    pub fn invalid_action(name: &str) -> Self {
        let message = format!("The action {name} is not valid for this endpoint.");
        Self::new(CommonCode::InvalidAction, message)
    }

    /// The server cannot handle the request now.
    #[must_use]
    pub fn service_unavailable() -> Self {
        let message = "The request has failed due to a temporary failure of the server.";
        Self::new(CommonCode::ServiceUnavailable, message)
    }

    /// The client exceeds its rate limit, or the server is overloaded. The request had no effect.
    #[must_use]
    pub fn throttled() -> Self {
        let message = "The request was denied due to request throttling.";
        Self::new(CommonCode::Throttling, message)
    }
}

impl CommonCode {
    /// How the error looks on the wire, unless the service overrides it.
    #[must_use]
    #[rustfmt::skip] // a table: one line each
    pub const fn shape(self) -> ErrorShape {
        match self {
            Self::InvalidParameterValue => ErrorShape::generic("InvalidParameterValueException", "InvalidParameterValue", 400),
            Self::MissingParameter => ErrorShape::generic("MissingRequiredParameterException", "MissingParameter", 400),
            Self::InvalidAction => ErrorShape::generic("InvalidAction", "InvalidAction", 400),
            Self::UnknownOperation => ErrorShape::generic("UnknownOperationException", "UnknownOperationException", 404),
            Self::Serialization => ErrorShape::generic("SerializationException", "SerializationException", 400),
            Self::AccessDenied => ErrorShape::generic("AccessDeniedException", "AccessDenied", 403),
            Self::SignatureDoesNotMatch => ErrorShape::generic("SignatureDoesNotMatch", "SignatureDoesNotMatch", 403),
            Self::InvalidClientTokenId => ErrorShape::generic("InvalidClientTokenId", "InvalidClientTokenId", 403),
            Self::ExpiredToken => ErrorShape::generic("ExpiredTokenException", "ExpiredToken", 403),
            Self::RequestExpired => ErrorShape::generic("RequestExpired", "RequestExpired", 400),
            Self::IncompleteSignature => ErrorShape::generic("IncompleteSignature", "IncompleteSignature", 400),
            Self::MissingAuthenticationToken => ErrorShape::generic("MissingAuthenticationToken", "MissingAuthenticationToken", 403),
            Self::RequestTooLarge => ErrorShape::generic("RequestEntityTooLarge", "RequestEntityTooLarge", 413),
            Self::InternalError => ErrorShape::generic("InternalFailure", "InternalError", 500),
            Self::ServiceUnavailable => ErrorShape::generic("ServiceUnavailable", "ServiceUnavailable", 503),
            Self::InvalidSecurity => ErrorShape::generic("InvalidSecurity", "InvalidSecurity", 403),
            Self::Throttling => ErrorShape::generic("ThrottlingException", "Throttling", 400),
        }
    }
}

impl ErrorShape {
    /// An error of AWS's service framework, as opposed to one in the model of a service.
    #[must_use]
    pub const fn generic(name: &'static str, query_code: &'static str, status: u16) -> Self {
        let fault = if status < 500 {
            Fault::Sender
        } else {
            Fault::Receiver
        };
        Self {
            namespace: "com.amazon.coral.service",
            name,
            query_code,
            status,
            fault,
        }
    }
}

impl Fault {
    /// The name in error responses.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Sender => "Sender",
            Self::Receiver => "Receiver",
        }
    }
}
