//! The errors of SNS.

use std::borrow::Cow;
use std::fmt::Display;

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::error::{AwsError, CommonCode, ErrorShape};
use hikyaku_aws::protocol::{Protocol, ServiceError};

use crate::action::Action;

/// An error as a client sees it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}", code.shape().name)]
pub struct SnsError {
    /// The kind of error.
    pub code: ErrorCode,
    /// The message for the client.
    pub message: Cow<'static, str>,
}

/// Declares [`ErrorCode`] from each code with its HTTP status.
macro_rules! codes {
    ($($code:ident $status:literal,)+) => {
        /// The kinds of [`SnsError`], by their codes in responses.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum ErrorCode {
            $(#[doc = concat!("Status ", $status, ".")] $code,)+
            /// An error that SNS names as other services do.
            Common(CommonCode),
        }

        impl ErrorCode {
            /// How the error looks on the wire.
            #[must_use]
            pub const fn shape(self) -> ErrorShape {
                match self {
                    $(Self::$code => ErrorShape::generic(stringify!($code), stringify!($code), $status),)+
                    Self::Common(code) => code.shape(),
                }
            }
        }
    };
}

codes! {
    AuthorizationError 403,
    BatchEntryIdsNotDistinct 400,
    BatchRequestTooLong 400,
    EmptyBatchRequest 400,
    FilterPolicyLimitExceeded 403,
    InvalidBatchEntryId 400,
    InvalidParameter 400,
    InvalidState 400,
    NotFound 404,
    OverLimit 403,
    ParameterValueInvalid 400,
    ResourceNotFound 404,
    SubscriptionLimitExceeded 403,
    TagLimitExceeded 400,
    Throttled 429,
    TooManyEntriesInBatchRequest 400,
    TopicLimitExceeded 403,
    ValidationError 400,
}

impl SnsError {
    /// An error with this message.
    pub fn new(code: ErrorCode, message: impl Into<Cow<'static, str>>) -> Self {
        let message = message.into();
        Self { code, message }
    }

    /// `InvalidParameter`, with the usual start of its message.
    pub fn invalid(text: impl Display) -> Self {
        Self::new(
            ErrorCode::InvalidParameter,
            format!("Invalid parameter: {text}"),
        )
    }

    /// An attribute that `CreateTopic` or `Subscribe` rejects.
    pub fn invalid_attribute(text: impl Display) -> Self {
        Self::invalid(format_args!("Attributes Reason: {text}"))
    }

    /// A required parameter is absent.
    #[must_use]
    pub fn missing(parameter: &str) -> Self {
        Self::invalid(format_args!(
            "{parameter} Reason: no value for required parameter"
        ))
    }

    /// The topic of this action does not exist.
    #[must_use]
    pub fn no_topic(action: Action) -> Self {
        match action {
            Action::TagResource | Action::UntagResource | Action::ListTagsForResource => {
                Self::new(ErrorCode::ResourceNotFound, "Resource does not exist")
            }
            _ => Self::new(ErrorCode::NotFound, "Topic does not exist"),
        }
    }

    /// The subscription does not exist.
    #[must_use]
    pub fn no_subscription() -> Self {
        Self::new(ErrorCode::NotFound, "Subscription does not exist")
    }

    /// The policies do not allow the action.
    pub fn denied(principal: impl Display, action: Action, resource: impl Display) -> Self {
        let action = action.permission();
        let message = format!(
            "User: {principal} is not authorized to perform: SNS:{action} on resource: {resource}"
        );
        Self::new(ErrorCode::AuthorizationError, message)
    }
}

impl From<AwsError> for SnsError {
    fn from(AwsError { code, message }: AwsError) -> Self {
        let code = match code {
            CommonCode::AccessDenied => ErrorCode::AuthorizationError,
            CommonCode::InvalidParameterValue | CommonCode::MissingParameter => {
                ErrorCode::InvalidParameter
            }
            CommonCode::Throttling => ErrorCode::Throttled,
            other => ErrorCode::Common(other),
        };
        Self { code, message }
    }
}

impl ServiceError for SnsError {
    const XML_NAMESPACE: &'static str = Action::XML_NAMESPACE;
    const HAS_DETAIL_ELEMENT: bool = false;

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
