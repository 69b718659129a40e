//! Answers in the Query protocol: the element around an answer, and errors.

use serde_json::{Value, json};

use super::write::{close, open, text_element};
use crate::action::ApiAction;
use crate::error::CommonCode;
use crate::protocol::{Protocol, Reply, ServiceError};

const XML_CONTENT_TYPE: &str = "text/xml";
const TREE_CONTENT_TYPE: &str = "application/json";

/// What every document begins with.
const DECLARATION: &str = "<?xml version=\"1.0\"?>";

/// Holds the elements that follow the result of an action.
const TRAILER_BYTES: usize = 256;

impl Reply {
    /// A success in XML around what `Protocol::answer` wrote; nothing for operations without output.
    #[must_use]
    pub(crate) fn xml<A: ApiAction>(request_id: &str, action: A, result: &[u8]) -> Self {
        let root = format!("{}Response", action.name());
        let body = document(&root, A::XML_NAMESPACE, |body| {
            body.reserve_exact(result.len() + TRAILER_BYTES);
            body.extend_from_slice(result);
            let begun = open("ResponseMetadata", body);
            text_element("RequestId", request_id, body);
            close("ResponseMetadata", begun, body);
        });
        Self::with_content(200, request_id, XML_CONTENT_TYPE, body)
    }

    /// The same as a tree in JSON.
    #[must_use]
    pub(crate) fn tree(request_id: &str, action: impl ApiAction, result: &[u8]) -> Self {
        let name = action.name();
        let mut response = json!({ "ResponseMetadata": { "RequestId": request_id } });
        if !result.is_empty() {
            let result: Value = serde_json::from_slice(result).expect("it was written as JSON");
            response[format!("{name}Result")] = result;
        }
        let body = json!({ format!("{name}Response"): response });
        Self::with_content(200, request_id, TREE_CONTENT_TYPE, body.to_string().into())
    }

    /// An error in XML.
    #[must_use]
    pub(crate) fn xml_error<E: ServiceError>(request_id: &str, error: &E) -> Self {
        if error.shape() == CommonCode::UnknownOperation.shape() {
            return Self::unknown_operation(request_id);
        }
        let shape = error.shape();
        let body = document("ErrorResponse", E::XML_NAMESPACE, |body| {
            let begun = open("Error", body);
            text_element("Type", shape.fault.name(), body);
            text_element("Code", shape.query_code, body);
            text_element("Message", &error.message(Protocol::Query), body);
            if E::HAS_DETAIL_ELEMENT {
                text_element("Detail", "", body);
            }
            close("Error", begun, body);
            text_element("RequestId", request_id, body);
        });
        Self::with_content(shape.status, request_id, XML_CONTENT_TYPE, body)
    }

    /// The same as a tree in JSON.
    #[must_use]
    pub(crate) fn tree_error<E: ServiceError>(request_id: &str, error: &E) -> Self {
        if error.shape() == CommonCode::UnknownOperation.shape() {
            return Self::unknown_operation(request_id);
        }
        let shape = error.shape();
        let mut body = json!({
            "Error": {
                "Type": shape.fault.name(),
                "Code": shape.query_code,
                "Message": error.message(Protocol::QueryJson),
            },
            "RequestId": request_id,
        });
        if E::HAS_DETAIL_ELEMENT {
            body["Error"]["Detail"] = Value::Null;
        }
        let body = body.to_string().into();
        Self::with_content(shape.status, request_id, TREE_CONTENT_TYPE, body)
    }

    fn with_content(status: u16, request_id: &str, content_type: &str, body: Vec<u8>) -> Self {
        Self {
            status,
            headers: vec![
                ("x-amzn-RequestId", request_id.to_owned()),
                ("Content-Type", content_type.to_owned()),
            ],
            body,
        }
    }
}

fn document(root: &str, namespace: &str, content: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut body = format!("{DECLARATION}<{root} xmlns=\"{namespace}\">").into_bytes();
    let begun = body.len();
    content(&mut body);
    close(root, begun, &mut body);
    body
}
