//! Volumes that are copied and restored elsewhere, while the nodes that they were copied from live.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use hikyaku_chaos::client::Wanted;
use hikyaku_cluster_tests::operator::operate;
use hikyaku_cluster_tests::process::{Server, binary};

const QUEUE: &str = "orders";

fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        match entry.file_type()?.is_dir() {
            true => copy(&entry.path(), &to)?,
            false => drop(fs::copy(entry.path(), to)?),
        }
    }
    Ok(())
}

async fn send(server: &Server, body: &str) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    let url = connection.create_queue(QUEUE, &[]).await?;
    connection.send_text(&url, body).await
}

/// The bodies that are there, which stay.
async fn bodies(server: &Server) -> anyhow::Result<Vec<String>> {
    let mut connection = server.connect().await?;
    let url = connection.create_queue(QUEUE, &[]).await?;
    let wanted = Wanted {
        max: 10,
        visibility_timeout: Some(0),
        wait: None,
    };
    let received = connection.receive(&url, wanted).await?;
    let mut bodies: Vec<String> = received.into_iter().map(|it| it.body).collect();
    bodies.sort();
    Ok(bodies)
}

async fn cluster_of(server: &Server) -> anyhow::Result<String> {
    let status = operate(&[server.admin()], &["cluster", "status"]).await?;
    let cluster = status.shown["cluster"].as_str();
    Ok(cluster.context(status.said)?.to_owned())
}

/// As the manual says: all nodes are stopped, their volumes copied, and the nodes started again. The copies
/// start beside them, at other addresses.
#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn copied_volumes_are_restored_while_the_originals_live() -> anyhow::Result<()> {
    let mut originals = Server::start_cluster(3).await?;
    send(&originals[0], "before").await?;
    for server in &mut originals {
        server.terminate().await?;
    }
    let mut copies = Server::cluster(3)?;
    for (original, copied) in originals.iter().zip(&copies) {
        copy(&original.data_dir(), &copied.data_dir())?;
    }
    Server::restart_all(&mut originals).await?;

    // Without the command the same node is started twice.
    for said in ["its volume was copied", "hikyaku volume new-cluster"] {
        copies[0].launch()?;
        assert!(!copies[0].ended().await?.success());
        let log = copies[0].log_tail();
        assert!(log.contains(said), "{log}");
    }

    let id = "0123456789abcdef0123456789abcdef";
    for copied in &copies {
        let mut command = Command::new(binary()?);
        let command = command.args(["volume", "new-cluster", "--cluster", id, "--data-dir"]);
        ensure!(command.arg(copied.data_dir()).status()?.success());
    }
    Server::restart_all(&mut copies).await?;
    assert_eq!(cluster_of(&copies[1]).await?, id);
    assert_ne!(cluster_of(&originals[1]).await?, id);

    send(&copies[1], "restored").await?;
    send(&originals[1], "original").await?;
    assert_eq!(bodies(&copies[2]).await?, ["before", "restored"]);
    assert_eq!(bodies(&originals[2]).await?, ["before", "original"]);
    Ok(())
}
