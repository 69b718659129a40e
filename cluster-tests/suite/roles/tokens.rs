//! When a named token stops working.

use std::time::{Duration, SystemTime};

use anyhow::ensure;
use hikyaku_admin_api::v1::time;
use serde_json::{Value, json};

use super::fixture::{ADMIN_TOKEN, Fixture, http, until};

const IDENTITY: &str = "GET /v1/identity";

pub async fn check_lifecycle(fixture: &Fixture) -> anyhow::Result<()> {
    let get = async |token: &str, line: &str| fixture.http(token, line, &Value::Null).await;
    let soon = SystemTime::UNIX_EPOCH.elapsed()? + Duration::from_secs(3);
    let expires_at = time::format(soon.as_millis().try_into()?);
    let create = json!({ "name": "expiring", "role": "billing", "expires_at": expires_at });
    let expiring = fixture
        .admin("POST /v1/tokens", &create)
        .await?
        .string("/secret")?;

    let create = json!({ "name": "deleted", "role": "billing" });
    let deleted = fixture
        .admin("POST /v1/tokens", &create)
        .await?
        .string("/secret")?;
    let identity = get(&deleted, IDENTITY).await?.json()?;
    assert_eq!(
        identity,
        json!({ "token": "deleted", "role": "billing", "tenant": null })
    );
    assert_eq!(
        fixture.admin("POST /v1/tokens", &create).await?.code,
        "AlreadyExists"
    );
    let listed = fixture.admin("GET /v1/tokens", &Value::Null).await?.text;
    ensure!(
        listed.contains("deleted") && !listed.contains("hkt_"),
        "{listed}"
    );
    fixture
        .admin("DELETE /v1/tokens/deleted", &Value::Null)
        .await?
        .json()?;
    fixture.admin("POST /v1/tokens", &create).await?.json()?;
    assert_eq!(get(&deleted, IDENTITY).await?.code, "Unauthenticated");

    let own = fixture.tenant().await?;
    let token = fixture.token("tenant", &own).await?;
    let path = format!("/v1/tenants/{}", own.id);
    for (state, code) in [("suspended", "PermissionDenied"), ("active", "Ok")] {
        fixture
            .admin(&format!("PATCH {path}"), &json!({ "state": state }))
            .await?
            .json()?;
        assert_eq!(
            get(&token, &format!("GET {path}"))
                .await?
                .string("/state")?,
            state
        );
        let create_key = fixture
            .http(&token, &format!("POST {path}/keys"), &json!({}))
            .await?;
        assert_eq!(create_key.code, code);
        for action in ["PeekMessages", "ReceiveMessage", "GetQueueAttributes"] {
            let input = json!({ "QueueUrl": own.url("orders") });
            assert_eq!(
                fixture.sqs(&token, &own.id, action, &input).await.code,
                code
            );
        }
    }
    fixture
        .admin(&format!("DELETE {path}"), &Value::Null)
        .await?
        .json()?;
    assert_eq!(get(&token, IDENTITY).await?.code, "Unauthenticated");

    let expired = until("Unauthenticated", async || get(&expiring, IDENTITY).await).await?;
    ensure!(expired.text.contains("expired"), "{expired:?}");
    Ok(())
}

/// A named token keeps its role on a port that needs no token, and is unverifiable without the cluster.
pub async fn check_without_admin_token(fixture: &mut Fixture) -> anyhow::Result<()> {
    let billing = fixture.token("billing", &fixture.foreign).await?;
    let forged = fixture.token("forged", &fixture.foreign).await?;
    let port = fixture.servers[0].admin();
    for (token, code) in [
        ("", "Ok"),
        (&billing, "PermissionDenied"),
        (&forged, "Unauthenticated"),
    ] {
        until(code, async || {
            http(port, token, "GET /v1/cluster", &Value::Null).await
        })
        .await?;
    }
    for server in &mut fixture.servers {
        server.kill()?;
    }
    fixture.servers[1].launch()?;
    // The port is closed at first.
    let request = async || {
        let outcome = fixture.http(&billing, IDENTITY, &Value::Null).await;
        Ok(outcome.unwrap_or_default())
    };
    until("Unavailable", request).await?;
    Ok(())
}

/// A tenant's token shares the limits of its keys, which do not apply to operators.
pub async fn check_rate_limits(fixture: &Fixture) -> anyhow::Result<()> {
    let own = fixture.tenant().await?;
    let token = fixture.token("tenant", &own).await?;
    let line = format!("PATCH /v1/tenants/{}/limits", own.id);
    fixture
        .admin(&line, &json!({ "bytes_per_second": 1 }))
        .await?
        .json()?;
    let message = json!({ "QueueUrl": own.url("orders"), "MessageBody": "x".repeat(10_000) });
    let send = async |token: &str| fixture.sqs(token, &own.id, "SendMessage", &message).await;
    until("RequestThrottled", async || Ok(send(&token).await)).await?;
    let signed = fixture.signed(&own, "SendMessage", &message).await?;
    ensure!(signed.text.contains("bytes_per_second"), "{signed:?}");
    let publish = json!({ "Topic": "events", "Message": "x" });
    let published = fixture.sqs(&token, &own.id, "Publish", &publish).await;
    assert_eq!(published.code, "RequestThrottled");
    send(ADMIN_TOKEN).await.json()?;

    fixture
        .admin(&line, &json!({ "requests_per_second": 1 }))
        .await?
        .json()?;
    until("ResourceExhausted", async || {
        fixture.http(&token, IDENTITY, &Value::Null).await
    })
    .await?;
    Ok(())
}
