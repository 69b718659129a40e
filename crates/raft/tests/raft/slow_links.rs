//! A follower catches up over a link with little bandwidth, which all its connections share.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use hikyaku_raft::{BoxedStream, Net};
use hikyaku_storage::LogConfig;
use hikyaku_test_node::{LinkState, address};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::support::{Member, Setup, add_with, disks, leader_of, until};

const PACKET_BYTES: usize = 16 << 10;

/// The link of node 3: one first-in, first-out queue.
struct Bottleneck {
    megabits: u64,
    /// Packets that one connection may have in the queue.
    packets: usize,
    free_at: Mutex<Instant>,
    sent_bytes: AtomicU64,
    delay_max_ms: AtomicU64,
}

impl Bottleneck {
    fn new(megabits: u64, packets: usize) -> Arc<Self> {
        Arc::new(Self {
            megabits,
            packets,
            free_at: Mutex::new(Instant::now()),
            sent_bytes: AtomicU64::new(0),
            delay_max_ms: AtomicU64::new(0),
        })
    }

    /// Queues a packet and returns when it arrives.
    fn enqueue(&self, bytes: u64) -> Instant {
        let (mut free_at, now) = (self.free_at.lock().expect("no panic"), Instant::now());
        *free_at = now.max(*free_at) + Duration::from_micros(bytes * 8 / self.megabits);
        self.sent_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.delay_max_ms
            .fetch_max((*free_at - now).as_millis() as u64, Ordering::Relaxed);
        *free_at
    }

    async fn relay(&self, mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) {
        let (queue, mut queued) = mpsc::channel(self.packets);
        let send = async move {
            let mut packet = vec![0; PACKET_BYTES];
            while let Ok(slot) = queue.reserve().await
                && let Ok(bytes @ 1..) = from.read(&mut packet).await
            {
                slot.send((self.enqueue(bytes as u64), packet[..bytes].to_vec()));
            }
        };
        let deliver = async move {
            while let Some((arrival, packet)) = queued.recv().await {
                sleep_until(arrival).await;
                if to.write_all(&packet).await.is_err() {
                    return;
                }
            }
        };
        tokio::join!(send, deliver);
    }
}

struct SlowNet {
    node: u64,
    net: Arc<dyn Net>,
    link: Arc<Bottleneck>,
}

impl Net for SlowNet {
    fn connect(&self, to: String) -> BoxFuture<'static, io::Result<BoxedStream>> {
        if self.node != 3 && to != address(3) {
            return self.net.connect(to);
        }
        let (connecting, link) = (self.net.connect(to), Arc::clone(&self.link));
        Box::pin(async move {
            let (far_read, far_write) = tokio::io::split(connecting.await?);
            let (near, relayed) = tokio::io::duplex(PACKET_BYTES);
            let (near_read, near_write) = tokio::io::split(relayed);
            tokio::spawn(async move {
                tokio::select! {
                    () = link.relay(near_read, far_write) => {}
                    () = link.relay(far_read, near_write) => {}
                }
            });
            Ok(BoxedStream::new(near))
        })
    }

    fn listen(
        &self,
        address: String,
    ) -> BoxFuture<'static, io::Result<BoxStream<'static, io::Result<BoxedStream>>>> {
        self.net.listen(address)
    }
}

fn setup(link: &Arc<Bottleneck>, groups: u64) -> Setup {
    let link = Arc::clone(link);
    Setup {
        groups,
        storage: LogConfig {
            segment_bytes: 8 << 20,
            max_entry_bytes: 2 << 20,
            max_batch_bytes: 2 << 20,
            purge_budget_bytes: 1 << 30,
            ..LogConfig::small()
        },
        secured: Some(Arc::new(move |node, net| {
            let link = Arc::clone(&link);
            Arc::new(SlowNet { node, net, link })
        })),
        ..Setup::default()
    }
}

async fn connect_third(setup: &Setup, state: LinkState) {
    setup.set_links(3, state);
    sleep(Duration::from_secs(5)).await;
}

