//! The attributes that clients put on messages.
//!
//! Invariant: [`MessageAttributes`] are sorted by name and no name occurs twice.

use std::borrow::Cow;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hikyaku_aws::protocol::members::{Members, Text};

use super::body::first_forbidden;
use super::number::{self, Number, NumberFault};
use super::wire::WireAttributeValue;
use crate::error::{ErrorCode, SqsError};

/// The most attributes of a message.
pub const MAX_ATTRIBUTES: usize = 10;
/// The longest name and the longest data type of an attribute, in bytes.
const MAX_NAME: usize = 256;
/// What names in AWS's own use begin with, in any case.
const RESERVED: [&str; 2] = ["aws.", "amazon."];

/// One attribute of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageAttribute<'a> {
    /// Its name.
    pub name: Cow<'a, str>,
    /// `String`, `Number` or `Binary`, perhaps with a suffix of the client's after a dot.
    pub data_type: Cow<'a, str>,
    /// Its value.
    pub value: AttributeValue<'a>,
}

/// The value of an attribute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AttributeValue<'a> {
    /// Of the types `String` and `Number`.
    Text(Cow<'a, str>),
    /// Of the type `Binary`.
    Binary(Cow<'a, [u8]>),
}

impl AttributeValue<'_> {
    /// The value's bytes: raw ones of a binary, UTF-8 of a text.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::Binary(bytes) => bytes,
        }
    }
}

/// The attributes of a message, sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageAttributes<'a>(Vec<MessageAttribute<'a>>);

impl<'a> MessageAttributes<'a> {
    /// Attributes in any order, if no name occurs twice.
    #[must_use]
    pub fn try_new(mut attributes: Vec<MessageAttribute<'a>>) -> Option<Self> {
        attributes.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        let distinct = attributes
            .windows(2)
            .all(|pair| pair[0].name != pair[1].name);
        distinct.then_some(Self(attributes))
    }

    pub(crate) fn parse(
        members: &'a Members<'a, WireAttributeValue<'a>>,
    ) -> Result<Self, SqsError> {
        let count = members.0.len();
        if count > MAX_ATTRIBUTES {
            return Err(invalid(format!(
                "Number of message attributes [{count}] exceeds the allowed maximum \
                 [{MAX_ATTRIBUTES}]."
            )));
        }
        let parsed = members
            .0
            .iter()
            .map(|(name, value)| parse_attribute(name, value));
        let attributes = parsed.collect::<Result<Vec<_>, _>>()?;
        Ok(Self::try_new(attributes).expect("the keys of a request's map are distinct"))
    }

    /// The attributes as they are kept: numbers read back in plain digits.
    #[must_use]
    pub fn kept(&self) -> Self {
        let mut kept = self.clone();
        for attribute in &mut kept.0 {
            if let AttributeValue::Text(text) = &mut attribute.value
                && Kind::of(&attribute.data_type) == Some(Kind::Number)
            {
                *text = number::plain(text);
            }
        }
        kept
    }

    /// The attributes, sorted by name.
    pub fn iter(&self) -> std::slice::Iter<'_, MessageAttribute<'a>> {
        self.0.iter()
    }

    pub(crate) fn into_vec(self) -> Vec<MessageAttribute<'a>> {
        self.0
    }

    /// How many there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The size that counts against limits: names, data types and values.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        self.0.iter().map(MessageAttribute::size_bytes).sum()
    }
}

impl<'a> MessageAttribute<'a> {
    /// Checks an attribute as `SendMessage` does. `binary` is in base64.
    pub fn parse(
        name: &'a str,
        data_type: &'a str,
        string: Option<&str>,
        binary: Option<&str>,
    ) -> Result<Self, SqsError> {
        let given = WireAttributeValue::new(data_type, string, binary);
        let value = match parse_attribute(name, &given)?.value {
            AttributeValue::Text(text) => AttributeValue::Text(text.into_owned().into()),
            AttributeValue::Binary(bytes) => AttributeValue::Binary(bytes.into_owned().into()),
        };
        Ok(Self {
            name: name.into(),
            data_type: data_type.into(),
            value,
        })
    }

    /// The size of the name, the data type and the value, in bytes.
    pub(crate) fn size_bytes(&self) -> usize {
        self.name.len() + self.data_type.len() + self.value.as_bytes().len()
    }
}

/// Whether a text is a valid value of a `Number` attribute.
#[must_use]
pub fn is_number(text: &str) -> bool {
    Number::parse(text).is_ok()
}

fn invalid(message: String) -> SqsError {
    SqsError::new(ErrorCode::InvalidParameterValue, message)
}

/// What a data type begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `String`.
    String,
    /// `Number`.
    Number,
    /// `Binary`.
    Binary,
}

impl Kind {
    /// The kind of a data type: one of three words, alone or with a suffix after a dot.
    #[must_use]
    pub fn of(data_type: &str) -> Option<Self> {
        let (word, suffix) = match data_type.split_once('.') {
            Some((word, suffix)) => (word, Some(suffix)),
            None => (data_type, None),
        };
        match word {
            _ if suffix == Some("") => None,
            "String" => Some(Self::String),
            "Number" => Some(Self::Number),
            "Binary" => Some(Self::Binary),
            _ => None,
        }
    }
}

