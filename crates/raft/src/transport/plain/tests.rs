//! Opening and ending of plain streams.

use std::sync::Arc;

use tokio::io::DuplexStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Duration, Instant};

use super::server::PlainServer;
use super::*;
use crate::transport::identity::Identity;
use crate::transport::peers::Peers;
use crate::transport::tests::Pipe;

fn member(node: u64, cluster: u128) -> Identity {
    let identity = Identity::new(node);
    identity.belongs_to(cluster).expect("the first");
    identity
}

/// Node 2 of cluster 7, which answers probes. Gives the near end of a connection, and what ends the node.
fn connected() -> (DuplexStream, watch::Sender<bool>) {
    let (near, far) = tokio::io::duplex(1 << 16);
    let running = watch::Sender::new(false);
    let nowhere = Pipe(mpsc::unbounded_channel().0);
    let server = PlainServer {
        peers: Peers::new(Arc::new(nowhere), member(2, 7), []),
        answers: Arc::new(|requests| {
            let answers = requests.map_ok(|requests| wire::Answers {
                probe: requests.probe,
                ..wire::Answers::default()
            });
            answers.boxed()
        }),
        stop: running.subscribe(),
    };
    let accepted = futures_util::stream::iter([Ok(BoxedStream::new(far))]);
    let incoming = accepted.chain(futures_util::stream::pending()).boxed();
    let mut http = server.http_connections(incoming);
    tokio::spawn(async move { assert!(http.next().await.is_none()) });
    (near, running)
}

async fn open_as(identity: &Identity, near: DuplexStream) -> Result<PeerStream, OpenError> {
    let mut head = MetadataMap::new();
    identity.write_head(2, &mut head);
    let opened = open(BoxedStream::new(near), &head, 1 << 20).await;
    opened.map(|stream| stream.expect("the peer speaks plainly"))
}

async fn probe(stream: &mut PeerStream, number: u64) -> Option<u64> {
    let probe = wire::Requests {
        probe: number,
        ..wire::Requests::default()
    };
    stream.outbound.send(probe).await.ok()?;
    Some(stream.inbound.next().await?.ok()?.probe)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_of_another_cluster_is_refused_and_told_why() {
    let (near, _running) = connected();
    let refused = open_as(&member(1, 8), near).await.err().expect("refused");
    assert!(
        refused.to_string().contains("belongs to cluster"),
        "{refused}"
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stream_ends_with_its_server() {
    let (near, running) = connected();
    let mut stream = open_as(&member(1, 7), near).await.expect("opened");
    assert_eq!(probe(&mut stream, 5).await, Some(5));
    running.send_replace(true);
    assert!(stream.inbound.next().await.is_none());
}

/// A peer that lost its power closes no connection.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_silent_stream_is_closed_and_one_that_is_probed_is_not() {
    let (near, _running) = connected();
    let mut stream = open_as(&member(1, 7), near).await.expect("opened");
    let began = Instant::now();
    for number in 1..60 {
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(probe(&mut stream, number).await, Some(number));
    }
    assert!(stream.inbound.next().await.is_none());
    assert!(began.elapsed() < Duration::from_secs(59 * 10 + 121));
}
