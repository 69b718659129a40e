use hikyaku_aws::protocol::json::from_json;

use super::super::wire::WireMessage;
use super::{AttributeValue, MessageAttributes};
use crate::error::{ErrorCode, SqsError};

/// The attributes of a message whose `MessageAttributes` are this JSON, as (name, type, bytes).
fn parsed(json: &str) -> Result<Vec<(String, String, Vec<u8>)>, SqsError> {
    let body = format!("{{\"MessageAttributes\":{json}}}");
    let wire: WireMessage<'_> = from_json(body.as_bytes())?;
    let attributes = MessageAttributes::parse(&wire.message_attributes)?;
    let plain = attributes.iter().map(|attribute| {
        let bytes = attribute.value.as_bytes().to_vec();
        (
            attribute.name.to_string(),
            attribute.data_type.to_string(),
            bytes,
        )
    });
    Ok(plain.collect())
}

fn refusal(json: &str) -> String {
    let error = parsed(json).unwrap_err();
    assert_eq!(error.code, ErrorCode::InvalidParameterValue, "{json}");
    error.message.into_owned()
}

fn named(name: &str) -> String {
    format!(r#"{{"{name}":{{"DataType":"String","StringValue":"v"}}}}"#)
}

#[test]
fn attributes_come_sorted_by_name() {
    let attributes = parsed(
        r#"{"b":{"DataType":"Binary.png","BinaryValue":"AP8="},
            "a":{"DataType":"Number.int","StringValue":"0042"},
            "Z":{"DataType":"String","StringValue":"é"}}"#,
    )
    .unwrap();
    let expected = [
        ("Z", "String", "é".as_bytes()),
        ("a", "Number.int", b"0042"),
        ("b", "Binary.png", b"\0\xff"),
    ];
    let expected = expected.map(|(n, t, v)| (n.to_owned(), t.to_owned(), v.to_vec()));
    assert_eq!(attributes, expected);
}

#[test]
fn size_counts_names_types_and_values() {
    let body = br#"{"MessageAttributes":{"ab":{"DataType":"String","StringValue":"xyz"}}}"#;
    let wire: WireMessage<'_> = from_json(body).unwrap();
    let attributes = MessageAttributes::parse(&wire.message_attributes).unwrap();
    assert_eq!(attributes.size_bytes(), 2 + 6 + 3);
}

#[test]
fn ten_attributes_are_the_most() {
    let many = |count: usize| {
        let members = (0..count)
            .map(|n| format!(r#""a{n}":{{"DataType":"String","StringValue":"v"}}"#))
            .collect::<Vec<_>>();
        format!("{{{}}}", members.join(","))
    };
    assert_eq!(parsed(&many(10)).unwrap().len(), 10);
    assert!(
        refusal(&many(11)).contains("message attributes [11] exceeds the allowed maximum [10]")
    );
}

#[test]
fn names_may_have_letters_of_any_language() {
    let longest = "n".repeat(256);
    for name in ["øßä", "a.b-c_d", "AWSx", "aws", &longest] {
        assert!(parsed(&named(name)).is_ok(), "{name}");
    }
}

#[test]
fn bad_names_are_refused() {
    let too_long = "é".repeat(129);
    let reserved = "You can't use message attribute names beginning with 'AWS.' or 'Amazon'. These strings are reserved for internal use.";
    for (name, text) in [
        ("", "Message (user) attribute name must not be empty."),
        (
            ".a",
            "Message (user) attribute name must not begin with character '.'.",
        ),
        (
            "a.",
            "Message (user) attribute name must not end with character '.'.",
        ),
        (
            "a..b",
            "Message (user) attribute name must not have successive '.' characters.",
        ),
        (
            "a b",
            "Message (user) attribute name contains invalid non-alphanumeric character '#x20'. You can use only alphanumeric characters, hyphens (-), underscores (_), or periods (.).",
        ),
        (
            "a/😀",
            "Message (user) attribute name contains invalid non-alphanumeric character '#x2F'. You can use only alphanumeric characters, hyphens (-), underscores (_), or periods (.).",
        ),
        ("aWs.x", reserved),
        ("AMAZON.x", reserved),
        (
            &too_long,
            "Message (user) attribute name must be shorter than 256 bytes.",
        ),
    ] {
        assert_eq!(refusal(&named(name)), text, "{name}");
    }
}

#[test]
fn the_type_must_be_one_of_three() {
    for data_type in [
        "Text",
        "string",
        "Stringy",
        "StringList",
        "Number.",
        "String.",
    ] {
        let json = format!(r#"{{"k":{{"DataType":"{data_type}","StringValue":"v"}}}}"#);
        assert_eq!(
            refusal(&json),
            "The type of message (user) attribute 'k' is invalid. You must use only the following supported type prefixes: Binary, Number, String."
        );
    }
    refusal(r#"{"k":{"StringValue":"v"}}"#);
    refusal(r#"{"k":{"DataType":"","StringValue":"v"}}"#);
}

#[test]
fn an_empty_value_is_refused() {
    for json in [
        r#"{"k":{"DataType":"String","StringValue":""}}"#,
        r#"{"k":{"DataType":"String"}}"#,
    ] {
        assert_eq!(
            refusal(json),
            "Message (user) attribute 'k' must contain a non-empty value of type 'String'."
        );
    }
    assert_eq!(
        refusal(r#"{"k":{"DataType":"Binary.png","BinaryValue":""}}"#),
        "Message (user) attribute 'k' must contain a non-empty value of type 'Binary.png'."
    );
}

#[test]
fn a_value_stands_in_the_field_of_its_type() {
    for (data_type, wrong, base, field) in [
        ("String", "BinaryValue", "String", "String"),
        ("String.xml", "BinaryValue", "String", "String"),
        ("Number", "BinaryValue", "Number", "String"),
        ("Binary", "StringValue", "Binary", "Binary"),
        ("Binary.png", "StringValue", "Binary", "Binary"),
    ] {
        let json = format!(r#"{{"k":{{"DataType":"{data_type}","{wrong}":"AA=="}}}}"#);
        assert_eq!(
            refusal(&json),
            format!("Message (user) attribute 'k' with type '{base}' must use field '{field}'.")
        );
    }
}

#[test]
fn forbidden_characters_in_a_value_are_an_invalid_parameter() {
    refusal(r#"{"k":{"DataType":"String","StringValue":"a\u0000"}}"#);
}

#[test]
fn bad_base64_does_not_parse() {
    let error = parsed(r#"{"k":{"DataType":"Binary","BinaryValue":"?"}}"#).unwrap_err();
    assert_eq!(error.code, ErrorCode::Serialization);
}

#[test]
fn numbers_must_be_numbers() {
    assert_eq!(
        refusal(r#"{"Age":{"DataType":"Number","StringValue":"Hello"}}"#),
        "Can't cast the value of message (user) attribute 'Age' to a number."
    );
}

#[test]
fn an_attribute_name_never_occurs_twice() {
    let attribute = super::MessageAttribute {
        name: "k".into(),
        data_type: "String".into(),
        value: AttributeValue::Text("v".into()),
    };
    assert!(MessageAttributes::try_new(vec![attribute.clone(), attribute]).is_none());
}
