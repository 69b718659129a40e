//! The operand of `numeric`: one comparison, or a lower and then an upper bound.

use std::ops::Bound::{self, Excluded, Included, Unbounded};

use crate::error::PatternError;
use crate::json::Json;
use crate::number::Number;

/// The lower and the upper bound.
pub(crate) type Interval = (Bound<Number>, Bound<Number>);

pub(crate) fn parse(operand: Json<'_>) -> Result<Interval, PatternError> {
    if !operand.is_array() {
        return Err(PatternError::NumericOperand);
    }
    let terms: Vec<_> = operand.elements().collect();
    let Some(operator) = terms.first().and_then(|term| term.as_str()) else {
        let token = terms.first().map_or("]", |term| term.token());
        return Err(PatternError::NumericMember(token.to_owned()));
    };
    let value = number(&terms, if operator == "=" { "equals" } else { operator });
    let rest = terms.get(2..).unwrap_or_default();
    let interval = match operator {
        "=" => value.map(|value| (Included(value), Included(value)))?,
        "<" => (Unbounded, Excluded(value?)),
        "<=" => (Unbounded, Included(value?)),
        ">" => return value.and_then(|it| Ok((Excluded(it), upper_bound(rest, it)?))),
        ">=" => return value.and_then(|it| Ok((Included(it), upper_bound(rest, it)?))),
        _ => return Err(PatternError::NumericOperator(operator.to_owned())),
    };
    if !rest.is_empty() {
        return Err(PatternError::NumericTooLong);
    }
    Ok(interval)
}

/// Parses the terms that follow a lower bound.
fn upper_bound(terms: &[Json<'_>], bottom: Number) -> Result<Bound<Number>, PatternError> {
    let Some(first) = terms.first() else {
        return Ok(Unbounded);
    };
    let bound = match first.as_str() {
        Some("<") => Excluded,
        Some("<=") => Included,
        Some(operator) => return Err(PatternError::RangeOperator(operator.to_owned())),
        None => return Err(PatternError::RangeMember(first.token().to_owned())),
    };
    let top = number(terms, first.token())?;
    if bottom >= top {
        return Err(PatternError::EmptyRange);
    }
    if terms.len() > 2 {
        return Err(PatternError::RangeTooLong);
    }
    Ok(bound(top))
}

/// The number after the operator with which `terms` begin.
fn number(terms: &[Json<'_>], operator: &str) -> Result<Number, PatternError> {
    let number = terms.get(1).and_then(|term| term.as_number());
    number.ok_or_else(|| PatternError::NotNumeric(operator.to_owned()))
}
