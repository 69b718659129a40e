//! Tenants and access keys, from an operator's command to what a client is answered by each node.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::Credentials;
use aws_sdk_sqs::config::retry::RetryConfig;
use aws_sdk_sqs::error::ProvideErrorMetadata;
use hikyaku_cluster_tests::operator::{Answer, admins, operate};
use hikyaku_cluster_tests::process::Server;
use hikyaku_test_support::wait::{Wait, retry_unless};

use hikyaku_sources::walk;

/// For what a second is promised, on a machine that does other things as well.
const WAIT: Wait = Wait::for_secs(120).every_ms(50);

const REFUSED: Option<&str> = Some("InvalidClientTokenId");

/// Three nodes and a router that accept only keys that an operator created.
struct Cluster {
    servers: Vec<Server>,
}

/// A tenant's key.
#[derive(Clone)]
struct Key {
    id: String,
    secret: String,
}

impl Cluster {
    async fn start() -> anyhow::Result<Self> {
        let mut servers = Server::cluster(3)?;
        for server in &mut servers {
            // The search for leaked secrets reads every byte of the preallocated segments.
            server.argue(&["--storage-first-segment-bytes", "1MiB"]);
        }
        servers.push(Server::routing(&servers)?);
        servers.iter_mut().try_for_each(Server::require_keys)?;
        Server::restart_all(&mut servers).await?;
        Ok(Self { servers })
    }

    async fn operate(&self, arguments: &[&str]) -> anyhow::Result<Answer> {
        operate(&admins(&self.servers), arguments).await
    }

    async fn key(&self, tenant: &str) -> anyhow::Result<Key> {
        let made = self.operate(&["key", "create", tenant]).await?.well()?;
        let text = |name: &str| made[name].as_str().map(str::to_owned);
        Ok(Key {
            id: text("access_key_id").context("a key has an id")?,
            secret: text("secret").context("a key is shown once")?,
        })
    }

    /// Waits until every server answers the key so.
    async fn until_all(&self, key: &Key, code: Option<&str>) -> anyhow::Result<()> {
        for server in &self.servers {
            let client = client(server, key);
            let agrees = WAIT.every_ms(10).poll(async || {
                let found = answered(&client).await;
                retry_unless(found.as_deref() == code, format!("{found:?}, not {code:?}"))
            });
            agrees.await?;
        }
        Ok(())
    }

    /// Changes something, and waits until every server answers the key so.
    async fn changed(
        &self,
        arguments: &[&str],
        key: &Key,
        code: Option<&str>,
    ) -> anyhow::Result<()> {
        let answer = self.operate(arguments).await?;
        ensure!(answer.code == 0, "{arguments:?}: {}", answer.said);
        self.until_all(key, code).await
    }
}

fn client(server: &Server, key: &Key) -> Client {
    let credentials = Credentials::new(&*key.id, &*key.secret, None, None, "tests");
    crate::sdk::client(server.address(), credentials, RetryConfig::disabled())
}

