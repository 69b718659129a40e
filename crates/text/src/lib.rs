//! Text files that people write, on any system: configuration, certificates, policies, tokens.
//!
//! Editors on Windows begin UTF-8 with a byte order mark, and PowerShell writes UTF-16. The mark is no part of the text;
//! of another encoding the error says what to do.

use std::io::{Error, ErrorKind, Read, Result};
use std::path::Path;
use zeroize::Zeroizing;

const UTF8_MARK: &[u8] = b"\xEF\xBB\xBF";
const UTF16_MARKS: [&[u8]; 2] = [b"\xFF\xFE", b"\xFE\xFF"];

/// The most that is read from a stream, in bytes.
const STREAM_BYTES_MAX: usize = 256 << 20;

/// Reads a text, which is wiped from memory when it is dropped.
pub fn read_text(path: &Path) -> Result<Zeroizing<String>> {
    text(&content(std::fs::read(path)?)?)
}

/// Reads text from a stream, such as standard input.
pub fn read_text_from(stream: impl Read) -> Result<Zeroizing<String>> {
    let mut bytes = Vec::new();
    if stream
        .take(STREAM_BYTES_MAX as u64 + 1)
        .read_to_end(&mut bytes)?
        > STREAM_BYTES_MAX
    {
        return Err(ErrorKind::FileTooLarge.into());
    }
    text(&content(bytes)?)
}

/// Reads a file whose text may have notes in other encodings around what counts, as PEM files have.
pub fn read_pem(path: &Path) -> Result<Zeroizing<Vec<u8>>> {
    content(std::fs::read(path)?)
}

/// The bytes after the byte order mark.
fn content(bytes: Vec<u8>) -> Result<Zeroizing<Vec<u8>>> {
    let bytes = Zeroizing::new(bytes);
    let content = bytes.strip_prefix(UTF8_MARK).unwrap_or(&bytes);
    // ASCII characters have a zero byte in UTF-16, and no text has the character zero.
    if UTF16_MARKS.iter().any(|mark| bytes.starts_with(mark)) || content.contains(&0) {
        return Err(refused("the file is UTF-16"));
    }
    Ok(Zeroizing::new(content.to_owned()))
}

fn text(content: &[u8]) -> Result<Zeroizing<String>> {
    match std::str::from_utf8(content) {
        Ok(text) => Ok(Zeroizing::new(text.to_owned())),
        Err(error) => {
            let before = &content[..error.valid_up_to()];
            let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
            Err(refused(&format!("line {line} of the file is not UTF-8")))
        }
    }
}

fn refused(reason: &str) -> Error {
    Error::new(
        ErrorKind::InvalidData,
        format!("{reason}; save it as UTF-8"),
    )
}

#[cfg(test)]
mod tests {
    use super::{content, text};

    #[test]
    fn a_mark_is_no_part_of_the_text_and_other_encodings_are_named() {
        let read = |bytes: &[u8]| match content(bytes.to_vec()).and_then(|it| text(&it)) {
            Ok(text) => text.as_str().to_owned(),
            Err(error) => error.to_string(),
        };
        assert_eq!(read("\u{feff}zürich\r\n".as_bytes()), "zürich\r\n");
        assert_eq!(read(b""), "");
        let utf16 = "the file is UTF-16; save it as UTF-8";
        assert_eq!(read(b"\xFF\xFEa\0"), utf16);
        assert_eq!(read(b"a\0b\0"), utf16);
        let latin = "line 2 of the file is not UTF-8; save it as UTF-8";
        assert_eq!(read(b"a\nz\xFCrich"), latin);
    }
}
