//! The texts that are hashed and signed, as AWS lays them out.
//!
//! The path is percent-encoded once more than it came (all services but S3 do so), which tells every
//! path from every other; the query is in its canonical form already but for its order.

use smallvec::SmallVec;

use super::hash::sha256;
use super::head::RequestHead;
use super::presented::{ALGORITHM, SIGNATURE_PARAMETER};
use super::query::{Query, is_unreserved};
use super::rules::SignedHeader;
use super::scope::Scope;
use crate::hex;

/// What stands in the place of a session token.
const HIDDEN: &str = "(hidden)";
/// Which line of a canonical request has the query.
const QUERY_LINE: usize = 2;
/// Enough for the string to sign with any region of AWS.
const STRING_TO_SIGN_BYTES: usize = 256;

pub(super) type StringToSign = SmallVec<u8, STRING_TO_SIGN_BYTES>;
/// Enough for the method and for the line breaks that follow no header.
const METHOD_AND_LINE_BREAKS_BYTES: usize = 16;

/// The canonical request up to the hash of its body.
pub(super) fn head(
    head: &RequestHead<'_>,
    query: &Query<'_>,
    signed: &[SignedHeader<'_>],
    signed_names: &str,
) -> Vec<u8> {
    // A long poll keeps this buffer while it waits, so the buffer has little spare capacity.
    let header_bytes: usize = signed
        .iter()
        .map(|(name, value)| name.len() + value.len() + 2)
        .sum();
    let target_bytes = head.path.len() + head.query.map_or(0, str::len);
    let mut out = Vec::with_capacity(
        METHOD_AND_LINE_BREAKS_BYTES + target_bytes + header_bytes + signed_names.len(),
    );
    out.extend_from_slice(head.method.as_bytes());
    out.push(b'\n');
    write_path(&mut out, head.path);
    out.push(b'\n');
    query.write_canonical(&mut out, SIGNATURE_PARAMETER);
    out.push(b'\n');
    for (name, value) in signed {
        out.extend_from_slice(name.as_bytes());
        out.push(b':');
        write_value(&mut out, value);
        out.push(b'\n');
    }
    out.push(b'\n');
    out.extend_from_slice(signed_names.as_bytes());
    out.push(b'\n');
    out
}

/// A canonical request as a client may be shown it: without its session token, which errors would carry into
/// logs.
pub(super) fn shown(head: &[u8]) -> String {
    const HEADER: &str = "x-amz-security-token:";
    const PARAMETER: &str = "X-Amz-Security-Token=";
    let head = String::from_utf8_lossy(head);
    let parameter = |parameter: &str| match parameter.starts_with(PARAMETER) {
        true => format!("{PARAMETER}{HIDDEN}"),
        false => parameter.to_owned(),
    };
    let line = |(number, line): (usize, &str)| match number {
        QUERY_LINE => line.split('&').map(parameter).collect::<Vec<_>>().join("&"),
        _ if line.starts_with(HEADER) => format!("{HEADER}{HIDDEN}"),
        _ => line.to_owned(),
    };
    let lines: Vec<String> = head.split('\n').enumerate().map(line).collect();
    lines.join("\n")
}

fn write_path(out: &mut Vec<u8>, path: &str) {
    for byte in path.bytes() {
        if is_unreserved(byte) || byte == b'/' {
            out.push(byte);
        } else {
            out.push(b'%');
            out.extend_from_slice(&hex::upper_digits(byte));
        }
    }
}

/// Writes a value without spaces around it, and one space for every run of them.
fn write_value(out: &mut Vec<u8>, value: &[u8]) {
    let words = value
        .split(|byte| *byte == b' ')
        .filter(|word| !word.is_empty());
    for (position, word) in words.enumerate() {
        if position > 0 {
            out.push(b' ');
        }
        out.extend_from_slice(word);
    }
}

/// The hash of a whole canonical request.
pub(super) fn request_hash(head: &[u8], body_hash: &[u8; 32]) -> [u8; 32] {
    sha256(&[head, &hex::digits(body_hash)])
}

/// What the key signs.
pub(super) fn string_to_sign(date: &str, scope: &Scope, request_hash: &[u8; 32]) -> StringToSign {
    let Scope {
        day,
        region,
        service,
    } = scope;
    let parts = [
        ALGORITHM,
        "\n",
        date,
        "\n",
        day,
        "/",
        region,
        "/",
        service,
        "/aws4_request\n",
    ];
    let mut out = StringToSign::new();
    for part in parts {
        out.extend(part.as_bytes());
    }
    out.extend(hex::digits(request_hash));
    out
}
