//! The parameters of a request: form-encoded in its URL, its body or both.

use std::borrow::Cow;

use crate::action::ApiAction;
use crate::error::{AwsError, CommonCode};
use crate::scan;

/// The most parameters of a request; ten messages with ten attributes each have some four hundred.
const MAX_PARAMETERS: usize = 2_048;

/// A longer request may have one for every so many bytes; the names in a batch are longer than that.
const BYTES_PER_PARAMETER: usize = 32;

/// The limit at any length: enough for a thousand messages with ten attributes each.
const MAX_PARAMETERS_OF_BATCH: usize = 40_000;

/// The parameters of a request, sorted by name, each name once.
///
/// Sorted so that what belongs to one list entry stands together: all names that begin with
/// `Attribute.1.` are neighbours.
#[derive(Debug)]
pub struct Form<'a>(Vec<Parameter<'a>>);

/// One parameter; name and value are borrowed unless they held escapes.
#[derive(Debug)]
pub(super) struct Parameter<'a> {
    pub(super) name: Cow<'a, str>,
    pub(super) value: Cow<'a, str>,
}

impl<'a> Form<'a> {
    /// Reads the parameters of a URL's query and of a body; a name given twice has one value.
    pub fn parse(query: &'a str, body: &'a [u8]) -> Result<Self, AwsError> {
        let by_length = (query.len() + body.len()) / BYTES_PER_PARAMETER;
        let limit = by_length.clamp(MAX_PARAMETERS, MAX_PARAMETERS_OF_BATCH);
        let mut parameters = Vec::new();
        let pairs = [query.as_bytes(), body].into_iter();
        let pairs = pairs.flat_map(split_pairs);
        for pair in pairs {
            if parameters.len() == limit {
                let message = format!("The request has more than {limit} parameters.");
                return Err(AwsError::new(CommonCode::InvalidParameterValue, message));
            }
            parameters.push(parse_pair(pair)?);
        }
        parameters.sort_by(|one, other| one.name.cmp(&other.name));
        for pair in parameters.windows(2) {
            if pair[0].name == pair[1].name && pair[0].value != pair[1].value {
                let message = format!(
                    "The parameter {} is given twice, with different values.",
                    pair[0].name
                );
                return Err(AwsError::new(CommonCode::InvalidParameterValue, message));
            }
        }
        parameters.dedup_by(|one, other| one.name == other.name);
        Ok(Self(parameters))
    }

    /// The value of the parameter `Action`.
    #[must_use]
    pub fn action_name(&self) -> Option<&str> {
        self.get("Action")
    }

    /// The action that the form requests at this path.
    pub fn action<A: ApiAction>(&self, path: &str) -> Result<A, AwsError> {
        let Some(name) = self.action_name() else {
            let text = "The request does not specify an action.";
            return Err(AwsError::new(CommonCode::UnknownOperation, text));
        };
        A::from_name(name)
            .filter(|action| action.is_served_at(path))
            .ok_or_else(|| AwsError::invalid_action(name))
    }

    pub(super) fn parameters(&self) -> &[Parameter<'a>] {
        &self.0
    }

    /// The names and values of all parameters.
    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .map(|parameter| (&*parameter.name, &*parameter.value))
    }

    /// The value of a parameter.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        let found = self
            .0
            .binary_search_by(|parameter| (*parameter.name).cmp(name));
        found.ok().map(|position| &*self.0[position].value)
    }
}

fn parse_pair(pair: &[u8]) -> Result<Parameter<'_>, AwsError> {
    let equals = pair.iter().position(|byte| *byte == b'=');
    let (name, value) = match equals {
        Some(equals) => (&pair[..equals], &pair[equals + 1..]),
        None => (pair, [].as_slice()),
    };
    let unreadable = |what: &str| {
        let message = format!("The {what} is not valid UTF-8.");
        AwsError::new(CommonCode::InvalidParameterValue, message)
    };
    let name = decode(name).ok_or_else(|| unreadable("name of a parameter"))?;
    let value = decode(value).ok_or_else(|| unreadable(&format!("value of parameter {name}")))?;
    Ok(Parameter { name, value })
}

/// The text that a form-encoded one stands for: `+` is a space, `%` and two hex digits a byte, and a
/// `%` before anything else itself.
fn decode(encoded: &[u8]) -> Option<Cow<'_, str>> {
    if scan::position(encoded, |byte| (byte == b'%') | (byte == b'+')).is_none() {
        return std::str::from_utf8(encoded).ok().map(Cow::Borrowed);
    }
    let mut decoded = Vec::with_capacity(encoded.len());
    let mut rest = encoded;
    while let Some((byte, after)) = rest.split_first() {
        rest = after;
        match (byte, after) {
            (b'+', _) => decoded.push(b' '),
            (b'%', [high, low, after @ ..]) => match (hex_digit(*high), hex_digit(*low)) {
                (Some(high), Some(low)) => {
                    decoded.push(high << 4 | low);
                    rest = after;
                }
                _ => decoded.push(b'%'),
            },
            _ => decoded.push(*byte),
        }
    }
    String::from_utf8(decoded).ok().map(Cow::Owned)
}

fn split_pairs(mut form: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        form = &form[form.iter().position(|byte| *byte != b'&')?..];
        let end = scan::position(form, |byte| byte == b'&').unwrap_or(form.len());
        form.split_off(..end)
    })
}

fn hex_digit(digit: u8) -> Option<u8> {
    char::from(digit).to_digit(16).map(|value| value as u8)
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use super::{CommonCode, Form, decode};

    #[test]
    fn texts_are_decoded() {
        for (encoded, text) in [
            ("plain", "plain"),
            ("a+b%20c", "a b c"),
            ("%2b%2B", "++"),
            ("%C3%A9", "é"),
            ("100%", "100%"),
            ("%4", "%4"),
            ("%zz%41", "%zzA"),
            ("", ""),
        ] {
            assert_eq!(decode(encoded.as_bytes()).as_deref(), Some(text));
        }
        assert!(matches!(decode(b"plain"), Some(Cow::Borrowed("plain"))));
        assert_eq!(decode(b"%ff"), None);
        assert_eq!(decode(b"\xff"), None);
    }

    #[test]
    fn parameters_come_from_the_url_and_the_body() {
        let form = Form::parse(
            "Action=SendMessage&&=",
            b"MessageBody=a%26b&Flag&Action=SendMessage",
        );
        let form = form.unwrap();
        assert_eq!(form.get("MessageBody"), Some("a&b"));
        assert_eq!(form.get("Flag"), Some(""));
        assert_eq!(form.get("Body"), None);
        assert_eq!(form.action_name(), Some("SendMessage"));
    }

    #[test]
    fn what_is_ambiguous_or_too_much_is_refused() {
        let many = "a&".repeat(2_049);
        for body in [b"a=1&a=2".as_slice(), b"a=%ff", b"%ff=a", many.as_bytes()] {
            let error = Form::parse("", body).unwrap_err();
            assert_eq!(error.code, CommonCode::InvalidParameterValue);
        }
        assert!(Form::parse("", &many.as_bytes()[2..]).is_ok());
    }
}
