//! An issuer that is replaced by a namesake, and the cost of exchanges.

use std::fs;

use hikyaku_cluster_tests::web_identity::{SigningKey, key_set};

use super::fixture::{Fixture, KEY, ROLE, exchange};
use crate::backup::node::WAIT;

pub async fn a_namesake_must_adopt_the_roles(fixture: &Fixture) -> anyhow::Result<()> {
    let (router, stranger) = (fixture.router(), SigningKey(2));
    let keys = router.server.folder().join("stranger.json");
    fs::write(&keys, key_set(&[stranger]))?;
    let other_url = "https://stranger.invalid";
    for url in [&fixture.issuer_url, other_url] {
        let mut claims = fixture.claims();
        claims["iss"] = url.into();
        let token = stranger.sign(&claims);
        router
            .run_all(&[
                "issuer delete k8s --yes",
                &format!(
                    "issuer create k8s --url {url} --jwks-file {}",
                    keys.display()
                ),
            ])
            .await?;
        assert_eq!(
            exchange(router, ROLE, &token).await?.outcome(),
            "403 AccessDenied",
            "{url}"
        );
        router
            .run("iam-role update acme orders --issuer k8s")
            .await?;
        exchange(router, ROLE, &token).await?.credentials()?;
    }
    router
        .run_all(&[
            "issuer delete k8s --yes",
            &fixture.create_issuer(),
            "iam-role update acme orders --issuer k8s",
        ])
        .await
}

pub async fn exchanges_count_towards_the_rate(fixture: &Fixture) -> anyhow::Result<()> {
    let (router, token) = (fixture.router(), KEY.sign(&fixture.claims()));
    router
        .run("tenant limits acme --requests-per-second 1")
        .await?;
    WAIT.until("a throttled exchange", async || {
        Ok(exchange(router, ROLE, &token)
            .await?
            .outcome()
            .contains("Throttling"))
    })
    .await
}
