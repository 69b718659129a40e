//! The one system attribute that clients may set: tracing data of AWS X-Ray, carried along unread.
//!
//! A header that X-Ray could not read costs its sender nothing: the message is taken without it.

use std::borrow::Cow;

use hikyaku_aws::protocol::members::{Members, Text};

use super::attributes::{AttributeValue, MessageAttribute, decode_binary};
use super::body::first_forbidden;
use super::wire::WireAttributeValue;
use crate::error::{ErrorCode, SqsError};

/// The attribute's name.
pub(crate) const TRACE_HEADER: &str = "AWSTraceHeader";

/// The length in hex digits of the two numbers in the id of a trace: a time and what is unique.
const TRACE_ID_DIGITS: [usize; 2] = [8, 24];

/// So much of a header is not part of its message's stored size. One with a root, a parent and a sampling flag has 74 bytes.
const UNCOUNTED_BYTES: usize = 256;

/// A trace header that is kept with its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceHeader<'a>(pub(crate) Cow<'a, str>);

/// The system attribute as a message came with it.
#[derive(Debug)]
pub(crate) struct SentTrace<'a>(MessageAttribute<'a>);

impl<'a> TraceHeader<'a> {
    /// The header `X-Amzn-Trace-Id` of the request that brought the message.
    pub(crate) fn of_request(header: &'a str) -> Self {
        Self(Cow::Borrowed(header))
    }

    /// The header as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<'a> SentTrace<'a> {
    /// The attribute among the system attributes of a message, if it is there.
    pub(crate) fn parse(
        members: &'a Members<'a, WireAttributeValue<'a>>,
    ) -> Result<Option<Self>, SqsError> {
        let mut trace = None;
        for (name, value) in &members.0 {
            if &**name != TRACE_HEADER {
                let message = format!("Message system attribute name '{}' is invalid.", &**name);
                return Err(SqsError::new(ErrorCode::InvalidParameterValue, message));
            }
            trace = Some(Self(attribute(value)?));
        }
        Ok(trace)
    }

    /// The form in which it is digested.
    pub(crate) const fn as_attribute(&self) -> &MessageAttribute<'a> {
        &self.0
    }

    /// What the message keeps of it.
    pub(crate) fn header(&self) -> Option<TraceHeader<'a>> {
        match &self.0.value {
            AttributeValue::Text(text)
                if !self.0.data_type.starts_with("Number") && is_trace(text) =>
            {
                Some(TraceHeader(text.clone()))
            }
            AttributeValue::Text(_) | AttributeValue::Binary(_) => None,
        }
    }
}

/// The bytes of a trace header that count towards storage limits.
#[must_use]
pub const fn counted_trace_bytes(header: &str) -> usize {
    header.len().saturating_sub(UNCOUNTED_BYTES)
}

fn attribute<'a>(value: &'a WireAttributeValue<'a>) -> Result<MessageAttribute<'a>, SqsError> {
    let refuse = |what: &str| {
        let message = format!("Message system attribute '{TRACE_HEADER}' {what}");
        Err(SqsError::new(ErrorCode::InvalidParameterValue, message))
    };
    let data_type = value.data_type.as_deref().unwrap_or_default();
    let base = data_type.split('.').next().unwrap_or_default();
    let given = |text: &'a Option<Text<'a>>| text.as_deref().filter(|text| !text.is_empty());
    let value = match base {
        "String" | "Number" => given(&value.string_value)
            .filter(|text| first_forbidden(text).is_none())
            .map(|text| AttributeValue::Text(Cow::Borrowed(text))),
        "Binary" => match given(&value.binary_value) {
            Some(text) => Some(AttributeValue::Binary(decode_binary(TRACE_HEADER, text)?)),
            None => None,
        },
        _ => {
            return refuse(
                "has an invalid type. You must use only the following supported type prefixes: \
                 Binary, Number, String.",
            );
        }
    };
    let Some(value) = value else {
        return refuse(&format!(
            "must contain a non-empty value of type '{data_type}'."
        ));
    };
    Ok(MessageAttribute {
        name: TRACE_HEADER.into(),
        data_type: data_type.into(),
        value,
    })
}

