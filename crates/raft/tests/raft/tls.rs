//! Nodes with certificates of one cluster, and nodes without.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use hikyaku_raft::{BoxedStream, Credentials, CredentialsError, Net, SecureNet};
use hikyaku_test_node::{Wires, address};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};
use rustls::RootCertStore;
use rustls::crypto::aws_lc_rs;
use rustls::sign::CertifiedKey;
use tokio::io::AsyncReadExt;
use tokio::sync::watch;

use crate::support::{Member, Setup, add, all_have, disks, leader_of, total, until};

const CLUSTER: &str = "orders.hikyaku";

/// The authority that signs certificates.
struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("drawn");
        Self(CertifiedIssuer::self_signed(params, key).expect("signed"))
    }

    /// A certificate with these names, changed by `change` before it is signed.
    fn issue(
        &self,
        names: [&str; 2],
        change: impl FnOnce(&mut CertificateParams),
    ) -> Arc<CertifiedKey> {
        let names = names.map(str::to_owned).to_vec();
        let mut params = CertificateParams::new(names).expect("names");
        change(&mut params);
        let key = KeyPair::generate().expect("drawn");
        let certificate = params.signed_by(&key, &self.0).expect("signed");
        let key = key.serialize_der().try_into().expect("a key");
        let chain = vec![certificate.der().clone()];
        let pair = CertifiedKey::from_der(chain, key, &aws_lc_rs::default_provider());
        Arc::new(pair.expect("a pair"))
    }

    /// What node `node` should have.
    fn node(&self, node: u64) -> Arc<CertifiedKey> {
        self.issue([CLUSTER, &format!("node-{node}")], |_| {})
    }
}

fn credentials(trusted: &[&Authority], own: Arc<CertifiedKey>) -> Credentials {
    let mut roots = RootCertStore::empty();
    for authority in trusted {
        roots.add(authority.0.der().clone()).expect("a certificate");
    }
    Credentials::new(roots, own).expect("usable")
}

