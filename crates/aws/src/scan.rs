//! Searches long texts a chunk at a time.
//!
//! A loop over a chunk of fixed size without branches compiles to vector instructions. Predicates should therefore
//! combine comparisons with `|` and `&`. The loops use indexes because iterators are slow in unoptimised tests.

/// Two vectors of SSE2 or NEON.
pub(crate) const CHUNK_BYTES: usize = 32;

/// The index of the first byte that matches.
#[inline]
pub(crate) fn position(bytes: &[u8], matches: impl Fn(u8) -> bool + Copy) -> Option<usize> {
    let skipped = skip_chunks(bytes, matches);
    let offset = bytes[skipped..].iter().position(|byte| matches(*byte))?;
    Some(skipped + offset)
}

/// The first character that matches, and its index. `may_begin` must hold for the first byte of every such character,
/// and for no continuation byte.
#[inline]
pub fn find_char(
    text: &str,
    may_begin: impl Fn(u8) -> bool + Copy,
    matches: impl Fn(char) -> bool,
) -> Option<(usize, char)> {
    let mut index = 0;
    loop {
        index += position(&text.as_bytes()[index..], may_begin)?;
        let character = text[index..].chars().next()?;
        if matches(character) {
            return Some((index, character));
        }
        index += character.len_utf8();
    }
}

/// The total length of the leading whole chunks in which no byte matches.
#[inline]
pub(crate) fn skip_chunks(bytes: &[u8], matches: impl Fn(u8) -> bool) -> usize {
    let has_no_match = |chunk: &&[u8; CHUNK_BYTES]| {
        let (mut found, mut index) = (0, 0);
        while index < CHUNK_BYTES {
            found |= matches(chunk[index]) as u8;
            index += 1;
        }
        found == 0
    };
    bytes.as_chunks().0.iter().take_while(has_no_match).count() * CHUNK_BYTES
}

#[cfg(test)]
mod tests {
    use super::{CHUNK_BYTES, find_char, position};

    #[test]
    fn passes_characters_that_only_begin_like_a_match() {
        let text = format!("\u{fffd}{}\u{ffff}", "飛".repeat(30));
        let found = find_char(
            &text,
            |byte| byte == 0xEF,
            |character| character == '\u{ffff}',
        );
        assert_eq!(found, Some((93, '\u{ffff}')));
    }

    #[test]
    fn finds_the_first_match_at_every_offset() {
        for length in 0..3 * CHUNK_BYTES {
            let mut bytes = vec![0; length];
            assert_eq!(position(&bytes, |byte| byte == 1), None);
            for index in (0..length).rev() {
                bytes[index] = 1;
                assert_eq!(position(&bytes, |byte| byte == 1), Some(index));
            }
        }
    }
}
