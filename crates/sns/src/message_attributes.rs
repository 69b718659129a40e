//! The checks of a published message's attributes. They have the form of those of SQS, and other errors.

use std::borrow::Cow;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hikyaku_sqs::message::attributes::{
    AttributeValue, Kind, MessageAttribute, MessageAttributes, is_number,
};
use hikyaku_sqs::message::body::first_forbidden;

use crate::error::{ErrorCode, SnsError};
use crate::wire::WireAttribute;

/// The most attributes of a message, which is what the stored format holds.
const ATTRIBUTES_MAX: usize = 255;

/// The longest name and data type, in bytes.
const NAME_MAX: usize = 256;

/// Checks the attributes of a message. `path` precedes `messageAttributes` in validation errors.
pub(crate) fn parse<'a>(
    given: &[WireAttribute<'a>],
    path: &str,
) -> Result<MessageAttributes<'a>, SnsError> {
    if given.len() > ATTRIBUTES_MAX {
        return Err(invalid(format!(
            "Number of message attributes exceeds the allowed maximum of {ATTRIBUTES_MAX}."
        )));
    }
    let parsed = given.iter().map(|it| parse_attribute(it, path));
    let attributes = MessageAttributes::try_new(parsed.collect::<Result<_, _>>()?);
    attributes.ok_or_else(|| invalid("Message attribute names must be unique.".to_owned()))
}

fn parse_attribute<'a>(
    given: &WireAttribute<'a>,
    path: &str,
) -> Result<MessageAttribute<'a>, SnsError> {
    let name = given.name;
    let Some(data_type) = given.data_type else {
        let message = format!(
            "1 validation error detected: Value null at '{path}messageAttributes.{name}.member.dataType' failed to \
             satisfy constraint: Member must not be null"
        );
        return Err(SnsError::new(ErrorCode::ValidationError, message));
    };
    check_name(name).map_err(invalid)?;
    let fault = |text: &str| invalid(format!("The message attribute '{name}' {text}"));
    let kind = Kind::of(data_type)
        .filter(|_| data_type.len() <= NAME_MAX && first_forbidden(data_type).is_none());
    let kind = kind.ok_or_else(|| {
        fault("has an invalid message attribute type, the set of supported type prefixes is Binary, Number, and String.")
    })?;
    let (own, other, field) = match kind {
        Kind::Binary => (given.binary_value, given.string_value, "Binary"),
        Kind::String | Kind::Number => (given.string_value, given.binary_value, "String"),
    };
    let text = match (own.unwrap_or_default(), other.unwrap_or_default()) {
        ("", "") => {
            return Err(fault(&format!(
                "must contain non-empty message attribute value for message attribute type '{data_type}'."
            )));
        }
        ("", _) => {
            return Err(fault(&format!(
                "with type '{data_type}' must use field '{field}'."
            )));
        }
        (text, _) => text,
    };
    let unsupported =
        || first_forbidden(text).or_else(|| text.chars().find(|it| it.len_utf16() > 1));
    let value = match kind {
        Kind::Binary => {
            let bytes = BASE64_STANDARD
                .decode(text)
                .map_err(|_| fault("has a value that is not valid base64."))?;
            AttributeValue::Binary(Cow::Owned(bytes))
        }
        Kind::Number if !is_number(text) => {
            return Err(invalid(format!(
                "Could not cast message attribute '{name}' value to number."
            )));
        }
        _ if let Some(found) = unsupported() => {
            return Err(fault(&format!(
                "has the invalid character '#x{:X}' in its value.",
                u32::from(found)
            )));
        }
        Kind::String | Kind::Number => AttributeValue::Text(Cow::Borrowed(text)),
    };
    Ok(MessageAttribute {
        name: name.into(),
        data_type: data_type.into(),
        value,
    })
}

fn check_name(name: &str) -> Result<(), String> {
    let is_allowed = |it: &char| it.is_alphanumeric() || matches!(it, '_' | '-' | '.');
    let has_prefix = |prefix: &str| {
        name.get(..prefix.len())
            .is_some_and(|it| it.eq_ignore_ascii_case(prefix))
    };
    let fault = if name.is_empty() {
        "Message attribute name must not be empty."
    } else if name.len() > NAME_MAX {
        "Length of message attribute name must be less than 256 bytes."
    } else if let Some(found) = name.chars().find(|it| !is_allowed(it)) {
        return Err(format!(
            "Invalid non-alphanumeric character '#x{:X}' was found in the message attribute name. Can only include \
             alphanumeric characters, hyphens, underscores, or dots.",
            u32::from(found)
        ));
    } else if name.starts_with('.') {
        "Invalid message attribute name starting with character '.' was found."
    } else if name.ends_with('.') {
        "Invalid message attribute name ending with character '.' was found."
    } else if name.contains("..") {
        "Message attribute name can not have successive '.' character."
    } else if has_prefix("aws.") || has_prefix("amazon.") {
        "Message attribute names starting with 'AWS.' or 'Amazon.' are reserved for use by Amazon."
    } else {
        return Ok(());
    };
    Err(fault.to_owned())
}

fn invalid(message: String) -> SnsError {
    SnsError::new(ErrorCode::ParameterValueInvalid, message)
}
