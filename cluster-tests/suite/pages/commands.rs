//! The commands and configuration files on the pages work as they stand there.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use hikyaku_cluster_tests::operator::{admins, operate};
use hikyaku_cluster_tests::process::{Server, binary};
use hikyaku_server::Loaded;
use hikyaku_test_support::wait::{Wait, retry_unless};
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::timeout;

use super::{Block, Page, manual};

/// What the pages call the ports of the server, and a node.
pub(super) const CLIENTS: &str = "127.0.0.1:9324";
pub(super) const OPERATORS: &str = "127.0.0.1:9326";
const NODE: &str = "NODE";

/// For all commands of a page together; a node loses its replicas meanwhile.
const DEADLINE: Duration = Duration::from_secs(400);
const WAIT: Wait = Wait::for_secs(DEADLINE.as_secs());

/// What becomes of a block of shell commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mark {
    Dev,
    Cluster,
    /// Another test runs it, or none, and the page says why.
    Elsewhere,
}

/// `None` for blocks in other languages.
fn mark(page: &Page, block: &Block<'_>) -> Option<Mark> {
    let mark = match block.info.split_once(' ').unwrap_or((block.info, "")) {
        ("sh", "run=dev") => Mark::Dev,
        ("sh", "run=cluster") => Mark::Cluster,
        ("sh", "run=awscli" | "run=replacement" | "run=tenants" | "run=tenants-eventually") => {
            Mark::Elsewhere
        }
        ("sh", why) if why.starts_with("skip=\"") && why.len() > 8 => Mark::Elsewhere,
        ("sh", mark) => panic!("{}: a block is marked {mark:?}", page.path.display()),
        _ => return None,
    };
    Some(mark)
}

/// All commands of a page with this mark, one after the other: a later one may need an earlier one.
fn script(page: &Page, wanted: Mark) -> Option<String> {
    let blocks = page.blocks();
    let blocks = blocks.iter().filter(|it| mark(page, it) == Some(wanted));
    let script: String = blocks.map(|block| &*block.text).collect();
    (!script.is_empty()).then_some(script)
}

/// Runs commands in a folder of their own, with the built program in the path.
pub(super) async fn run(page: &Page, script: &str, folder: &TempDir) -> anyhow::Result<()> {
    let programs = folder.path().join("bin");
    fs::create_dir(&programs)?;
    symlink(binary()?, programs.join("hikyaku"))?;
    let path = std::env::var("PATH").context("there is a path")?;
    let output = Command::new("bash")
        .args(["-euxo", "pipefail", "-c", script])
        .current_dir(folder.path())
        .env("PATH", format!("{}:{path}", programs.display()))
        // Contexts are saved there.
        .env("XDG_CONFIG_HOME", folder.path().join("config"))
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output = timeout(DEADLINE, output)
        .await
        .context("the commands do not end")??;
    let page = page.path.display();
    ensure!(
        output.status.success(),
        "{page}: {}\n{}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

/// Waits until a new cluster has no problem, and the node at this address its share of the replicas.
async fn settled(servers: &[Server], address: &str) -> anyhow::Result<()> {
    let admins = admins(servers);
    WAIT.poll(async || {
        let nodes = operate(&admins, &["node", "list"]).await?.shown;
        // Read second: before the first move begins, nothing is moving either.
        let status = operate(&admins, &["cluster", "status"]).await?;
        let mut nodes = nodes.as_array().into_iter().flatten();
        let node = nodes.find(|node| node["address"] == address);
        let has_replicas = node.is_some_and(|node| node["replicas"] != 0);
        let is_settled = status.code == 0 && status.shown["moving"] == 0 && has_replicas;
        retry_unless(is_settled, format!("{status:?}"))
    })
    .await
}

/// Commands that create the queues of a page's examples for AWS's command line, which another test runs.
fn awscli_queues(page: &Page) -> String {
    let blocks = page.blocks();
    let blocks = blocks.iter().filter(|block| block.info == "sh run=awscli");
    let names = blocks.flat_map(|block| block.text.split("create-queue --queue-name ").skip(1));
    let names = names.filter_map(|following| following.split_whitespace().next());
    names
        .flat_map(|name| ["hikyaku queue create ", name, "\n"])
        .collect()
}

/// All pages share the server, as they do for a reader, who comes to the reference of the commands last.
#[tokio::test(crate = "seeded")]
async fn commands_for_one_server_work() -> anyhow::Result<()> {
    let mut server = Server::alone(&[])?;
    server.use_sealing_key()?;
    server.restart().await?;
    let admin = server.admin();
    let mut in_order = manual();
    in_order.sort_by_key(|page| page.path.ends_with("cli.md"));
    let mut pages = 0;
    for page in in_order {
        let mut commands = awscli_queues(&page);
        commands.push_str(&script(&page, Mark::Dev).unwrap_or_default());
        if commands.is_empty() {
            continue;
        }
        let commands = commands.replace(CLIENTS, &server.address().to_string());
        let commands = commands.replace(OPERATORS, &admin.to_string());
        let commands = format!("export HIKYAKU_ADMIN_ADDRESS={admin}\n{commands}");
        run(&page, &commands, &tempfile::tempdir()?).await?;
        pages += 1;
    }
    ensure!(pages > 0, "no page has commands for one server");
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn commands_for_a_cluster_work() -> anyhow::Result<()> {
    let mut pages = 0;
    for page in manual() {
        let Some(script) = script(&page, Mark::Cluster) else {
            continue;
        };
        let servers = Server::start_cluster(3).await?;
        let joined = Server::start_joining(&servers).await?;
        let node = joined.peer_address().context("a node has an address")?;
        settled(&servers, node).await?;
        let admin = servers[0].admin();
        let script = script.replace(OPERATORS, &admin.to_string());
        let script = script.replace(NODE, node);
        let script = format!("export HIKYAKU_ADMIN_ADDRESS={admin}\n{script}");
        run(&page, &script, &tempfile::tempdir()?).await?;
        pages += 1;
    }
    ensure!(pages > 0, "no page has commands for a cluster");
    Ok(())
}

#[test]
fn configuration_files_are_good() {
    let folder = tempfile::tempdir().expect("there is room for a file");
    let file = folder.path().join("hikyaku.toml");
    let mut checked = 0;
    for page in manual() {
        for block in page.blocks().iter().filter(|it| it.info == "toml") {
            fs::write(&file, &block.text).expect("a file can be written");
            if let Err(error) = Loaded::load(None, Some(&file), [], []) {
                panic!("{}: {error}\n{}", page.path.display(), block.text);
            }
            checked += 1;
        }
    }
    assert!(checked > 0, "no page has a configuration file");
}
