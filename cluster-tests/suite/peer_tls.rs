//! Nodes that prove to each other who they are, with files of certificates as an operator has them.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::Context;
use hikyaku_cluster_tests::operator::{run, try_run};
use hikyaku_cluster_tests::process::Server;
use hikyaku_test_support::wait::{Wait, retry, retry_unless};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tempfile::TempDir;

const CLUSTER: &str = "orders.hikyaku";

const HOSTS: [Ipv4Addr; 3] = [
    Ipv4Addr::new(127, 0, 0, 1),
    Ipv4Addr::new(127, 0, 0, 2),
    Ipv4Addr::new(127, 0, 0, 3),
];

const STRANGER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 4);

const WAIT: Wait = Wait::for_secs(120).every_ms(200);

/// An authority that signs certificates.
struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> anyhow::Result<Self> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate()?;
        Ok(Self(CertifiedIssuer::self_signed(params, key)?))
    }
}

/// The files of one node.
struct Files {
    folder: TempDir,
}

impl Files {
    /// A certificate by `signer` for the cluster and this host, and the authorities to trust.
    fn new(signer: &Authority, host: Ipv4Addr, trusted: &[&Authority]) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let files = Self { folder };
        files.show(signer, host)?;
        files.trust(trusted)?;
        Ok(files)
    }

    fn show(&self, signer: &Authority, host: Ipv4Addr) -> anyhow::Result<()> {
        self.show_for(signer, &[host])
    }

    fn show_for(&self, signer: &Authority, hosts: &[Ipv4Addr]) -> anyhow::Result<()> {
        let mut names = vec![CLUSTER.to_owned()];
        names.extend(hosts.iter().map(ToString::to_string));
        let key = KeyPair::generate()?;
        let certificate = CertificateParams::new(names)?.signed_by(&key, &signer.0)?;
        // What is half replaced fits nothing, and is looked at again.
        fs::write(self.path("key"), key.serialize_pem())?;
        fs::write(self.path("cert"), certificate.pem())?;
        Ok(())
    }

    fn trust(&self, authorities: &[&Authority]) -> anyhow::Result<()> {
        let texts: String = authorities.iter().map(|it| it.0.pem()).collect();
        fs::write(self.path("ca"), texts)?;
        Ok(())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn give_to(&self, server: &mut Server) {
        let [cert, key, ca] = ["cert", "key", "ca"].map(|name| self.path(name));
        let text = |path: &Path| path.display().to_string();
        server.argue(&[
            "--cluster-tls-name",
            CLUSTER,
            "--cluster-tls-cert-file",
            &text(&cert),
            "--cluster-tls-key-file",
            &text(&key),
            "--cluster-tls-ca-file",
            &text(&ca),
            "--tls-reload-ms",
            "100",
        ]);
    }
}

async fn start(authority: &Authority) -> anyhow::Result<(Vec<Server>, Vec<Files>)> {
    let mut servers = Server::cluster_on(&HOSTS)?;
    let mut files = Vec::new();
    for (server, host) in servers.iter_mut().zip(HOSTS) {
        let own = Files::new(authority, host, &[authority])?;
        own.give_to(server);
        files.push(own);
    }
    Server::restart_all(&mut servers).await?;
    Ok((servers, files))
}

/// How many nodes the cluster has, as the first one knows them, and under which names.
async fn names(servers: &[Server]) -> anyhow::Result<Vec<String>> {
    let listed = run(&servers[0], "node list").await?;
    let listed = listed.as_array().context("a list")?.iter();
    let name = listed.map(|node| {
        Ok(node["certificate_name"]
            .as_str()
            .context("a name")?
            .to_owned())
    });
    name.collect()
}

async fn known_as(servers: &[Server], expected: &[Ipv4Addr]) -> anyhow::Result<()> {
    let mut expected: Vec<String> = expected.iter().map(ToString::to_string).collect();
    expected.sort();
    WAIT.poll(async || {
        let mut found = names(servers).await.map_err(retry)?;
        found.sort();
        retry_unless(found == expected, format!("{found:?} are not {expected:?}"))
    })
    .await
}

