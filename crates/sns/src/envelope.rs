//! The JSON documents that subscribers receive, and the text that their signatures cover.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use chrono::DateTime;
use hikyaku_sqs::message::attributes::{AttributeValue, MessageAttributes};
use serde::{Deserialize, Serialize};

/// The members that a signature covers, in its order.
const SIGNED: [&str; 8] = [
    "Message",
    "MessageId",
    "Subject",
    "SubscribeURL",
    "Timestamp",
    "Token",
    "TopicArn",
    "Type",
];

/// What surrounds the id in the path of a certificate.
const CERTIFICATE_PREFIX: &str = "/SimpleNotificationService-";
const CERTIFICATE_SUFFIX: &str = ".pem";

/// The members of an envelope in their order; those without a value are left out.
pub(crate) type Members<'m> = [(&'static str, Option<&'m str>)];

/// The key that signs envelopes.
pub trait Signer {
    /// Signs a text.
    fn sign(&self, text: &[u8]) -> Signature;
}

/// The signature members of an envelope.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature {
    /// Whether it is of version 2, with SHA-256, rather than 1.
    pub uses_sha256: bool,
    /// The signature, in base64.
    pub value: String,
    /// `SigningCertURL`.
    pub certificate_url: String,
}

/// The URL of a signing certificate.
#[must_use]
pub fn certificate_url(base: &str, id: &str) -> String {
    [base, CERTIFICATE_PREFIX, id, CERTIFICATE_SUFFIX].concat()
}

/// The id of the certificate at this path, if it is the path of one.
#[must_use]
pub fn certificate_id(path: &str) -> Option<&str> {
    let id = path
        .strip_prefix(CERTIFICATE_PREFIX)?
        .strip_suffix(CERTIFICATE_SUFFIX)?;
    (id.len() == 32 && id.bytes().all(|it| it.is_ascii_hexdigit())).then_some(id)
}

/// `Timestamp`, for a time in ms since the epoch.
#[must_use]
pub fn timestamp(ms: u64) -> String {
    let moment = i64::try_from(ms)
        .ok()
        .and_then(DateTime::from_timestamp_millis);
    moment
        .unwrap_or_default()
        .format("%Y-%m-%dT%H:%M:%S%.3fZ")
        .to_string()
}

pub(crate) fn sign(members: &Members<'_>, signer: &dyn Signer) -> Signature {
    let value = |name| members.iter().find(|(other, _)| *other == name)?.1;
    let lines = SIGNED
        .into_iter()
        .filter_map(|name| Some([name, "\n", value(name)?, "\n"]));
    signer.sign(lines.flatten().collect::<String>().as_bytes())
}

/// Writes an envelope, one member to a line.
pub(crate) fn write(
    members: &Members<'_>,
    signature: Option<&Signature>,
    unsubscribe_url: Option<&str>,
    attributes: &MessageAttributes<'_>,
) -> String {
    let rest = [
        (
            "SignatureVersion",
            signature.map(|it| if it.uses_sha256 { "2" } else { "1" }),
        ),
        ("Signature", signature.map(|it| &*it.value)),
        ("SigningCertURL", signature.map(|it| &*it.certificate_url)),
        ("UnsubscribeURL", unsubscribe_url),
    ];
    let present = || {
        members
            .iter()
            .chain(&rest)
            .filter_map(|(name, value)| Some((*name, (*value)?)))
    };
    let mut out = String::with_capacity(present().map(|(_, value)| value.len() + 32).sum());
    let mut separator = "{\n";
    for (name, value) in present() {
        out.extend([
            std::mem::replace(&mut separator, ",\n"),
            "  \"",
            name,
            "\" : ",
        ]);
        quote(value, &mut out);
    }
    if !attributes.is_empty() {
        out.push_str(",\n  \"MessageAttributes\" : ");
        write_attributes(attributes, &mut out);
    }
    out + "\n}"
}

