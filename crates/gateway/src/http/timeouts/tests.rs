//! Timeouts of slow clients, and the limit on unauthenticated bytes.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::Instant;

use super::{Phase, TimeoutStream};
use crate::config::GatewayLimits;
use crate::limits::pre_auth_memory::PreAuthMemory;

fn phase() -> Phase {
    Phase::new(&PreAuthMemory::new(1 << 20))
}

fn limits() -> GatewayLimits {
    GatewayLimits {
        header_timeout: Duration::from_secs(10),
        body_stall_timeout: Duration::from_secs(5),
        read_timeout: Duration::from_secs(30),
        idle_timeout: Duration::from_secs(100),
        write_timeout: Duration::from_secs(20),
        ..GatewayLimits::default()
    }
}

/// Sends a byte every three seconds until the connection ends.
async fn trickle(mut client: DuplexStream) {
    while client.write_all(b"x").await.is_ok() {
        tokio::time::sleep(Duration::from_secs(3)).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_head_that_trickles_times_out_ten_seconds_after_it_began() {
    let (client, server) = tokio::io::duplex(64);
    let mut server = TimeoutStream::new(server, phase(), &limits());
    let begun = Instant::now();
    let mut sent = Vec::new();
    let (read, ()) = tokio::join!(
        async {
            let read = server.read_to_end(&mut sent).await;
            drop(server);
            read
        },
        trickle(client)
    );
    assert_eq!(read.unwrap_err().kind(), std::io::ErrorKind::TimedOut);
    assert!((10..13).contains(&begun.elapsed().as_secs()));
    assert_eq!(sent.len(), 4);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_body_may_trickle_for_a_while_and_not_stall() {
    let (mut client, server) = tokio::io::duplex(64);
    let phase = phase();
    let mut server = TimeoutStream::new(server, phase.clone(), &limits());
    let begun = Instant::now();
    client.write_all(b"x").await.unwrap();
    assert!(server.wait_for_first_byte().await);
    phase.head_read();
    let mut sent = Vec::new();
    let (read, ()) = tokio::join!(
        async {
            let read = server.read_to_end(&mut sent).await;
            drop(server);
            read
        },
        trickle(client)
    );
    assert_eq!(read.unwrap_err().kind(), std::io::ErrorKind::TimedOut);
    assert!((30..33).contains(&begun.elapsed().as_secs()));

    let (mut client, server) = tokio::io::duplex(64);
    let phase = self::phase();
    let mut server = TimeoutStream::new(server, phase.clone(), &limits());
    client.write_all(b"x").await.unwrap();
    server.read_u8().await.unwrap();
    phase.head_read();
    let stalled = Instant::now();
    let error = server.read_u8().await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::TimedOut);
    assert_eq!(stalled.elapsed().as_secs(), 5);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_unused_connection_may_stay_longer_once_it_was_authenticated() {
    let (mut client, server) = tokio::io::duplex(64);
    let phase = phase();
    let mut server = TimeoutStream::new(server, phase.clone(), &limits());
    for _ in 0..2 {
        client.write_all(b"x").await.unwrap();
        server.read_u8().await.unwrap();
        phase.request_read();
        phase.authenticated();
        phase.answered();
        let begun = Instant::now();
        let waited = tokio::time::timeout(Duration::from_secs(99), server.read_u8()).await;
        assert!(waited.is_err(), "still open after 99 s");
        assert_eq!(begun.elapsed().as_secs(), 99);
    }
    let error = server.read_u8().await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::TimedOut);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_unused_connection_that_was_never_authenticated_is_soon_closed() {
    let (mut client, server) = tokio::io::duplex(64);
    let phase = phase();
    let mut server = TimeoutStream::new(server, phase.clone(), &limits());
    client.write_all(b"x").await.unwrap();
    server.read_u8().await.unwrap();
    phase.request_read();
    phase.answered();
    let begun = Instant::now();
    let error = server.read_u8().await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::TimedOut);
    assert_eq!(begun.elapsed().as_secs(), 10);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_first_byte_is_waited_for_and_not_lost() {
    let (mut client, server) = tokio::io::duplex(64);
    let mut server = TimeoutStream::new(server, phase(), &limits());
    client.write_all(b"xyz").await.unwrap();
    assert!(server.wait_for_first_byte().await);
    let mut read = [0; 3];
    server.read_exact(&mut read).await.unwrap();
    assert_eq!(&read, b"xyz");

    let (client, server) = tokio::io::duplex(64);
    drop(client);
    let mut gone = TimeoutStream::new(server, phase(), &limits());
    assert!(!gone.wait_for_first_byte().await);
    let (_silent, server) = tokio::io::duplex(64);
    let mut server = TimeoutStream::new(server, phase(), &limits());
    let begun = Instant::now();
    assert!(!server.wait_for_first_byte().await);
    assert_eq!(begun.elapsed().as_secs(), 10);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn unauthenticated_bytes_are_counted_over_all_connections() {
    let pre_auth_memory = PreAuthMemory::new(16 << 10);
    let connect = |phase: &Phase| {
        let (client, server) = tokio::io::duplex(64 << 10);
        (client, TimeoutStream::new(server, phase.clone(), &limits()))
    };
    let (one, other) = (Phase::new(&pre_auth_memory), Phase::new(&pre_auth_memory));
    let (mut large, mut large_server) = connect(&one);
    let (mut small, mut small_server) = connect(&other);
    let mut read = vec![0; 10 << 10];
    large.write_all(&read).await.unwrap();
    large_server.read_exact(&mut read).await.unwrap();
    small.write_all(b"x").await.unwrap();
    assert!(small_server.read_u8().await.is_err());
    assert!(other.is_out_of_memory() && !one.is_out_of_memory());

    one.authenticated();
    let another = Phase::new(&pre_auth_memory);
    let (mut small, mut small_server) = connect(&another);
    small.write_all(b"x").await.unwrap();
    small_server.read_u8().await.unwrap();
    large.write_all(&read).await.unwrap();
    large_server.read_exact(&mut read).await.unwrap();
    assert!(
        !one.is_out_of_memory(),
        "an authenticated request is not counted"
    );
    one.answered();
    large.write_all(&read).await.unwrap();
    assert!(large_server.read_exact(&mut read).await.is_err());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn there_is_no_timeout_while_a_request_is_answered() {
    let (_client, server) = tokio::io::duplex(64);
    let phase = phase();
    let mut server = TimeoutStream::new(server, phase.clone(), &limits());
    phase.request_read();
    let hour = Duration::from_secs(3600);
    assert!(tokio::time::timeout(hour, server.read_u8()).await.is_err());
}

#[derive(Default)]
struct WakeCounter(AtomicUsize);

impl Wake for WakeCounter {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_stall_timeout_wakes_a_connection_only_while_its_body_is_incomplete() {
    for (is_complete, wake_ups) in [(false, 1), (true, 0)] {
        let (_client, server) = tokio::io::duplex(64);
        let phase = phase();
        let mut server = TimeoutStream::new(server, phase.clone(), &limits());
        let counter = Arc::new(WakeCounter::default());
        let waker = Waker::from(Arc::clone(&counter));
        let mut context = Context::from_waker(&waker);

        phase.head_read();
        assert!(pin!(server.read_u8()).poll(&mut context).is_pending());
        if is_complete {
            phase.request_read();
        }
        assert!(pin!(server.flush()).poll(&mut context).is_ready());
        tokio::time::sleep(4 * limits().body_stall_timeout).await;

        assert_eq!(counter.0.load(Ordering::Relaxed), wake_ups);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_client_that_does_not_read_its_answer_times_out() {
    let (_client, server) = tokio::io::duplex(4);
    let mut server = TimeoutStream::new(server, phase(), &limits());
    let begun = Instant::now();
    let error = server.write_all(b"longer than four").await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::TimedOut);
    assert_eq!(begun.elapsed().as_secs(), 20);
}
