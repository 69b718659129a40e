//! The policy of an access key or an IAM role: its flags, and its summary in tables.

use crate::commands::input::read_object;
use clap::Args;
use hikyaku_admin_api::v1::{SHORTCUTS, full_access_policy};
use serde_json::{Map, Value, json};
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub struct PolicyArgs {
    /// Allow only what the IAM policy in this JSON file allows; `-` reads standard input.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["send", "consume", "publish"])]
    pub policy: Option<PathBuf>,

    /// Allow sending to the queues whose names match this pattern, in which `*` and `?` are wildcards.
    #[arg(long, value_name = "PATTERN")]
    pub send: Option<String>,

    /// Allow receiving and deleting messages in the queues whose names match this pattern.
    #[arg(long, value_name = "PATTERN")]
    pub consume: Option<String>,

    /// Allow publishing to the topics whose names match this pattern.
    #[arg(long, value_name = "PATTERN")]
    pub publish: Option<String>,
}

pub fn read(file: Option<&Path>) -> anyhow::Result<Option<Map<String, Value>>> {
    file.map(|path| read_object("policy", path)).transpose()
}

/// `full` without a restriction, the shortcuts if they generate exactly this policy, and otherwise `policy`.
pub fn scope(tenant: &str, policy: Option<&Map<String, Value>>) -> String {
    let Some(policy) = policy.filter(|policy| json!(policy) != full_access_policy()) else {
        return "full".to_owned();
    };
    let shortcut = |statement: &Value| {
        let resource = statement["Resource"].as_str()?;
        let generates = |actions| {
            *statement == json!({ "Effect": "Allow", "Action": actions, "Resource": resource })
        };
        let (name, service, _) = SHORTCUTS
            .into_iter()
            .find(|(_, _, actions)| generates(*actions))?;
        let prefix = format!("arn:aws:{service}:*:{tenant}:");
        Some(format!("{name}:{}", resource.strip_prefix(&prefix)?))
    };
    let statements = policy.get("Statement").and_then(Value::as_array);
    let shortcuts: Option<Vec<String>> =
        statements.and_then(|it| it.iter().map(shortcut).collect());
    let shortcuts = shortcuts.filter(|it| !it.is_empty());
    shortcuts.map_or_else(|| "policy".to_owned(), |it| it.join(" "))
}