/// Adds entries to each group, and returns the bytes of their bodies.
async fn fill(members: &[Member], entries: u64, bytes: usize) -> u64 {
    let (groups, body) = (members[0].groups.len(), Bytes::from(vec![7; bytes]));
    for index in 0..groups {
        let leader = &members[leader_of(members, index).await];
        let group = &leader.groups[index];
        for _ in 0..entries {
            add_with(group, 1, body.clone()).await.expect("applied");
        }
    }
    entries * (groups * bytes) as u64
}

async fn until_applied(member: &Member, total: u64) {
    for group in &member.groups {
        until("caught up", || group.with_machine(|sum| sum.total) == total).await;
    }
}

/// Reconnects node 3, which has to reach `total` with at most 1.5 times the backlog and without an election.
async fn assert_catches_up(
    setup: &Setup,
    link: &Bottleneck,
    members: &[Member],
    total: u64,
    backlog: u64,
) {
    let terms = || {
        members[0]
            .groups
            .iter()
            .map(|it| it.leadership().term)
            .sum::<u64>()
    };
    let before = terms();
    link.sent_bytes.store(0, Ordering::Relaxed);
    connect_third(setup, LinkState::Up).await;
    until_applied(&members[2], total).await;
    let sent = link.sent_bytes.load(Ordering::Relaxed);
    assert!(sent <= backlog * 3 / 2, "sent {sent} for {backlog}");
    assert_eq!(terms(), before);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn many_groups_send_their_backlog_once_and_leave_room_for_heartbeats() {
    let link = Bottleneck::new(50, 512);
    let setup = setup(&link, 16);
    let members = setup.found(&disks()).await;
    fill(&members, 1, 1).await;
    connect_third(&setup, LinkState::Drops).await;
    let backlog = fill(&members[..2], 12, 250_000).await;
    assert_catches_up(&setup, &link, &members, 13, backlog).await;
    let delay_ms = link.delay_max_ms.load(Ordering::Relaxed);
    assert!(
        delay_ms < setup.config.election_min_ms,
        "queued for {delay_ms} ms"
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_entry_may_take_longer_than_every_timeout() {
    let link = Bottleneck::new(1, 1);
    let setup = setup(&link, 1);
    let members = setup.found(&disks()).await;
    fill(&members, 1, 1).await;
    connect_third(&setup, LinkState::Drops).await;
    let backlog = fill(&members[..2], 2, 1_500_000).await;
    assert_catches_up(&setup, &link, &members, 3, backlog).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_new_leader_finds_the_end_of_a_log_without_sending_entries() {
    let link = Bottleneck::new(100, 4);
    let setup = setup(&link, 1);
    let members = setup.found(&disks()).await;
    fill(&members, 203, 10_000).await;
    until_applied(&members[2], 203).await;
    connect_third(&setup, LinkState::Drops).await;
    let backlog = fill(&members[..2], 60, 10_000).await;
    let old = leader_of(&members[..2], 0).await;
    let transfer = members[old].groups[0].transfer_leader(2 - old as u64);
    transfer.await.expect("requested");
    until("a new leader", || {
        members[1 - old].groups[0].leadership().serving
    })
    .await;
    assert_catches_up(&setup, &link, &members, 263, backlog).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_corrupt_body_is_fetched_although_that_takes_longer_than_a_request_may() {
    let (setup, disks) = (setup(&Bottleneck::new(2, 1), 1), disks());
    let members = setup.found(&disks).await;
    fill(&members, 4, 1_000_000).await;
    until_applied(&members[2], 4).await;
    for path in disks[2].files() {
        let content = disks[2].content(&path).unwrap_or_default();
        if let Some(block) = content.chunks(512).position(|it| it == [7; 512]) {
            disks[2].flip_bit(&path, block as u64 * 512, 2);
        }
    }
    let group = &members[2].groups[0];
    let first = group.with_machine(|sum| *sum.live().first().expect("applied"));
    assert!(group.read_bodies(&[(first, 0)]).await[0].is_ok());
    assert!(members[2].log.stats().damage.repaired > 0);
}
