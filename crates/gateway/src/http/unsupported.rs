//! The APIs of the EventBridge family that are not served. Their clients get an error that names the API.

use hikyaku_aws::error::{AwsError, CommonCode};
use hikyaku_aws::protocol::{Protocol, Reply};
use hikyaku_events::error::EventsError;

/// The name of the error.
pub(crate) const ERROR_NAME: &str = CommonCode::UnknownOperation.shape().name;

/// An API that is recognised by the paths of its requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnsupportedApi {
    Pipes,
    Schemas,
    Cbor,
}

impl UnsupportedApi {
    pub(crate) fn of_path(path: &str) -> Option<Self> {
        if path.starts_with("/service/") && path.contains("/operation/") {
            return Some(Self::Cbor);
        }
        match path.strip_prefix("/v1/")?.split('/').next()? {
            "pipes" => Some(Self::Pipes),
            "discover" | "discoverers" | "policy" | "registries" => Some(Self::Schemas),
            _ => None,
        }
    }

    /// The error, in the API's own protocol.
    pub(crate) fn reply(self, request_id: &str) -> Reply {
        let name = match self {
            Self::Pipes => "EventBridge Pipes",
            Self::Schemas => "EventBridge Schemas",
            Self::Cbor => "The CBOR protocol of EventBridgeV2",
        };
        let message = format!("{name} is not supported by this endpoint.");
        if self == Self::Cbor {
            return cbor_error(request_id, &message);
        }
        let error = EventsError::from(AwsError::new(CommonCode::UnknownOperation, message));
        Reply::error(Protocol::RestJson, request_id, &error)
    }
}

fn cbor_error(request_id: &str, message: &str) -> Reply {
    const MAP_OF_TWO: u8 = 0xa2;
    const TEXT_WITH_LENGTH_BYTE: u8 = 0x78;
    let mut body = vec![MAP_OF_TWO];
    for text in ["__type", ERROR_NAME, "message", message] {
        let length = u8::try_from(text.len()).expect("the texts are short constants");
        body.extend([TEXT_WITH_LENGTH_BYTE, length]);
        body.extend(text.bytes());
    }
    let headers = [
        ("x-amzn-RequestId", request_id),
        ("Content-Type", "application/cbor"),
        ("smithy-protocol", "rpc-v2-cbor"),
    ];
    let headers = headers.map(|(name, value)| (name, value.to_owned())).into();
    Reply {
        status: 400,
        headers,
        body,
    }
}

#[cfg(test)]
mod tests {
    use super::UnsupportedApi;

    #[test]
    fn a_cbor_request_gets_a_cbor_error() {
        let api = UnsupportedApi::of_path("/service/EventBridgeV2/operation/PutEvents");
        let expected = b"\xa2\x78\x06__type\x78\x19UnknownOperationException\x78\x07message\
            \x78\x45The CBOR protocol of EventBridgeV2 is not supported by this endpoint.";
        assert_eq!(api.unwrap().reply("id").body, expected);
    }
}
