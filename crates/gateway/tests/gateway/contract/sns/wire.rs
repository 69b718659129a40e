//! SNS requests as forms, and its XML responses as JSON values.

use serde_json::{Map, Value, json};

use crate::contract::outcome::{Outcome, header};
use crate::contract::query::{is_text, put_pair};
use crate::contract::xml::Element;
use crate::harness::Answer;

const NAMESPACE: &str = "http://sns.amazonaws.com/doc/2010-03-31/";

/// The members of responses that are lists.
const LISTS: [&str; 5] = ["Topics", "Subscriptions", "Tags", "Successful", "Failed"];

/// The form of a request. A message or an attribute that is not a string is sent as its JSON text.
pub fn form(action: &str, members: &Value) -> String {
    let mut form = format!("Action={action}&Version=2010-03-31");
    put_members("", members, &mut form);
    form
}

/// A string itself, or the JSON text of another value.
pub fn text_of(value: &Value) -> String {
    value.as_str().map_or(value.to_string(), str::to_owned)
}

fn put_members(prefix: &str, members: &Value, form: &mut String) {
    for (member, value) in members.as_object().unwrap() {
        let name = format!("{prefix}{member}");
        match (member.as_str(), value) {
            ("Attributes", Value::Object(entries)) => {
                for (index, (key, value)) in (1..).zip(entries) {
                    let entry = json!({ "key": key, "value": text_of(value) });
                    put_members(&format!("{name}.entry.{index}."), &entry, form);
                }
            }
            ("MessageAttributes", Value::Object(entries)) => {
                for (index, (key, value)) in (1..).zip(entries) {
                    put_pair(&format!("{name}.entry.{index}.Name"), key, form);
                    put_members(&format!("{name}.entry.{index}.Value."), &typed(value), form);
                }
            }
            ("Message" | "AttributeValue", value) => put_pair(&name, &text_of(value), form),
            (_, Value::Array(items)) => {
                for (index, item) in (1..).zip(items) {
                    match item {
                        Value::String(it) => put_pair(&format!("{name}.member.{index}"), it, form),
                        _ => put_members(&format!("{name}.member.{index}."), item, form),
                    }
                }
            }
            _ => put_pair(&name, &text_of(value), form),
        }
    }
}

/// A message attribute, for which a string, a number or an array is short.
fn typed(value: &Value) -> Value {
    let data_type = match value {
        Value::Object(_) => return value.clone(),
        Value::Number(_) => "Number",
        Value::Array(_) => "String.Array",
        _ => "String",
    };
    json!({ "DataType": data_type, "StringValue": text_of(value) })
}

/// The content of a response. Checks everything that all responses have in common.
pub fn read(action: &str, answer: &Answer) -> Result<Outcome, String> {
    header(answer, "content-type", "text/xml")?;
    let document = Element::parse(&answer.body)?;
    document.is_root_in(NAMESPACE)?;
    let request_id = answer.headers["x-amzn-requestid"].to_str().unwrap();
    if answer.status != 200 {
        return read_error(&document, answer.status, request_id);
    }
    let (root, result) = (format!("{action}Response"), format!("{action}Result"));
    let (outcome, metadata) = match document.named(&root, ["ResponseMetadata"]) {
        Ok([metadata]) => (Outcome::NoOutput, metadata),
        Err(_) => {
            let [result, metadata] = document.named(&root, [&result, "ResponseMetadata"])?;
            (Outcome::Output(read_structure(result)?), metadata)
        }
    };
    let [id] = metadata.named("ResponseMetadata", ["RequestId"])?;
    is_text(id, request_id)?;
    Ok(outcome)
}

fn read_error(document: &Element, status: u16, request_id: &str) -> Result<Outcome, String> {
    let [error, id] = document.named("ErrorResponse", ["Error", "RequestId"])?;
    is_text(id, request_id)?;
    let [kind, code, message] = error.named("Error", ["Type", "Code", "Message"])?;
    is_text(kind, "Sender")?;
    let (shape, message) = (code.text()?.to_owned(), message.text()?.to_owned());
    if status != status_of(&shape) {
        return Err(format!("{shape} with the status {status}"));
    }
    Ok(Outcome::Error { shape, message })
}

fn status_of(code: &str) -> u16 {
    match code {
        "AuthorizationError"
        | "FilterPolicyLimitExceeded"
        | "OverLimit"
        | "SubscriptionLimitExceeded"
        | "TopicLimitExceeded" => 403,
        "NotFound" | "ResourceNotFound" => 404,
        "Throttled" => 429,
        _ => 400,
    }
}

fn read_structure(element: &Element) -> Result<Value, String> {
    let mut members = Map::new();
    for child in element.children()? {
        let value = match child.name.as_str() {
            "Attributes" => read_map(child)?,
            name if LISTS.contains(&name) => read_list(child)?,
            _ => child.text()?.into(),
        };
        insert_new(&mut members, &child.name, value)?;
    }
    Ok(members.into())
}

fn read_list(element: &Element) -> Result<Value, String> {
    let read_item = |item: &Element| match item.name.as_str() {
        "member" => read_structure(item),
        other => Err(format!("{other} in the list {}", element.name)),
    };
    element.children()?.iter().map(read_item).collect()
}

fn read_map(element: &Element) -> Result<Value, String> {
    let mut entries = Map::new();
    for entry in element.children()? {
        let [key, value] = entry.named("entry", ["key", "value"])?;
        insert_new(&mut entries, key.text()?, value.text()?.into())?;
    }
    Ok(entries.into())
}

fn insert_new(object: &mut Map<String, Value>, name: &str, value: Value) -> Result<(), String> {
    match object.insert(name.to_owned(), value) {
        Some(_) => Err(format!("{name} occurs twice")),
        None => Ok(()),
    }
}
