//! Writes an error in each of AWS's protocols, including those that no service here has.

use hikyaku_aws::error::AwsError;
use hikyaku_aws::protocol::{Protocol, Reply};
use hikyaku_events::error::EventsError;
use hikyaku_sns::error::SnsError;

/// The form of error that an SDK can read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Json10,
    Json11,
    RestJson,
    /// Smithy's RPC v2.
    Cbor,
    /// JSON 1.1 written as CBOR, which the Java SDK uses for Kinesis.
    Cbor11,
    Query,
    /// Its errors are those of the Query protocol.
    RestXml,
    /// A variant of Query.
    Ec2,
    /// A variant of REST-XML.
    S3,
}

impl Encoding {
    /// The response for an error. Its message must need no escapes in XML or in a header.
    pub(super) fn reply(self, request_id: &str, error: AwsError) -> Reply {
        let code = error.code.shape().name;
        let message = &*error.message;
        let element = format!("<Code>{code}</Code><Message>{message}</Message>");
        match self {
            Self::Json10 => Reply::error(Protocol::Json, request_id, &SnsError::from(error)),
            Self::Json11 => Reply::error(Protocol::Json11, request_id, &SnsError::from(error)),
            Self::RestJson => {
                Reply::error(Protocol::RestJson, request_id, &EventsError::from(error))
            }
            Self::Query | Self::RestXml => {
                Reply::error(Protocol::Query, request_id, &SnsError::from(error))
            }
            Self::Cbor => bad_request(
                &[
                    ("x-amzn-RequestId", request_id),
                    ("Content-Type", "application/cbor"),
                    ("smithy-protocol", "rpc-v2-cbor"),
                ],
                cbor_error(code, message),
            ),
            Self::Cbor11 => bad_request(
                &[
                    ("x-amzn-RequestId", request_id),
                    ("Content-Type", "application/x-amz-cbor-1.1"),
                ],
                cbor_error(code, message),
            ),
            Self::Ec2 => bad_request(
                &[
                    ("x-amzn-RequestId", request_id),
                    ("Content-Type", "text/xml"),
                ],
                format!(
                    "<Response><Errors><Error>{element}</Error></Errors><RequestID>{request_id}</RequestID></Response>"
                ),
            ),
            // The response to a HEAD request has no body, so the headers repeat the error.
            Self::S3 => bad_request(
                &[
                    ("x-amz-request-id", request_id),
                    ("x-amz-error-code", code),
                    ("x-amz-error-message", message),
                    ("Content-Type", "application/xml"),
                ],
                format!("<Error>{element}<RequestId>{request_id}</RequestId></Error>"),
            ),
        }
    }
}

fn bad_request(headers: &[(&'static str, &str)], body: impl Into<Vec<u8>>) -> Reply {
    let headers = headers.iter();
    Reply {
        status: 400,
        headers: headers
            .map(|(name, value)| (*name, (*value).to_owned()))
            .collect(),
        body: body.into(),
    }
}

fn cbor_error(code: &str, message: &str) -> Vec<u8> {
    const MAP_OF_TWO: u8 = 0xa2;
    const TEXT_WITH_TWO_LENGTH_BYTES: u8 = 0x79;
    let mut body = vec![MAP_OF_TWO];
    for text in ["__type", code, "message", message] {
        let length = u16::try_from(text.len()).expect("a message has only one short name");
        body.push(TEXT_WITH_TWO_LENGTH_BYTES);
        body.extend(length.to_be_bytes());
        body.extend(text.bytes());
    }
    body
}
