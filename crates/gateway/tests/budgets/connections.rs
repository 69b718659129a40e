//! What a connection holds while its long poll waits.

use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncReadExt, DuplexStream};
use tokio::time::{sleep, timeout};

use crate::meter;
use crate::requests::sqs;
use crate::world::World;

const POLLS: usize = 100;

/// Without TLS. It includes hyper's two buffers of 8 KiB, of which a poll touches only the beginning.
const POLL_BYTES_MAX: usize = 36 << 10;

#[test]
fn an_idle_poll_holds_little_memory() {
    meter::run(async {
        let world = world_with_queue().await;
        let _first_polls = begin_polls(&world).await;
        let before = meter::held_bytes();

        let _more_polls = begin_polls(&world).await;

        let bytes = (meter::held_bytes() - before) / POLLS;
        assert!(bytes <= POLL_BYTES_MAX, "{bytes} bytes per poll");
    });
}

#[test]
fn an_idle_poll_reserves_no_memory_for_its_request() {
    meter::run(async {
        let world = world_with_queue().await;
        let reserved = || world.server.node.router().body_memory().used_bytes();
        let _first_polls = begin_polls(&world).await;
        let before = reserved();

        let _more_polls = begin_polls(&world).await;

        assert!(reserved() <= before, "{} bytes, from {before}", reserved());
    });
}

async fn world_with_queue() -> World {
    let world = World::start().await;
    world
        .prepare(sqs("CreateQueue", &json!({ "QueueName": "idle" })))
        .await;
    world
}

async fn begin_polls(world: &World) -> Vec<DuplexStream> {
    let mut connections = Vec::new();
    for _ in 0..POLLS {
        let members = json!({ "QueueUrl": "idle", "WaitTimeSeconds": 20 });
        connections.push(world.server.receive_without_reading(members).await);
    }
    // The paused clock advances only once every poll waits.
    sleep(Duration::from_secs(2)).await;
    for connection in &mut connections {
        let response = timeout(Duration::ZERO, connection.read_u8()).await;
        assert!(response.is_err(), "a poll has ended: {response:?}");
    }
    connections
}
