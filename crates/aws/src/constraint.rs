//! The constraints of an API model on the members of a request: presence, length, range, pattern and enumeration.
//!
//! A violation is an `InvalidParameterValue` with the text that AWS's service framework generates.

use std::fmt::Display;

use crate::error::{AwsError, CommonCode};

/// The characters of a value that an error repeats, so that a response stays small.
const SHOWN_CHARACTERS_MAX: usize = 1024;

/// A member of a request, by its path in errors, such as `targets.1.member.id`.
#[derive(Clone, Copy, Debug)]
pub struct Member<P>(pub P);

/// Whether a text is one or more letters, digits, dots, hyphens and underscores.
#[must_use]
pub fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}

impl<P: Display> Member<P> {
    /// The value of a member that must be present.
    pub fn required<T>(&self, value: Option<T>) -> Result<T, AwsError> {
        value.ok_or_else(|| self.error("null", "not be null"))
    }

    /// Checks the length of a string, in characters.
    pub fn length(&self, value: &str, min: usize, max: usize) -> Result<(), AwsError> {
        self.bounds(value, "length", value.chars().count(), min, max)
    }

    /// Checks the length of a string that may be absent.
    pub fn optional_length(
        &self,
        value: Option<&str>,
        min: usize,
        max: usize,
    ) -> Result<(), AwsError> {
        value.map_or(Ok(()), |value| self.length(value, min, max))
    }

    /// Checks the number of items in a list or a map.
    pub fn count(&self, count: usize, min: usize, max: usize) -> Result<(), AwsError> {
        let shown = if count == 0 { "[]" } else { "[...]" };
        self.bounds(shown, "length", count, min, max)
    }

    /// Checks the range of an integer.
    pub fn range(&self, value: i64, min: i64, max: i64) -> Result<(), AwsError> {
        self.bounds(&value.to_string(), "value", value, min, max)
    }

    /// Checks that a string is a value of an enumeration.
    pub fn one_of(&self, value: &str, allowed: &[&str]) -> Result<(), AwsError> {
        if allowed.contains(&value) {
            return Ok(());
        }
        let allowed = allowed.join(", ");
        Err(self.violation(value, &format!("satisfy enum value set: [{allowed}]")))
    }

    /// Fails unless `is_match`, which the caller computes: `regex` is only shown.
    pub fn pattern(&self, value: &str, is_match: bool, regex: &str) -> Result<(), AwsError> {
        if is_match {
            return Ok(());
        }
        Err(self.violation(
            value,
            &format!("satisfy regular expression pattern: {regex}"),
        ))
    }

    /// Checks a [name](is_name) of up to `max` characters.
    pub fn name(&self, value: &str, max: usize) -> Result<(), AwsError> {
        self.length(value, 1, max)?;
        self.pattern(value, is_name(value), r"[\.\-_A-Za-z0-9]+")
    }

    fn bounds<T: Ord + Display>(
        &self,
        value: &str,
        measure: &str,
        found: T,
        min: T,
        max: T,
    ) -> Result<(), AwsError> {
        let (comparison, bound) = if found < min {
            ("greater", min)
        } else if found > max {
            ("less", max)
        } else {
            return Ok(());
        };
        let constraint = format!("have {measure} {comparison} than or equal to {bound}");
        Err(self.violation(value, &constraint))
    }

    fn violation(&self, value: &str, constraint: &str) -> AwsError {
        self.error(&format!("'{value:.SHOWN_CHARACTERS_MAX$}'"), constraint)
    }

    fn error(&self, value: &str, constraint: &str) -> AwsError {
        let message = format!(
            "1 validation error detected: Value {value} at '{}' failed to satisfy constraint: Member must {constraint}",
            self.0
        );
        AwsError::new(CommonCode::InvalidParameterValue, message)
    }
}
