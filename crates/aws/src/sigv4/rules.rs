//! Which parts of a request must be signed, and in which form.
//!
//! Everything that decides the meaning of a request must be signed: with an unsigned `X-Amz-Target`
//! anyone who sees a request could turn a receive into a purge.

use std::borrow::Cow;

use smallvec::SmallVec;

use super::head::RequestHead;
use super::refusal::Refusal;
use crate::protocol::json::{JSON_1_1_CONTENT_TYPE, JSON_CONTENT_TYPE};
use crate::protocol::rest::REST_CONTENT_TYPE;

/// A signed header: its name in lower case, and its value.
pub(super) type SignedHeader<'a> = (&'a str, &'a [u8]);

/// Holds the headers that an SDK signs without an allocation.
type SignedHeaders<'a> = SmallVec<SignedHeader<'a>, 12>;

/// Content types of the Query protocol that a client need not sign.
const FORM_CONTENT_TYPES: [&str; 2] = [
    "application/x-www-form-urlencoded",
    "application/x-www-form-urlencoded; charset=utf-8",
];

/// The signed headers with their values, in the order in which they are signed; `names` is the list
/// that the signature names.
pub(super) fn signed_headers<'a>(
    head: &RequestHead<'a>,
    names: &'a str,
) -> Result<SignedHeaders<'a>, Refusal> {
    // A valid list has no more names than the request has headers.
    let mut signed = SignedHeaders::new();
    for name in names.split(';') {
        let is_name = !name.is_empty() && !name.bytes().any(|byte| byte.is_ascii_uppercase());
        if !is_name || signed.last().is_some_and(|(previous, _)| *previous >= name) {
            return Err(Refusal::Malformed("SignedHeaders"));
        }
        signed.push((name, &[]));
    }
    check_unsigned(head, &signed)?;
    if !is_signed(&signed, "host") {
        return Err(Refusal::UnsignedHeader("host".to_owned()));
    }
    for (name, value) in &mut signed {
        *value = head
            .only(name)?
            .ok_or_else(|| Refusal::AbsentHeader((*name).to_owned()))?;
    }
    Ok(signed)
}

fn is_signed(signed: &[SignedHeader<'_>], name: &str) -> bool {
    signed
        .binary_search_by_key(&name, |(other, _)| other)
        .is_ok()
}

/// Checks that no header is unsigned that must be signed.
fn check_unsigned(head: &RequestHead<'_>, signed: &[SignedHeader<'_>]) -> Result<(), Refusal> {
    for (name, _) in head.headers {
        let mut name = Cow::Borrowed(*name);
        if name.bytes().any(|byte| byte.is_ascii_uppercase()) {
            name.to_mut().make_ascii_lowercase();
        }
        if is_signed(signed, &name) {
            continue;
        }
        let may_be_unsigned = match &*name {
            "host" | "date" => false,
            "content-type" => is_implied_content_type(head)?,
            _ => !name.starts_with("x-amz-"),
        };
        if !may_be_unsigned {
            return Err(Refusal::UnsignedHeader(name.into_owned()));
        }
    }
    Ok(())
}

/// Whether the content type is the one that signed parts of the request imply.
///
/// The PHP SDK never signs it. That is safe as long as no client can choose it freely: with a target
/// (which is signed, like every `x-amz-*` header) it must be that of JSON, and otherwise that of a
/// form or of REST, between which the path and the body decide.
fn is_implied_content_type(head: &RequestHead<'_>) -> Result<bool, Refusal> {
    let value = head.only("content-type")?.unwrap_or_default();
    Ok(if head.has("x-amz-target") {
        value == JSON_CONTENT_TYPE.as_bytes() || value == JSON_1_1_CONTENT_TYPE.as_bytes()
    } else {
        value == REST_CONTENT_TYPE.as_bytes()
            || FORM_CONTENT_TYPES
                .iter()
                .any(|form| value == form.as_bytes())
    })
}

/// Checks that the path is in the form that it is signed in: SigV4 signs `/a/../b` and `//b` as `/b`,
/// so that a signature for one would be one for all.
pub(super) fn check_path(path: &str) -> Result<(), Refusal> {
    let segments = path.strip_prefix('/').ok_or(Refusal::PathForm)?;
    let last = segments.split('/').count() - 1;
    let plain = |(position, segment): (usize, &str)| match segment {
        "" => position == last,
        "." | ".." => false,
        _ => true,
    };
    let normal = segments.split('/').enumerate().all(plain);
    normal.then_some(()).ok_or(Refusal::PathForm)
}

#[cfg(test)]
mod tests {
    use super::check_path;

    #[test]
    fn a_path_has_one_form() {
        for path in ["/", "/000000000000/orders", "/a/", "/a/.b/c..", "/..."] {
            assert!(check_path(path).is_ok(), "{path}");
        }
        for path in [
            "", "a", "//", "/a//b", "/a//", "/.", "/./a", "/a/..", "/a/../b", "*",
        ] {
            assert!(check_path(path).is_err(), "{path}");
        }
    }
}
