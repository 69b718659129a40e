//! Particular revocations through restores, and what a restore tells the operator before it starts.

use std::fs;

use anyhow::{Context, Result};
use hikyaku_client::query::Form;
use hikyaku_cluster_tests::requests::{allow_everybody, subscription};
use serde_json::json;

use super::identities::{KEYS, create_issuer};
use super::lineage::back_up;
use super::node::{Node, WAIT, text};
use super::unfinished::interrupt_restore;
use crate::web_identity::fixture::{Fixture, send};
use crate::webhook::Webhook;

async fn subscribe_webhook(node: &Node, topic: &str) -> Result<String> {
    let endpoint = Webhook::bind().await?;
    let subscribe = format!("topic subscribe {topic} {}", endpoint.url);
    node.run(&subscribe).await?;
    endpoint.confirm(&node.server).await?;
    Ok(endpoint.url)
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn removed_tokens_and_recipients_stay_removed_and_are_reported() -> Result<()> {
    let (source, target) = tokio::try_join!(Node::start(1), Node::start(1))?;
    let location = source.location();
    let policy = allow_everybody("sns:Subscribe");
    let inbox = "arn:aws:sqs:us-east-1:000000000000:inbox";
    source
        .run_all(&[
            "tenant create acme --id 111111111111",
            "token create operator --role admin",
            "queue create inbox",
            "topic create own",
            &format!("topic create news Policy={policy} --tenant acme"),
            r#"bus put-rule default all EventPattern={"source":["a"]} --tenant acme"#,
            &format!("bus put-target default all inbox Target={inbox} --tenant acme"),
        ])
        .await?;
    let subscribe = subscription("arn:aws:sns:us-east-1:111111111111:news", inbox);
    source.server.connect().await?.query(subscribe).await?;
    let webhook = subscribe_webhook(&source, "own").await?;
    let restore = back_up(&source, &location).await?;
    let foreign = source.run("topic show news --tenant acme").await?;
    source
        .run_all(&[
            "token delete operator --yes",
            &format!(
                "topic unsubscribe news {} --yes --tenant acme",
                text(&foreign["Subscriptions"][0], "Arn")?
            ),
            "bus delete-target default all inbox --yes --tenant acme",
            &format!("topic unsubscribe own {webhook} --yes"),
        ])
        .await?;
    back_up(&source, &location).await?;

    let report = target.backup(&restore, &location).await?;
    assert_eq!(
        report["warnings"]
            .to_string()
            .matches("is not restored, because it was deleted")
            .count(),
        4,
        "{report}"
    );
    assert_eq!(target.run("token list").await?, json!([]));
    for topic in ["own", "news --tenant acme"] {
        assert_eq!(
            target.run(&format!("topic show {topic}")).await?["Subscriptions"],
            json!([])
        );
    }
    assert_eq!(
        target.run("bus show default --tenant acme").await?["Rules"][0]["Targets"],
        json!([])
    );
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn what_was_deleted_just_before_its_tenant_stays_deleted_in_any_cluster() -> Result<()> {
    let (source, target) = tokio::try_join!(Node::start(1), Node::start(1))?;
    let location = source.location();
    source.run("tenant create acme").await?;
    create_issuer(&source, "k8s", "k8s").await?;
    let key = source.run("key create acme").await?;
    source
        .run_all(&[
            "token create portal --role tenant --tenant acme",
            "iam-role create acme app --issuer k8s --subject s --full-access",
        ])
        .await?;
    let restore = back_up(&source, &location).await? + " --tenant acme";
    source
        .run_all(&[
            &format!("key delete {}", text(&key, "access_key_id")?),
            "token delete portal --yes",
            "iam-role delete acme app --yes",
            "tenant delete acme --yes",
        ])
        .await?;
    back_up(&source, &location).await?;
    for node in [&target, &source] {
        node.backup(&restore, &location).await?;
        assert_eq!(node.run("tenant show acme").await?["state"], "active");
        for kind in ["key", "token", "iam-role"] {
            assert_eq!(
                node.run(&format!("{kind} list")).await?,
                json!([]),
                "{kind}"
            );
        }
    }
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_suspension_is_not_lifted_by_the_original_cluster() -> Result<()> {
    let (first, second, third) = tokio::try_join!(Node::start(1), Node::start(1), Node::start(1))?;
    let location = first.location();
    first
        .run_all(&["tenant create acme", "tenant suspend acme"])
        .await?;
    second
        .backup(&back_up(&first, &location).await?, &location)
        .await?;
    second
        .run_all(&["tenant resume acme", "tenant suspend acme"])
        .await?;
    let restore = back_up(&second, &location).await?;
    first.run("tenant resume acme").await?;
    back_up(&first, &location).await?;
    third.backup(&restore, &location).await?;
    assert_eq!(third.run("tenant show acme").await?["state"], "suspended");
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_role_does_not_trust_a_namesake_with_other_keys() -> Result<()> {
    let (source, target) = tokio::try_join!(Node::start(1), Node::start(1))?;
    create_issuer(&source, "k8s", "same").await?;
    source
        .run("iam-role create default app --issuer k8s --subject s --full-access")
        .await?;
    let restore = back_up(&source, &source.location()).await?;
    let keys = target.server.folder().join("other.json");
    fs::write(
        &keys,
        KEYS.replace(
            "9pI68Fy4LzMdQ5HQ14uWCxPZvJnr_gNwOGStgGvx9wA",
            "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo",
        ),
    )?;
    target
        .run(&format!(
            "issuer create k8s --url https://same.invalid --jwks-file {}",
            keys.display()
        ))
        .await?;
    let report = target.backup(&restore, &source.location()).await?;
    assert_eq!(
        report["left_out"]["iam_roles"],
        json!(["000000000000/app"]),
        "{report}"
    );
    assert_eq!(target.run("iam-role list").await?, json!([]));
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_rollback_does_not_bring_back_revoked_sessions() -> Result<()> {
    let mut fixture = Fixture::start(1).await?;
    let session = fixture.session(fixture.router()).await?;
    let server = &mut fixture.processes[0].server;
    let image = super::grants::take_image(server).await?;
    fixture
        .router()
        .run_all(&["iam-role revoke acme orders --yes", "iam-role list"])
        .await?;
    let server = &mut fixture.processes[0].server;
    server.kill()?;
    server.place(image);
    server.restart().await?;
    let node = fixture.processes.first().context("a node")?;
    WAIT.until("the revocation", async || {
        Ok(send(node, &session).await?.starts_with("403"))
    })
    .await?;
    assert_eq!(
        node.run("iam-role show acme orders").await?["generation"],
        2
    );
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_warns_of_webhooks_and_keeps_its_backup_from_prune() -> Result<()> {
    let (source, target) = tokio::try_join!(Node::start(1), Node::start(1))?;
    let location = source.location();
    source.run("topic create news").await?;
    subscribe_webhook(&source, "news").await?;
    let first = source.backup("create", &location).await?;
    let restore = format!("restore --backup {}", text(&first, "id")?);
    for (flag, warns) in [("", true), ("--pause-http-subscriptions", false)] {
        let planned = target
            .try_backup(&format!("{restore} --dry-run {flag}"), &location)
            .await?;
        assert_eq!(
            planned.said.contains("--pause-http-subscriptions"),
            warns,
            "{planned:?}"
        );
    }

    interrupt_restore(&target, &location).await?;
    source.backup("create", &location).await?;
    let pruned = source.backup("prune --keep 1", &location).await?;
    assert_eq!(
        [&pruned["deleted"], &pruned["kept_for_restore"]],
        [&json!([]), &json!([first["id"]])]
    );
    target.backup(&restore, &location).await?;
    assert_eq!(
        source.backup("prune --keep 1", &location).await?["deleted"],
        json!([first["id"]])
    );
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_revived_role_does_not_trust_the_issuer_that_took_the_name_meanwhile() -> Result<()> {
    let (source, target) = tokio::try_join!(Node::start(1), Node::start(1))?;
    let location = source.location();
    source.run("tenant create acme").await?;
    create_issuer(&source, "ci", "first").await?;
    source
        .run("iam-role create acme app --issuer ci --subject s --full-access")
        .await?;
    let restore = back_up(&source, &location).await?;
    source
        .run_all(&["tenant delete acme --yes", "issuer delete ci --yes"])
        .await?;
    create_issuer(&source, "ci", "second").await?;
    back_up(&source, &location).await?;
    for (node, flags) in [(&target, ""), (&source, "--tenant acme")] {
        let report = node
            .backup(&format!("{restore} {flags}"), &location)
            .await?;
        assert!(
            report["warnings"].to_string().contains("without trusting"),
            "{report}"
        );
        assert_eq!(
            node.run("iam-role show acme app").await?["issuer"],
            "ci (untrusted)"
        );
    }
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_doubtful_webhook_is_paused_by_a_repeated_restore_too() -> Result<()> {
    let node = Node::start(1).await?;
    let location = node.location();
    node.run("topic create news").await?;
    let url = subscribe_webhook(&node, "news").await?;
    let restore = back_up(&node, &location).await?;
    let shown = node.run("topic show news").await?;
    let filter = Form::new("SetSubscriptionAttributes")
        .with("SubscriptionArn", text(&shown["Subscriptions"][0], "Arn")?)
        .with("AttributeName", "FilterPolicy")
        .with("AttributeValue", r#"{"a":["b"]}"#);
    node.server.connect().await?.query(filter).await?;
    // The second restore finds what the first has left, as after an interruption.
    for _ in 0..2 {
        node.run("topic delete news --yes").await?;
        let report = node.backup(&restore, &location).await?;
        assert_eq!(report["paused_subscriptions"], 1, "{url}: {report}");
    }
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_target_is_never_restored_with_an_input_that_cannot_be_decrypted() -> Result<()> {
    let (mut source, drill, first, second) = tokio::try_join!(
        Node::start(1),
        Node::start(1),
        Node::start(1),
        Node::start(1)
    )?;
    source.server.kill()?;
    source
        .server
        .place(source.server.folder().join("plaintext"));
    source.server.argue(&["--encryption-on-bootstrap", "false"]);
    source.server.restart().await?;
    let location = source.location();
    let put_target = "bus put-target default all inbox Input=1";
    source
        .run_all(&[
            "queue create inbox",
            r#"bus put-rule default all EventPattern={"source":["a"]}"#,
            put_target,
        ])
        .await?;
    let restore = back_up(&source, &location).await?;
    let rule_after_restore = async |node: &Node| {
        node.backup(&restore, &location).await?;
        let rule = node.run("bus show default").await?["Rules"][0].take();
        assert_eq!(rule["Targets"][0]["Attributes"]["Input"], "1");
        anyhow::Ok(rule["Attributes"]["State"].clone())
    };
    assert!(rule_after_restore(&drill).await?.is_null());
    back_up(&drill, &location).await?;
    assert!(rule_after_restore(&first).await?.is_null());

    source
        .run_all(&["encryption enable --yes", put_target])
        .await?;
    back_up(&source, &location).await?;
    assert_eq!(rule_after_restore(&second).await?, "DISABLED");
    Ok(())
}
