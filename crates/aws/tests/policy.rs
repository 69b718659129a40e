//! Which policy documents are accepted, and why the others are rejected.

#![expect(clippy::unwrap_used, reason = "a failed unwrap is how a test fails")]

use hikyaku_aws::policy::{IdentityPolicy, ResourcePolicy};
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

/// The deletion of a role would not find a principal in such a string.
#[test]
fn a_private_key_of_the_json_library_does_not_turn_a_string_into_a_principal() {
    let principal = json!({ "AWS": "arn:aws:iam::111111111111:role/r" });
    let wrapped = json!({ "$serde_json::private::RawValue": principal.to_string() });
    assert!(ResourcePolicy::parse(&with("Principal", principal)).is_ok());
    assert!(ResourcePolicy::parse(&with("Principal", wrapped)).is_err());
}

#[test]
fn what_aws_takes_is_taken() {
    let one = json!({ "Statement": statement() }).to_string();
    for text in [
        r#"{"Statement":[]}"#,
        &one,
        &with("Sid", Value::Null),
        &with("Principal", json!({ "AWS": "111111111111" })),
        &with(
            "Principal",
            json!({ "AWS": ["arn:aws:iam::111111111111:user/a/b"], "Service": "s3.amazonaws.com" }),
        ),
        &with(
            "Principal",
            json!({ "AWS": "arn:aws:sts::111111111111:assumed-role/r/s" }),
        ),
        &with(
            "Condition",
            json!({ "Bool": { "aws:SecureTransport": false } }),
        ),
        &with(
            "Condition",
            json!({ "ForAnyValue:StringLikeIfExists": { "AWS:useragent": ["a*"] } }),
        ),
        &with("Condition", json!({ "Null": { "aws:SourceArn": "true" } })),
        &with(
            "Condition",
            json!({ "NumericLessThan": { "aws:EpochTime": 1_767_225_600 } }),
        ),
        &with("Resource", json!(["*", "arn:aws:sqs:*"])),
        &with("Resource", json!("orders")),
        &with("Resource", json!("arn:aws:sqs:*:*:${aws:username}")),
        &with("Resource", Value::Null),
        &with(
            "Condition",
            json!({ "StringEquals": { "aws:PrincipalOrgID": "o" }, "Bool": { "aws:username": "true" } }),
        ),
        &with(
            "Condition",
            json!({ "DateLessThan": { "aws:CurrentTime": "2039-06-30T12:00Z" } }),
        ),
    ] {
        if let Err(fault) = ResourcePolicy::parse(text) {
            panic!("{fault}: {text}");
        }
    }
}

#[test]
fn every_part_that_is_not_known_refuses_the_whole() {
    for (text, reason) in [
        ("no JSON".to_owned(), "malformed policy document"),
        ("[]".to_owned(), "malformed policy document"),
        ("{}".to_owned(), "missing field `Statement`"),
        (
            r#"{"Statement":[],"Foo":1}"#.to_owned(),
            "unknown field `Foo`",
        ),
        (
            r#"{"Statement":[],"Statement":[]}"#.to_owned(),
            "duplicate key Statement",
        ),
        (
            r#"{"Statement":[],"Version":"2020-01-01"}"#.to_owned(),
            "unsupported version 2020-01-01",
        ),
        (
            format!(
                r#"{{"Statement":[],"Id":{}1{}}}"#,
                "[".repeat(9),
                "]".repeat(9)
            ),
            "nesting exceeds",
        ),
        (with("Foo", json!("bar")), "unknown field `Foo`"),
        (with("effect", json!("Allow")), "unknown field `effect`"),
        (
            with("Effect", json!("allow")),
            r#"invalid Effect: expected Allow or Deny, found "allow""#,
        ),
        (with("Effect", Value::Null), "missing field `Effect`"),
        (
            with("Principal", Value::Null),
            "exactly one of Principal and NotPrincipal",
        ),
        (with("Principal", json!("somebody")), "invalid Principal:"),
        (with("Principal", json!({})), "invalid Principal:"),
        (
            with("Principal", json!({ "AWS": [] })),
            "invalid Principal:",
        ),
        (
            with("Principal", json!({ "AWS": 111_111_111_111_u64 })),
            "invalid Principal:",
        ),
        (
            with("Principal", json!({ "AWS": "11111111111" })),
            "invalid Principal:",
        ),
        (
            with(
                "Principal",
                json!({ "AWS": "arn:aws:iam::111111111111:user/*" }),
            ),
            "invalid Principal:",
        ),
        (
            with(
                "Principal",
                json!({ "AWS": "arn:aws:iam::111111111111:group/g" }),
            ),
            "invalid Principal:",
        ),
        (
            with("Principal", json!({ "Aws": "*" })),
            "invalid Principal: Aws",
        ),
        (
            with("NotPrincipal", json!("*")),
            "exactly one of Principal and NotPrincipal",
        ),
        (
            with("Action", Value::Null),
            "exactly one of Action and NotAction",
        ),
        (with("Action", json!([])), "invalid Action:"),
        (with("Action", json!("Publish")), "invalid Action:"),
        (
            with("NotAction", json!("*")),
            "exactly one of Action and NotAction",
        ),
    ] {
        let found = refused(&text);
        assert!(found.contains(reason), "{found}: {text}");
    }
}

