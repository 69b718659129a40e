//! `If-Match` and `Idempotency-Key`, with the same request at the node and at the router at once.

use anyhow::Context;
use serde_json::{Value, json};

use super::fixture::{ADMIN_TOKEN, Fixture, http_with};
use super::issuers::{declare, issuer, role};

const KEY: &str = "Idempotency-Key";

#[derive(Debug)]
struct Response {
    status: u16,
    tag: Option<String>,
    is_replayed: bool,
    body: Value,
}

async fn send(
    fixture: &Fixture,
    server: usize,
    line: &str,
    headers: &[(&str, &str)],
    body: &Value,
) -> anyhow::Result<Response> {
    let port = fixture.servers[server].admin();
    let (head, outcome) = http_with(port, ADMIN_TOKEN, line, headers, body).await?;
    let tag = head.headers.get("etag").and_then(|tag| tag.to_str().ok());
    Ok(Response {
        status: head.status.as_u16(),
        tag: tag.map(str::to_owned),
        is_replayed: head.headers.contains_key("idempotent-replayed"),
        body: serde_json::from_str(&outcome.text).unwrap_or_default(),
    })
}

/// The responses of both servers, the winner's first.
async fn race(
    fixture: &Fixture,
    line: &str,
    header: (&str, &str),
    body: &Value,
) -> anyhow::Result<[Response; 2]> {
    let headers = [header];
    let at = |server| send(fixture, server, line, &headers, body);
    let mut both: [Response; 2] = tokio::try_join!(at(0), at(1))?.into();
    both.sort_by_key(|response| (response.is_replayed, response.status));
    Ok(both)
}

pub async fn check_if_match(fixture: &Fixture) -> anyhow::Result<()> {
    let own = fixture.tenant().await?;
    let limits = |queues: u32| json!({ "limits": { "queues": queues } });
    let created = race(
        fixture,
        "PUT /v1/plans/p",
        ("If-None-Match", "*"),
        &limits(1),
    )
    .await?;
    assert_eq!(created.map(|response| response.status), [200, 412]);
    declare(fixture, "default", "a").await?;
    for (method, path, body) in [
        ("PUT", "issuers/a", issuer()),
        (
            "PATCH",
            "tenants/default/iam-roles/a",
            json!({ "send": "a" }),
        ),
        ("PUT", "plans/p", limits(2)),
        ("PATCH", "plans/p", limits(3)),
        ("PATCH", "tenants/default", limits(4)),
        (
            "PATCH",
            &format!("tenants/{}/limits", own.id),
            json!({ "weight": 2 }),
        ),
        (
            "PATCH",
            &format!("tenants/{}", own.name),
            json!({ "state": "suspended", "plan": "p" }),
        ),
        (
            "PATCH",
            &format!("keys/{}", own.key),
            json!({ "state": "disabled" }),
        ),
    ] {
        let read = async || send(fixture, 1, &format!("GET /v1/{path}"), &[], &Value::Null).await;
        let tag = read().await?.tag.context("an ETag")?;
        let header = ("If-Match", &*tag);
        let [winner, loser] = race(fixture, &format!("{method} /v1/{path}"), header, &body).await?;
        assert_eq!((winner.status, loser.status), (200, 412), "{path}");
        for method in ["GET", "DELETE"] {
            let line = format!("{method} /v1/{}", path.trim_end_matches("/limits"));
            let stale = send(fixture, 0, &line, &[header], &Value::Null).await?;
            assert_eq!(stale.status, 412, "{line}");
        }
        assert_eq!(read().await?.tag, winner.tag, "{path}");
    }
    Ok(())
}

