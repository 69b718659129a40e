//! Removes what may be secret from the endpoint of a subscription. Services put tokens into any part of a URL after or
//! before its host.

use hikyaku_sqs::arn::QueueArn;
use hikyaku_sqs::queue_name::QueueName;

/// What is shown in place of a secret.
pub const MASK: &str = "****";

/// A queue's name or ARN, the scheme and host of a URL, or [`MASK`] for anything else. The endpoint need not be valid.
#[must_use]
pub fn redacted(endpoint: &str) -> String {
    let is_queue =
        QueueName::try_new(endpoint).is_some() || QueueArn::try_parse(endpoint).is_some();
    match is_queue {
        true => endpoint.to_owned(),
        false => scheme_and_host(endpoint).unwrap_or_else(|| MASK.to_owned()),
    }
}

/// A subscription's id or ARN with only the first two groups of the id: enough to tell subscriptions apart, but not for
/// an unsubscribe link.
#[must_use]
pub fn redacted_subscription(name: &str) -> String {
    let start = name.rsplitn(4, '-').last().unwrap_or_default();
    format!("{start}-{MASK}")
}

fn scheme_and_host(url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    if !scheme.bytes().all(|byte| byte.is_ascii_alphabetic()) {
        return None;
    }
    let authority = rest.split(['/', '?', '#']).next()?;
    let address = authority.rsplit('@').next()?;
    // What looks like a port may be the start of a password with an unescaped slash.
    let ends_name = |next: char| !next.is_ascii_alphanumeric() && !"-._".contains(next);
    let host = match address.starts_with('[') {
        true => &address[..=address.find(']')?],
        false => address.split(ends_name).next()?,
    };
    Some(format!("{scheme}://{host}"))
}

#[cfg(test)]
mod tests {
    use super::{MASK, redacted};

    #[test]
    fn only_a_queue_or_the_scheme_and_host_of_a_url_remain() {
        let arn = "arn:aws:sqs:us-east-1:000000000000:orders.fifo";
        for (given, shown) in [
            ("orders", "orders"),
            (arn, arn),
            (
                "https://me:private@a.example:8/private?private",
                "https://a.example",
            ),
            ("ftp://private@a.example", "ftp://a.example"),
            ("http://[::1]:8/private", "http://[::1]"),
            ("https://me:p:ri/vate@a.example", "https://me"),
            ("me:private@a.example", MASK),
            ("a.example/private?next=https://b.example", MASK),
        ] {
            assert_eq!(redacted(given), shown);
        }
    }

    #[test]
    fn no_sequence_of_delimiters_exposes_a_password_or_path() {
        let tokens = ["", "/", ":", "@", "[", "]", "é", "?"];
        for number in 0..1_usize << 12 {
            let noise: String = (0..4)
                .map(|place| tokens[(number >> (3 * place)) % 8])
                .collect();
            let shown = redacted(&format!("https://me:private{noise}@host{noise}/private"));
            assert!(!shown.contains("private"), "{noise}: {shown}");
            assert_eq!(redacted(&shown), shown);
        }
    }
}
