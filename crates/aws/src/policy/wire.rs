//! The JSON of a policy, element by element, in the order in which AWS writes them.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::fault::PolicyFault;
use super::principal::Principal;
use crate::arn::AccountId;

/// A policy document; an element that is not listed here refuses it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(super) struct WireDocument {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) id: Option<String>,
    #[serde(deserialize_with = "one_or_more")]
    pub(super) statement: Vec<WireStatement>,
}

/// A statement; as strict as the document.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(super) struct WireStatement {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sid: Option<String>,
    pub(super) effect: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) principal: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) not_principal: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) action: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) not_action: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) resource: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) not_resource: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) condition: Option<Value>,
}

impl WireDocument {
    /// The document as JSON.
    pub(super) fn to_text(&self) -> String {
        serde_json::to_string(self).expect("texts and JSON values are written")
    }

    /// Names accounts by their roots where digits stand; whether there were any.
    pub(super) fn name_roots(&mut self) -> bool {
        let statements = self.statement.iter_mut();
        let principals = statements.flat_map(|it| [&mut it.principal, &mut it.not_principal]);
        let accounts = principals.filter_map(|it| it.as_mut()?.get_mut("AWS"));
        let mut names: Vec<&mut Value> = Vec::new();
        for account in accounts {
            match account {
                Value::Array(several) => names.extend(several),
                one => names.push(one),
            }
        }
        let mut found = false;
        for name in names {
            if let Some(account) = name.as_str().and_then(AccountId::try_new) {
                *name = Principal::root(account).to_string().into();
                found = true;
            }
        }
        found
    }
}

/// The statements, which AWS lets one write without the list's brackets when there is one.
fn one_or_more<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<WireStatement>, D::Error> {
    let items = match Value::deserialize(deserializer)? {
        Value::Array(items) => items,
        one => vec![one],
    };
    let statements = items.into_iter().map(serde_json::from_value);
    statements
        .collect::<Result<_, _>>()
        .map_err(D::Error::custom)
}

/// How AWS writes a list of its own: without brackets when it has one item.
pub(super) fn written(mut items: Vec<String>) -> Value {
    match items.len() {
        1 => Value::from(items.remove(0)),
        _ => Value::from(items),
    }
}

/// One text or several; numbers and truth values are taken as their texts, as AWS takes them.
pub(super) fn texts(element: &'static str, value: &Value) -> Result<Vec<String>, PolicyFault> {
    let text = |value: &Value| match value {
        Value::String(text) => Ok(text.clone()),
        Value::Number(_) | Value::Bool(_) if element == "Condition" => Ok(value.to_string()),
        other => Err(PolicyFault::value(element, other)),
    };
    match value {
        Value::Array(items) if !items.is_empty() => items.iter().map(text).collect(),
        one => Ok(vec![text(one)?]),
    }
}
