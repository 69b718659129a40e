//! Why a text is not a pattern.

/// An invalid pattern. The messages are AWS's, where AWS's is known.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum PatternError {
    #[error("failed to parse JSON.")]
    NotJson,
    #[error("Filter is not an object")]
    NotObject,
    #[error("\"{0}\" must be an object or an array")]
    ScalarUnderKey(String),
    #[error("Empty arrays are not allowed")]
    EmptyArray,
    #[error("Empty objects are not allowed")]
    EmptyObject,

    #[error("Match value must be String, number, true, false, or null")]
    MatchValue,
    #[error("Match expression name not found")]
    NoOperator,
    #[error("Unrecognized match type {0}")]
    UnknownOperator(String),
    #[error("Only one key allowed in match expression")]
    SeveralOperators,
    #[error("{0} match pattern must be a string")]
    OperandNotString(String),
    #[error("exists match pattern must be either true or false.")]
    ExistsOperand,

    #[error("Value of anything-but must be an array or single string/number value.")]
    AnythingButOperand,
    #[error("Inside anything but list, start|null|boolean is not supported.")]
    AnythingButElement,
    #[error("Unsupported anything-but pattern: {0}")]
    AnythingButOperator(String),
    #[error("Null prefix/suffix not allowed")]
    AnythingButEmptyAffix,
    #[error(
        "Inside anything-but/equals-ignore-case list, number|start|null|boolean is not supported."
    )]
    AnythingButIgnoreCase,

    #[error("Consecutive wildcard characters at pos {0}")]
    ConsecutiveStars(usize),
    #[error("Invalid escape character at pos {0}")]
    InvalidEscape(usize),
    #[error("Wildcard pattern can not have more than {0} wildcard characters")]
    TooManyStars(usize),

    #[error("Malformed CIDR, one '/' required")]
    CidrSlash,
    #[error("Malformed CIDR, mask bits must be an integer")]
    CidrMask,
    #[error("Nonstandard IP address: {0}")]
    CidrAddress(String),
    #[error("Malformed CIDR, mask bits must be at most {0}")]
    CidrMaskTooLong(u32),

    #[error("Value of numeric must be an array.")]
    NumericOperand,
    #[error("Invalid member in numeric match: {0}")]
    NumericMember(String),
    #[error("Unrecognized numeric range operator: {0}")]
    NumericOperator(String),
    #[error("Value of {0} must be numeric")]
    NotNumeric(String),
    #[error("Too many elements in numeric expression")]
    NumericTooLong,
    #[error("Bad value in numeric range: {0}")]
    RangeMember(String),
    #[error("Bad numeric range operator: {0}")]
    RangeOperator(String),
    #[error("Bottom must be less than top")]
    EmptyRange,
    #[error("Too many terms in numeric range expression")]
    RangeTooLong,

    #[error("Filter policy can not be larger than {0} bytes")]
    TooLarge(usize),
    #[error("Filter policy can not be nested")]
    Nested,
    #[error("Filter policy can not have more than {0} keys")]
    TooManyKeys(usize),
    #[error("Filter policy is too complex")]
    TooComplex,
}
