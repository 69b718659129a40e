//! Why a run cannot start.

use hikyaku_net::EndpointError;

use crate::stamp::{STAMP_BYTES, STREAM_LIMIT};

/// Why flags make no sense.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// The endpoint is none.
    #[error("--endpoint: {0}")]
    Endpoint(#[from] EndpointError),
    /// A number is out of its range.
    #[error("--{flag} must be between {least} and {most}, got {given}")]
    Range {
        /// The flag's name.
        flag: &'static str,
        /// What was given.
        given: u64,
        /// The least that makes sense.
        least: u64,
        /// The most.
        most: u64,
    },
    /// No messages a second.
    #[error("--rate must be a positive number of messages per second, got {0}")]
    Rate(String),
    /// Too short for its stamp.
    #[error(
        "--body-bytes {given} is too small: each body starts with a {STAMP_BYTES}-byte verification header"
    )]
    BodyTooShort {
        /// What was given.
        given: u32,
    },
    /// More than AWS takes in one call.
    #[error(
        "--batch {batch} × --body-bytes {body_bytes} exceeds the limit of {limit} bytes per request"
    )]
    CallTooLong {
        /// Messages of a call.
        batch: u32,
        /// Bytes of each.
        body_bytes: u32,
        /// The most bytes of a call, less those of its attributes.
        limit: u32,
    },
    /// Two flags that exclude each other, or one that needs another.
    #[error("{0}")]
    Together(&'static str),
    /// Each message group has one producer.
    #[error(
        "--groups {groups} is less than the {producers} producers per queue: each producer needs its own message \
         group so that ordering can be verified"
    )]
    TooFewGroups {
        /// Groups of a queue.
        groups: u32,
        /// Producers of that queue.
        producers: u32,
    },
    /// More streams than a stamp has numbers for.
    #[error("the total of {0} message groups exceeds the limit of {STREAM_LIMIT}")]
    TooManyStreams(u64),
    /// A credential that cannot be in a header; it is not shown.
    #[error("--{0}: {1}")]
    Credential(&'static str, hikyaku_client::CredentialError),
    /// The AWS variables or the profile are unusable.
    #[error("{0}")]
    AwsSettings(String),
}
