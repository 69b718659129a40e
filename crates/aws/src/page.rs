//! Pages of a list that is sorted by name. A token names the last entry, so changes to the list shift no page.

use crate::constraint::Member;
use crate::error::{AwsError, CommonCode};

/// The largest page, which is also the default.
const LIMIT_MAX: i64 = 100;

/// The longest token, in characters.
const TOKEN_MAX: usize = 2048;

/// Starts the content of a token, so that other hexadecimal text is not taken for one.
const TOKEN_PREFIX: &str = "after:";

/// The page that a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The key of the last entry of the previous page.
    pub after: Option<String>,
    /// The most entries, from 1 to 100.
    pub limit: usize,
}

impl Page {
    /// Checks a request's `NextToken` and its page size, whose member is `limit_member`.
    pub fn parse(
        limit_member: &str,
        limit: Option<i64>,
        token: Option<&str>,
    ) -> Result<Self, AwsError> {
        let limit = limit.unwrap_or(LIMIT_MAX);
        Member(limit_member).range(limit, 1, LIMIT_MAX)?;
        Member("nextToken").optional_length(token, 1, TOKEN_MAX)?;
        let invalid = || {
            AwsError::new(
                CommonCode::InvalidParameterValue,
                "Parameter NextToken is not valid.",
            )
        };
        let after = token.map(|token| key_of(token).ok_or_else(invalid));
        Ok(Self {
            after: after.transpose()?,
            limit: limit as usize,
        })
    }

    /// Truncates the entries to the page. Returns the next token if there were more.
    pub fn end<T>(&self, entries: &mut Vec<T>, key: impl Fn(&T) -> String) -> Option<String> {
        let has_more = entries.len() > self.limit;
        entries.truncate(self.limit);
        let last = entries.last().filter(|_| has_more)?;
        Some(hex::encode(format!("{TOKEN_PREFIX}{}", key(last))))
    }

    /// The page of a whole sorted list, and the next token.
    pub fn select<T>(
        &self,
        all: impl IntoIterator<Item = T>,
        key: impl Fn(&T) -> &str,
    ) -> (Vec<T>, Option<String>) {
        let rest = all
            .into_iter()
            .filter(|entry| Some(key(entry)) > self.after.as_deref());
        let mut entries = rest.take(self.limit + 1).collect();
        let token = self.end(&mut entries, |entry| key(entry).to_owned());
        (entries, token)
    }
}

fn key_of(token: &str) -> Option<String> {
    let text = String::from_utf8(hex::decode(token).ok()?).ok()?;
    text.strip_prefix(TOKEN_PREFIX).map(str::to_owned)
}