/// Whether X-Ray reads this: fields between semicolons, with `Root=1-5759e988-bd862e3fe1be46a994272793`
/// among them.
fn is_trace(header: &str) -> bool {
    let mut fields = header.split(';').map(str::trim);
    fields.any(|field| field.strip_prefix("Root=").is_some_and(is_trace_id))
}

fn is_trace_id(id: &str) -> bool {
    let Some(numbers) = id.strip_prefix("1-") else {
        return false;
    };
    let numbers: Vec<&str> = numbers.split('-').collect();
    let hex = |digits: &&str| digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    numbers.iter().all(hex) && numbers.iter().map(|it| it.len()).eq(TRACE_ID_DIGITS)
}

#[cfg(test)]
mod tests {
    use hikyaku_aws::protocol::json::from_json;

    use super::super::wire::WireMessage;
    use super::SentTrace;
    use crate::error::{ErrorCode, SqsError};

    /// Whether the attribute came, and what is kept.
    fn trace(json: &str) -> Result<Option<Option<String>>, SqsError> {
        let body = format!("{{\"MessageSystemAttributes\":{json}}}");
        let wire: WireMessage<'_> = from_json(body.as_bytes())?;
        let sent = SentTrace::parse(&wire.message_system_attributes)?;
        let kept = |sent: &SentTrace<'_>| sent.header().map(|it| it.as_str().to_owned());
        Ok(sent.as_ref().map(kept))
    }

    fn of_type(data_type: &str, field: &str, value: &str) -> String {
        format!(r#"{{"AWSTraceHeader":{{"DataType":"{data_type}","{field}":"{value}"}}}}"#)
    }

    #[test]
    fn what_x_ray_reads_is_kept() {
        let root = "Root=1-5759e988-bd862e3fe1be46a994272793";
        for header in [
            root.to_owned(),
            format!("{root};Parent=53995c3f42cd8ad8;Sampled=1"),
            format!("Self=1-67891234-12456789abcdef012345678;{root}"),
            format!("Sampled=?; {root};"),
        ] {
            let sent = trace(&of_type("String", "StringValue", &header));
            assert_eq!(sent.unwrap(), Some(Some(header)));
        }
        assert_eq!(trace("{}").unwrap(), None);
    }

    #[test]
    fn the_rest_is_dropped_without_complaint() {
        for header in [
            "x",
            "Root=1",
            "Root=2-5759e988-bd862e3fe1be46a994272793",
            "Root=1-5759e98-bd862e3fe1be46a994272793",
            "Root=1-5759e988-bd862e3fe1be46a994272793-1",
            "Root=1-5759e98g-bd862e3fe1be46a994272793",
            "1-5759e988-bd862e3fe1be46a994272793",
        ] {
            let sent = trace(&of_type("String", "StringValue", header));
            assert_eq!(sent.unwrap(), Some(None), "{header}");
        }
        let number = of_type("Number", "StringValue", "1");
        assert_eq!(trace(&number).unwrap(), Some(None));
        let binary = of_type("Binary", "BinaryValue", "AAH/");
        assert_eq!(trace(&binary).unwrap(), Some(None));
    }

    #[test]
    fn other_names_types_and_empty_values_are_refused() {
        for refused in [
            r#"{"SenderId":{"DataType":"String","StringValue":"x"}}"#,
            &of_type("Text", "StringValue", "x"),
            &of_type("String", "StringValue", ""),
            &of_type("Binary", "StringValue", "x"),
        ] {
            let error = trace(refused).unwrap_err();
            assert_eq!(error.code, ErrorCode::InvalidParameterValue, "{refused}");
        }
    }
}
