//! Why a token may not assume a role. The texts are for operators; a client learns less.

/// Why a token may not assume a role. Values from the token are quoted and escaped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Rejection {
    #[error("the token is malformed: {0}")]
    MalformedToken(&'static str),
    #[error("the token's algorithm {0:?} is not a supported asymmetric algorithm")]
    Algorithm(String),
    #[error("no issuer has the token's URL {0:?}")]
    UnknownIssuer(String),
    #[error("the issuer has no key with the token's id {0:?}")]
    UnknownKey(String),
    #[error("the token's signature does not match the issuer's key")]
    Signature,
    #[error("the token's audiences are {found:?}, but the issuer accepts {expected:?}")]
    Audience {
        found: Vec<String>,
        expected: Vec<String>,
    },
    #[error("the token expired {0} s ago")]
    Expired(u64),
    #[error("the token becomes valid in {0} s; check the clocks")]
    NotYetValid(u64),
    #[error("the role does not exist")]
    UnknownRole,
    #[error("the role's issuer {0:?} does not exist")]
    MissingIssuer(String),
    #[error("the token's issuer is {found:?}, but the role trusts {expected:?}")]
    OtherIssuer { found: String, expected: String },
    #[error("the role does not allow the token's subject {0:?}")]
    Subject(String),
    #[error("the role's tenant is not active")]
    InactiveTenant,
    #[error("the requested duration exceeds the role's maximum of {0} s")]
    Duration(u32),
}

impl Rejection {
    /// A stable label, for metrics and scripts.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::MalformedToken(_) => "malformed_token",
            Self::Algorithm(_) => "algorithm",
            Self::UnknownIssuer(_) | Self::MissingIssuer(_) => "unknown_issuer",
            Self::UnknownKey(_) => "unknown_key",
            Self::Signature => "signature",
            Self::Audience { .. } => "audience",
            Self::Expired(_) => "expired",
            Self::NotYetValid(_) => "not_yet_valid",
            Self::UnknownRole => "unknown_role",
            Self::OtherIssuer { .. } => "other_issuer",
            Self::Subject(_) => "subject",
            Self::InactiveTenant => "inactive_tenant",
            Self::Duration(_) => "duration",
        }
    }
}
