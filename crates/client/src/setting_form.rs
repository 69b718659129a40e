//! Finds the usual slips in a value from AWS's files or from the environment.
//!
//! The value may be secret, so an error names only where it stands.

use anyhow::{bail, ensure};
use http::HeaderValue;

/// Fails if a value has a comment, quotes or stray characters, which a server would take as part of it.
pub(crate) fn check(place: &str, value: &str) -> anyhow::Result<()> {
    let mut later_words = value.split_whitespace().skip(1);
    let is_quoted = |quote| value.len() > 1 && value.starts_with(quote) && value.ends_with(quote);
    let advice = if later_words.any(|word| word.starts_with(['#', ';'])) {
        "a comment follows the value; put the comment on a line of its own"
    } else if is_quoted('"') || is_quoted('\'') {
        "write the value without quotes"
    } else if value.trim() != value || value.contains(char::is_control) {
        "write the value without a line break, other control characters or surrounding spaces"
    } else {
        return Ok(());
    };
    bail!("{place} is malformed: {advice}")
}

/// Fails only for a value that cannot be in a header. A server that accepts any credentials takes all others.
pub(crate) fn check_header(place: &str, value: &str) -> anyhow::Result<()> {
    ensure!(
        HeaderValue::from_str(value).is_ok(),
        "{place} is malformed: write the value without a line break or other control characters"
    );
    Ok(())
}

/// Reads a boolean. Fails for a malformed `true`, which would otherwise count as false.
pub(crate) fn is_true(place: &str, value: &str) -> anyhow::Result<bool> {
    let first_word = value.split_whitespace().next().unwrap_or_default();
    if first_word
        .trim_matches(['"', '\''])
        .eq_ignore_ascii_case("true")
    {
        check(place, value)?;
    }
    Ok(value.eq_ignore_ascii_case("true"))
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn the_characters_of_a_slip_may_be_part_of_a_value() {
        for value in ["a#b;c", "#a", "two words", "\"", "\"a'", "it's", "a/b+c="] {
            assert!(check("the secret", value).is_ok(), "{value}");
        }
    }
}
