//! Why a policy is refused when it is set.

use std::fmt;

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
    /// An operator of conditions that is not known here.
    #[error("unknown condition operator {0}")]
    Operator(String),
    /// A key of conditions that is written as none.
    #[error("invalid condition key {0}")]
    Key(String),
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
}
