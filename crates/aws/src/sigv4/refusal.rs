//! Why a signature is refused, and the answer to the client.
//!
//! The answer names the wrong part. If the client signed another text than we computed, it has our
//! text, which consists only of the client's own request. It never has a signature or a session
//! token.

use crate::error::{AwsError, CommonCode};

/// How a signature was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// Version 4 with a shared secret: the one that is accepted.
    V4,
    /// Version 4 with a key pair.
    V4a,
    /// Version 2, and what was before it.
    V2,
    /// Something else: Basic, Bearer.
    Unknown,
}

/// How the signature covers the body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PayloadMode {
    /// By its hash.
    Hashed([u8; 32]),
    /// Not at all.
    Unsigned,
    /// Not at all, with a trailer.
    UnsignedTrailer,
    /// Chunk by chunk.
    Streaming,
    /// Chunk by chunk, with a trailer.
    StreamingTrailer,
    /// In an unknown way.
    Unknown,
}

/// Why a signature is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// There is no signature at all.
    #[error("the request has no credentials")]
    NoCredentials,
    /// Credentials are in two places.
    #[error("the request uses more than one authentication method")]
    TwoForms,
    /// The signature is of a kind that is not accepted.
    #[error("signature scheme {0:?} is not supported")]
    Scheme(Scheme),
    /// The body is not under the signature in the way that is accepted.
    #[error("payload signing mode {0:?} is not supported")]
    Payload(PayloadMode),
    /// A part of the signature is missing.
    #[error("the signature lacks {0}")]
    Missing(&'static str),
    /// A part of the signature cannot be read.
    #[error("the signature has a malformed {0}")]
    Malformed(&'static str),
    /// A header that must be unique is there twice.
    #[error("the header {0} occurs more than once")]
    DuplicateHeader(String),
    /// A header that must be signed is not.
    #[error("the header {0} is not signed")]
    UnsignedHeader(String),
    /// A header that was signed is not there.
    #[error("the signed header {0} is missing")]
    AbsentHeader(String),
    /// The query is not in the one form that can be signed.
    #[error("the query string is not in canonical form")]
    QueryForm,
    /// The path is not in the one form that can be signed.
    #[error("the path is not normalised")]
    PathForm,
    /// The lifetime of a presigned request is no number from 1 to 604,800.
    #[error("X-Amz-Expires must be between 1 and 604800 seconds")]
    Expires,
    /// The signature has expired.
    #[error("the signature expired at {end}; the server time is {now}")]
    Expired {
        /// Its last moment.
        end: String,
        /// Our clock.
        now: String,
    },
    /// The signature's date is in the future.
    #[error("the signature is dated {signed}, in the future; the server time is {now}")]
    NotYetCurrent {
        /// Its date.
        signed: String,
        /// Our clock.
        now: String,
    },
    /// The scope is of another day than the signature.
    #[error("the credential scope's date {day} does not match the request time {timestamp}")]
    ScopeDay {
        /// The scope's day.
        day: String,
        /// The signature's date.
        timestamp: String,
    },
    /// The scope has no region, or another one than the served region.
    #[error("the credential scope has the wrong region")]
    ScopeRegion,
    /// The scope is of another service.
    #[error("the credential scope has the wrong service")]
    ScopeService,
    /// The scope does not end with `aws4_request`.
    #[error("the credential scope does not end with aws4_request")]
    ScopeTerminator,
    /// No access key has this id.
    #[error("the access key is unknown")]
    UnknownAccessKey,
    /// The key is disabled, or its account is suspended or deleted.
    #[error("the access key or its account is inactive")]
    InactiveAccessKey,
    /// The session token is not the key's, or there should be one, or none.
    #[error("the session token does not match the access key")]
    SessionToken,
    /// The session has expired.
    #[error("the session has expired")]
    ExpiredSession,
    /// The body is not the one whose hash is declared.
    #[error("the body does not match x-amz-content-sha256")]
    BodyHash,
    /// The signature is not that of the key for this request.
    #[error("the signature does not match the request")]
    Signature,
}

const MISMATCH: &str = "The request signature we calculated does not match the signature you \
                        provided. Check your AWS Secret Access Key and signing method. Consult the \
                        service documentation for details.";
/// The answer to a client that signed another text than we computed. It shows our text, because a
/// proxy in between may have changed the request.
pub(super) fn mismatch(canonical_request: &[u8], to_sign: &[u8]) -> AwsError {
    let canonical_request = String::from_utf8_lossy(canonical_request);
    let to_sign = String::from_utf8_lossy(to_sign);
    let text = format!(
        "{MISMATCH}\n\nThe Canonical String for this request should have been\n\
         '{canonical_request}'\n\nThe String-to-Sign should have been\n'{to_sign}'\n"
    );
    AwsError::new(CommonCode::SignatureDoesNotMatch, text)
}

const UNKNOWN_TOKEN: &str = "The security token included in the request is invalid.";

impl Refusal {
    /// The answer to the client.
    #[must_use]
    pub fn to_error(&self) -> AwsError {
        use CommonCode::{
            IncompleteSignature, InvalidClientTokenId, InvalidSecurity, MissingAuthenticationToken,
            RequestExpired, SignatureDoesNotMatch,
        };
        match self {
            Self::NoCredentials => {
                let text = "Request is missing Authentication Token";
                AwsError::new(MissingAuthenticationToken, text)
            }
            Self::Scheme(_) | Self::Payload(_) => {
                let text = format!(
                    "All requests to this service must be signed with AWS Signature Version 4: {self}."
                );
                AwsError::new(InvalidSecurity, text)
            }
            Self::Missing(part) => {
                let text = format!("Authorization requires '{part}' parameter.");
                AwsError::new(IncompleteSignature, text)
            }
            Self::TwoForms
            | Self::Malformed(_)
            | Self::DuplicateHeader(_)
            | Self::QueryForm
            | Self::PathForm
            | Self::Expires => {
                let text =
                    format!("The request signature does not conform to AWS standards: {self}.");
                AwsError::new(IncompleteSignature, text)
            }
            Self::UnsignedHeader(name) => {
                let text = format!("'{name}' must be a 'SignedHeader' in the AWS Authorization.");
                AwsError::new(SignatureDoesNotMatch, text)
            }
            Self::Expired { end, now } => {
                let text = format!("Signature expired: {end} is now earlier than {now}.");
                AwsError::new(RequestExpired, text)
            }
            Self::NotYetCurrent { signed, now } => {
                let text = format!(
                    "Signature not yet current: {signed} is still later than {now} + 15 min."
                );
                AwsError::new(RequestExpired, text)
            }
            Self::ScopeDay { day, timestamp } => {
                let text = format!(
                    "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date \
                     from HTTP: '{day}' != '{}', from '{timestamp}'.",
                    timestamp.get(..8).unwrap_or_default()
                );
                AwsError::new(SignatureDoesNotMatch, text)
            }
            Self::ScopeRegion => {
                let text = "Credential should be scoped to a valid region.";
                AwsError::new(SignatureDoesNotMatch, text)
            }
            Self::ScopeService => {
                let text = "Credential should be scoped to correct service.";
                AwsError::new(SignatureDoesNotMatch, text)
            }
            Self::ScopeTerminator => {
                let text = "Credential should be scoped with a valid terminator: 'aws4_request'.";
                AwsError::new(SignatureDoesNotMatch, text)
            }
            Self::ExpiredSession => {
                let text = "The security token included in the request is expired";
                AwsError::new(CommonCode::ExpiredToken, text)
            }
            // Like AWS, do not reveal which keys exist to a client without a valid signature.
            Self::UnknownAccessKey | Self::InactiveAccessKey | Self::SessionToken => {
                AwsError::new(InvalidClientTokenId, UNKNOWN_TOKEN)
            }
            Self::AbsentHeader(_) | Self::BodyHash | Self::Signature => {
                AwsError::new(SignatureDoesNotMatch, MISMATCH)
            }
        }
    }
}