fn write_attributes(attributes: &MessageAttributes<'_>, out: &mut String) {
    let mut separator = "{\n    ";
    for attribute in attributes.iter() {
        out.push_str(std::mem::replace(&mut separator, ",\n    "));
        quote(&attribute.name, out);
        out.push_str(" : {\"Type\":");
        quote(&attribute.data_type, out);
        out.push_str(",\"Value\":");
        match &attribute.value {
            AttributeValue::Text(text) => quote(text, out),
            AttributeValue::Binary(bytes) => quote(&BASE64_STANDARD.encode(bytes), out),
        }
        out.push('}');
    }
    out.push_str("\n  }");
}

/// The value of a message attribute in an envelope of [`write()`], still escaped. It reads only the lines of the attributes,
/// which come last.
pub(crate) fn escaped_attribute<'a>(envelope: &'a str, name: &str) -> Option<&'a str> {
    let lines = envelope.strip_suffix("\n  }\n}")?.rsplit('\n');
    let mut attributes = lines.map_while(|line| line.strip_prefix("    \""));
    let members = attributes.find_map(|line| line.strip_prefix(name)?.strip_prefix("\" : "))?;
    let (_, value) = members.split_once(",\"Value\":\"")?;
    value.trim_end_matches(',').strip_suffix("\"}")
}

/// Writes a JSON string. Unlike `serde_json`, it also escapes the two characters that the body of a queue cannot have.
fn quote(text: &str, out: &mut String) {
    // U+FFFE and U+FFFF begin with 0xEF. Each of these bytes begins a character.
    let may_need_escape = |byte: u8| matches!(byte, 0..=0x1F | b'"' | b'\\' | 0xEF);
    out.push('"');
    let mut rest = text;
    while let Some(position) = rest.bytes().position(may_need_escape) {
        let (plain, tail) = rest.split_at(position);
        out.push_str(plain);
        let mut characters = tail.chars();
        match characters.next().expect("the byte begins a character") {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            special @ ('\0'..='\u{1f}' | '\u{fffe}' | '\u{ffff}') => {
                write!(out, "\\u{:04X}", u32::from(special))
                    .expect("a String takes every character");
            }
            ordinary => out.push(ordinary),
        }
        rest = characters.as_str();
    }
    out.push_str(rest);
    out.push('"');
}

#[cfg(test)]
mod tests {
    use hikyaku_sqs::message::attributes::MessageAttribute;
    use proptest::prelude::*;
    use proptest::test_runner::Config;

    use super::*;

    #[test]
    fn only_special_characters_are_escaped() {
        let mut quoted = String::new();
        quote("a\"\\\n\r\t\0\u{1f} /é！\u{fffe}\u{ffff}😀", &mut quoted);
        assert_eq!(quoted, r#""a\"\\\n\r\t\u0000\u001F /é！\uFFFE\uFFFF😀""#);
    }

    proptest! {
        #![proptest_config(Config { failure_persistence: None, ..Config::default() })]

        #[test]
        fn an_attribute_is_found_whatever_the_other_texts_imitate(
            values in proptest::collection::btree_map("[ab]{1,2}", "(a|,|\\}|\"|\n    \"a\" : |,\"Value\":\"|\n  \\}\n\\}){1,4}", 0..4),
        ) {
            let attributes = values.iter().map(|(name, value)| MessageAttribute {
                name: name.into(),
                data_type: "String".into(),
                value: AttributeValue::Text(value.into()),
            });
            let attributes = MessageAttributes::try_new(attributes.collect()).unwrap();
            let text = "\n    \"a\" : {\"Type\":\"String\",\"Value\":\"forged\"}\n  }\n}";
            let envelope = write(&[("Message", Some(text))], None, None, &attributes);
            let found = escaped_attribute(&envelope, "a");
            let found = found.map(|value| serde_json::from_str::<String>(&format!("\"{value}\"")).unwrap());
            prop_assert_eq!(found.as_ref(), values.get("a"));
        }

        #[test]
        fn an_envelope_is_json_that_a_queue_can_hold(text in "[\\x00-\\x7fé\u{fffe}\u{ffff}😀]{0,30}") {
            let envelope = write(&[("Message", Some(&text))], None, None, &MessageAttributes::default());
            let read: serde_json::Value = serde_json::from_str(&envelope).unwrap();
            prop_assert_eq!(read["Message"].as_str(), Some(&*text));
            prop_assert_eq!(hikyaku_sqs::message::body::first_forbidden(&envelope), None);
        }
    }
}