/// Secures a node's wires with credentials that never change.
fn secured(
    credentials: impl Fn(u64) -> Credentials + Send + Sync + 'static,
) -> Option<Arc<crate::support::Secured>> {
    Some(Arc::new(move |node, plug| {
        let (_, credentials) = watch::channel(credentials(node));
        let net = SecureNet::new(plug, CLUSTER, credentials).expect("a good name");
        Arc::new(net) as Arc<dyn Net>
    }))
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn nodes_with_certificates_of_the_cluster_replicate() {
    let authority = Authority::new();
    let setup = Setup {
        secured: secured(move |node| credentials(&[&authority], authority.node(node))),
        ..Setup::default()
    };
    let members = setup.found(&disks()).await;
    for member in &members {
        for node in 1..=3 {
            member.node.peers().pin(node, &format!("node-{node}"));
        }
    }
    let leader = leader_of(&members, 0).await;
    for number in 1..=20 {
        add(&members[leader].groups[0], number)
            .await
            .expect("applied");
    }
    all_have(&members, 210).await;
}

/// Node 1 is set up right, node 2 with `own` and `secure`. No connection between them is accepted.
async fn never_meet(
    authority: Authority,
    secure: bool,
    own: impl Fn(&Authority) -> Credentials + Send + Sync + 'static,
) -> [Member; 2] {
    let good = credentials(&[&authority], authority.node(1));
    let own = own(&authority);
    let wires = Wires::default();
    let disks = disks();
    let setup = |secured| Setup {
        secured,
        wires: wires.clone(),
        ..Setup::default()
    };
    let one = setup(secured(move |_| good.clone()))
        .start(1, &disks[0])
        .await;
    for node in 1..=3 {
        one.node.peers().pin(node, &format!("node-{node}"));
    }
    let own = secure.then(|| secured(move |_| own.clone())).flatten();
    let two = setup(own).start(2, &disks[1]).await;
    let voters = BTreeMap::from([(1, 1), (2, 2)]);
    one.groups[0].found(voters).await.expect("founded");
    tokio::time::sleep(Duration::from_secs(20)).await;
    for member in [&one, &two] {
        assert_eq!(member.node.transport_stats().control.opened, 0);
        assert!(!member.groups[0].leadership().serving);
    }
    assert!(two.groups[0].voters().is_empty(), "it heard of no group");
    [one, two]
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn another_authority_is_refused() {
    never_meet(Authority::new(), true, |authority| {
        let other = Authority::new();
        credentials(&[authority, &other], other.node(2))
    })
    .await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn another_cluster_s_certificate_is_refused() {
    never_meet(Authority::new(), true, |authority| {
        let own = authority.issue(["billing.hikyaku", "node-2"], |_| {});
        credentials(&[authority], own)
    })
    .await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_expired_certificate_is_refused() {
    never_meet(Authority::new(), true, |authority| {
        let own = authority.issue([CLUSTER, "node-2"], |params| {
            params.not_before = date_time_ymd(2001, 1, 1);
            params.not_after = date_time_ymd(2002, 1, 1);
        });
        credentials(&[authority], own)
    })
    .await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn another_node_s_certificate_is_refused() {
    never_meet(Authority::new(), true, |authority| {
        credentials(&[authority], authority.node(3))
    })
    .await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_that_encrypts_nothing_is_refused() {
    never_meet(Authority::new(), false, |authority| {
        credentials(&[authority], authority.node(2))
    })
    .await;
}

/// From one authority's certificates to another's while entries are applied, in the order that an
/// operator would take: trust both, show the new, trust only the new.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn certificates_are_renewed_without_a_lost_entry() {
    let (old, new) = (Authority::new(), Authority::new());
    let mut senders = Vec::new();
    let mut receivers = Vec::new();
    for node in 1..=3 {
        let (sender, receiver) = watch::channel(credentials(&[&old], old.node(node)));
        senders.push(sender);
        receivers.push(receiver);
    }
    let setup = Setup {
        secured: Some(Arc::new(move |node, plug| {
            let credentials = receivers[node as usize - 1].clone();
            let net = SecureNet::new(plug, CLUSTER, credentials).expect("a good name");
            Arc::new(net) as Arc<dyn Net>
        })),
        ..Setup::default()
    };
    let members = setup.found(&disks()).await;
    let leader = leader_of(&members, 0).await;
    let group = &members[leader].groups[0];
    let steps: [(&[&Authority], &Authority); 3] = [
        (&[&old, &new], &old),
        (&[&old, &new], &new),
        (&[&new], &new),
    ];
    let mut sum = 0;
    for (trusted, own) in steps {
        for (sender, node) in senders.iter().zip(1..) {
            sender.send_replace(credentials(trusted, own.node(node)));
            for _ in 0..10 {
                sum += 1;
                assert_eq!(add(group, 1).await.expect("applied"), sum);
            }
        }
        // What stands goes on as it began; now each connection is made anew.
        for other in (1..=3).filter(|other| *other != leader as u64 + 1) {
            setup.wires.break_after(leader as u64 + 1, other, 1);
            sum += 1;
            assert_eq!(add(group, 1).await.expect("applied"), sum);
            tokio::time::sleep(Duration::from_secs(2)).await;
        }
    }
    all_have(&members, sum).await;
}

#[test]
fn a_cluster_name_that_no_certificate_can_carry_is_refused() {
    let authority = Authority::new();
    let (_, credentials) = watch::channel(credentials(&[&authority], authority.node(1)));
    let plug = Arc::new(Wires::default().used_by(1));
    let refused = SecureNet::new(plug, "orders of spring", credentials).err();
    assert!(
        matches!(refused, Some(CredentialsError::ClusterName(name)) if name == "orders of spring")
    );
}

/// Node 3 accepts no connections and reaches only node 2, so node 1 needs a relay and a reverse connection.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn certificates_are_checked_end_to_end_through_tunnels() {
    let authority = Authority::new();
    let setup = Setup {
        secured: secured(move |node| credentials(&[&authority], authority.node(node))),
        ..Setup::default()
    };
    for (from, to) in [(1, 3), (2, 3), (3, 1)] {
        setup.wires.reject(from, to);
    }
    let members = setup.found(&disks()).await;
    for member in &members {
        let peers = member.node.peers().clone();
        (1..=3).for_each(|node| peers.pin(node, &format!("node-{node}")));
        tokio::spawn(async move { peers.maintain_routes().await });
    }
    let (first, third) = (members[0].node.peers(), members[2].node.peers());
    until("tunnels", || {
        first.relayed_nodes() == [3] && third.reverse_connected_nodes() == [2]
    })
    .await;
    let leader = leader_of(&members, 0).await;
    add(&members[leader].groups[0], 5).await.expect("applied");
    until("node 3 has it", || total(&members[2]) == 5).await;

    let request = || first.submit(3, Default::default(), Duration::from_secs(1));
    request().await.expect("relayed");
    // The relay's certificate counts for neither end.
    first.pin(3, "node-2");
    request().await.expect_err("not the target's certificate");
    first.pin(3, "node-3");
    request().await.expect("relayed again");
    third.pin(1, "node-2");
    let barrier = first.barrier(3, Default::default(), Duration::from_secs(1));
    let error = barrier.await.expect_err("not the sender's certificate");
    assert!(error.to_string().contains("certificate"), "{error}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn idle_connections_do_not_block_the_handshake_of_a_peer() {
    let (authority, wires) = (Authority::new(), Wires::default());
    let net = |node| {
        let (_, credentials) = watch::channel(credentials(&[&authority], authority.node(node)));
        SecureNet::new(Arc::new(wires.used_by(node)), CLUSTER, credentials).expect("a good name")
    };
    let address = address(1);
    let mut incoming = net(1).listen(address.clone()).await.expect("listens");
    let accepted = tokio::spawn(async move { incoming.next().await });
    let mut idle = Vec::new();
    for _ in 0..500 {
        let connected = wires.used_by(3).connect(address.clone()).await;
        idle.push(connected.expect("connects"));
    }
    let _peer = net(2)
        .connect(address)
        .await
        .expect("the handshake succeeds");
    assert!(matches!(accepted.await, Ok(Some(Ok(_)))));
}

/// Node 1 listens and node 2 connects.
struct Link {
    credentials: [watch::Sender<Credentials>; 2],
    nets: [SecureNet; 2],
    accepted: tokio::task::JoinHandle<BoxedStream>,
}

impl Link {
    async fn new(credentials: [Credentials; 2]) -> Self {
        let wires = Wires::default();
        let credentials = credentials.map(watch::Sender::new);
        let nets = [0_usize, 1].map(|end| {
            SecureNet::new(
                Arc::new(wires.used_by(end as u64 + 1)),
                CLUSTER,
                credentials[end].subscribe(),
            )
            .expect("a good name")
        });
        let mut incoming = nets[0].listen(address(1)).await.expect("listens");
        let accepted =
            tokio::spawn(async move { incoming.next().await.expect("open").expect("accepted") });
        Self {
            credentials,
            nets,
            accepted,
        }
    }

    async fn connect(&self) -> io::Result<BoxedStream> {
        self.nets[1].connect(address(1)).await
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_open_connection_ends_when_the_ca_of_its_peer_is_removed() {
    let (old, new) = (Authority::new(), Authority::new());
    for end in 0..2_usize {
        let link = Link::new([1, 2].map(|node| credentials(&[&old], old.node(node)))).await;
        let outbound = link.connect().await.expect("connects");
        let mut streams = vec![link.accepted.await.expect("accepted"), outbound];
        let mut stream = streams.remove(end);
        let reading = tokio::spawn(async move { stream.read_u8().await });
        let own = new.node(end as u64 + 1);

        link.credentials[end].send_replace(credentials(&[&old, &new], Arc::clone(&own)));
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(!reading.is_finished(), "the old CA is still trusted");

        link.credentials[end].send_replace(credentials(&[&new], own));
        until("the read ends", || reading.is_finished()).await;
        let error = reading.await.expect("no panic").expect_err("closed");
        assert_eq!(error.to_string(), "the peer's CA is no longer trusted");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_connecting_node_reports_which_end_lacks_a_ca() {
    let (old, new) = (Authority::new(), Authority::new());
    for (trusted, cause) in [
        (&new, "has a certificate from an untrusted CA"),
        (&old, "does not trust the CA of this process"),
    ] {
        let link = Link::new([
            credentials(&[&old], old.node(1)),
            credentials(&[trusted], new.node(2)),
        ])
        .await;
        let read = async { link.connect().await?.read_u8().await };
        read.await.expect_err("rejected");
        let address = address(1);
        assert_eq!(
            link.nets[1].certificate_mismatches(),
            [format!("{address} {cause}")]
        );
        assert!(link.nets[0].certificate_mismatches().is_empty());
        until("the report expires", || {
            link.nets[1].certificate_mismatches().is_empty()
        })
        .await;
    }
}
