//! `doctor` names the rules and schedules that the policy of another tenant's target does not name.

use serde_json::{Value, json};

use crate::backup::node::Node;

const SENDER: &str = "111111111111";

fn policy(action: &str, condition: &Value) -> String {
    let services = json!({ "Service": ["events.amazonaws.com", "scheduler.amazonaws.com", "sns.amazonaws.com"] });
    format!(
        "Policy={}",
        json!({ "Statement": [{ "Effect": "Allow", "Principal": services, "Action": action, "Condition": condition }] })
    )
}

async fn findings(node: &Node) -> anyhow::Result<Vec<Value>> {
    let report = node.try_run("doctor").await?.shown;
    Ok(report
        .as_array()
        .into_iter()
        .flatten()
        .filter(|finding| finding["check"] == "targets")
        .cloned()
        .collect())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn doctor_names_the_targets_that_allow_only_the_service() -> anyhow::Result<()> {
    let node = Node::start(1).await?;
    let anyone = json!({ "Bool": { "aws:SecureTransport": "true" } });
    node.run_all(&[
        &format!("tenant create acme --id {SENDER}"),
        &format!("queue create inbox {}", policy("sqs:SendMessage", &anyone)),
        &format!("topic create news {}", policy("sns:Publish", &anyone)),
        r#"bus put-rule default own EventPattern={"source":["a"]}"#,
        "bus put-target default own inbox",
    ])
    .await?;
    assert_eq!(findings(&node).await?, [] as [Value; 0]);

    node.run_all(&[
        r#"bus put-rule default all EventPattern={"source":["a"]} --tenant acme"#,
        "bus put-target default all a Target=arn:aws:sns:us-east-1:000000000000:news --tenant acme",
        "bus put-target default all b Target=arn:aws:sns:us-east-1:000000000000:absent --tenant acme",
        "bus put-target default all c Target=arn:aws:sqs:us-east-1:999999999999:absent --tenant acme",
        "topic create own --tenant acme",
        "topic subscribe own absent DeadLetterQueue=arn:aws:sqs:us-east-1:000000000000:inbox --tenant acme",
        "schedule create later at(2150-01-01T09:00:00) arn:aws:sqs:us-east-1:000000000000:inbox --tenant acme",
    ]).await?;
    let found = findings(&node).await?;
    assert_eq!(found.len(), 3, "{found:?}");
    for (finding, names) in found.iter().zip([
        [":inbox ", "schedule/default/later"],
        [":inbox ", ":own"],
        [":news ", "rule/all"],
    ]) {
        assert!(
            finding["ok"] == false && names.iter().all(|name| finding.to_string().contains(name)),
            "{finding}"
        );
    }

    let named = json!({ "StringEquals": { "aws:SourceAccount": SENDER } });
    node.run_all(&[
        &format!("queue set inbox {}", policy("sqs:SendMessage", &named)),
        &format!("topic set news {}", policy("sns:Publish", &named)),
    ])
    .await?;
    let found = findings(&node).await?;
    assert!(
        found.len() == 1 && found[0]["ok"] == true && !found[0].to_string().contains("warning"),
        "{found:?}"
    );
    Ok(())
}
