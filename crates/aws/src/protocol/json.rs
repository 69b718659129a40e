//! The JSON protocols (`awsJson1_0` and `awsJson1_1`): parses request bodies, and writes responses and errors.
//!
//! Members that a struct does not know are ignored, as AWS ignores them. A member of the wrong type fails the request,
//! with the message of AWS's own parser.

use serde::{Deserialize, Serialize, Serializer};

use super::json_text::strings::skip_string;
use super::members::{Integer, Text};
use super::{Answer, Protocol, Reply, ServiceError};
use crate::error::{AwsError, CommonCode};

/// The content type of requests and responses.
pub const JSON_CONTENT_TYPE: &str = "application/x-amz-json-1.0";

/// The content type of version 1.1.
pub const JSON_1_1_CONTENT_TYPE: &str = "application/x-amz-json-1.1";

/// How deep objects and lists of a request body may nest; the API needs five.
const MAX_JSON_DEPTH: usize = 32;

/// How many commas and colons a request body may have outside of texts. Ten messages with ten attributes each
/// have some two thousand; what they stand between takes more memory than it takes in the text.
const MAX_MARKS: usize = 10_000;

/// A longer body may have one for every so many bytes, which the densest batch does not reach.
const BYTES_PER_MARK: usize = 7;

/// The limit at any length: enough for a thousand messages with ten attributes each.
const MAX_MARKS_OF_BATCH: usize = 150_000;

/// Reads the JSON body of an operation.
pub fn from_json<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, AwsError> {
    let body = if body.is_empty() {
        b"{}".as_slice()
    } else {
        body
    };
    let extent = json_extent(body);
    if extent.depth > MAX_JSON_DEPTH {
        let message = format!("the request body nests deeper than {MAX_JSON_DEPTH} levels");
        return Err(AwsError::new(CommonCode::Serialization, message));
    }
    if extent.marks > (body.len() / BYTES_PER_MARK).clamp(MAX_MARKS, MAX_MARKS_OF_BATCH) {
        let message = "the request body has too many members";
        return Err(AwsError::new(CommonCode::Serialization, message));
    }
    serde_json::from_slice(body).map_err(|error| {
        let error = error.to_string();
        let message = wrong_type(&error);
        let message = message.unwrap_or_else(|| format!("the request body is not valid: {error}"));
        AwsError::new(CommonCode::Serialization, message)
    })
}

/// What AWS's reader says of a value of the wrong type, given what ours says; nothing if that is not what
/// is wrong.
fn wrong_type(error: &str) -> Option<String> {
    let (found, expected) = error
        .strip_prefix("invalid type: ")?
        .rsplit_once(", expected ")?;
    let kind = match found.split(' ').next().unwrap_or_default() {
        "map" => return Some("Start of structure or map found where not expected".to_owned()),
        "sequence" => return Some("Start of list found where not expected".to_owned()),
        "string" => "STRING_VALUE",
        "integer" | "floating" => "NUMBER_VALUE",
        "boolean" if found.contains("true") => "TRUE_VALUE",
        "boolean" => "FALSE_VALUE",
        _ => "",
    };
    Some(match kind {
        "" => "Unexpected field type".to_owned(),
        kind if expected.starts_with(Text::EXPECTED) => {
            format!("{kind} cannot be converted to String")
        }
        kind if expected.starts_with(Integer::EXPECTED) => {
            format!("{kind} can not be converted to an Integer")
        }
        _ => "Unexpected field type".to_owned(),
    })
}

/// How much structure a JSON text has; of something else, any numbers.
struct Extent {
    /// The deepest nesting.
    depth: usize,
    /// Commas and colons: there are no more values than that and one.
    marks: usize,
}

/// The deepest nesting of a JSON text; of something else, any number.
#[must_use]
pub fn json_depth(text: &[u8]) -> usize {
    json_extent(text).depth
}

