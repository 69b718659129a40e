//! Which tokens are exchanged, and what clients and operators learn about it.

use std::fs;

use hikyaku_cluster_tests::web_identity::{
    OK, SESSION_NAME, SUBJECT, SigningKey, encode_token, key_set,
};
use ring::hmac;
use serde_json::json;

use super::fixture::{FOREIGN_ROLE, FOREIGN_SUBJECT, Fixture, KEY, ROLE, call, exchange, now_s};
use crate::backup::node::WAIT;

const INVALID: &str = "400 InvalidIdentityToken";
const DENIED: &str = "403 AccessDenied";

/// Each token differs from the valid one in one respect.
pub async fn invalid_ones_are_rejected_whatever_the_role(fixture: &Fixture) -> anyhow::Result<()> {
    let (router, claims, url) = (fixture.router(), fixture.claims(), &fixture.issuer_url);
    let file = router.server.folder().join("input");
    fs::write(&file, key_set(&[KEY]))?;
    router
        .run_all(&[
            &format!(
                "issuer create ci --url {url}/ci --jwks-file {}",
                file.display()
            ),
            "tenant create idle --id 333333333333",
            &format!("iam-role create idle orders --issuer k8s --subject {SUBJECT} --full-access"),
            "tenant suspend idle",
        ])
        .await?;
    let other_roles = [
        FOREIGN_ROLE,
        "arn:aws:iam::111111111111:role/missing",
        "arn:aws:iam::333333333333:role/orders",
        "arn:aws:iam::444444444444:role/orders",
    ];
    let check = format!(
        "iam-role check acme orders --web-identity-token-file {}",
        file.display()
    );
    let secret = hmac::Key::new(hmac::HMAC_SHA256, &KEY.public_key());
    let valid = KEY.sign(&claims);
    #[rustfmt::skip] // a table
    let cases = [
        (encode_token("none", "1", &claims, |_| ""), INVALID, "algorithm"),
        (encode_token("HS256", "1", &claims, |signed| hmac::sign(&secret, signed)), INVALID, "algorithm"),
        (encode_token("EdDSA", "1", &claims, |_| ""), INVALID, "signature"),
        (SigningKey(2).sign_as("1", &claims), INVALID, "signature"),
        (SigningKey(2).sign(&claims), "400 IDPCommunicationError", "unknown_key"),
        (fixture.token_with("aud", "sts.amazonaws.com"), INVALID, "audience"),
        (fixture.token_with("iss", format!("{url}/")), INVALID, "other_issuer"),
        (fixture.token_with("iss", format!("{url}/ci")), DENIED, "other_issuer"),
        (fixture.token_with("exp", now_s() - 1), "400 ExpiredTokenException", "expired"),
        (fixture.token_with("exp", ()), INVALID, "malformed_token"),
        (fixture.token_with("nbf", now_s() + 1_800), INVALID, "not_yet_valid"),
        (fixture.token_with("sub", format!("{SUBJECT}-test")), DENIED, "subject"),
        (fixture.token_with("sub", &SUBJECT[..SUBJECT.len() - 1]), DENIED, "subject"),
        (fixture.token_with("sub", "system:serviceaccount:shop:*"), DENIED, "subject"),
    ];
    for (token, outcome, reason) in cases {
        assert_eq!(exchange(router, ROLE, &valid).await?.outcome(), OK);
        let response = exchange(router, ROLE, &token).await?;
        assert_eq!(response.outcome(), outcome, "{reason}: {response:?}");
        for role in other_roles {
            assert_eq!(exchange(router, role, &token).await?, response, "{role}");
        }
        fs::write(&file, &token)?;
        let checked = router.try_run(&check).await?;
        assert!(
            checked.code == 3 && checked.shown["reason"] == reason,
            "{reason}: {checked:?}"
        );
    }
    fs::write(&file, &valid)?;
    assert_eq!(router.run(&check).await?["accepted"], true);

    let foreign = fixture.token_with("sub", FOREIGN_SUBJECT);
    assert_eq!(
        exchange(router, FOREIGN_ROLE, &foreign).await?.outcome(),
        OK
    );
    let denied = exchange(router, ROLE, &foreign).await?;
    assert_eq!(denied.outcome(), DENIED);
    for role in other_roles {
        assert_eq!(exchange(router, role, &valid).await?, denied, "{role}");
    }
    Ok(())
}

/// Neither it nor a server's log has a token, of this step or an earlier one.
pub async fn the_audit_log_names_role_and_subject(fixture: &Fixture) -> anyhow::Result<()> {
    let (router, token) = (fixture.router(), fixture.token_with("sub", FOREIGN_SUBJECT));
    let session = exchange(router, FOREIGN_ROLE, &token)
        .await?
        .credentials()?;
    call(
        router,
        &session,
        "sqs:CreateQueue",
        &[("QueueName", "audited")],
    )
    .await?;
    let actor = json!({ "kind": "web_identity", "name": FOREIGN_SUBJECT, "role": "orders" });
    for (action, detail, value) in [
        ("AssumeRoleWithWebIdentity", "key", session.key_id.as_str()),
        ("CreateQueue", "session", SESSION_NAME),
    ] {
        WAIT.until(action, async || {
            let records = router
                .run(&format!("audit --tenant other --action {action}"))
                .await?;
            let mut listed = records.as_array().into_iter().flatten();
            Ok(listed.any(|record| {
                record["actor"] == actor
                    && record["details"][detail] == value
                    && record["outcome"] == "Ok"
            }))
        })
        .await?;
    }

    let mut logs = router.run("audit").await?.to_string();
    for node in &fixture.processes {
        logs += &node.server.log();
    }
    assert!(
        logs.contains(&session.key_id) && logs.contains("web identity token rejected"),
        "{logs}"
    );
    // All tokens of these tests begin alike.
    for secret in [
        &token[..10],
        &token[token.len() - 20..],
        &session.token[..20],
        session.secret.as_str(),
    ] {
        assert!(!logs.contains(secret), "{secret} is in {logs}");
    }
    Ok(())
}
