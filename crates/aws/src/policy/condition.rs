//! Conditions of a statement: an operator, a key, and the values that it may have.
//!
//! All conditions of a statement must hold. One holds when the key's value fits one of its values, or,
//! for the operators that deny (`StringNotEquals` and the like), none of them. A key that the request
//! does not have fits nothing: so it meets those that deny, those with `...IfExists`, and those
//! `ForAllValues:`.
//!
//! A condition cannot be decided if its key is unknown or the operator does not fit the key. Such a
//! condition never grants anything: it fails in an Allow and holds in a Deny.

use std::cmp::Ordering;

use super::budget::{Budget, OPERATION_STEPS};
use super::fault::Mismatch;
use super::key::{Found, Key, Kind, NamedKey, is_service_key};
use super::principal::without_path;
use super::request::PolicyRequest;
use super::text::PolicyText;
use super::{moment, pattern};
use crate::arn::Arn;
use crate::network::Network;

/// How a value is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Comparison {
    Text,
    TextInAnyCase,
    Like,
    Order(&'static [Ordering]),
    Flag,
    Network,
    Arn,
    /// Of bytes, which no key has here.
    Bytes,
}

/// The names of operators, how they compare, and whether they deny. `Null` stands apart.
#[rustfmt::skip] // a table: one line each
const OPERATORS: [(&str, Comparison, bool); 26] = [
    ("StringEquals", Comparison::Text, false),
    ("StringNotEquals", Comparison::Text, true),
    ("StringEqualsIgnoreCase", Comparison::TextInAnyCase, false),
    ("StringNotEqualsIgnoreCase", Comparison::TextInAnyCase, true),
    ("StringLike", Comparison::Like, false),
    ("StringNotLike", Comparison::Like, true),
    ("NumericEquals", Comparison::Order(&[Ordering::Equal]), false),
    ("NumericNotEquals", Comparison::Order(&[Ordering::Equal]), true),
    ("NumericLessThan", Comparison::Order(&[Ordering::Less]), false),
    ("NumericLessThanEquals", Comparison::Order(&[Ordering::Less, Ordering::Equal]), false),
    ("NumericGreaterThan", Comparison::Order(&[Ordering::Greater]), false),
    ("NumericGreaterThanEquals", Comparison::Order(&[Ordering::Greater, Ordering::Equal]), false),
    ("DateEquals", Comparison::Order(&[Ordering::Equal]), false),
    ("DateNotEquals", Comparison::Order(&[Ordering::Equal]), true),
    ("DateLessThan", Comparison::Order(&[Ordering::Less]), false),
    ("DateLessThanEquals", Comparison::Order(&[Ordering::Less, Ordering::Equal]), false),
    ("DateGreaterThan", Comparison::Order(&[Ordering::Greater]), false),
    ("DateGreaterThanEquals", Comparison::Order(&[Ordering::Greater, Ordering::Equal]), false),
    ("BinaryEquals", Comparison::Bytes, false),
    ("Bool", Comparison::Flag, false),
    ("IpAddress", Comparison::Network, false),
    ("NotIpAddress", Comparison::Network, true),
    ("ArnEquals", Comparison::Arn, false),
    ("ArnLike", Comparison::Arn, false),
    ("ArnNotEquals", Comparison::Arn, true),
    ("ArnNotLike", Comparison::Arn, true),
];

const NULL: &str = "Null";
const IF_EXISTS: &str = "IfExists";
const FOR_ALL: &str = "ForAllValues:";
const FOR_ANY: &str = "ForAnyValue:";

const EXPECTED_OPERATOR: &str =
    "an operator such as StringEquals or ForAllValues:StringLikeIfExists";
const EXPECTED_KEY: &str = "a key with the prefix of a service, such as aws:SourceArn";
const EXPECTED_MOMENT: &str = "a time such as 2026-01-31T12:00:00Z or 2026-01-31T12:00:00+09:00, a date, or seconds since 1970";
const EXPECTED_NETWORK: &str = "an IP address or a CIDR block such as 10.0.0.0/8";

/// What is asked of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Condition {
    key: Key,
    /// The key as it is written.
    name: String,
    test: Test,
    /// Whether the first release could read it.
    first: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Test {
    /// Whether the request has no such key; both, if both were asked for.
    Absent {
        holds_absent: bool,
        holds_present: bool,
    },
    Compare {
        comparison: Comparison,
        values: Vec<Operand>,
        denies: bool,
        /// Whether all values of the key must pass, rather than any.
        all: bool,
        /// What holds when the request has no such key.
        holds_absent: bool,
    },
    /// Cannot be decided for any request.
    Undecidable,
}

