//! The kinds of refusals: the closed list, and how each looks on the wire.

use hikyaku_aws::error::{CommonCode, ErrorShape, Fault};

/// What kind of refusal it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(
    missing_docs,
    reason = "the names are AWS's own; `shape` lists what each means on the wire"
)]
pub enum ErrorCode {
    QueueDoesNotExist,
    QueueNameExists,
    QueueDeletedRecently,
    PurgeQueueInProgress,
    EmptyBatchRequest,
    TooManyEntriesInBatchRequest,
    BatchEntryIdsNotDistinct,
    InvalidBatchEntryId,
    BatchRequestTooLong,
    MessageNotInflight,
    UnsupportedOperation,
    ReceiptHandleIsInvalid,
    InvalidAddress,
    ResourceNotFound,
    OverLimit,
    RequestThrottled,
    InvalidSecurity,
    InvalidAttributeName,
    InvalidAttributeValue,
    InvalidMessageContents,
    InvalidIdFormat,
    KmsAccessDenied,
    KmsDisabled,
    KmsInvalidKeyUsage,
    KmsInvalidState,
    KmsNotFound,
    KmsThrottled,
    KmsOptInRequired,
    InvalidParameterValue,
    MissingParameter,
    EmptyValue,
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
}

/// The namespace of errors in the SQS model.
const MODELLED: &str = "com.amazonaws.sqs";

const fn modelled(name: &'static str, query_code: &'static str, status: u16) -> ErrorShape {
    ErrorShape {
        namespace: MODELLED,
        name,
        query_code,
        status,
        fault: Fault::Sender,
    }
}

impl ErrorCode {
    /// How this refusal looks on the wire.
    #[must_use]
    #[rustfmt::skip] // a table: one line each
    pub const fn shape(self) -> ErrorShape {
        match self {
            Self::QueueDoesNotExist => modelled("QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue", 400),
            Self::QueueNameExists => modelled("QueueNameExists", "QueueAlreadyExists", 400),
            Self::QueueDeletedRecently => modelled("QueueDeletedRecently", "AWS.SimpleQueueService.QueueDeletedRecently", 400),
            Self::PurgeQueueInProgress => modelled("PurgeQueueInProgress", "AWS.SimpleQueueService.PurgeQueueInProgress", 403),
            Self::EmptyBatchRequest => modelled("EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest", 400),
            Self::TooManyEntriesInBatchRequest => modelled("TooManyEntriesInBatchRequest", "AWS.SimpleQueueService.TooManyEntriesInBatchRequest", 400),
            Self::BatchEntryIdsNotDistinct => modelled("BatchEntryIdsNotDistinct", "AWS.SimpleQueueService.BatchEntryIdsNotDistinct", 400),
            Self::InvalidBatchEntryId => modelled("InvalidBatchEntryId", "AWS.SimpleQueueService.InvalidBatchEntryId", 400),
            Self::BatchRequestTooLong => modelled("BatchRequestTooLong", "AWS.SimpleQueueService.BatchRequestTooLong", 400),
            Self::MessageNotInflight => modelled("MessageNotInflight", "AWS.SimpleQueueService.MessageNotInflight", 400),
            Self::UnsupportedOperation => modelled("UnsupportedOperation", "AWS.SimpleQueueService.UnsupportedOperation", 400),
            // 404 in both protocols: AWS's model of the JSON protocol says so, and its model of the
            // Query protocol says nothing.
            Self::ReceiptHandleIsInvalid => modelled("ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid", 404),
            Self::InvalidAddress => modelled("InvalidAddress", "InvalidAddress", 404),
            Self::ResourceNotFound => modelled("ResourceNotFoundException", "ResourceNotFoundException", 404),
            Self::OverLimit => modelled("OverLimit", "OverLimit", 403),
            Self::RequestThrottled => modelled("RequestThrottled", "RequestThrottled", 403),
            Self::InvalidSecurity => modelled("InvalidSecurity", "InvalidSecurity", 403),
            Self::InvalidAttributeName => modelled("InvalidAttributeName", "InvalidAttributeName", 400),
            Self::InvalidAttributeValue => modelled("InvalidAttributeValue", "InvalidAttributeValue", 400),
            Self::InvalidMessageContents => modelled("InvalidMessageContents", "InvalidMessageContents", 400),
            Self::InvalidIdFormat => modelled("InvalidIdFormat", "InvalidIdFormat", 400),
            Self::KmsAccessDenied => modelled("KmsAccessDenied", "KMS.AccessDeniedException", 400),
            Self::KmsDisabled => modelled("KmsDisabled", "KMS.DisabledException", 400),
            Self::KmsInvalidKeyUsage => modelled("KmsInvalidKeyUsage", "KMS.InvalidKeyUsageException", 400),
            Self::KmsInvalidState => modelled("KmsInvalidState", "KMS.InvalidStateException", 400),
            Self::KmsNotFound => modelled("KmsNotFound", "KMS.NotFoundException", 400),
            Self::KmsThrottled => modelled("KmsThrottled", "KMS.ThrottlingException", 400),
            Self::KmsOptInRequired => modelled("KmsOptInRequired", "KMS.OptInRequired", 403),
            Self::InvalidParameterValue => CommonCode::InvalidParameterValue.shape(),
            Self::MissingParameter => CommonCode::MissingParameter.shape(),
            Self::EmptyValue => ErrorShape::generic("EmptyValueException", "EmptyValue", 400),
            Self::InvalidAction => CommonCode::InvalidAction.shape(),
            Self::UnknownOperation => CommonCode::UnknownOperation.shape(),
            Self::Serialization => CommonCode::Serialization.shape(),
            Self::AccessDenied => CommonCode::AccessDenied.shape(),
            Self::SignatureDoesNotMatch => CommonCode::SignatureDoesNotMatch.shape(),
            Self::InvalidClientTokenId => CommonCode::InvalidClientTokenId.shape(),
            Self::ExpiredToken => CommonCode::ExpiredToken.shape(),
            Self::RequestExpired => CommonCode::RequestExpired.shape(),
            Self::IncompleteSignature => CommonCode::IncompleteSignature.shape(),
            Self::MissingAuthenticationToken => CommonCode::MissingAuthenticationToken.shape(),
            Self::RequestTooLarge => CommonCode::RequestTooLarge.shape(),
            Self::InternalError => CommonCode::InternalError.shape(),
            Self::ServiceUnavailable => CommonCode::ServiceUnavailable.shape(),
        }
    }
}

