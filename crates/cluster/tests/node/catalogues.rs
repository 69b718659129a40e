//! Routers whose catalogue is very large, or cannot be decoded.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use hikyaku_cluster::ConditionKind;
use hikyaku_metadata::{CreateQueue, TenantId};
use hikyaku_raft::{BoxedStream, Net};
use hikyaku_test_node::Wires;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use super::health::reporters;
use super::routers::{router_over, router_with_limit};
use super::support::{cluster, disks, new_queue, queue};

/// The largest message that the routers accept.
const MESSAGE_BYTES: usize = 512 << 10;

const GARBLED: &str = "undecodable";

/// A network on which [`GARBLED`] arrives as invalid UTF-8.
struct Garbling(Wires);

async fn garble(client: tokio::io::DuplexStream, server: BoxedStream) -> io::Result<()> {
    let (mut from_client, mut to_client) = tokio::io::split(client);
    let (mut from_server, mut to_server) = tokio::io::split(server);
    tokio::spawn(async move { tokio::io::copy(&mut from_client, &mut to_server).await });
    let mut bytes = Vec::with_capacity(1 << 16);
    while from_server.read_buf(&mut bytes).await? > 0 {
        if let Some(at) = bytes
            .windows(GARBLED.len())
            .position(|it| it == GARBLED.as_bytes())
        {
            bytes[at] = 0xff;
            // Lets simulated time pass even if the router retries without a pause.
            sleep(Duration::from_millis(100)).await;
        }
        to_client.write_all(&bytes).await?;
        bytes.clear();
    }
    Ok(())
}

impl Net for Garbling {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxedStream>> {
        let server = self.0.connect(address);
        Box::pin(async move {
            let (near, far) = tokio::io::duplex(1 << 16);
            tokio::spawn(garble(far, server.await?));
            Ok(BoxedStream::new(near))
        })
    }

    fn listen(
        &self,
        address: String,
    ) -> BoxFuture<'static, io::Result<BoxStream<'static, io::Result<BoxedStream>>>> {
        self.0.listen(address)
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_that_cannot_decode_a_record_stops_trusting_its_keys() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let router = router_over(Arc::new(Garbling(wires.clone())), MESSAGE_BYTES).await;
    assert!(router.has_recent_catalogue());
    let garbled = queue(&nodes[0], GARBLED, false).await;
    sleep(Duration::from_secs(16)).await;
    assert!(!router.has_recent_catalogue() && !router.is_ready());
    let status = nodes[0].cluster_status().await.expect("known");
    let conditions: Vec<_> = status
        .conditions
        .iter()
        .map(|it| (it.node, &*it.kind))
        .collect();
    assert_eq!(conditions, [(router.id(), "catalogue_stale")]);

    nodes[0]
        .delete_queue(garbled.descriptor.id)
        .await
        .expect("deleted");
    sleep(Duration::from_secs(5)).await;
    assert!(router.has_recent_catalogue() && router.is_ready());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_loads_a_catalogue_larger_than_one_message() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    for number in 0..100 {
        let create = CreateQueue {
            tags: (0..30)
                .map(|tag| (tag.to_string(), "v".repeat(256)))
                .collect(),
            ..new_queue(TenantId::DEFAULT, &format!("q{number}"))
        };
        nodes[0].create_queue(create).await.expect("created");
    }
    let router = timeout(
        Duration::from_secs(60),
        router_over(Arc::new(wires), MESSAGE_BYTES),
    )
    .await;
    assert_eq!(
        router.expect("ready").catalogue().all(),
        nodes[0].catalogue().all()
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_that_cannot_load_its_first_catalogue_shows_in_the_cluster_status() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    queue(&nodes[0], GARBLED, false).await;
    // Until then a follower could serve a catalogue without that queue.
    sleep(Duration::from_secs(2)).await;
    let router = router_with_limit(Arc::new(Garbling(wires)), MESSAGE_BYTES)
        .start()
        .await;
    sleep(Duration::from_secs(30)).await;
    assert!(!router.is_ready());
    assert_eq!(
        reporters(&nodes[0], ConditionKind::CatalogueStale).await,
        [router.id()]
    );
}