fn json_extent(text: &[u8]) -> Extent {
    let (mut depth, mut deepest, mut marks) = (0_usize, 0_usize, 0);
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'{' | b'[' => {
                depth += 1;
                deepest = deepest.max(depth);
            }
            b'}' | b']' => depth = depth.saturating_sub(1),
            b',' | b':' => marks += 1,
            b'"' => bytes = skip_string(bytes.as_slice()).iter(),
            _ => {}
        }
    }
    Extent {
        depth: deepest,
        marks,
    }
}

impl Reply {
    /// A success in the JSON protocol; an empty body for operations without output.
    #[must_use]
    pub fn json(request_id: &str, body: Vec<u8>) -> Self {
        Self {
            status: 200,
            headers: json_headers(request_id),
            body,
        }
    }

    pub(super) fn json_1_1(status: u16, request_id: &str, body: Vec<u8>) -> Self {
        let headers = vec![
            ("x-amzn-RequestId", request_id.to_owned()),
            ("Content-Type", JSON_1_1_CONTENT_TYPE.to_owned()),
        ];
        Self {
            status,
            headers,
            body,
        }
    }

    /// In version 1.1 the type of an error has no namespace.
    pub(super) fn json_1_1_error(request_id: &str, error: &impl ServiceError) -> Self {
        let (shape, message) = (error.shape(), error.message(Protocol::Json11));
        let body = Members([("__type", shape.name), ("message", &*message)]).to_json();
        Self::json_1_1(shape.status, request_id, body)
    }

    /// An error in the JSON protocol.
    #[must_use]
    pub fn json_error(request_id: &str, error: &impl ServiceError) -> Self {
        let (shape, message) = (error.shape(), error.message(Protocol::Json));
        let fault = shape.fault.name();
        let mut headers = json_headers(request_id);
        if shape == CommonCode::RequestTooLarge.shape() {
            // AWS gives it no name, so that SDKs go by the status.
            let body = Members([("message", &*message)]).to_json();
            let status = shape.status;
            return Self {
                status,
                headers,
                body,
            };
        }
        headers.push((
            "x-amzn-query-error",
            format!("{};{fault}", shape.query_code),
        ));
        // AWS's reader of requests writes the member with a capital, and the services after it do not.
        let member = if shape == CommonCode::Serialization.shape() {
            "Message"
        } else {
            "message"
        };
        let qualified_name = format!("{}#{}", shape.namespace, shape.name);
        let members = [("__type", &*qualified_name), (member, &*message)];
        let body = match message.is_empty() {
            true => Members([members[0]]).to_json(),
            false => Members(members).to_json(),
        };
        Self {
            // Forms and URLs without an action are not found; JSON is merely wrong.
            status: if shape == CommonCode::UnknownOperation.shape() {
                400
            } else {
                shape.status
            },
            headers,
            body,
        }
    }
}

/// An object with these members, in this order.
struct Members<'a, const N: usize>([(&'static str, &'a str); N]);

impl<const N: usize> Serialize for Members<'_, N> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0)
    }
}

