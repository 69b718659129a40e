//! What format level 14 adds to a fixture: an issuer, and IAM roles that were restored, revoked and deleted.

use std::fs;

use anyhow::ensure;
use hikyaku_cluster_tests::operator::run;
use hikyaku_cluster_tests::process::Server;
use serde_json::json;

const KEYS: &str = r#"{"keys":[{"kid":"first","kty":"OKP","crv":"Ed25519","x":"9pI68Fy4LzMdQ5HQ14uWCxPZvJnr_gNwOGStgGvx9wA"}]}"#;

pub async fn fill(server: &Server) -> anyhow::Result<()> {
    let (keys, location) = (
        server.folder().join("jwks.json"),
        server.folder().join("backups"),
    );
    fs::write(&keys, KEYS)?;
    let (keys, location) = (keys.display(), location.display());
    for command in [
        "tenant create shop",
        &format!("issuer create old-issuer --url https://issuer.invalid --jwks-file {keys}"),
        "iam-role create shop orders --issuer old-issuer --subject shop:orders --send orders*",
        "iam-role create shop deleted --issuer old-issuer --subject shop:admin --full-access",
        &format!("backup create {location}"),
        "tenant delete shop --yes",
        &format!("backup restore {location} --tenant shop"),
        "iam-role revoke shop orders --yes",
        "iam-role delete shop deleted --yes",
    ] {
        run(server, command).await?;
    }
    Ok(())
}

pub async fn check(server: &Server) -> anyhow::Result<()> {
    let issuer = run(server, "issuer show old-issuer").await?;
    ensure!(
        issuer["url"] == "https://issuer.invalid" && issuer["key_ids"] == json!(["first"]),
        "{issuer}"
    );
    let roles = run(server, "iam-role list --tenant shop").await?;
    let role = &roles[0];
    ensure!(roles[1].is_null() && role["generation"] == 2, "{roles}");
    ensure!(role["subjects"] == json!(["shop:orders"]), "{role}");
    ensure!(role["policy"].to_string().contains(":orders*"), "{role}");
    Ok(())
}
