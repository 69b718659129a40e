//! Finds the span that produced a message, so that an HTTP service can continue its trace.

use hikyaku_trace_context::{TRACEPARENT, TraceContext};
use serde::Deserialize;

use crate::message::Message;

/// The part of an SNS envelope that can name a span.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Envelope<'a> {
    r#type: &'a str,
    #[serde(borrow)]
    message_attributes: EnvelopeAttributes<'a>,
}

#[derive(Deserialize)]
struct EnvelopeAttributes<'a> {
    #[serde(borrow)]
    traceparent: EnvelopeAttribute<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct EnvelopeAttribute<'a> {
    value: &'a str,
}

/// The first valid one of the attribute `traceparent`, that attribute in an SNS envelope, and a sampled `AWSTraceHeader`.
///
/// Lambda adds an unsampled X-Ray header to the requests of functions that nobody traces. Passing it on would stop the
/// service's own tracing.
pub(crate) fn producer_of(message: &Message) -> Option<TraceContext> {
    let attribute = message.message_attributes.get(TRACEPARENT);
    attribute
        .and_then(|attribute| TraceContext::from_traceparent(attribute.string_value.as_deref()?))
        .or_else(|| in_envelope(&message.body))
        .or_else(|| {
            let xray = TraceContext::from_xray(message.attribute("AWSTraceHeader")?)?;
            xray.is_sampled.then_some(xray)
        })
}

fn in_envelope(body: &str) -> Option<TraceContext> {
    // The search is much faster than the parser.
    if !body.contains(TRACEPARENT) {
        return None;
    }
    let envelope: Envelope<'_> = serde_json::from_str(body).ok()?;
    let traceparent = envelope.message_attributes.traceparent.value;
    TraceContext::from_traceparent(traceparent).filter(|_| envelope.r#type == "Notification")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::producer_of;
    use crate::message::{Attribute, Message};

    const OWN: &str = "00-11111111111111111111111111111111-1111111111111111-01";
    const PUBLISHED: &str = "00-22222222222222222222222222222222-2222222222222222-00";
    const XRAY: &str = "Root=1-33333333-333333333333333333333333;Parent=3333333333333333;Sampled=1";
    const XRAY_AS_STANDARD: &str = "00-33333333333333333333333333333333-3333333333333333-01";

    fn envelope(kind: &str, traceparent: &str) -> String {
        let attributes = json!({ "traceparent": { "Type": "String", "Value": traceparent } });
        json!({ "Type": kind, "Message": "a\nb", "MessageAttributes": attributes }).to_string()
    }

    fn header(own: &str, body: String, xray: &str) -> Option<String> {
        let mut message = Message {
            body,
            ..Message::sample("id", None)
        };
        let attribute = Attribute {
            data_type: "String".to_owned(),
            string_value: Some(own.to_owned()),
            binary_value: None,
        };
        message
            .message_attributes
            .insert("traceparent".to_owned(), attribute);
        message
            .attributes
            .insert("AWSTraceHeader".to_owned(), xray.to_owned());
        producer_of(&message).map(|producer| producer.to_string())
    }

    #[test]
    fn an_unsampled_xray_header_is_not_passed_on() {
        let unsampled = XRAY.replace("Sampled=1", "Sampled=0");
        assert_eq!(header("x", String::new(), &unsampled), None);
    }

    #[test]
    fn the_first_valid_context_is_the_producer() {
        let injection = format!("{OWN}\r\nx-admin: 1");
        let published = || envelope("Notification", PUBLISHED);
        assert_eq!(header(OWN, published(), XRAY).unwrap(), OWN);
        assert_eq!(header(&injection, published(), XRAY).unwrap(), PUBLISHED);
        for body in [
            envelope("Notification", &injection),
            envelope("Order", PUBLISHED),
            "traceparent".to_owned(),
        ] {
            assert_eq!(header("x", body.clone(), XRAY).unwrap(), XRAY_AS_STANDARD);
            assert_eq!(header("x", body, "Root=1"), None);
        }
    }
}
