//! What format level 16 adds to a fixture: the record of a deleted token, and an encrypted input of a target.
//! Level 19 adds the record of a change of a recreated topic.
//! Level 20 adds the records of a topic that was recreated without a policy, and of a repeated `Subscribe`.

use anyhow::ensure;
use hikyaku_cluster_tests::operator::run;
use hikyaku_cluster_tests::process::Server;
use hikyaku_cluster_tests::requests::allow_everybody;

/// A backup from before the deletion, beside the volumes.
fn location(server: &Server) -> String {
    server
        .folder()
        .join("cluster/backups")
        .display()
        .to_string()
}

pub async fn fill(server: &Server) -> anyhow::Result<()> {
    let create_topic = format!(
        "topic create shared Policy={} --tenant grants",
        allow_everybody("sns:Publish")
    );
    for command in [
        "tenant create grants",
        &create_topic,
        &create_topic.replace("shared", "blank"),
        "token create kept --role tenant --tenant grants",
        "token create deleted --role tenant --tenant grants",
        &format!("backup create {}", location(server)),
        "token delete deleted --yes",
        "topic delete shared --yes --tenant grants",
        &create_topic,
        "topic set shared Policy= --tenant grants",
        "topic delete shared --yes --tenant grants",
        "topic delete blank --yes --tenant grants",
        "topic create blank --tenant grants",
        "topic delete blank --yes --tenant grants",
        "queue create inbox --tenant grants",
        "topic create repeated --tenant grants",
        "topic subscribe repeated inbox --tenant grants",
        "topic subscribe repeated inbox --tenant grants",
        r#"bus put-rule default all EventPattern={"source":["a"]} --tenant grants"#,
        "bus put-target default all inbox Input=[16] --tenant grants",
    ] {
        run(server, command).await?;
    }
    Ok(())
}

pub async fn check(server: &Server) -> anyhow::Result<()> {
    run(
        server,
        "bus send default {} --source a --detail-type b --tenant grants",
    )
    .await?;
    let messages = run(server, "receive inbox --wait 20 --tenant grants").await?;
    ensure!(messages[0]["Body"] == "[16]", "{messages}");
    run(server, "tenant delete grants --yes").await?;
    run(
        server,
        &format!("backup restore {} --tenant grants", location(server)),
    )
    .await?;
    let tokens = run(server, "token list").await?.to_string();
    ensure!(
        tokens.contains(r#""kept""#) && !tokens.contains(r#""deleted""#),
        "{tokens}"
    );
    Ok(())
}

/// From level 19. It follows [`check`], which restores the topics.
pub async fn check_namesakes(server: &Server, level: u32) -> anyhow::Result<()> {
    for name in std::iter::once("shared").chain((level >= 20).then_some("blank")) {
        let topic = run(server, &format!("topic show {name} --tenant grants")).await?;
        ensure!(!topic.to_string().contains("sns:Publish"), "{topic}");
    }
    Ok(())
}

/// Below level 16, a restore says that later backups may not show every revocation.
pub async fn check_warning(server: &Server) -> anyhow::Result<()> {
    let location = server
        .folder()
        .join("without-records")
        .display()
        .to_string();
    let first = run(server, &format!("backup create {location}")).await?;
    let id = first["id"].as_str().unwrap_or_default();
    let restore =
        format!("backup restore {location} --backup {id} --tenant shop --skip-existing --dry-run");
    for is_expected in [false, true] {
        let report = run(server, &restore).await?.to_string();
        ensure!(
            report.contains("no records of revocations") == is_expected,
            "{report}"
        );
        run(server, &format!("backup create {location}")).await?;
    }
    Ok(())
}
