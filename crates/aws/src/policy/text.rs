//! Texts in policies that may have variables like `${aws:username}`.
//!
//! Variables are filled in for each request. If the key is unknown here, or its value would act as a
//! pattern, the text cannot be decided.

use std::borrow::Cow;

use super::key::{Found, Key};
use super::request::PolicyRequest;

/// The version of the language that has variables; in the other they are plain text.
pub(super) const WITH_VARIABLES: &str = "2012-10-17";

/// A text as it is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PolicyText {
    text: String,
    variables: bool,
}

impl PolicyText {
    /// A text of a policy of this version.
    pub(super) fn new(text: &str, version: Option<&str>) -> Self {
        Self {
            text: text.to_owned(),
            variables: version == Some(WITH_VARIABLES) && text.contains("${"),
        }
    }

    pub(super) fn as_str(&self) -> &str {
        &self.text
    }

    /// The text for a request; `None` if it cannot be decided.
    pub(super) fn fill(&self, request: &PolicyRequest<'_>) -> Option<Cow<'_, str>> {
        if !self.variables {
            return Some(Cow::Borrowed(&self.text));
        }
        let mut filled = String::new();
        let mut rest = &*self.text;
        while let Some((plain, after)) = rest.split_once("${") {
            let (name, after) = after.split_once('}')?;
            filled.push_str(plain);
            filled.push_str(&value(name, request)?);
            rest = after;
        }
        filled.push_str(rest);
        Some(Cow::Owned(filled))
    }
}

fn value(name: &str, request: &PolicyRequest<'_>) -> Option<String> {
    let found = Key::from_name(name)?.of(request)?;
    match &found[..] {
        [Found::Text(text)] if !text.contains(['*', '?']) => Some(text.clone()),
        _ => None,
    }
}
