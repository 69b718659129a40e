//! The visibility of issuers, and the HTTP conventions of issuers and IAM roles.

use serde_json::{Value, json};

use super::fixture::Fixture;

/// An issuer with a static key, so that nothing is fetched.
pub fn issuer() -> Value {
    let key = json!({ "kty": "OKP", "crv": "Ed25519", "x": "SeAvO1Zxrhp2gHDwVVHAhbc8oCruRzmLM5J8g2fhmPc" });
    json!({ "url": "static", "jwks": { "keys": [key] } })
}

pub fn role(issuer: &str) -> Value {
    json!({ "issuer": issuer, "subjects": ["a"], "send": "*", "managed_by": "tests" })
}

/// Creates an issuer for one tenant and a role that trusts it, both with this name.
pub async fn declare(fixture: &Fixture, tenant: &str, name: &str) -> anyhow::Result<()> {
    let mut private = issuer();
    private["tenant"] = json!(tenant);
    for (path, body) in [
        (format!("issuers/{name}"), private),
        (format!("tenants/{tenant}/iam-roles/{name}"), role(name)),
    ] {
        let line = format!("PUT /v1/{path}");
        let created = fixture.admin(&line, &body).await?.json()?;
        assert_eq!(fixture.admin(&line, &created).await?.json()?, created);
        let renamed = fixture.admin(&format!("{line}2"), &created).await?;
        assert_eq!(renamed.code, "InvalidArgument");
    }
    Ok(())
}

pub async fn check_scope(fixture: &Fixture) -> anyhow::Result<()> {
    let (own, foreign) = (fixture.tenant().await?, &fixture.foreign);
    let token = fixture.token("tenant", &own).await?;
    declare(fixture, &foreign.id, &foreign.name).await?;
    let get = async |path: &str| {
        fixture
            .http(&token, &format!("GET /v1/{path}"), &Value::Null)
            .await
    };
    let put = format!("PUT /v1/tenants/{}/iam-roles/a", own.id);
    fixture
        .check_hidden("GetIssuer", async |other| {
            get(&format!("issuers/{}", other.name)).await
        })
        .await?;
    fixture
        .check_hidden("PutIamRole", async |other| {
            fixture.http(&token, &put, &role(&other.name)).await
        })
        .await?;

    for name in ["first", "second"] {
        declare(fixture, &own.id, name).await?;
    }
    for list in ["issuers", "iam-roles"] {
        let cursor = get(&format!("{list}?limit=1"))
            .await?
            .string("/next_cursor")?;
        let next = get(&format!("{list}?cursor={cursor}")).await?;
        assert_eq!(next.string("/items/0/name")?, "second");
    }
    let unset = json!({ "issuer": "first", "subjects": ["a"], "policy": null });
    assert_eq!(fixture.admin(&put, &unset).await?.code, "InvalidArgument");
    Ok(())
}