/// A value to compare with, read as the operator needs it.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Operand {
    Text(PolicyText),
    Flag(bool),
    /// Milliseconds since the epoch.
    Moment(i64),
    Network(Network),
}

impl Condition {
    /// A condition as it is written in a policy of this version.
    pub(super) fn parse(
        operator: &str,
        key: &str,
        values: &[String],
        version: Option<&str>,
    ) -> Result<Self, Mismatch> {
        let known = Key::from_name(key).ok_or_else(|| Mismatch::new(EXPECTED_KEY, key))?;
        let test = match operator == NULL {
            true => absence(values)?,
            false => comparison(operator, &known, values, version)?,
        };
        let first_value = |value: &String| match known.kind() {
            Some(Kind::Moment) if operator != NULL => moment::is_first(value),
            _ => !value.contains("${"),
        };
        Ok(Self {
            first: known.is_first() && test != Test::Undecidable && values.iter().all(first_value),
            key: known,
            name: key.to_owned(),
            test,
        })
    }

    /// Whether it holds for a request; `None` if that cannot be decided.
    pub(super) fn holds(&self, request: &PolicyRequest<'_>, budget: &Budget) -> Option<bool> {
        if self.test == Test::Undecidable {
            return None;
        }
        let found = self.key.of(request, budget)?;
        match &self.test {
            Test::Undecidable => None,
            Test::Absent { holds_absent, .. } if found.is_empty() => Some(*holds_absent),
            Test::Absent { holds_present, .. } => Some(*holds_present),
            Test::Compare { holds_absent, .. } if found.is_empty() => Some(*holds_absent),
            Test::Compare {
                comparison,
                values,
                denies,
                all,
                ..
            } => {
                let passes = |found: &Found| {
                    budget.spend(1)?;
                    let fits = values
                        .iter()
                        .map(|value| fits(*comparison, value, found, request, budget));
                    any(fits).map(|fits| fits != *denies)
                };
                let mut passing = found.iter().map(passes);
                match all {
                    true => any(passing.map(|passes| passes.map(|it| !it))).map(|it| !it),
                    false => any(&mut passing),
                }
            }
        }
    }

    /// The key as it is written, if the condition cannot be decided for any request. Without an
    /// organisation in the configuration this includes conditions on it.
    pub(super) fn undecidable(&self, organisation: bool) -> Option<&str> {
        let known = match &self.key {
            Key::Unknown(name) => is_service_key(name),
            Key::Named(
                NamedKey::PrincipalOrgId | NamedKey::ResourceOrgId | NamedKey::SourceOrgId,
            ) => organisation,
            Key::Named(_) | Key::PrincipalTag | Key::RequestTag(_) | Key::ResourceTag(_) => true,
        };
        (!known || self.test == Test::Undecidable).then_some(&*self.name)
    }

    /// Whether the first release could read it.
    pub(super) const fn is_first(&self) -> bool {
        self.first
    }
}

/// Whether any of them is true: `None` if none is known to be true and some are undecided.
pub(super) fn any(outcomes: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    let mut any = Some(false);
    for outcome in outcomes {
        match outcome {
            Some(true) => return Some(true),
            Some(false) => {}
            None => any = None,
        }
    }
    any
}

fn absence(values: &[String]) -> Result<Test, Mismatch> {
    let flags = values.iter().map(|value| flag(value));
    let flags = flags.collect::<Result<Vec<_>, _>>()?;
    Ok(Test::Absent {
        holds_absent: flags.contains(&true),
        holds_present: flags.contains(&false),
    })
}

fn comparison(
    operator: &str,
    key: &Key,
    values: &[String],
    version: Option<&str>,
) -> Result<Test, Mismatch> {
    let unknown = || Mismatch::new(EXPECTED_OPERATOR, operator);
    let (for_all, rest) = match operator.strip_prefix(FOR_ALL) {
        Some(rest) => (true, rest),
        None => (false, operator),
    };
    let (for_any, rest) = match rest.strip_prefix(FOR_ANY) {
        Some(rest) => (true, rest),
        None => (false, rest),
    };
    let (if_exists, name) = match rest.strip_suffix(IF_EXISTS) {
        Some(name) => (true, name),
        None => (false, rest),
    };
    let known = OPERATORS.into_iter().find(|(known, ..)| *known == name);
    let (_, comparison, denies) = known
        .filter(|_| !(for_all && for_any))
        .ok_or_else(unknown)?;
    if !key
        .kind()
        .is_some_and(|kind| goes_with(name, comparison, kind))
    {
        return Ok(Test::Undecidable);
    }
    let operand = |value: &String| match key {
        Key::Named(NamedKey::PrincipalArn) if !value.contains("${") => {
            operand(comparison, &without_path(value), version)
        }
        _ => operand(comparison, value, version),
    };
    Ok(Test::Compare {
        comparison,
        values: values.iter().map(operand).collect::<Result<_, _>>()?,
        denies,
        all: for_all,
        holds_absent: if_exists || for_all || (denies && !for_any),
    })
}

