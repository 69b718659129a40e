//! The digest that may precede a message in the log, so that receives need not compute it.
//!
//! | what | form |
//! |---|---|
//! | marker | `u8` = 0xD5, which no message or ciphertext begins with |
//! | length of the next row | `u8` |
//! | digest | 16 bytes; or, before an encrypted message, their own ciphertext |
//!
//! It is outside the message so that a leader can remove it without a key. Only receives get it: peeks, replays, backups
//! and older routers get the message alone.

use bytes::{Buf, Bytes};

const MARKER: u8 = 0xD5;
const HEADER_BYTES: usize = 2;

/// For shorter bodies, a digest would add more than 2 % of storage to save less than 2 µs.
pub(crate) const BODY_BYTES_MIN: usize = 1 << 10;

/// The prefix for a digest or its ciphertext. The message is appended to it.
pub(crate) fn encode(digest: &[u8]) -> Vec<u8> {
    let length = u8::try_from(digest.len()).expect("an encrypted digest has 65 bytes");
    [&[MARKER, length], digest].concat()
}

/// Removes the prefix, if there is one, and returns its digest or ciphertext.
pub(crate) fn take(body: &mut Bytes) -> Option<Bytes> {
    let [MARKER, length, rest @ ..] = &body[..] else {
        return None;
    };
    let length = rest.get(..usize::from(*length))?.len();
    body.advance(HEADER_BYTES);
    Some(body.split_to(length))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEVEL_12: &[u8] = b"\xd5\x100123456789abcdef\x01message";

    #[test]
    fn the_format_is_pinned() {
        assert_eq!(encode(b"0123456789abcdef"), LEVEL_12[..18]);
        let mut body = Bytes::from_static(LEVEL_12);
        assert_eq!(take(&mut body).unwrap(), "0123456789abcdef");
        assert_eq!(take(&mut body), None);
        assert_eq!(body, "\x01message");
    }

    #[test]
    fn a_truncated_prefix_is_left_alone() {
        for length in 0..18 {
            let mut body = Bytes::from_static(&LEVEL_12[..length]);
            assert_eq!((take(&mut body), body.len()), (None, length));
        }
    }
}
