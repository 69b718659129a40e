//! What format level 10 adds to a fixture: encrypted messages, and a queue that was restored from a backup.

use anyhow::ensure;
use hikyaku_cluster_tests::operator::run;
use hikyaku_cluster_tests::process::Server;

/// Messages are encrypted only from here on: the large ones would not compress.
pub async fn fill(server: &Server) -> anyhow::Result<()> {
    let location = server.folder().join("backups");
    let location = location.display();
    for command in [
        "encryption enable --yes",
        "queue create old-encrypted",
        "send old-encrypted first --attribute kind=paid",
        "encryption rotate default",
        "send old-encrypted second --attribute kind=paid",
        &format!("backup create {location}"),
        &format!("backup restore {location} --queue old-encrypted --as old-restored"),
    ] {
        run(server, command).await?;
    }
    Ok(())
}

pub async fn check(server: &Server) -> anyhow::Result<()> {
    for queue in ["old-encrypted", "old-restored"] {
        let shown = run(server, &format!("queue show {queue}")).await?;
        ensure!(shown["Encrypted"] == true, "{shown}");
        let messages = run(server, &format!("receive {queue} --max 10 --wait 20")).await?;
        let messages = messages.as_array().into_iter().flatten();
        let paid = messages.filter(|it| it["MessageAttributes"]["kind"]["StringValue"] == "paid");
        let bodies: Vec<_> = paid.map(|it| &it["Body"]).collect();
        ensure!(bodies == ["first", "second"], "{queue} has {bodies:?}");
    }
    Ok(())
}
