//! The error response of the HTTP admin API and of the console's API.

use axum::http::StatusCode;
use serde::Serialize;
use tonic::{Code, Status};
use utoipa::ToSchema;

use crate::operations::change::PRECONDITION;
use crate::operations::request::FIELD;

/// Why a request failed.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Error)]
pub(crate) struct HttpError {
    #[serde(skip)]
    pub(crate) status: StatusCode,
    /// The kind of error, such as `InvalidArgument` or `NotFound`.
    pub(crate) code: String,
    /// The cause, for people. Its wording may change.
    pub(crate) message: String,
    /// The invalid field, parameter or header, such as `limits.weight`; `body` for the body as a whole.
    pub(crate) field: Option<String>,
}

impl HttpError {
    pub(crate) fn new(status: StatusCode, code: &str, message: impl Into<String>) -> Self {
        Self {
            status,
            code: code.to_owned(),
            message: message.into(),
            field: None,
        }
    }

    pub(crate) fn in_field(mut self, field: &str) -> Self {
        self.field = Some(field.to_owned());
        self
    }
}

impl From<Status> for HttpError {
    fn from(status: Status) -> Self {
        let http = match status.code() {
            Code::InvalidArgument | Code::OutOfRange => StatusCode::BAD_REQUEST,
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::FailedPrecondition if status.metadata().contains_key(PRECONDITION) => {
                StatusCode::PRECONDITION_FAILED
            }
            Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            Code::AlreadyExists | Code::FailedPrecondition | Code::Aborted => StatusCode::CONFLICT,
            Code::Unavailable | Code::DeadlineExceeded => StatusCode::SERVICE_UNAVAILABLE,
            Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        let field = status.metadata().get_bin(FIELD);
        let field = field.and_then(|it| it.to_bytes().ok());
        Self {
            field: field.map(|it| String::from_utf8_lossy(&it).into_owned()),
            ..Self::new(http, &format!("{:?}", status.code()), status.message())
        }
    }
}