/// Whether the operator of this name can say anything about a key of this kind.
fn goes_with(name: &str, comparison: Comparison, kind: Kind) -> bool {
    match comparison {
        Comparison::Text | Comparison::TextInAnyCase | Comparison::Like => {
            matches!(kind, Kind::Text | Kind::Arn | Kind::Flag)
        }
        // Both keys that are moments may be compared as either; as numbers they are seconds.
        Comparison::Order(_) => kind == Kind::Moment,
        Comparison::Flag => kind == Kind::Flag,
        Comparison::Network => kind == Kind::Address,
        Comparison::Arn => kind == Kind::Arn && name.starts_with("Arn"),
        Comparison::Bytes => false,
    }
}

fn operand(
    comparison: Comparison,
    value: &str,
    version: Option<&str>,
) -> Result<Operand, Mismatch> {
    match comparison {
        Comparison::Text | Comparison::TextInAnyCase | Comparison::Like | Comparison::Arn => {
            Ok(Operand::Text(PolicyText::new(value, version)))
        }
        Comparison::Order(_) => moment::parse(value)
            .map(Operand::Moment)
            .ok_or_else(|| Mismatch::new(EXPECTED_MOMENT, value)),
        Comparison::Flag => flag(value).map(Operand::Flag),
        Comparison::Network => value
            .parse()
            .map(Operand::Network)
            .map_err(|_| Mismatch::new(EXPECTED_NETWORK, value)),
        Comparison::Bytes => unreachable!("no key can be compared as bytes"),
    }
}

fn flag(value: &str) -> Result<bool, Mismatch> {
    match value.to_ascii_lowercase().as_str() {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => Err(Mismatch::new("true or false", value)),
    }
}

/// Whether a value of a key matches the value to compare with; `None` if that cannot be decided.
fn fits(
    comparison: Comparison,
    value: &Operand,
    found: &Found,
    request: &PolicyRequest<'_>,
    budget: &Budget,
) -> Option<bool> {
    budget.spend(1)?;
    Some(match (value, found) {
        (Operand::Text(value), found) => {
            let value = value.fill(request, budget)?;
            let moved = in_region_of_source(&value, found, request);
            fits_text(
                comparison,
                moved.as_deref().unwrap_or(&value),
                found,
                budget,
            )?
        }
        (Operand::Flag(value), Found::Flag(found)) => value == found,
        (Operand::Moment(value), Found::Moment(found)) => match comparison {
            Comparison::Order(orders) => orders.contains(&found.cmp(value)),
            _ => false,
        },
        (Operand::Network(network), Found::Address(found)) => network.contains(*found),
        (Operand::Flag(_) | Operand::Moment(_) | Operand::Network(_), _) => false,
    })
}

/// Where regions are ignored, moves an ARN that is compared with the source's into the source's region.
fn in_region_of_source(value: &str, found: &Found, request: &PolicyRequest<'_>) -> Option<String> {
    let source = request.context.source_arn.filter(|source| {
        request.context.any_region && matches!(found, Found::Text(text) if text == source)
    })?;
    let region = Arn::parse(source)?.region;
    Some(
        Arn {
            region,
            ..Arn::parse(value)?
        }
        .to_string(),
    )
}

fn fits_text(comparison: Comparison, value: &str, found: &Found, budget: &Budget) -> Option<bool> {
    let flag;
    let found = match found {
        Found::Text(found) => found.as_str(),
        Found::Flag(found) => {
            flag = found.to_string();
            &flag
        }
        Found::Moment(_) | Found::Address(_) => return Some(false),
    };
    match comparison {
        Comparison::Text => Some(value == found),
        Comparison::TextInAnyCase => equals_in_any_case(value, found, budget),
        Comparison::Like => pattern::matches_within(value, found, budget),
        Comparison::Arn => pattern::matches_arn(value, found, budget),
        Comparison::Order(_) | Comparison::Flag | Comparison::Network | Comparison::Bytes => {
            Some(false)
        }
    }
}

fn equals_in_any_case(value: &str, found: &str, budget: &Budget) -> Option<bool> {
    budget.spend_on_text(found)?;
    if value.is_ascii() && found.is_ascii() {
        return Some(value.eq_ignore_ascii_case(found));
    }
    // Each character is looked up in a table.
    budget.spend((value.len() + found.len()) * OPERATION_STEPS)?;
    Some(value.to_lowercase() == found.to_lowercase())
}