/// Three nodes form a cluster; one whose certificate is another authority's never meets them, nor does
/// one that comes back under another name.
#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn only_who_proves_itself_is_of_the_cluster() -> anyhow::Result<()> {
    let authority = Authority::new()?;
    let (mut servers, files) = start(&authority).await?;
    known_as(&servers, &HOSTS).await?;

    let foreign = Authority::new()?;
    let own = Files::new(&foreign, STRANGER, &[&foreign, &authority])?;
    let mut stranger = Server::joining_on(&servers, STRANGER)?;
    own.give_to(&mut stranger);
    stranger.launch()?;
    servers[0].logged("rejected a peer connection").await?;
    assert!(!stranger.is_ready().await);
    stranger.kill()?;

    // The volume of a node, with a good certificate of another name.
    let mut renamed = servers.pop().context("three")?;
    renamed.kill()?;
    files[2].show(&authority, STRANGER)?;
    renamed.listen_to_peers_on(STRANGER)?;
    renamed.argue(&["--log-level", "info,hikyaku_cluster=debug"]);
    renamed.launch()?;
    renamed
        .logged("the certificate is not valid for 127.0.0.3")
        .await?;
    assert!(!renamed.is_ready().await);
    renamed.kill()?;
    known_as(&servers, &HOSTS).await
}

/// A router is reached by no node: its certificate names the cluster alone, wherever it listens.
#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_router_needs_no_name_of_its_own() -> anyhow::Result<()> {
    let authority = Authority::new()?;
    let (servers, _files) = start(&authority).await?;
    let own = Files::new(&authority, STRANGER, &[&authority])?;
    own.show_for(&authority, &[])?;
    let mut router = Server::routing(&servers)?;
    own.give_to(&mut router);
    router.argue(&["--cluster-peer-listen", "0.0.0.0:9325"]);
    router.restart().await?;
    router.connect().await?.create_queue("served", &[]).await?;
    Ok(())
}

/// The authority is replaced while the cluster runs: no node is started again for it.
#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn renewed_certificates_are_taken_without_a_restart() -> anyhow::Result<()> {
    let (old, new) = (Authority::new()?, Authority::new()?);
    let (mut servers, files) = start(&old).await?;
    known_as(&servers, &HOSTS).await?;
    for (own, host) in files.iter().zip(HOSTS) {
        own.trust(&[&old, &new])?;
        own.show(&new, host)?;
    }
    for server in &servers {
        server.logged("reloaded the peer TLS credentials").await?;
    }
    // Who comes now trusts the new authority alone: it is ready only if the others show its
    // certificates.
    servers[2].kill()?;
    files[2].trust(&[&new])?;
    // Its pair may have been looked at between the two files.
    files[2].show(&new, HOSTS[2])?;
    servers[2].restart().await?;
    let mut other = servers[2].connect().await?;
    other.create_queue("served", &[]).await?;
    Ok(())
}

/// A node is known by the name in its certificate. One that moves shows a certificate for both names, so that
/// the others believe that it is the one that they knew.
#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_node_moves_with_a_certificate_for_its_old_name_too() -> anyhow::Result<()> {
    let authority = Authority::new()?;
    let (mut servers, files) = start(&authority).await?;
    known_as(&servers, &HOSTS).await?;
    servers[2].kill()?;
    files[2].show_for(&authority, &[HOSTS[2], STRANGER])?;
    servers[2].listen_to_peers_on(STRANGER)?;
    servers[2].restart().await?;
    let address = servers[2].peer_address().context("it has peers")?;
    let responds = WAIT.until("the moved node", async || {
        let listed = run(&servers[0], "node list").await?;
        let mut nodes = listed.as_array().into_iter().flatten();
        Ok(nodes.any(|node| node["address"] == address && node["answers"] == true))
    });
    responds.await.with_context(|| servers[2].log_tail())?;
    // Without the one that has moved there is no majority any more.
    servers[0].kill()?;
    let mut moved = servers[2].connect().await?;
    moved.create_queue("served", &[]).await?;
    Ok(())
}

/// Waits until the first node's status has `text`.
async fn status_has(servers: &[Server], text: &str) -> anyhow::Result<()> {
    WAIT.poll(async || {
        let status = try_run(&servers[0], "cluster status").await?;
        let has_text = status.shown.to_string().contains(text);
        retry_unless(has_text, format!("no {text} in {status:?}"))
    })
    .await
}

/// Removing the old CA closes every peer connection, also between the two nodes that have new certificates.
#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_running_node_is_shut_out_and_named_once_its_ca_is_removed() -> anyhow::Result<()> {
    let (old, new) = (Authority::new()?, Authority::new()?);
    let (servers, files) = start(&old).await?;
    known_as(&servers, &HOSTS).await?;
    for (own, host) in files.iter().zip(HOSTS).take(2) {
        own.show(&new, host)?;
        own.trust(&[&new])?;
    }
    let address = servers[2].peer_address().context("it has peers")?;
    let mismatch =
        format!("certificate_mismatch ({address} has a certificate from an untrusted CA)");
    status_has(&servers, &mismatch).await?;
    status_has(&servers, &format!("{address} is unreachable")).await?;

    files[2].show(&new, HOSTS[2])?;
    files[2].trust(&[&new])?;
    status_has(&servers, r#""troubles":[]"#).await
}
