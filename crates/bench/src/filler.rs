//! The text that fills message bodies. It is encoded once, so that a send only copies a part of it.

use std::ops::Range;

use crate::options::BodyFormat;

/// Repeated for JSON text, with a random letter for each `?`. One byte in six needs an escape.
const JSON_RECORD: &[u8] =
    br#"{"id":"????????????","name":"????? ????????","count":1250,"tags":["????","???????"],"note":"??? ?????? ????? ????????"},"#;

/// A random text, plain and encoded.
#[derive(Debug)]
pub(crate) struct Filler {
    plain: Vec<u8>,
    encoded: Vec<u8>,
    /// Where each plain byte begins in the encoded text, and where that ends.
    offsets: Vec<usize>,
}

/// How a request carries a body.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Encoding {
    Json,
    Form,
}

impl Filler {
    pub(crate) fn new(seed: u64, length: usize, format: BodyFormat, encoding: Encoding) -> Self {
        let pattern = match format {
            BodyFormat::Letters => b"?".as_slice(),
            BodyFormat::Json => JSON_RECORD,
        };
        let mut state = seed | 1;
        let mut letter = || {
            // Xorshift: cheap, and does not compress.
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            b'a' + u8::try_from((state >> 32) % 26).expect("below 26")
        };
        let fill = |byte: &u8| if *byte == b'?' { letter() } else { *byte };
        let plain: Vec<u8> = pattern.iter().cycle().take(length).map(fill).collect();
        let (mut encoded, mut offsets) = (Vec::new(), vec![0]);
        for byte in &plain {
            match encoding {
                Encoding::Json if *byte == b'"' => encoded.extend(b"\\\""),
                Encoding::Form if !byte.is_ascii_alphanumeric() => {
                    encoded.extend(format!("%{byte:02X}").bytes())
                }
                Encoding::Json | Encoding::Form => encoded.push(*byte),
            }
            offsets.push(encoded.len());
        }
        Self {
            plain,
            encoded,
            offsets,
        }
    }

    pub(crate) fn plain(&self, range: Range<usize>) -> &[u8] {
        &self.plain[range]
    }

    /// The encoding of this range of the plain text.
    pub(crate) fn encoded(&self, range: Range<usize>) -> &[u8] {
        &self.encoded[self.offsets[range.start]..self.offsets[range.end]]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_part_of_json_text_decodes_to_itself() {
        let filler = Filler::new(7, 300, BodyFormat::Json, Encoding::Json);
        for start in 0..=200 {
            let string = [b"\"", filler.encoded(start..start + 100), b"\""].concat();
            let decoded: String = serde_json::from_slice(&string).unwrap();
            assert_eq!(decoded.as_bytes(), filler.plain(start..start + 100));
        }
    }

    #[test]
    fn a_form_is_percent_encoded() {
        let filler = Filler::new(7, 10, BodyFormat::Json, Encoding::Form);
        assert_eq!(filler.encoded(1..6), b"%22id%22%3A");
    }
}
