//! What a role must not get from the operations that it may run.

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use super::fixture::{ADMIN_TOKEN, Fixture};

/// Only the roles that can change a subscription see more of its URL than the host, or its whole id.
pub async fn check_urls(fixture: &Fixture) -> anyhow::Result<()> {
    let own = fixture.tenant().await?;
    // The router's admin port rejects the confirmation request.
    let url = format!(
        "https://private:password@{}/private?private",
        fixture.servers[1].admin()
    );
    let subscribe = json!({ "Topic": "events", "Endpoint": url });
    let subscribed = fixture
        .sqs(ADMIN_TOKEN, &own.id, "Subscribe", &subscribe)
        .await
        .json()?;
    let arn = subscribed["Arn"].as_str().context("an ARN")?;
    let (_, id) = arn.rsplit_once(':').context("an id")?;
    let update = json!({ "Arn": arn, "Attributes": { "RawMessageDelivery": "true" } });
    fixture
        .sqs(ADMIN_TOKEN, &own.id, "UpdateSubscription", &update)
        .await
        .json()?;
    let audit = format!("GET /v1/audit?tenant={}", own.id);
    let whole = url.replace("password", "****");
    let host = format!("https://{}/****1", fixture.servers[1].admin().ip());
    let line = format!("POST /console/api/sqs/{}/DescribeTopic", own.id);
    for (role, shown) in [
        ("admin", &whole),
        ("tenant", &whole),
        ("provisioning", &host),
        ("read_only", &host),
    ] {
        let token = fixture.token(role, &own).await?;
        let topic = fixture
            .http(&token, &line, &json!({ "Name": "events" }))
            .await?;
        assert_eq!(topic.text.contains("private"), *shown == whole, "{topic:?}");
        let log = fixture.http(&token, &audit, &Value::Null).await?;
        for text in [&topic.text, &log.text] {
            assert_eq!(text.contains(id), *shown == whole, "{role}: {text}");
        }
        assert!(topic.text.contains(&own.subscription_id), "{topic:?}");
        let subscriptions = topic.json()?["Subscriptions"].take();
        assert_eq!(subscriptions[0]["Endpoint"], own.arn("orders"));
        assert_eq!(subscriptions[1]["Endpoint"], *shown);
    }
    let log = fixture.admin(&audit, &Value::Null).await?.text;
    ensure!(
        log.contains("https://") && !log.contains("private"),
        "{log}"
    );
    Ok(())
}

/// Only the roles that can read messages see the input of a schedule or of a rule's target.
pub async fn check_inputs(fixture: &Fixture) -> anyhow::Result<()> {
    let own = fixture.tenant().await?;
    let attributes = json!({ "ScheduleExpression": "at(2190-01-01T00:00:00)", "Target": "orders", "Input": "private" });
    let create = json!({ "Name": "a", "Attributes": attributes });
    assert_eq!(
        fixture
            .sqs(ADMIN_TOKEN, &own.id, "CreateSchedule", &create)
            .await
            .code,
        "Ok"
    );
    let rule = json!({
        "Bus": "default", "Name": "a", "Attributes": { "EventPattern": r#"{"source":["s"]}"# },
        "Targets": {
            "constant": { "Target": "orders", "Input": r#""private""# },
            "template": { "Target": "orders", "InputTemplate": r#""private""# },
        },
    });
    let queue = json!({ "QueueName": "orders" });
    for (action, input) in [("CreateQueue", &queue), ("PutRule", &rule)] {
        let response = fixture.sqs(ADMIN_TOKEN, &own.id, action, input).await;
        assert_eq!(response.code, "Ok", "{action}");
    }
    let bus = json!({ "Name": "default" });
    let event =
        json!({ "Name": "default", "Event": { "Source": "s", "DetailType": "d", "Detail": "{}" } });
    for (role, shown) in [
        ("tenant", "private"),
        ("provisioning", "****"),
        ("read_only", "****"),
    ] {
        let token = fixture.token(role, &own).await?;
        let schedule = fixture
            .sqs(&token, &own.id, "DescribeSchedule", &json!({ "Name": "a" }))
            .await;
        assert_eq!(schedule.json()?["Attributes"]["Input"], shown, "{role}");
        for (action, input) in [("DescribeBus", &bus), ("TestEvent", &event)] {
            let response = fixture.sqs(&token, &own.id, action, input).await;
            let text = response.json()?.to_string();
            assert_eq!(text.matches(shown).count(), 2, "{role}: {text}");
        }
    }
    Ok(())
}

/// A sign-up does not get the operator's tenant.
pub async fn check_default_tenant(fixture: &Fixture) -> anyhow::Result<()> {
    let created = fixture
        .admin("POST /v1/tenants", &json!({ "name": "default" }))
        .await?;
    assert_eq!(created.code, "AlreadyExists");
    Ok(())
}
