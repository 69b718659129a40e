//! Address families of the three ports, and the port that serves `/metrics`.

use crate::harness::{Client, Node, Pair, free_address};
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};

const TOKEN: &str = "cGxhbnRlZC10b2tlbi1vZi10aGUtb3BlcmF0b3I";

#[tokio::test(crate = "seeded", flavor = "multi_thread")]
async fn the_ipv6_wildcard_serves_both_families_and_metrics_can_be_private() {
    let (folder, pair) = (tempfile::tempdir().unwrap(), Pair::new());
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let (clients, peers, admin) = (free_address(), free_address(), free_address());
    let wildcard = |address: SocketAddr| format!("[::]:{}", address.port());
    let keys = [
        ("auth.accept_any_credentials", "true".to_owned()),
        ("listen", wildcard(clients)),
        ("admin.listen", wildcard(admin)),
        ("admin.token_file", file("token", TOKEN)),
        ("cluster.peer_listen", wildcard(peers)),
        ("cluster.advertise", format!("localhost:{}", peers.port())),
        ("cluster.tls.name", "localhost".to_owned()),
        ("cluster.tls.cert_file", file("cert", &pair.cert)),
        ("cluster.tls.key_file", file("key", &pair.key)),
        ("cluster.tls.ca_file", file("ca", &pair.cert)),
        ("metrics.on_client_port", "false".to_owned()),
    ];
    let keys: Vec<_> = keys.iter().map(|(name, text)| (*name, &**text)).collect();
    let mut node = Node::start(&pair, &keys).await;
    node.address = clients;
    let mut client = node.client(&[&pair]).await;

    let loopbacks: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    let exists = |ip: &IpAddr| TcpListener::bind((*ip, 0)).is_ok();
    for ip in loopbacks.into_iter().filter(exists) {
        for address in [clients, peers, admin] {
            assert!(TcpStream::connect((ip, address.port())).is_ok(), "{ip}");
        }
    }

    assert_eq!(client.get("/metrics").await.0, 404);
    let mut operator = Client::connect(admin, &[&pair]).await.unwrap();
    assert_eq!(operator.get("/metrics").await.0, 401);
    let request = http::Request::get("/metrics").header("Host", "localhost");
    let request = request.header("Authorization", format!("Bearer {TOKEN}"));
    let (_, page) = operator.ask(request.body(String::new()).unwrap()).await;
    assert!(page.contains("\nhikyaku_nodes 1\n"), "{page}");
    node.stop().await;
}
