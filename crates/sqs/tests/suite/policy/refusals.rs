//! Policies that a client may not set on a queue, and the errors that SQS returns for them.

use hikyaku_aws::policy::ResourcePolicy;
use hikyaku_sqs::error::{ErrorCode, SqsError};
use hikyaku_sqs::policy::{check_restrictions, submitted};
use serde_json::{Value, json};

fn statement() -> Value {
    json!({
        "Sid": "s",
        "Effect": "Allow",
        "Principal": "*",
        "Action": "sqs:SendMessage",
        "Resource": "arn:aws:sqs:eu-north-1:111111111111:orders",
    })
}

/// A statement with an element instead of its own, or without it if that is null.
fn with(element: &str, value: Value) -> String {
    let mut statement = statement();
    let elements = statement.as_object_mut().unwrap();
    match value {
        Value::Null => elements.remove(element),
        value => elements.insert(element.to_owned(), value),
    };
    json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string()
}

fn refused(text: &str) -> String {
    match ResourcePolicy::parse(text) {
        Ok(policy) => panic!("{text} was read as {policy:?}"),
        Err(fault) => fault.to_string(),
    }
}

#[test]
fn a_policy_has_its_limits() {
    let numbered = |number: usize| {
        let mut statement = statement();
        statement["Sid"] = json!(format!("s{number}"));
        statement
    };
    let many = |count: usize| {
        let statements: Vec<Value> = (0..count).map(numbered).collect();
        json!({ "Statement": statements }).to_string()
    };
    let names = |name: &str, count: usize| json!(vec![name; count]);
    let accounts = |count| with("Principal", json!({ "AWS": names("111111111111", count) }));
    let conditions = |count: usize| {
        let operators = [
            "StringEquals",
            "StringNotEquals",
            "StringLike",
            "StringNotLike",
            "StringEqualsIfExists",
            "StringNotEqualsIfExists",
            "StringLikeIfExists",
            "StringNotLikeIfExists",
            "StringEqualsIgnoreCase",
            "StringNotEqualsIgnoreCase",
            "Null",
        ];
        let pair = |operator: &&str| ((*operator).to_owned(), json!({ "aws:username": "true" }));
        with(
            "Condition",
            Value::Object(operators[..count].iter().map(pair).collect()),
        )
    };
    let filled = |bytes: usize| {
        let frame = r#"{"Statement":[],"Id":""}"#;
        frame.replace(
            ":\"\"",
            &format!(":\"{}\"", "x".repeat(bytes - frame.len())),
        )
    };
    for (fits, over, what) in [
        (
            many(20),
            many(21),
            "21 statements were found in the submitted policy, max allowed is 20",
        ),
        (
            with("Action", names("sqs:SendMessage", 7)),
            with("Action", names("sqs:SendMessage", 8)),
            "8 actions were found in a statement from the submitted policy, max allowed is 7",
        ),
        (
            accounts(50),
            accounts(51),
            "Invalid value for the parameter 51 principals were found in a statement from the submitted policy, max allowed is 50.",
        ),
        (
            conditions(10),
            conditions(11),
            "11 conditions were found in a statement from the submitted policy, max allowed is 10",
        ),
        (
            filled(8_192),
            filled(8_193),
            "Submitted policy is over max allowed size.",
        ),
    ] {
        ResourcePolicy::parse(&fits).unwrap();
        let error = SqsError::from(ResourcePolicy::parse(&over).unwrap_err());
        assert_eq!(error.message, what);
    }
    let twice = json!({ "Statement": [statement(), statement()] }).to_string();
    assert_eq!(refused(&twice), "duplicate Sid s");
}

#[test]
fn a_client_names_actions_one_by_one_and_says_something() {
    for name in ["sqs:SendMessage", "SQS:*"] {
        let text = with("Action", json!(name));
        assert_eq!(submitted(&text), Ok(text.clone()));
    }
    for name in [
        "sqs:Send*",
        "*",
        "sqs:SendMessageBatch",
        "sqs:Bogus",
        "sns:Publish",
    ] {
        let text = with("Action", json!(["sqs:SendMessage", name]));
        // What stands on a queue already is read.
        ResourcePolicy::parse(&text).unwrap();
        let error = submitted(&text).unwrap_err();
        assert_eq!(error.code, ErrorCode::InvalidParameterValue);
        assert_eq!(
            error.message,
            format!(
                "Value {name} for parameter ActionName is invalid. Reason: Please refer to the appropriate WSDL for a list of valid actions."
            )
        );
    }
    let error = submitted(r#"{"Statement":[]}"#).unwrap_err();
    assert_eq!(error.message, "Invalid value for the parameter Policy.");
}

#[test]
fn a_condition_that_can_match_nothing_is_named_with_the_expected_form() {
    let path = "arn:aws:iam::*:role/team/*";
    let session = "arn:aws:sts::*:assumed-role/a/*";
    for (key, value, form) in [
        ("aws:SourceArn", "foo", "an ARN of six fields"),
        ("aws:PrincipalArn", path, "an ARN without a path"),
        ("aws:PrincipalArn", session, "the ARN of a role"),
    ] {
        let deny = with("Condition", json!({ "ArnLike": { key: value } })).replace("Allow", "Deny");
        let message = check_restrictions(&deny, None).unwrap_err().message;
        let cause = format!("statement 1 at ArnLike.{key}: expected {form}");
        assert!(message.contains(&cause), "{message}");
    }
}

#[test]
fn a_deny_on_a_malformed_arn_is_rejected_but_still_loads() {
    let allow = with("Resource", json!("arn:aws:sqs:us-east-1:orders"));
    check_restrictions(&allow, None).unwrap();
    let deny = allow.replace("Allow", "Deny");
    assert_eq!(
        check_restrictions(&deny, Some(&allow)).unwrap_err().code,
        ErrorCode::InvalidAttributeValue
    );
    ResourcePolicy::parse(&deny).unwrap();
    for (path, is_valid) in [("/111111111111/orders", true), ("queue/orders", false)] {
        let deny = with("Resource", json!(path)).replace("Allow", "Deny");
        assert_eq!(check_restrictions(&deny, None).is_ok(), is_valid, "{path}");
    }
}

#[test]
fn an_account_is_kept_by_its_root() {
    let of = |principal: Value| with("Principal", json!({ "AWS": principal }));
    let root = "arn:aws:iam::111111111111:root";
    for (set, kept) in [
        (json!("111111111111"), json!(root)),
        (json!(["*", "111111111111"]), json!(["*", root])),
    ] {
        let stored = submitted(&of(set)).unwrap();
        let stored: Value = serde_json::from_str(&stored).unwrap();
        assert_eq!(stored["Statement"][0]["Principal"]["AWS"], kept);
    }
    // What is kept has to be read again, so the limit is for the longer text.
    let short = of(json!("111111111111"));
    let filled = short.replacen('{', &format!("{{\"Id\":\"{}\",", "x".repeat(7_990)), 1);
    assert!(filled.len() < 8_192);
    ResourcePolicy::parse(&filled).unwrap();
    submitted(&filled).unwrap_err();
}
