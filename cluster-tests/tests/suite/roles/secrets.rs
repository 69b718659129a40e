//! What a role must not get from the operations that it may run.

use anyhow::ensure;
use serde_json::{Value, json};

use super::fixture::{ADMIN_TOKEN, Fixture};

/// Only the roles that can change a subscription see more of its URL than the host.
pub async fn check_urls(fixture: &Fixture) -> anyhow::Result<()> {
    let own = fixture.tenant().await?;
    // The router's admin port rejects the confirmation request.
    let url = format!(
        "https://private:password@{}/private?private",
        fixture.servers[1].admin()
    );
    let subscribe = json!({ "Topic": "events", "Endpoint": url });
    fixture
        .sqs(ADMIN_TOKEN, &own.id, "Subscribe", &subscribe)
        .await
        .json()?;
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
        let subscriptions = topic.json()?["Subscriptions"].take();
        assert_eq!(subscriptions[0]["Endpoint"], own.arn("orders"));
        assert_eq!(subscriptions[1]["Endpoint"], *shown);
    }
    let line = format!("GET /v1/audit?tenant={}", own.id);
    let log = fixture.admin(&line, &Value::Null).await?.text;
    ensure!(
        log.contains("https://") && !log.contains("private"),
        "{log}"
    );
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