#[test]
fn a_bad_condition_is_named_with_its_place_and_the_expected_form() {
    let condition = |operator: &str, key: &str, value: &str| {
        with("Condition", json!({ operator: { key: value } }))
    };
    let shape = |condition| with("Condition", condition);
    #[rustfmt::skip] // a table: one line each
    let cases = [
        (shape(json!({})), ": expected operators"),
        (shape(json!({ "Bool": {} })), " at Bool: expected keys with values"),
        (shape(json!({ "Bool": { "aws:SecureTransport": null } })), " at Bool.aws:SecureTransport: expected a string"),
        (condition("StringMatches", "aws:username", "a"), " at StringMatches.aws:username: expected an operator"),
        (condition("ForAllValues:ForAnyValue:Bool", "aws:username", "a"), " at ForAllValues:ForAnyValue:Bool.aws:username: expected an operator"),
        (condition("NullIfExists", "aws:username", "true"), " at NullIfExists.aws:username: expected an operator"),
        (condition("StringEquals", "user\nname", "o"), " at StringEquals.user\\nname: expected a key"),
        (condition("Null", "aws:username", "maybe"), r#" at Null.aws:username: expected true or false, found "maybe""#),
        (condition("Bool", "aws:SecureTransport", "yes"), " at Bool.aws:SecureTransport: expected true or false"),
        (condition("IpAddress", "aws:SourceIp", "10.0.0.0/33"), " at IpAddress.aws:SourceIp: expected an IP address"),
        (condition("IpAddress", "aws:SourceIp", "10.0.0/8"), " at IpAddress.aws:SourceIp: expected an IP address"),
        (condition("DateLessThan", "aws:CurrentTime", "tomorrow"), " at DateLessThan.aws:CurrentTime: expected a time"),
        (condition("DateLessThan", "aws:CurrentTime", "2026-02-30"), " at DateLessThan.aws:CurrentTime: expected a time"),
        (condition("DateLessThan", "aws:CurrentTime", "2026-01-31T12:00:00+0000"), " at DateLessThan.aws:CurrentTime: expected a time"),
    ];
    for (text, rest) in cases {
        let found = refused(&text);
        let start = format!("invalid Condition in statement 1{rest}");
        assert!(found.starts_with(&start), "{found}: {text}");
    }
}

#[test]
fn everyone_but_some_cannot_be_let_in() {
    let open = r#"{"Statement":{"Effect":"Allow","NotPrincipal":{"AWS":"111111111111"},
                   "Action":"sqs:*","Resource":"*"}}"#;
    assert_eq!(refused(open), "NotPrincipal is only allowed with Deny");
    ResourcePolicy::parse(&open.replace("Allow", "Deny")).unwrap();
}

#[test]
fn a_policy_of_a_key_names_nobody() {
    IdentityPolicy::parse(&with("Principal", Value::Null)).unwrap();
    let nowhere = r#"{"Statement":{"Effect":"Allow","Action":"sqs:*"}}"#;
    let fault = IdentityPolicy::parse(nowhere).unwrap_err();
    assert_eq!(
        fault.to_string(),
        "a statement needs exactly one of Resource and NotResource"
    );
    for element in ["Principal", "NotPrincipal"] {
        let text = with("Principal", Value::Null)
            .replace("\"Sid\":\"s\"", &format!("\"{element}\":\"*\""));
        let fault = IdentityPolicy::parse(&text).unwrap_err();
        assert_eq!(
            fault.to_string(),
            format!("{element} is not allowed in this type of policy")
        );
    }
}

#[test]
fn what_the_first_release_reads_is_known() {
    let condition = |operator: &str, key: &str, value: &str| {
        with("Condition", json!({ operator: { key: value } }))
    };
    for (text, first) in [
        (json!({ "Statement": statement() }).to_string(), true),
        (
            condition("DateLessThan", "aws:CurrentTime", "2026-01-01T00:00:00Z"),
            true,
        ),
        (
            condition("DateLessThan", "aws:CurrentTime", "2026-01-01T00:00Z"),
            false,
        ),
        (condition("StringEquals", "aws:PrincipalOrgID", "o"), false),
        (condition("Null", "aws:CurrentTime", "true"), true),
        (condition("StringEquals", "aws:SourceIp", "10.0.0.1"), false),
        (with("Resource", json!("orders")), false),
        (with("Resource", Value::Null), false),
    ] {
        assert_eq!(
            ResourcePolicy::parse(&text).unwrap().is_first("sqs"),
            first,
            "{text}"
        );
    }
}

#[test]
fn an_identity_policy_is_limited_only_by_its_size_without_white_space() {
    let allow = json!({ "Effect": "Allow", "Action": "sqs:*", "Resource": "*" });
    let changed = |element: &str, value: Value| {
        let mut statement = allow.clone();
        statement[element] = value;
        json!({ "Statement": statement })
    };
    let of_size = |bytes: usize| {
        let rest = changed("Sid", json!("")).to_string().len();
        changed("Sid", json!("s".repeat(bytes - rest)))
    };
    let tags: Value = (0..11)
        .map(|number| (format!("aws:ResourceTag/{number}"), "v"))
        .collect();
    for policy in [
        changed("Action", json!(vec!["sqs:SendMessage"; 11])),
        changed("Condition", json!({ "StringEquals": tags })),
        changed("Condition", json!({})),
        json!({ "Statement": vec![&allow; 21] }),
        of_size(10_240),
    ] {
        IdentityPolicy::submitted(&format!("{policy:#}"), &[]).unwrap();
        assert!(IdentityPolicy::is_extended(&policy.to_string()), "{policy}");
    }
    assert!(!IdentityPolicy::is_extended(&of_size(8_192).to_string()));
    assert!(IdentityPolicy::parse(&of_size(10_241).to_string()).is_err());
}
