//! The policy of an access key: given as a document, or generated from the `send` and `consume` shortcuts.

use std::sync::Arc;

use hikyaku_admin_api::v1::{CONSUME_ACTIONS, NewKey, SEND_ACTIONS};
use hikyaku_aws::policy::IdentityPolicy;
use hikyaku_metadata::{CreateAccessKeyError, KEY_POLICY_BYTES_MAX, TenantId};
use hikyaku_sns::action::Action as SnsAction;
use hikyaku_sqs::action::Action;
use serde_json::{Map, Value, json};
use tonic::Status;

use crate::operations::request::invalid;

/// The longest pattern: a queue name.
const PATTERN_BYTES_MAX: usize = 80;

/// Each SNS action that is not implemented here has one of these in its name, in lower case.
const UNIMPLEMENTED_SNS_SUBJECTS: [&str; 6] = [
    "receive",
    "sms",
    "number",
    "platform",
    "endpoint",
    "dataprotection",
];

/// The policy text of a new key; `None` if it has all permissions of its tenant.
pub(super) fn of_new_key(tenant: TenantId, key: &NewKey) -> Result<Option<Arc<str>>, Status> {
    let mut statements = Vec::new();
    for (field, pattern, actions) in [
        ("send", &key.send, SEND_ACTIONS),
        ("consume", &key.consume, CONSUME_ACTIONS),
    ] {
        let Some(pattern) = pattern else { continue };
        if key.policy.is_some() {
            return Err(invalid(field, "cannot be combined with policy"));
        }
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.*?".contains(&byte);
        if !(1..=PATTERN_BYTES_MAX).contains(&pattern.len()) || !pattern.bytes().all(is_allowed) {
            let reason = "must be a queue name, in which `*` and `?` are wildcards";
            return Err(invalid(field, reason));
        }
        let resource = format!("arn:aws:sqs:*:{tenant}:{pattern}");
        statements.push(json!({ "Effect": "Allow", "Action": actions, "Resource": resource }));
    }
    if statements.is_empty() {
        return key.policy.as_ref().map(checked).transpose();
    }
    let document = json!({ "Version": "2012-10-17", "Statement": statements });
    Ok(Some(document.to_string().into()))
}

/// The text of a valid identity policy.
pub(super) fn checked(document: &Map<String, Value>) -> Result<Arc<str>, Status> {
    let text = Value::Object(document.clone()).to_string();
    if text.len() > KEY_POLICY_BYTES_MAX {
        return Err(invalid("policy", CreateAccessKeyError::PolicyTooLong));
    }
    IdentityPolicy::submitted(&text, is_valid_action).map_err(|fault| invalid("policy", fault))?;
    Ok(text.into())
}

/// Patterns and the actions of other services are accepted, so that a policy from AWS works unchanged.
fn is_valid_action(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    let Some((service, name)) = lower.split_once(':') else {
        return true;
    };
    let is_named = |known: &str| known.eq_ignore_ascii_case(name);
    match service {
        _ if name.contains(['*', '?']) => true,
        "sqs" => Action::ALL.iter().any(|it| is_named(it.name())),
        "sns" => {
            SnsAction::ALL.iter().any(|it| is_named(it.name()))
                || UNIMPLEMENTED_SNS_SUBJECTS
                    .iter()
                    .any(|it| name.contains(it))
        }
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(key: Value) -> Result<Option<Arc<str>>, Status> {
        of_new_key(TenantId::DEFAULT, &serde_json::from_value(key).unwrap())
    }

    #[test]
    fn shortcuts_generate_a_valid_policy() {
        let text = policy(json!({ "send": "out-*", "consume": "in.fifo" }))
            .unwrap()
            .unwrap();
        assert!(IdentityPolicy::parse(&text).is_ok());
        assert!(text.contains("arn:aws:sqs:*:000000000000:out-*"));
        assert_eq!(policy(json!({})).unwrap(), None);
    }

    #[test]
    fn a_deny_that_cannot_match_is_rejected() {
        let deny = |action: &str, resource: &str| {
            policy(
                json!({ "policy": { "Statement": { "Effect": "Deny", "Action": action, "Resource": resource } } }),
            )
        };
        assert!(
            deny("sqs:PurgeQeue", "*")
                .unwrap_err()
                .message()
                .contains("PurgeQeue")
        );
        assert!(
            deny("sqs:PurgeQueue", "orders")
                .unwrap_err()
                .message()
                .contains("not an ARN")
        );
        for action in ["SQS:purgequeue", "sqs:Purge*", "kms:Decrypt", "*"] {
            assert!(deny(action, "arn:aws:sqs:*:*:orders").is_ok(), "{action}");
        }
        for action in ["SNS:publish", "sns:List*", "sns:CreatePlatformEndpoint"] {
            assert!(deny(action, "arn:aws:sns:*:*:events").is_ok(), "{action}");
        }
        for action in ["sns:Publsh", "sns:PurgeQueue", "sqs:Publish"] {
            assert!(deny(action, "*").unwrap_err().message().contains(action));
        }
    }

    #[test]
    fn a_null_restriction_does_not_make_a_root_key() {
        for field in ["policy", "send", "consume"] {
            assert!(
                serde_json::from_value::<NewKey>(json!({ field: null })).is_err(),
                "{field}"
            );
        }
    }

    #[test]
    fn an_invalid_restriction_is_rejected_and_never_ignored() {
        for (key, field) in [
            (json!({ "send": "" }), "send"),
            (json!({ "consume": "a:b" }), "consume"),
            (json!({ "send": "${aws:username}" }), "send"),
            (json!({ "send": "a", "policy": {} }), "send"),
            (json!({ "policy": {} }), "policy"),
            (
                json!({ "policy": { "Statement": [{ "Effect": "Allow", "Action": "sqs:*" }] } }),
                "policy",
            ),
        ] {
            let error = policy(key).unwrap_err();
            assert!(error.message().starts_with(field), "{error}");
        }
    }
}