fn json_headers(request_id: &str) -> Vec<(&'static str, String)> {
    vec![
        ("x-amzn-RequestId", request_id.to_owned()),
        ("Content-Type", JSON_CONTENT_TYPE.to_owned()),
    ]
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use serde::Deserialize;

    use super::{from_json, json_depth};
    use crate::error::{AwsError, CommonCode};
    use crate::protocol::members::{Integer, Items, Members, Text};

    #[derive(Debug, Deserialize)]
    struct Sample<'a> {
        #[serde(borrow)]
        text: Option<Text<'a>>,
        #[serde(borrow, default)]
        items: Items<Text<'a>>,
        #[serde(borrow, default)]
        members: Members<'a, Text<'a>>,
        number: Option<Integer>,
    }

    fn refused(body: &str) -> AwsError {
        let error = from_json::<Sample<'_>>(body.as_bytes()).unwrap_err();
        assert_eq!(error.code, CommonCode::Serialization);
        error
    }

    #[test]
    fn borrows_plain_text_and_copies_escaped_text() {
        let plain: Sample<'_> = from_json(br#"{"text":"plain"}"#).unwrap();
        assert!(matches!(plain.text, Some(Text(Cow::Borrowed("plain")))));
        let escaped: Sample<'_> = from_json(br#"{"text":"a\nb"}"#).unwrap();
        assert_eq!(escaped.text.unwrap().0, "a\nb");
    }

    #[test]
    fn takes_absent_and_null_members_as_absent() {
        for body in [
            "",
            "{}",
            r#"{"text":null,"items":null,"members":null,"number":null}"#,
        ] {
            let sample: Sample<'_> = from_json(body.as_bytes()).unwrap();
            assert!(sample.text.is_none() && sample.number.is_none());
            assert!(sample.items.0.is_empty() && sample.members.0.is_empty());
        }
    }

    #[test]
    fn ignores_unknown_members() {
        let sample: Sample<'_> = from_json(br#"{"other":[{"deep":1}],"number":7}"#).unwrap();
        assert_eq!(sample.number, Some(Integer(7)));
    }

    #[test]
    fn refuses_wrong_types() {
        for body in [
            r#"{"text":1}"#,
            r#"{"number":"one"}"#,
            r#"{"number":""}"#,
            r#"{"number":true}"#,
            r#"{"number":1.5}"#,
            r#"{"items":{}}"#,
            r#"{"items":[1]}"#,
            r#"{"members":[]}"#,
            r#"{"members":{"a":1}}"#,
            r#"{"text":"\ud800"}"#,
            "[]",
            "7",
            "{",
            "not json",
        ] {
            refused(body);
        }
        assert!(from_json::<Sample<'_>>(b"{\"text\":\"\xff\"}").is_err());
    }

    #[test]
    fn refuses_a_key_given_twice() {
        assert!(
            refused(r#"{"members":{"a":"1","a":"2"}}"#)
                .message
                .contains("duplicate key `a`")
        );
        refused(r#"{"text":"1","text":"2"}"#);
    }

    #[test]
    fn refuses_nesting_beyond_the_limit() {
        let nested = |depth: usize| {
            format!(
                "{{\"other\":{}{}}}",
                "[".repeat(depth - 1),
                "]".repeat(depth - 1)
            )
        };
        assert!(from_json::<Sample<'_>>(nested(32).as_bytes()).is_ok());
        assert!(
            refused(&nested(33))
                .message
                .contains("nests deeper than 32")
        );
    }

    #[test]
    fn brackets_inside_strings_do_not_nest() {
        assert_eq!(json_depth(br#"{"a":"[[[\"[[","b":[1]}"#), 2);
        assert_eq!(json_depth(br#"{"a":"\\","b":[[1]]}"#), 3);
    }

    #[test]
    fn refuses_lists_beyond_the_limit() {
        let list = |length: usize| format!("{{\"items\":[{}]}}", vec!["\"\""; length].join(","));
        assert!(from_json::<Sample<'_>>(list(1_000).as_bytes()).is_ok());
        assert!(
            refused(&list(1_001))
                .message
                .contains("more than 1000 items")
        );
    }

    #[test]
    fn a_value_of_the_wrong_type_is_told_in_the_words_of_aws() {
        for (body, text) in [
            (
                r#"{"number":"7"}"#,
                "STRING_VALUE can not be converted to an Integer",
            ),
            (
                r#"{"number":true}"#,
                "TRUE_VALUE can not be converted to an Integer",
            ),
            (
                r#"{"items":[5]}"#,
                "NUMBER_VALUE cannot be converted to String",
            ),
            (
                r#"{"text":false}"#,
                "FALSE_VALUE cannot be converted to String",
            ),
            (
                r#"{"items":[{"a":"b"}]}"#,
                "Start of structure or map found where not expected",
            ),
            (
                r#"{"text":["a"]}"#,
                "Start of list found where not expected",
            ),
            (r#"{"items":42}"#, "Unexpected field type"),
            (r#"{"members":"a"}"#, "Unexpected field type"),
        ] {
            assert_eq!(refused(body).message, text, "{body}");
        }
    }

    #[test]
    fn keeps_integers_beyond_64_bits_out_of_range() {
        let sample: Sample<'_> = from_json(br#"{"number":18446744073709551615}"#).unwrap();
        assert_eq!(sample.number, Some(Integer(i64::MAX)));
    }
}
