//! The scope of a signature, and the scopes that are accepted.

use smol_str::SmolStr;

/// How far a signature's date may be from our clock, in ms: AWS's 15 minutes.
pub const SKEW_LIMIT_MS: u64 = 900_000;

/// The longest life of a presigned request, in seconds: AWS's seven days.
pub const EXPIRES_LIMIT_S: u32 = 604_800;

/// What a signature must meet, besides having a valid key.
#[derive(Clone, Copy, Debug)]
pub struct Policy<'a> {
    /// The wall clock, milliseconds since the epoch.
    pub now_ms: u64,
    /// The region that must be signed for; any, if there is none.
    pub region: Option<&'a str>,
    /// The services that may be signed for.
    pub services: &'a [&'a str],
}

/// What a signature is for: day, region and service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Scope {
    /// Eight digits.
    pub(super) day: SmolStr,
    pub(super) region: SmolStr,
    pub(super) service: SmolStr,
}
