//! A condition: one element of the array under a key of a pattern.
//!
//! Testing a value takes time proportional to the value's length, not the operand's.

use std::ops::RangeBounds as _;

use crate::cidr::Cidr;
use crate::error::PatternError;
use crate::event::Scalar;
use crate::json::{Json, Node};
use crate::number::Number;
use crate::numeric::{self, Interval};
use crate::rules::Rules;
use crate::wildcard::Wildcard;

/// The keys of match expressions.
pub(crate) const OPERATORS: [&str; 8] = [
    "anything-but",
    "cidr",
    "equals-ignore-case",
    "exists",
    "numeric",
    "prefix",
    "suffix",
    "wildcard",
];

#[derive(Debug)]
pub(crate) enum Condition {
    Null,
    Bool(bool),
    Number(Number),
    String(String),
    Prefix(String),
    Suffix(String),
    /// Holds the operand in lower case.
    EqualsIgnoreCase(String),
    Wildcard(Wildcard),
    Cidr(Cidr),
    Numeric(Interval),
    /// The operand of `anything-but`; both lists are sorted.
    OneOf {
        strings: Vec<String>,
        numbers: Vec<Number>,
    },
    AnythingBut(Box<Condition>),
    Exists {
        even_if_empty: bool,
    },
    Absent,
}

impl Condition {
    pub(crate) fn parse(json: Json<'_>, rules: &Rules) -> Result<Self, PatternError> {
        match json.node() {
            Node::Null => Ok(Self::Null),
            Node::Bool(value) => Ok(Self::Bool(value)),
            Node::Number(_) => json
                .as_number()
                .map(Self::Number)
                .ok_or(PatternError::MatchValue),
            Node::String(_) => Ok(Self::String(json.token().to_owned())),
            Node::Array { .. } => Err(PatternError::MatchValue),
            Node::Object { .. } => parse_expression(json, rules, parse_operator),
        }
    }

    /// Whether a value that is present satisfies the condition.
    pub(crate) fn matches(&self, value: Scalar<&str>) -> bool {
        match (self, value) {
            (Self::Null, Scalar::Null) => true,
            (Self::Bool(expected), Scalar::Bool(value)) => *expected == value,
            (Self::Number(expected), Scalar::Number(number)) => *expected == number,
            (Self::String(expected), Scalar::String(text)) => expected == text,
            (Self::Prefix(prefix), Scalar::String(text)) => text.starts_with(prefix.as_str()),
            (Self::Suffix(suffix), Scalar::String(text)) => text.ends_with(suffix.as_str()),
            (Self::EqualsIgnoreCase(expected), Scalar::String(text)) => {
                lower_case(text).eq(expected.chars())
            }
            (Self::Wildcard(wildcard), Scalar::String(text)) => wildcard.matches(text),
            (Self::Cidr(block), Scalar::String(text)) => block.contains(text),
            (Self::Numeric(interval), Scalar::Number(number)) => interval.contains(&number),
            (Self::OneOf { strings, .. }, Scalar::String(text)) => {
                strings.binary_search_by(|it| it.as_str().cmp(text)).is_ok()
            }
            (Self::OneOf { numbers, .. }, Scalar::Number(number)) => {
                numbers.binary_search(&number).is_ok()
            }
            (Self::AnythingBut(excluded), _) => !excluded.matches(value),
            (Self::Exists { even_if_empty }, Scalar::Null | Scalar::String("")) => *even_if_empty,
            (Self::Exists { .. }, _) => true,
            _ => false,
        }
    }

    /// What the condition counts towards [`Rules::max_wildcard_points`], if it is of a kind that counts.
    pub(crate) fn wildcard_points(&self) -> Option<usize> {
        match self {
            Self::Wildcard(wildcard) if wildcard.stars() > 1 => Some(3 * wildcard.stars()),
            Self::Wildcard(wildcard) => Some(wildcard.stars()),
            Self::AnythingBut(_) => Some(1),
            _ => None,
        }
    }
}

/// Unlike `str::to_lowercase`, maps a character regardless of its position and allocates nothing.
fn lower_case(text: &str) -> impl Iterator<Item = char> {
    let lower = text.chars().flat_map(char::to_lowercase);
    lower.map(|c| if c == 'ς' { 'σ' } else { c })
}

/// Parses `{"OPERATOR":OPERAND}`.
fn parse_expression(
    object: Json<'_>,
    rules: &Rules,
    parse: fn(&str, Json<'_>, &Rules) -> Result<Condition, PatternError>,
) -> Result<Condition, PatternError> {
    let mut members = object.members();
    let (operator, operand) = members.next().ok_or(PatternError::NoOperator)?;
    let condition = parse(operator.token(), operand, rules)?;
    if members.next().is_some() {
        return Err(PatternError::SeveralOperators);
    }
    Ok(condition)
}

fn parse_operator(
    operator: &str,
    operand: Json<'_>,
    rules: &Rules,
) -> Result<Condition, PatternError> {
    let string = |name: &str| {
        let text = operand.as_str();
        text.ok_or_else(|| PatternError::OperandNotString(name.to_owned()))
    };
    Ok(match operator {
        "prefix" => Condition::Prefix(string(operator)?.to_owned()),
        "suffix" => Condition::Suffix(string(operator)?.to_owned()),
        "equals-ignore-case" => {
            Condition::EqualsIgnoreCase(lower_case(string(operator)?).collect())
        }
        "wildcard" => Condition::Wildcard(Wildcard::parse(string(operator)?, rules.max_stars)?),
        // AWS's message names the wrong operator.
        "cidr" => Condition::Cidr(Cidr::parse(string("prefix")?)?),
        "numeric" => Condition::Numeric(numeric::parse(operand)?),
        "anything-but" => Condition::AnythingBut(Box::new(parse_excluded(operand, rules)?)),
        "exists" => match operand.node() {
            Node::Bool(true) => Condition::Exists {
                even_if_empty: rules.empty_values_exist,
            },
            Node::Bool(false) => Condition::Absent,
            _ => return Err(PatternError::ExistsOperand),
        },
        _ => return Err(PatternError::UnknownOperator(operator.to_owned())),
    })
}

/// Parses the operand of `anything-but`.
fn parse_excluded(operand: Json<'_>, rules: &Rules) -> Result<Condition, PatternError> {
    match operand.node() {
        Node::Null | Node::Bool(_) => Err(PatternError::AnythingButOperand),
        Node::Number(_) | Node::String(_) => Condition::parse(operand, rules),
        Node::Array { .. } => parse_list(operand),
        Node::Object { .. } => parse_expression(operand, rules, |operator, operand, rules| {
            if !matches!(operator, "prefix" | "suffix" | "wildcard") {
                return Err(PatternError::AnythingButOperator(operator.to_owned()));
            }
            parse_operator(operator, operand, rules)
        }),
    }
}

fn parse_list(list: Json<'_>) -> Result<Condition, PatternError> {
    let (mut strings, mut numbers) = (Vec::new(), Vec::new());
    for element in list.elements() {
        match element.as_str() {
            Some(text) => strings.push(text.to_owned()),
            None => numbers.push(
                element
                    .as_number()
                    .ok_or(PatternError::AnythingButElement)?,
            ),
        }
    }
    if strings.is_empty() && numbers.is_empty() {
        return Err(PatternError::EmptyArray);
    }
    strings.sort_unstable();
    numbers.sort_unstable();
    Ok(Condition::OneOf { strings, numbers })
}
