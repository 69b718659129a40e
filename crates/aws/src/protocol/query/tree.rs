//! The answer to a Query request as JSON, for clients that accept nothing else.
//!
//! It shows AWS's own names for members, which are those of JSON but for some in lower case, flattened maps as
//! lists of entries, and null for some members without content. Rarely asked for, so it takes the way
//! over [`serde_json::Value`].

use serde::Serialize;
use serde_json::{Map, Value, json};

use super::names::Shape;
use crate::action::ApiAction;

/// The tree of an action's answer.
pub(crate) fn to_tree<A: ApiAction>(action: A, answer: &impl Serialize) -> Value {
    let answer = serde_json::to_value(answer).expect("answers have string keys");
    let mut tree = members(action, answer);
    if let Value::Object(tree) = &mut tree {
        for &(nullable, member) in A::QUERY_JSON_NULLABLE {
            if nullable == action {
                tree.entry(member).or_insert(Value::Null);
            }
        }
    }
    tree
}

fn members(action: impl ApiAction, value: Value) -> Value {
    match value {
        // XML wraps the items of lists and maps that are not flattened; JSON has plain arrays and objects.
        Value::Object(mut list) if list.contains_key("member") => {
            members(action, list["member"].take())
        }
        Value::Object(map) if map.contains_key("entry") => {
            let entries = map["entry"].as_array().into_iter().flatten();
            let pairs = entries.filter_map(|entry| {
                Some((entry["key"].as_str()?.to_owned(), entry["value"].clone()))
            });
            Value::Object(pairs.collect())
        }
        Value::Object(object) => Value::Object(
            object
                .into_iter()
                .map(|(member, value)| member_of(action, member, value))
                .collect(),
        ),
        Value::Array(items) => items
            .into_iter()
            .map(|item| members(action, item))
            .collect(),
        other => other,
    }
}

fn member_of<A: ApiAction>(action: A, member: String, value: Value) -> (String, Value) {
    let value = match (action.query_name(&member).shape, value) {
        (Shape::Map { key, value: name }, Value::Object(map)) => entries(key, name, map),
        (_, value) => members(action, value),
    };
    let renamed = A::QUERY_JSON_RENAMED
        .iter()
        .copied()
        .find(|(json, _)| *json == member);
    (renamed.map_or(member, |(_, name)| name.to_owned()), value)
}

fn entries(key: &str, name: &str, map: Map<String, Value>) -> Value {
    let entry = |(entry_key, value): (String, Value)| json!({ key: entry_key, name: value });
    map.into_iter().map(entry).collect()
}
