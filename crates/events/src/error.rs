//! The errors of EventBridge.

use std::borrow::Cow;

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::error::{AwsError, CommonCode, ErrorShape};
use hikyaku_aws::protocol::{Protocol, ServiceError};

use crate::action::Action;

/// An error as a client sees it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}", code.shape().name)]
pub struct EventsError {
    /// The kind of error.
    pub code: ErrorCode,
    /// The message for the client.
    pub message: Cow<'static, str>,
}

/// The kinds of [`EventsError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are AWS's own")]
pub enum ErrorCode {
    InvalidEventPattern,
    LimitExceeded,
    ResourceAlreadyExists,
    ResourceNotFound,
    Validation,
    Common(CommonCode),
}

impl ErrorCode {
    /// How the error looks on the wire.
    #[must_use]
    pub const fn shape(self) -> ErrorShape {
        let (name, status) = match self {
            Self::InvalidEventPattern => ("InvalidEventPatternException", 400),
            Self::LimitExceeded => ("LimitExceededException", 400),
            Self::ResourceAlreadyExists => ("ResourceAlreadyExistsException", 400),
            Self::ResourceNotFound => ("ResourceNotFoundException", 400),
            Self::Validation => ("ValidationException", 400),
            Self::Common(code) => match code {
                CommonCode::InternalError | CommonCode::ServiceUnavailable => {
                    ("InternalException", 500)
                }
                CommonCode::IncompleteSignature => ("IncompleteSignatureException", 400),
                CommonCode::ExpiredToken => ("ExpiredTokenException", 400),
                CommonCode::InvalidClientTokenId => ("UnrecognizedClientException", 400),
                CommonCode::MissingAuthenticationToken => {
                    ("MissingAuthenticationTokenException", 400)
                }
                CommonCode::SignatureDoesNotMatch => ("InvalidSignatureException", 400),
                CommonCode::RequestTooLarge => return code.shape(),
                _ => (code.shape().name, 400),
            },
        };
        ErrorShape::generic(name, name, status)
    }
}

impl EventsError {
    /// An error with this message.
    pub fn new(code: ErrorCode, message: impl Into<Cow<'static, str>>) -> Self {
        let message = message.into();
        Self { code, message }
    }

    /// A `ValidationException`.
    pub fn validation(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(ErrorCode::Validation, message)
    }

    /// A parameter, by its name or its value, is invalid.
    pub(crate) fn invalid(parameter: &str, reason: &str) -> Self {
        Self::validation(format!(
            "Parameter {parameter} is not valid. Reason: {reason}."
        ))
    }

    /// The bus does not exist.
    #[must_use]
    pub fn no_bus(bus: &str) -> Self {
        Self::new(
            ErrorCode::ResourceNotFound,
            format!("Event bus {bus} does not exist."),
        )
    }

    /// The rule does not exist.
    #[must_use]
    pub fn no_rule(rule: &str, bus: &str) -> Self {
        let message = format!("Rule {rule} does not exist on EventBus {bus}.");
        Self::new(ErrorCode::ResourceNotFound, message)
    }

    /// There would be too many buses, rules, targets or tags.
    #[must_use]
    pub fn limit_exceeded() -> Self {
        let message = "The requested resource exceeds the maximum number allowed.";
        Self::new(ErrorCode::LimitExceeded, message)
    }
}

impl From<AwsError> for EventsError {
    fn from(AwsError { code, message }: AwsError) -> Self {
        let code = match code {
            CommonCode::InvalidParameterValue | CommonCode::MissingParameter => {
                ErrorCode::Validation
            }
            other => ErrorCode::Common(other),
        };
        Self { code, message }
    }
}

impl ServiceError for EventsError {
    const XML_NAMESPACE: &'static str = Action::XML_NAMESPACE;

    fn shape(&self) -> ErrorShape {
        self.code.shape()
    }

    fn message(&self, _: Protocol) -> Cow<'_, str> {
        Cow::Borrowed(&self.message)
    }

    fn detail(&self) -> Option<&str> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transient_errors_have_the_names_that_sdks_retry() {
        for (error, expected) in [
            (AwsError::throttled(), ("ThrottlingException", 400)),
            (AwsError::service_unavailable(), ("InternalException", 500)),
        ] {
            let shape = EventsError::from(error).shape();
            assert_eq!((shape.name, shape.status), expected);
        }
    }
}