/// Covers every route of the OpenAPI document that takes an idempotency key.
pub async fn check_every_change_once(fixture: &Fixture) -> anyhow::Result<()> {
    let key = fixture.tenant().await?.key;
    let delete = format!("DELETE /v1/tenants/{}", fixture.tenant().await?.id);
    fixture.admin(&delete, &Value::Null).await?.json()?;
    #[rustfmt::skip]
    let changes = [
        ("POST /v1/tenants", json!({ "name": "once" }), [201, 200]),
        ("PATCH /v1/tenants/once", json!({ "labels": { "a": "b" } }), [200, 200]),
        ("PATCH /v1/tenants/once/limits", json!({ "queues": 1 }), [200, 200]),
        ("POST /v1/tenants/once/keys", json!({}), [201, 200]),
        (&format!("PATCH /v1/keys/{key}"), json!({ "state": "disabled" }), [200, 200]),
        (&format!("DELETE /v1/keys/{key}"), Value::Null, [204, 204]),
        ("PUT /v1/issuers/once", issuer(), [200, 200]),
        ("PATCH /v1/issuers/once", json!({ "audiences": ["a"] }), [200, 200]),
        ("PUT /v1/tenants/once/iam-roles/a", role("once"), [200, 200]),
        ("PATCH /v1/tenants/once/iam-roles/a", json!({ "send": "a" }), [200, 200]),
        ("POST /v1/tenants/once/iam-roles/a/revoke", json!({}), [200, 200]),
        ("DELETE /v1/issuers/once", Value::Null, [204, 204]),
        ("DELETE /v1/tenants/once/iam-roles/a", Value::Null, [204, 204]),
        ("PUT /v1/plans/once", json!({ "limits": {} }), [200, 200]),
        ("PATCH /v1/plans/once", json!({ "limits": { "queues": 1 } }), [200, 200]),
        ("DELETE /v1/plans/once", Value::Null, [204, 204]),
        ("POST /v1/tokens", json!({ "name": "once", "role": "billing" }), [201, 409]),
        ("DELETE /v1/tokens/once", Value::Null, [204, 204]),
        ("POST /v1/encryption/enable", json!({}), [200, 200]),
        ("POST /v1/encryption/reseal", json!({}), [200, 200]),
        ("POST /v1/tenants/once/data-keys", json!({}), [201, 201]),
        ("DELETE /v1/tenants/once", Value::Null, [200, 200]),
        (&format!("{delete}/labels"), Value::Null, [200, 200]),
    ];
    let document = fixture.admin("GET /v1/openapi.json", &Value::Null).await?;
    assert_eq!(document.text.matches(KEY).count(), changes.len());
    for (line, body, statuses) in changes {
        let stale = send(
            fixture,
            1,
            line,
            &[(KEY, line), ("If-Match", "\"stale\"")],
            &body,
        )
        .await?;
        assert_eq!(stale.status, 412, "{line}: {stale:?}");
        let [first, concurrent] = race(fixture, line, (KEY, line), &body).await?;
        assert!(!first.is_replayed, "{line}");
        let later = send(fixture, 1, line, &[(KEY, line)], &body).await?;
        for repeat in [concurrent, later] {
            assert_eq!(
                [first.status, repeat.status],
                statuses,
                "{line}: {repeat:?}"
            );
            if repeat.status != 409 {
                assert!(repeat.is_replayed, "{line}");
                assert_eq!(first.body["id"], repeat.body["id"], "{line}");
                assert_eq!(first.body["secret"], repeat.body["secret"], "{line}");
            }
        }
    }
    Ok(())
}

/// A retry undoes no later change, and does not follow a name to its next tenant.
pub async fn check_late_retries(fixture: &Fixture) -> anyhow::Result<()> {
    let keyed = async |line: &str, body: &Value| send(fixture, 0, line, &[(KEY, line)], body).await;
    let (create, patch) = (json!({ "name": "late" }), "PATCH /v1/tenants/late");
    let [suspend, resume] = ["suspended", "active"].map(|state| json!({ "state": state }));
    fixture.admin("POST /v1/tenants", &create).await?.json()?;
    assert_eq!(keyed(patch, &suspend).await?.body["state"], "suspended");
    assert_eq!(keyed(patch, &resume).await?.body["field"], KEY);
    fixture.admin(patch, &resume).await?.json()?;
    assert_eq!(keyed(patch, &suspend).await?.body["state"], "active");

    let key = keyed("POST /v1/tenants/late/keys", &json!({})).await?.body;
    let revoke = format!("DELETE /v1/keys/{}", key["id"].as_str().context("an id")?);
    fixture.admin(&revoke, &Value::Null).await?.json()?;
    assert_eq!(
        keyed("POST /v1/tenants/late/keys", &json!({}))
            .await?
            .status,
        404
    );

    let deleted = keyed("DELETE /v1/tenants/late", &Value::Null).await?;
    fixture.admin("POST /v1/tenants", &create).await?.json()?;
    let repeated = keyed("DELETE /v1/tenants/late", &Value::Null).await?;
    assert_eq!(repeated.body["id"], deleted.body["id"]);
    let next = fixture.admin("GET /v1/tenants/late", &Value::Null).await?;
    assert_eq!(next.string("/state")?, "active");
    Ok(())
}
