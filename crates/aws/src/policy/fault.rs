//! Why a policy is refused when it is set.

use std::fmt;

use serde_json::Value;

/// What is wrong with a policy. The whole policy is refused, because a part without effect could be
/// the one that denies.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PolicyFault {
    /// It is no JSON, or not of this form; what the reader says.
    #[error("malformed policy document: {0}")]
    Form(String),
    /// A version that is none of the two.
    #[error("unsupported version {0}")]
    Version(String),
    /// A statement has neither of two elements, or both.
    #[error("a statement needs exactly one of {0} and Not{0}")]
    OneOf(&'static str),
    /// An element that this kind of policy does not have.
    #[error("{0} is not allowed in this type of policy")]
    Misplaced(&'static str),
    /// `NotPrincipal` would let in everyone else, whoever that is.
    #[error("NotPrincipal is only allowed with Deny")]
    AllowNotPrincipal,
    /// An element has a value that it cannot have.
    #[error("invalid {element}: {value}")]
    Value {
        /// The element.
        element: &'static str,
        /// The value as it was given.
        value: String,
    },
    /// A part of a `Condition` has the wrong form.
    #[error("invalid Condition in statement {statement}{place}: {mismatch}")]
    Condition {
        /// The number of the statement, from 1.
        statement: usize,
        /// The operator and key as far as they are known, as in ` at Bool.aws:SecureTransport`.
        place: String,
        /// What is wrong there.
        mismatch: Mismatch,
    },
    /// A name that the policy of a resource cannot give to actions.
    #[error("unknown action {0}")]
    Action(String),
    /// There is nothing in it.
    #[error("the policy has no statements")]
    Empty,
    /// Two statements have the same id.
    #[error("duplicate Sid {0}")]
    Repeated(String),
    /// More of something than a policy may have.
    #[error("{found} {what} were found, maximum allowed is {most}")]
    TooMany {
        /// Of what.
        what: Limited,
        /// How many there are.
        found: usize,
        /// How many there may be.
        most: usize,
    },
}

/// The form that a part of a policy must have, and what stands there instead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {expected}, found {found}")]
pub struct Mismatch {
    expected: &'static str,
    /// As JSON.
    found: String,
}

impl Mismatch {
    pub(super) fn new(expected: &'static str, found: impl Into<Value>) -> Self {
        let found = found.into().to_string();
        Self { expected, found }
    }
}

/// What a policy may not have too much of. It is called so where a permission is added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each is what it is called")]
pub enum Limited {
    Bytes,
    Statements,
    Actions,
    Principals,
    Conditions,
}

impl fmt::Display for Limited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl PolicyFault {
    /// The value of an element, refused.
    pub(super) fn value(element: &'static str, value: impl fmt::Display) -> Self {
        let value = value.to_string();
        Self::Value { element, value }
    }

    /// See [`PolicyFault::Condition`]. Control characters in `place` are escaped.
    pub(super) fn condition(statement: usize, place: &str, mismatch: Mismatch) -> Self {
        Self::Condition {
            statement,
            place: place.escape_debug().to_string(),
            mismatch,
        }
    }
}
