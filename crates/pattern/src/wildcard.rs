//! The operand of `wildcard`: `*` is any run of characters, `\*` a star and `\\` a backslash.

use crate::error::PatternError;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Wildcard {
    /// The literal texts before, between and after the stars.
    parts: Vec<String>,
}

impl Wildcard {
    pub(crate) fn parse(text: &str, max_stars: usize) -> Result<Self, PatternError> {
        let (mut parts, mut part) = (Vec::new(), String::new());
        let mut characters = text.chars().enumerate();
        while let Some((position, character)) = characters.next() {
            match character {
                '*' if part.is_empty() && !parts.is_empty() => {
                    return Err(PatternError::ConsecutiveStars(position));
                }
                '*' if parts.len() == max_stars => {
                    return Err(PatternError::TooManyStars(max_stars));
                }
                '*' => parts.push(std::mem::take(&mut part)),
                '\\' => match characters.next() {
                    Some((_, escaped @ ('*' | '\\'))) => part.push(escaped),
                    Some(_) | None => return Err(PatternError::InvalidEscape(position)),
                },
                literal => part.push(literal),
            }
        }
        parts.push(part);
        Ok(Self { parts })
    }

    pub(crate) fn stars(&self) -> usize {
        self.parts.len() - 1
    }

    /// Takes linear time: the leftmost occurrence of a part is never worse than a later one.
    pub(crate) fn matches(&self, text: &str) -> bool {
        let [first, middle @ .., last] = self.parts.as_slice() else {
            return self.parts[0] == text;
        };
        let rest = text.strip_prefix(first.as_str());
        let rest = rest.and_then(|rest| rest.strip_suffix(last.as_str()));
        let rest = rest.and_then(|rest| middle.iter().try_fold(rest, |rest, it| after(rest, it)));
        rest.is_some()
    }
}

/// The text after the first occurrence of `part`.
fn after<'a>(text: &'a str, part: &str) -> Option<&'a str> {
    // A search first reads all of `part`, which may be much longer than each of many texts.
    if part.len() > text.len() {
        return None;
    }
    text.split_once(part).map(|(_, rest)| rest)
}
