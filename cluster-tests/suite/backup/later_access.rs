//! A restore gives no access beyond both the backup and the latest known state, unless a flag asks for it.

use std::fs;

use anyhow::Result;
use hikyaku_cluster_tests::requests::{allow_everybody, queue_arn, queue_url, subscription};
use serde_json::{Value, json};

use super::identities::{create_issuer, names};
use super::lineage::back_up;
use super::node::{Node, rejected, text};
use crate::webhook::Webhook;

async fn statements(node: &Node, queue: &str) -> Result<Value> {
    let shown = node.run(&format!("queue show {queue}")).await?;
    let policy = shown["Attributes"]["Policy"].as_str().unwrap_or("{}");
    Ok(serde_json::from_str::<Value>(policy)?["Statement"].take())
}

async fn key_count(node: &Node) -> Result<usize> {
    Ok(node.run("key list").await?.as_array().map_or(0, Vec::len))
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn later_additions_are_listed_and_restored_only_on_request() -> Result<()> {
    let (source, target) = tokio::try_join!(Node::start(1), Node::start(1))?;
    let location = source.location();
    source.run("tenant create acme").await?;
    let restore = back_up(&source, &location).await?;
    let key = source.run("key create acme").await?;
    create_issuer(&source, "late", "late").await?;
    source
        .run_all(&[
            "token create late --role admin",
            "iam-role create acme late --issuer late --subject s --full-access",
        ])
        .await?;
    back_up(&source, &location).await?;

    for (flag, expected, keys) in [("", "", 0), ("--with-later-access", "late", 1)] {
        let report = target
            .backup(&format!("{restore} {flag}"), &location)
            .await?;
        for kind in ["token", "issuer", "iam-role"] {
            assert_eq!(names(&target, kind).await?, expected, "{kind} {report}");
        }
        assert_eq!(key_count(&target).await?, keys);
        for name in [
            "token late",
            "issuer late",
            "role late",
            text(&key, "access_key_id")?,
        ] {
            assert!(
                report["later_access"].to_string().contains(name),
                "{report}"
            );
        }
    }
    let report = source.backup(&restore, &location).await?;
    assert!(
        report["warnings"]
            .to_string()
            .contains("token late was added"),
        "{report}"
    );
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_later_change_widens_no_grant() -> Result<()> {
    let (source, target) = tokio::try_join!(Node::start(1), Node::start(1))?;
    let location = source.location();
    create_issuer(&source, "ci", "ci").await?;
    source.run("tenant create acme").await?;
    let key = source.run("key create acme --send q --expires 30d").await?;
    let key = text(&key, "access_key_id")?;
    source
        .run_all(&[
            &format!("key disable {key}"),
            "tenant suspend acme",
            "iam-role create default app --issuer ci --subject a --send q",
            &format!(
                "queue create q Policy={}",
                allow_everybody("sqs:SendMessage")
            ),
            "topic create news",
            r#"topic subscribe news q FilterPolicy={"kind":["a"]}"#,
            r#"bus put-rule default all EventPattern={"source":["a"]}"#,
            "bus put-target default all q Input=0",
        ])
        .await?;
    let show_key = format!("key show {key}");
    let terms = async |node: &Node| {
        let mut terms = Vec::new();
        for (line, pointer) in [
            ("tenant show acme", "/state"),
            (show_key.as_str(), "/state"),
            (show_key.as_str(), "/policy"),
            (show_key.as_str(), "/expires_at_ms"),
            ("issuer show ci", "/audiences"),
            ("iam-role show default app", "/subjects"),
            ("iam-role show default app", "/policy"),
            ("queue show q", "/Attributes/Policy"),
            (
                "topic show news",
                "/Subscriptions/0/Attributes/FilterPolicy",
            ),
            ("bus show default", "/Rules/0/Targets/0/Attributes"),
        ] {
            terms.push((pointer, node.run(line).await?.pointer(pointer).cloned()));
        }
        anyhow::Ok(terms)
    };
    let original = terms(&source).await?;
    let restore = back_up(&source, &location).await?;
    source
        .run_all(&[
            "tenant resume acme",
            &format!("key enable {key}"),
            &format!("key update {key} --no-policy --no-expiry"),
            "issuer update ci --audience hikyaku --audience other",
            "iam-role update default app --subject a* --full-access",
            &format!("queue set q Policy={}", allow_everybody("sqs:*")),
            r#"topic set news --subscription q FilterPolicy={"kind":["a","b"]}"#,
            "bus put-target default all q Input=1",
        ])
        .await?;
    for (earlier, later) in original.iter().zip(&terms(&source).await?) {
        assert_ne!(earlier, later);
    }
    back_up(&source, &location).await?;

    let report = target.backup(&restore, &location).await?;
    assert_eq!(terms(&target).await?, original);
    let bus = target.run("bus show default").await?;
    assert_eq!(bus["Rules"][0]["Attributes"]["State"], "DISABLED");
    assert_eq!(
        report["later_access"].as_array().map(Vec::len),
        Some(8),
        "{report}"
    );
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_keeps_the_denials_that_name_its_original() -> Result<()> {
    let node = Node::start(1).await?;
    let mut denial = json!({ "Effect": "Deny", "Action": "sqs:ReceiveMessage", "Resource": [queue_arn("q"), "arn:aws:sqs:*:111111111111:*"] });
    let file = node.server.folder().join("policy.json");
    fs::write(&file, json!({ "Statement": [denial] }).to_string())?;
    let key = node
        .run(&format!("key create default --policy {}", file.display()))
        .await?;
    denial["Principal"] = "*".into();
    node.run(&format!(
        "queue create q Policy={}",
        json!({ "Statement": [denial] })
    ))
    .await?;
    node.backup("create", &node.location()).await?;

    node.backup("restore --queue q --as copy", &node.location())
        .await?;
    let copied = statements(&node, "copy").await?;
    denial["Resource"] = "*".into();
    assert_eq!(copied[0], denial);
    let user = format!(
        "arn:aws:iam::000000000000:user/{}",
        text(&key, "access_key_id")?
    );
    assert_eq!(
        copied[1],
        json!({ "Effect": "Deny", "Principal": { "AWS": [user] }, "Action": "sqs:*", "Resource": "*" })
    );
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_tag_that_gave_access_stays_removed() -> Result<()> {
    let node = Node::start(1).await?;
    let location = node.location();
    let condition = json!({ "StringEquals": { "aws:ResourceTag/shared": "yes" } });
    let policy = json!({ "Statement": [{ "Effect": "Allow", "Principal": "*", "Action": "sqs:*", "Condition": condition }] });
    let queue = json!({ "QueueName": "q", "Attributes": { "Policy": policy.to_string() }, "tags": { "shared": "yes", "cost": "a" } });
    node.call("CreateQueue", queue).await?;
    node.backup("create", &location).await?;
    node.call(
        "UntagQueue",
        json!({ "QueueUrl": queue_url("q"), "TagKeys": ["shared"] }),
    )
    .await?;

    node.backup("restore --queue q --as copy", &location)
        .await?;
    // Only a digest of the last tags outlives the queue.
    node.run("queue delete q --yes").await?;
    node.backup("restore --queue q", &location).await?;
    for queue in ["copy", "q"] {
        assert_eq!(
            node.run(&format!("queue show {queue}")).await?["Tags"],
            json!({ "cost": "a" })
        );
    }
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn what_a_recreated_topic_has_revoked_stays_revoked() -> Result<()> {
    let (source, target) = tokio::try_join!(Node::start(1), Node::start(1))?;
    let location = source.location();
    // Unlike a queue, a topic can be created again at once.
    let create = |name: &str| {
        format!(
            "topic create {name} Policy={}",
            allow_everybody("sns:Publish")
        )
    };
    source
        .run_all(&["queue create q", "queue create partner"])
        .await?;
    for name in ["live", "gone", "same"] {
        source.run(&create(name)).await?;
    }
    source
        .run_all(&[
            "topic subscribe live q",
            "topic subscribe live partner",
            "topic subscribe gone partner",
        ])
        .await?;
    let restore = back_up(&source, &location).await?;
    for name in ["live", "gone", "same"] {
        source
            .run_all(&[&format!("topic delete {name} --yes"), &create(name)])
            .await?;
    }
    source
        .run_all(&[
            "topic subscribe live q",
            "topic set live Policy=",
            "topic set gone Policy=",
            "topic subscribe gone partner",
            "topic unsubscribe gone partner --yes",
            "topic delete gone --yes",
        ])
        .await?;
    back_up(&source, &location).await?;

    target.backup(&restore, &location).await?;
    for name in ["live", "gone", "same"] {
        let shown = target.run(&format!("topic show {name}")).await?.to_string();
        assert_eq!(shown.contains("sns:Publish"), name == "same", "{shown}");
        assert_eq!(shown.contains(&queue_arn("q")), name == "live", "{shown}");
        assert!(!shown.contains("partner"), "{shown}");
    }
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_recreated_role_inherits_nothing_from_a_restored_policy() -> Result<()> {
    let node = Node::start(1).await?;
    create_issuer(&node, "ci", "ci").await?;
    let create = "iam-role create default app --issuer ci --subject s --send other";
    let roles = ["app", "kept"].map(|name| format!("arn:aws:iam::000000000000:role/{name}"));
    let policy = json!({ "Statement": [{ "Effect": "Allow", "Principal": { "AWS": roles }, "Action": "sqs:*" }] });
    node.run_all(&[
        create,
        &format!("queue create live Policy={policy}"),
        &format!("queue create gone Policy={policy}"),
        &format!("queue create marked Policy={policy}"),
    ])
    .await?;
    node.backup("create", &node.location()).await?;
    node.run_all(&[
        "queue delete gone --yes",
        "iam-role delete default app --yes",
        "queue delete marked --yes",
        create,
    ])
    .await?;

    for (number, selection) in [
        "live",
        "gone",
        "marked",
        "gone --with-later-access",
        "gone --ignore-revocations --yes",
    ]
    .iter()
    .enumerate()
    {
        node.backup(
            &format!("restore --queue {selection} --as copy{number}"),
            &node.location(),
        )
        .await?;
        let restored = statements(&node, &format!("copy{number}"))
            .await?
            .to_string();
        assert!(
            !restored.contains("role/app\"") && restored.contains("role/kept\""),
            "{selection}: {restored}"
        );
    }
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_topic_returns_with_its_subscriptions_and_backlog_after_a_confirmation()
-> Result<()> {
    let node = Node::start(1).await?;
    let location = node.location();
    let webhook = Webhook::bind().await?;
    node.run_all(&[
        "queue create q",
        "topic create news",
        "topic subscribe news q",
        &format!("topic subscribe news {}", webhook.url),
    ])
    .await?;
    webhook.confirm(&node.server).await?;
    node.run("publish news waiting").await?;
    webhook.respond(503).await?;
    let restore = back_up(&node, &location).await? + " --skip-existing --ignore-revocations";
    node.run_all(&[
        "topic set news --subscription q RawMessageDelivery=true",
        &format!("topic unsubscribe news {} --yes", webhook.url),
        "topic delete news --yes",
    ])
    .await?;

    let unconfirmed = node.try_backup(&restore, &location).await?;
    rejected(&unconfirmed, "(topic news to 127.0.0.1) was deleted")?;
    assert_eq!(node.run("topic list").await?, json!([]));
    let report = node.backup(&format!("{restore} --yes"), &location).await?;
    assert_eq!(report["returned_access"].as_array().map(Vec::len), Some(2));
    let mut posted = webhook.respond(200).await?;
    if posted["Type"] == "UnsubscribeConfirmation" {
        posted = webhook.respond(200).await?;
    }
    assert_eq!(posted["Message"], "waiting");

    // The subscriptions are in force again, so the next restore needs no flag.
    let restore = back_up(&node, &location).await? + " --skip-existing";
    node.run("topic delete news --yes").await?;
    let report = node.backup(&restore, &location).await?;
    assert_eq!(report["subscriptions"], 2, "{report}");
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn access_that_was_brought_back_survives_the_next_restore() -> Result<()> {
    let (first, second, third) = tokio::try_join!(Node::start(1), Node::start(1), Node::start(1))?;
    let location = first.location();
    first
        .run_all(&["tenant create acme", "token create old --role admin"])
        .await?;
    create_issuer(&first, "old", "old").await?;
    first
        .run("iam-role create acme old --issuer old --subject s --full-access")
        .await?;
    let key = first.run("key create acme").await?;
    let mut restore = back_up(&first, &location).await? + " --ignore-revocations --yes";
    first
        .run_all(&[
            &format!("key delete {}", text(&key, "access_key_id")?),
            "token delete old --yes",
            "iam-role delete acme old --yes",
            "issuer delete old --yes",
            "token create late --role admin",
        ])
        .await?;
    back_up(&first, &location).await?;

    for (node, returned) in [(&second, 4), (&third, 0)] {
        let report = node.backup(&restore, &location).await?;
        assert_eq!(
            report["returned_access"].as_array().map(Vec::len),
            Some(returned),
            "{report}"
        );
        for kind in ["token", "issuer", "iam-role"] {
            assert_eq!(names(node, kind).await?, "old", "{kind} {report}");
        }
        assert_eq!(key_count(node).await?, 1);
        restore = back_up(node, &location).await?;
    }
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_tag_that_denies_one_key_and_admits_another_is_restored_as_unknown() -> Result<()> {
    let node = Node::start(1).await?;
    let location = node.location();
    let file = node.server.folder().join("policy.json");
    for effect in ["Allow", "Deny"] {
        let condition = json!({ "StringEquals": { "aws:ResourceTag/locked": "yes" } });
        let statement =
            json!({ "Effect": effect, "Action": "sqs:*", "Resource": "*", "Condition": condition });
        fs::write(&file, json!({ "Statement": [statement] }).to_string())?;
        node.run(&format!("key create default --policy {}", file.display()))
            .await?;
    }
    node.run("queue create q").await?;
    let restore = back_up(&node, &location).await? + " --queue q";
    let tags = json!({ "QueueUrl": queue_url("q"), "Tags": { "locked": "yes" } });
    node.call("TagQueue", tags).await?;

    let report = node
        .backup(&format!("{restore} --as copy"), &location)
        .await?;
    node.backup(
        &format!("{restore} --as trusted --with-later-access"),
        &location,
    )
    .await?;
    // Only a digest of the last tags outlives the queue.
    node.run("queue delete q --yes").await?;
    node.backup(&restore, &location).await?;
    let unknown = "hikyaku:unknown";
    for (queue, value) in [("copy", unknown), ("trusted", "yes"), ("q", unknown)] {
        let shown = node.run(&format!("queue show {queue}")).await?;
        assert_eq!(shown["Tags"], json!({ "locked": value }), "{queue}");
    }
    assert!(
        report["later_access"].to_string().contains(unknown),
        "{report}"
    );
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_namesake_without_a_policy_revokes_in_every_restore() -> Result<()> {
    let node = Node::start(1).await?;
    let location = node.location();
    node.run(&format!(
        "topic create t Policy={}",
        allow_everybody("sns:Publish")
    ))
    .await?;
    let restore = back_up(&node, &location).await? + " --skip-existing";
    node.run_all(&["topic delete t --yes", "topic create t"])
        .await?;
    for flag in ["", "--with-later-access"] {
        node.run("topic delete t --yes").await?;
        node.backup(&format!("{restore} {flag}"), &location).await?;
        let shown = node.run("topic show t").await?.to_string();
        assert!(!shown.contains("sns:Publish"), "{flag} {shown}");
    }
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn withheld_access_is_not_revoked_until_its_grant_changes() -> Result<()> {
    let node = Node::start(1).await?;
    let location = node.location();
    let narrow = "sqs:SendMessage";
    let wide = "sqs:*";
    let set = |action: &str| format!("queue set q Policy={}", allow_everybody(action));
    let restored_action = async |restore: &str, flag: &str| {
        node.run("queue delete q --yes").await?;
        node.backup(&format!("{restore} --queue q {flag}"), &location)
            .await?;
        let policy = statements(&node, "q").await?.to_string();
        anyhow::Ok(
            [wide, narrow]
                .into_iter()
                .find(|action| policy.contains(action)),
        )
    };
    let flag = "--with-later-access";
    node.run_all(&["queue create q", &set(narrow)]).await?;
    let first = back_up(&node, &location).await?;
    node.run(&set(wide)).await?;
    let second = back_up(&node, &location).await?;

    assert_eq!(restored_action(&first, "").await?, Some(narrow));
    assert_eq!(restored_action(&first, flag).await?, Some(wide));
    assert_eq!(restored_action(&first, "").await?, Some(narrow));
    assert_eq!(restored_action(&second, "").await?, Some(wide));

    // The withheld state is no later access for a backup from after the restore.
    assert_eq!(restored_action(&first, "").await?, Some(narrow));
    let third = back_up(&node, &location).await?;
    for (restore, copy, action) in [(&first, "early", wide), (&third, "late", narrow)] {
        node.backup(
            &format!("{restore} --queue q --as {copy} {flag}"),
            &location,
        )
        .await?;
        let policy = statements(&node, copy).await?.to_string();
        assert!(policy.contains(action), "{copy} {policy}");
    }

    node.run_all(&[&set(wide), &set(narrow)]).await?;
    assert_eq!(restored_action(&first, flag).await?, Some(narrow));
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_rule_is_disabled_only_by_an_edit_that_may_give_access() -> Result<()> {
    let node = Node::start(1).await?;
    let location = node.location();
    node.run_all(&["queue create q", "bus create b"]).await?;
    for rule in ["described", "pattern", "target"] {
        node.run(&format!(
            r#"bus put-rule b {rule} EventPattern={{"source":["a"]}}"#
        ))
        .await?;
    }
    node.run("bus put-target b target q Input=0").await?;
    let restore = back_up(&node, &location).await? + " --skip-existing";
    node.run_all(&[
        r#"bus put-rule b described EventPattern={"source":["a"]} Description=new"#,
        r#"bus put-rule b pattern EventPattern={"source":["b"]}"#,
        "bus put-target b target q Input=1",
    ])
    .await?;
    back_up(&node, &location).await?;

    let target = Node::start(1).await?;
    let trusting = Node::start(1).await?;
    for (cluster, flag, is_disabled) in [
        (&target, "", true),
        (&trusting, "--with-later-access", false),
    ] {
        let report = cluster
            .backup(&format!("{restore} {flag}"), &location)
            .await?;
        let bus = cluster.run("bus show b").await?;
        let disabled =
            [0, 1, 2].map(|rule| bus["Rules"][rule]["Attributes"]["State"] == "DISABLED");
        assert_eq!(disabled, [false, is_disabled, is_disabled], "{report}");
        // The next restore sees what this one has withheld.
        back_up(cluster, &location).await?;
    }
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_namesake_excludes_other_tenants_in_every_restore() -> Result<()> {
    let node = Node::start(1).await?;
    let location = node.location();
    let policy = allow_everybody("sns:Subscribe");
    node.run_all(&[
        "queue create inbox",
        "tenant create acme --id 111111111111",
        &format!("topic create t Policy={policy} --tenant acme"),
    ])
    .await?;
    let subscribe = subscription("arn:aws:sns:us-east-1:111111111111:t", &queue_arn("inbox"));
    node.server.connect().await?.query(subscribe).await?;
    let first = back_up(&node, &location).await?;
    let delete = "topic delete t --yes --tenant acme";
    node.run_all(&[delete, "topic create t --tenant acme"])
        .await?;
    let is_subscribed_after = async |restore: &str| {
        node.run(delete).await?;
        node.backup(&format!("{restore} --skip-existing"), &location)
            .await?;
        let shown = node.run("topic show t --tenant acme").await?;
        anyhow::Ok(shown.to_string().contains("inbox"))
    };

    assert!(!is_subscribed_after(&first).await?);
    assert!(!is_subscribed_after(&first).await?, "the second restore");

    assert!(is_subscribed_after(&format!("{first} --ignore-revocations --yes")).await?);
    let second = back_up(&node, &location).await?;
    assert!(is_subscribed_after(&second).await?);
    Ok(())
}