fn parse_attribute<'a>(
    name: &'a str,
    value: &'a WireAttributeValue<'a>,
) -> Result<MessageAttribute<'a>, SqsError> {
    check_name(name)?;
    let data_type = value.data_type.as_deref().unwrap_or_default();
    Ok(MessageAttribute {
        name: name.into(),
        data_type: data_type.into(),
        value: match check_type(name, data_type)? {
            Kind::Binary => parse_binary(name, data_type, value)?,
            kind => parse_text(name, data_type, value, kind == Kind::Number)?,
        },
    })
}

fn check_name(name: &str) -> Result<(), SqsError> {
    let refuse = |what: &str| Err(invalid(format!("Message (user) attribute name {what}")));
    if name.is_empty() {
        return refuse("must not be empty.");
    }
    if name.len() > MAX_NAME {
        return refuse("must be shorter than 256 bytes.");
    }
    let lower = name.to_ascii_lowercase();
    if RESERVED.iter().any(|prefix| lower.starts_with(prefix)) {
        let text = "You can't use message attribute names beginning with 'AWS.' or 'Amazon'. These \
                    strings are reserved for internal use.";
        return Err(invalid(text.to_owned()));
    }
    if name.starts_with('.') {
        return refuse("must not begin with character '.'.");
    }
    if name.ends_with('.') {
        return refuse("must not end with character '.'.");
    }
    if name.contains("..") {
        return refuse("must not have successive '.' characters.");
    }
    let allowed = |c: &char| c.is_alphanumeric() || matches!(c, '_' | '-' | '.');
    match name.chars().find(|c| !allowed(c)) {
        Some(found) => refuse(&format!(
            "contains invalid non-alphanumeric character '#x{:X}'. You can use only alphanumeric \
             characters, hyphens (-), underscores (_), or periods (.).",
            u32::from(found)
        )),
        None => Ok(()),
    }
}

fn check_type(name: &str, data_type: &str) -> Result<Kind, SqsError> {
    if data_type.is_empty() {
        return Err(invalid(format!(
            "Message (user) attribute '{name}' must contain a non-empty attribute type."
        )));
    }
    if data_type.len() > MAX_NAME {
        let text = "Message (user) attribute type must be shorter than 256 bytes.";
        return Err(invalid(text.to_owned()));
    }
    let kind = Kind::of(data_type).filter(|_| first_forbidden(data_type).is_none());
    kind.ok_or_else(|| {
        invalid(format!(
            "The type of message (user) attribute '{name}' is invalid. You must use only the \
             following supported type prefixes: Binary, Number, String."
        ))
    })
}

/// A value that is not in its own field: in the other one, or in none.
fn missing_value(name: &str, data_type: &str, field: &str, other: Option<&Text<'_>>) -> SqsError {
    let said = match other {
        Some(other) if !other.is_empty() => {
            let base_type = data_type.split('.').next().unwrap_or(data_type);
            format!("with type '{base_type}' must use field '{field}'.")
        }
        Some(_) | None => format!("must contain a non-empty value of type '{data_type}'."),
    };
    invalid(format!("Message (user) attribute '{name}' {said}"))
}

fn parse_text<'a>(
    name: &str,
    data_type: &str,
    value: &'a WireAttributeValue<'a>,
    number: bool,
) -> Result<AttributeValue<'a>, SqsError> {
    let text = value.string_value.as_ref().filter(|text| !text.is_empty());
    let Some(text) = text else {
        let other = value.binary_value.as_ref();
        return Err(missing_value(name, data_type, "String", other));
    };
    if let Some(found) = first_forbidden(text) {
        return Err(invalid(format!(
            "Invalid binary character '#x{:X}' was found in the value of message (user) attribute \
             '{name}'.",
            u32::from(found)
        )));
    }
    let fault = number.then(|| Number::parse(text).err()).flatten();
    match fault {
        None => Ok(AttributeValue::Text(Cow::Borrowed(text))),
        Some(NumberFault::NoNumber) => Err(invalid(format!(
            "Can't cast the value of message (user) attribute '{name}' to a number."
        ))),
        Some(NumberFault::TooPrecise) => Err(invalid(format!(
            "Message (user) attribute '{name}' number value [{}] must contain fewer than 38 \
             precision digits.",
            &**text
        ))),
    }
}

fn parse_binary<'a>(
    name: &str,
    data_type: &str,
    value: &WireAttributeValue<'_>,
) -> Result<AttributeValue<'a>, SqsError> {
    let text = value.binary_value.as_deref().unwrap_or_default();
    let bytes = decode_binary(name, text)?;
    if bytes.is_empty() {
        let other = value.string_value.as_ref();
        return Err(missing_value(name, data_type, "Binary", other));
    }
    Ok(AttributeValue::Binary(bytes))
}

/// The bytes of a binary value, which is Base64 in requests.
pub(super) fn decode_binary<'a>(name: &str, text: &str) -> Result<Cow<'a, [u8]>, SqsError> {
    let bytes = BASE64_STANDARD.decode(text).map_err(|_| {
        let message = format!("the binary value of attribute '{name}' is not valid base64");
        SqsError::new(ErrorCode::Serialization, message)
    })?;
    Ok(Cow::Owned(bytes))
}

#[cfg(test)]
mod tests;