/// The code with which a client is refused, if it is.
async fn answered(client: &Client) -> Option<String> {
    let refused = client.list_queues().send().await.err()?;
    Some(refused.code().unwrap_or("no code").to_owned())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn restrictions_of_a_key_change_at_run_time() -> anyhow::Result<()> {
    let cluster = Cluster::start().await?;
    cluster
        .operate(&["tenant", "create", "acme"])
        .await?
        .well()?;
    let create = [
        "key",
        "create",
        "acme",
        "--send",
        "*",
        "--idempotency-key",
        "first",
    ];
    let created = cluster.operate(&create).await?.well()?;
    ensure!(cluster.operate(&create).await?.well()?["secret"] == created["secret"]);
    let other = cluster
        .operate(&["key", "create", "acme", "--idempotency-key", "first"])
        .await?;
    ensure!(other.said.contains("other parameters"), "{other:?}");

    let text = |name: &str| {
        created[name]
            .as_str()
            .map(str::to_owned)
            .context("a key has it")
    };
    let key = Key {
        id: text("access_key_id")?,
        secret: text("secret")?,
    };
    cluster.until_all(&key, Some("AccessDenied")).await?;
    let update = async |change: &[&str], code| {
        cluster
            .changed(&[&["key", "update", &key.id], change].concat(), &key, code)
            .await
    };
    update(&["--no-policy"], None).await?;
    update(&["--expires", "10s"], REFUSED).await?;
    let shown = cluster.operate(&["key", "show", &key.id]).await?.well()?;
    ensure!(
        shown["state"] == "expired" && shown["last_used_at_ms"].is_u64(),
        "{shown}"
    );
    update(&["--no-expiry"], None).await
}

/// Whether any of these texts is in a file of the server.
fn leaked(server: &Server, texts: &[&str]) -> anyhow::Result<Option<PathBuf>> {
    let mut files = Vec::new();
    walk(server.folder(), &mut |file| files.push(file.to_owned()));
    files.retain(|file| *file != server.sealing_key_file());
    ensure!(!files.is_empty(), "a server writes something");
    for file in files {
        let mut bytes = fs::read(&file)?;
        let used = bytes.iter().rposition(|byte| *byte != 0);
        bytes.truncate(used.map_or(0, |last| last + 1));
        let holds = |text: &&str| bytes.windows(text.len()).any(|it| it == text.as_bytes());
        if texts.iter().any(holds) {
            return Ok(Some(file));
        }
    }
    Ok(None)
}

#[tokio::test(crate = "seeded", flavor = "multi_thread")]
async fn keys_come_and_go_at_every_node_and_router() -> anyhow::Result<()> {
    let mut cluster = Cluster::start().await?;
    let made = cluster
        .operate(&["tenant", "create", "acme"])
        .await?
        .well()?;
    let again = cluster
        .operate(&["tenant", "create", "acme"])
        .await?
        .well()?;
    ensure!(made["tenant"] == again["tenant"], "{made} {again}");
    let id = made["tenant"].as_str().context("a tenant has an id")?;
    cluster
        .operate(&["tenant", "create", "other"])
        .await?
        .well()?;
    let (key, other) = (cluster.key("acme").await?, cluster.key("other").await?);
    cluster.until_all(&key, None).await?;
    cluster.until_all(&other, None).await?;

    let queue = client(&cluster.servers[3], &key)
        .create_queue()
        .queue_name("orders");
    let url = queue.send().await?.queue_url.context("a queue has a URL")?;
    ensure!(url.ends_with(&format!("/{id}/orders")), "{url}");
    let stranger = client(&cluster.servers[0], &other);
    let sent = stranger.send_message().queue_url(&url).message_body("m");
    let missing = sent.send().await.err().context("it is not theirs")?;
    let code = missing.code().unwrap_or_default();
    ensure!(code == "AWS.SimpleQueueService.NonExistentQueue", "{code}");

    cluster
        .changed(&["key", "disable", &key.id], &key, REFUSED)
        .await?;
    cluster
        .changed(&["key", "enable", &key.id], &key, None)
        .await?;
    cluster
        .changed(&["tenant", "suspend", "acme"], &key, REFUSED)
        .await?;
    cluster.until_all(&other, None).await?;
    cluster
        .changed(&["tenant", "resume", id], &key, None)
        .await?;

    cluster.operate(&["key", "disable", &other.id]).await?;
    for server in &mut cluster.servers {
        server.terminate().await?;
    }
    for server in &cluster.servers {
        let sealing_key = fs::read_to_string(server.sealing_key_file())?;
        let leaked = leaked(server, &[&key.secret, &other.secret, &sealing_key[..22]])?;
        ensure!(leaked.is_none(), "a secret is in {leaked:?}");
    }
    Server::restart_all(&mut cluster.servers).await?;
    cluster.until_all(&key, None).await?;
    cluster.until_all(&other, REFUSED).await?;
    let keys = cluster.operate(&["key", "list"]).await?.well()?;
    ensure!(keys.as_array().is_some_and(|it| it.len() == 2), "{keys}");
    ensure!(!keys.to_string().contains("secret"), "{keys}");
    cluster
        .changed(&["key", "delete", &key.id], &key, REFUSED)
        .await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread")]
async fn a_deleted_tenant_leaves_nothing_and_its_id_is_not_given_again() -> anyhow::Result<()> {
    let cluster = Cluster::start().await?;
    let id = "123456789012";
    let create = ["tenant", "create", "gone", "--id", id];
    cluster.operate(&create).await?.well()?;
    let key = cluster.key(id).await?;
    cluster.until_all(&key, None).await?;
    let client = client(&cluster.servers[0], &key);
    for name in ["one", "two"] {
        client.create_queue().queue_name(name).send().await?;
    }
    let unsure = cluster.operate(&["tenant", "delete", "gone"]).await?;
    ensure!(
        unsure.code == 1 && unsure.said.contains("--yes"),
        "{unsure:?}"
    );
    cluster.until_all(&key, None).await?;
    cluster
        .changed(&["tenant", "delete", "gone", "--yes"], &key, REFUSED)
        .await?;
    WAIT.poll(async || {
        let tenants = cluster
            .operate(&["tenant", "list", "--all"])
            .await?
            .well()?;
        let mut all = tenants.as_array().context("a list")?.iter();
        let gone = all.find(|it| it["tenant"] == id).context("it is known")?;
        retry_unless(gone["state"] == "deleted", gone)?;
        ensure!(gone["queues"] == 0 && gone["keys"] == 0, "{gone}");
        Ok(())
    })
    .await?;
    let again = cluster.operate(&create).await?;
    ensure!(
        again.code == 1 && again.said.contains("never reused"),
        "{again:?}"
    );
    let default = cluster.operate(&["tenant", "suspend", "default"]).await?;
    ensure!(default.code == 1, "{default:?}");
    let unknown = cluster.operate(&["key", "create", "nobody"]).await?;
    ensure!(
        unknown.code == 1 && unknown.said.contains("nobody"),
        "{unknown:?}"
    );
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread")]
async fn without_a_sealing_key_an_operator_is_told_what_to_set() -> anyhow::Result<()> {
    let server = Server::start().await?;
    let admin = [server.admin()];
    operate(&admin, &["tenant", "create", "acme"])
        .await?
        .well()?;
    let refused = operate(&admin, &["key", "create", "acme"]).await?;
    let told = refused.said.contains("auth.sealing_key_file");
    ensure!(refused.code == 1 && told, "{refused:?}");
    Ok(())
}