impl From<CommonCode> for ErrorCode {
    fn from(code: CommonCode) -> Self {
        match code {
            CommonCode::InvalidParameterValue => Self::InvalidParameterValue,
            CommonCode::MissingParameter => Self::MissingParameter,
            CommonCode::InvalidAction => Self::InvalidAction,
            CommonCode::UnknownOperation => Self::UnknownOperation,
            CommonCode::Serialization => Self::Serialization,
            CommonCode::AccessDenied => Self::AccessDenied,
            CommonCode::SignatureDoesNotMatch => Self::SignatureDoesNotMatch,
            CommonCode::InvalidClientTokenId => Self::InvalidClientTokenId,
            CommonCode::ExpiredToken => Self::ExpiredToken,
            CommonCode::RequestExpired => Self::RequestExpired,
            CommonCode::IncompleteSignature => Self::IncompleteSignature,
            CommonCode::MissingAuthenticationToken => Self::MissingAuthenticationToken,
            CommonCode::RequestTooLarge => Self::RequestTooLarge,
            CommonCode::InternalError => Self::InternalError,
            CommonCode::ServiceUnavailable => Self::ServiceUnavailable,
            CommonCode::InvalidSecurity => Self::InvalidSecurity,
            CommonCode::Throttling => Self::RequestThrottled,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{ErrorCode, Fault};

    #[test]
    fn internal_failures_are_the_receivers_fault() {
        assert_eq!(ErrorCode::InternalError.shape().fault, Fault::Receiver);
        assert_eq!(ErrorCode::ServiceUnavailable.shape().fault, Fault::Receiver);
        assert_eq!(ErrorCode::RequestThrottled.shape().fault, Fault::Sender);
    }
}
