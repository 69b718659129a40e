//! Tests of delivery policies.

use serde_json::{Value, json};

use super::{DeliveryPolicy, effective_of_topic, of_subscription, of_topic};

const DEFAULT_RETRIES: &str = r#"{"minDelayTarget":20,"maxDelayTarget":20,"numRetries":3,"numMaxDelayRetries":0,"numNoDelayRetries":0,"numMinDelayRetries":0,"backoffFunction":"linear"}"#;

fn delays_ms(retry_policy: &Value) -> Vec<u128> {
    let text = json!({"healthyRetryPolicy": retry_policy}).to_string();
    let stored = of_subscription(&text, false).unwrap();
    let policy = DeliveryPolicy::effective(None, Some(&stored));
    let delays = (1..=101).map_while(|retry| policy.retry_delay(retry));
    delays.map(|delay| delay.as_millis()).collect()
}

#[test]
fn the_defaults_apply_without_a_policy() {
    let request = r#"{"headerContentType":"text/plain; charset=UTF-8"}"#;
    assert_eq!(
        effective_of_topic(None),
        format!(
            r#"{{"http":{{"defaultHealthyRetryPolicy":{DEFAULT_RETRIES},"disableSubscriptionOverrides":false,"defaultRequestPolicy":{request}}}}}"#
        )
    );
    assert_eq!(
        DeliveryPolicy::effective(None, None).to_json(),
        format!(
            r#"{{"healthyRetryPolicy":{DEFAULT_RETRIES},"sicklyRetryPolicy":null,"throttlePolicy":null,"requestPolicy":{request},"guaranteed":false}}"#
        )
    );
}

#[test]
fn an_effective_policy_has_the_defaults_of_omitted_members() {
    let retries = json!({"minDelayTarget": 20, "maxDelayTarget": 20, "numRetries": 3});
    let topic = json!({"http": {"defaultHealthyRetryPolicy": retries}}).to_string();
    let own = json!({"healthyRetryPolicy": retries}).to_string();
    for effective in [
        effective_of_topic(Some(&topic)),
        DeliveryPolicy::effective(Some(&topic), None).to_json(),
        DeliveryPolicy::effective(None, Some(&own)).to_json(),
    ] {
        assert!(effective.contains(DEFAULT_RETRIES), "{effective}");
    }
}

#[test]
fn only_a_subscription_reads_back_with_nulls() {
    let retries = r#""minDelayTarget":1,"maxDelayTarget":2,"numRetries":3"#;
    let topic = format!(
        r#"{{"http": {{"defaultThrottlePolicy":null, "defaultHealthyRetryPolicy":{{{retries}}}}}}}"#
    );
    assert_eq!(
        of_topic(&topic).unwrap(),
        format!(
            r#"{{"http":{{"defaultHealthyRetryPolicy":{{{retries}}},"disableSubscriptionOverrides":false}}}}"#
        )
    );
    let subscription = format!(r#"{{"healthyRetryPolicy":{{{retries}}}}}"#);
    let stored = of_subscription(&subscription, false).unwrap();
    assert_eq!(
        stored,
        format!(
            r#"{{"healthyRetryPolicy":{{{retries},"numMaxDelayRetries":null,"numNoDelayRetries":null,"numMinDelayRetries":null,"backoffFunction":null}},"sicklyRetryPolicy":null,"throttlePolicy":null,"requestPolicy":null,"guaranteed":false}}"#
        )
    );
    assert_eq!(of_subscription(&stored, false).unwrap(), stored);
}

#[test]
fn a_subscription_overrides_each_part_unless_the_topic_disables_it() {
    for (is_disabled, rate) in [(false, 7), (true, 5)] {
        let topic = json!({"http": {
            "defaultThrottlePolicy": {"maxReceivesPerSecond": 5},
            "defaultRequestPolicy": {"headerContentType": "application/json"},
            "disableSubscriptionOverrides": is_disabled,
        }});
        let own = r#"{"throttlePolicy":{"maxReceivesPerSecond":7}}"#;
        let policy = DeliveryPolicy::effective(Some(&topic.to_string()), Some(own));
        assert_eq!(policy.max_receives_per_second(), Some(rate));
        assert_eq!(policy.content_type(), "application/json");
        assert_eq!(policy.retry_delay(3).unwrap().as_secs(), 20);
        assert_eq!(policy.retry_delay(4), None);
    }
}

#[test]
fn retries_pass_through_four_phases() {
    let policy = json!({
        "minDelayTarget": 1, "maxDelayTarget": 3, "numRetries": 7,
        "numNoDelayRetries": 2, "numMinDelayRetries": 1, "numMaxDelayRetries": 1,
    });
    assert_eq!(delays_ms(&policy), [0, 0, 1000, 1000, 2000, 3000, 3000]);
}

#[test]
fn every_backoff_function_rises_from_the_minimum_to_the_maximum() {
    for (function, expected) in [
        ("linear", [1000, 22_000, 43_000, 64_000]),
        ("arithmetic", [1000, 11_500, 32_500, 64_000]),
        ("geometric", [1000, 4000, 16_000, 64_000]),
        ("EXPONENTIAL", [1000, 10_000, 28_000, 64_000]),
    ] {
        let mut policy = json!({
            "minDelayTarget": 1, "maxDelayTarget": 64, "numRetries": 4, "backoffFunction": function,
        });
        assert_eq!(delays_ms(&policy), expected, "{function}");
        policy["numRetries"] = 1.into();
        assert_eq!(delays_ms(&policy), [1000], "{function}");
    }
}

#[test]
fn an_invalid_retry_policy_is_rejected() {
    for (member, value, expected) in [
        ("other", json!(1), "member: healthyRetryPolicy.other"),
        ("numRetries", json!(null), ".numRetries must be specified"),
        ("numRetries", json!(101), "between 0 and 100"),
        ("numRetries", json!(1.5), "between 0 and 100"),
        ("minDelayTarget", json!(0), "between 1 and 3600"),
        ("maxDelayTarget", json!(1199), "between 1200 and 3600"),
        ("numNoDelayRetries", json!(4), "at least the sum"),
        ("maxDelayTarget", json!(1201), "at most 3600 seconds"),
        ("backoffFunction", json!("cubic"), "value: cubic"),
    ] {
        let mut policy = json!({"minDelayTarget": 1200, "maxDelayTarget": 1200, "numRetries": 3});
        assert_eq!(delays_ms(&policy).len(), 3);
        policy[member] = value;
        let text = json!({"healthyRetryPolicy": policy}).to_string();
        let error = of_subscription(&text, false).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_invalid_topic_policy_is_rejected_with_the_path() {
    for (text, expected) in [
        ("[]", "failed to parse JSON."),
        (r#"{"sqs":{}}"#, "Unexpected JSON member: sqs"),
        (r#"{"http":1}"#, "http must be an object"),
        (
            r#"{"http":{"defaultHealthyRetryPolicy":{}}}"#,
            "http.defaultHealthyRetryPolicy.minDelayTarget must be specified",
        ),
    ] {
        assert_eq!(of_topic(text), Err(format!("DeliveryPolicy: {expected}")));
    }
}

#[test]
fn raw_subscriptions_have_more_content_types() {
    for (content_type, with_envelope, raw) in [
        ("application/json", true, true),
        ("text/csv", false, true),
        ("image/png", false, false),
        ("text/plain\r\nx: y", false, false),
    ] {
        let text = json!({"requestPolicy": {"headerContentType": content_type}}).to_string();
        assert_eq!(of_subscription(&text, false).is_ok(), with_envelope);
        assert_eq!(of_subscription(&text, true).is_ok(), raw);
    }
}
