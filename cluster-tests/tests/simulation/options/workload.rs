//! The use of options in a random run. It is small, and lasts as long as the faults.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::{join, join_all, join5};
use hikyaku_cluster_tests::applied_entries::AppliedEntries;
use hikyaku_queue::{Feature, SHORT_DELAY_MAX_MS};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use super::bounded;
use super::client::{Client, Message};
use super::ledger::SHORT_TTL_SECONDS;
use super::limited::{LimitedQueue, Limits, numbered};
use super::limited_life_cycle;
use super::limited_partitions;
use super::replays::{Archive, History, consume};
use super::timed::{ABANDONED, RETRIED, TimedQueue};
use crate::retry::Retry;
use crate::runner::FIRED;
use crate::site::Site;

/// The accuracy of time across an outage, 250 ms, plus the skew between two nodes.
const TOLERANCE: Duration = Duration::from_millis(650);

/// Of each timed queue: its batches, their size and the pause after each.
const BATCHES: usize = 16;
const BATCH: usize = 5;
const SEND_PAUSE: Duration = Duration::from_secs(1);

/// The consumer of the standard queue is slower than its producer, so that priorities and times to live matter.
const STANDARD_RECEIVE_MAX: usize = 2;
const RECEIVE_PAUSE: Duration = Duration::from_millis(500);

/// When the long delays end, from the start of the simulation. It is more than 900 s after every send.
const LONG_DUE: Duration = Duration::from_secs(1_200);

/// The time to live of some of those messages.
const LONG_TTL_SECONDS: u64 = 2 * SHORT_TTL_SECONDS;

/// How long before that the machines wake.
const BEFORE_DUE: Duration = Duration::from_secs(2);

/// The messages of the history, those at the ends of the period that is replayed, and its copies per second.
const HISTORY: usize = 48;
const PERIOD: (usize, usize) = (6, 41);
const RATE: u32 = 4;

/// The messages of the archive, and the subscriptions that replay it one after the other while they are published.
const ARCHIVE: usize = 64;
const SUBSCRIPTIONS: usize = 2;
const SUBSCRIBE_PAUSE: Duration = Duration::from_secs(6);

/// Of the queue with limits: its messages, their groups, and how long each of its consumers keeps a message.
const LIMITED: usize = 45;
const LIMITED_GROUPS: usize = 3;
const HOLDS_MS: [u64; 3] = [0, 200, 1_200];

/// A run whose long delays have yet to end.
pub struct Scheduled(Client, Vec<TimedQueue>, AppliedEntries);

/// Runs until only the messages with long delays are left.
pub async fn run(client: Client, seed: u64, site: &Site) -> Scheduled {
    let mut rng = StdRng::seed_from_u64(seed);
    let standard_drops: bool = rng.random();
    let queues = [("timed", standard_drops), ("timed.fifo", !standard_drops)];
    let queues = queues.map(|(name, drops)| timed(client.clone(), name, drops, rng.random()));
    let replays = (history(client.clone()), archive(client.clone(), site));
    let limited = limited(client.clone(), rng.random_bool(0.3));
    let limited = join(
        limited,
        limited_partitions::run(client.clone(), seed.is_multiple_of(3), TOLERANCE),
    );
    let life_cycle = async {
        let queue = create_limited(&mut client.clone(), "life-cycle", rng.random_bool(0.3)).await;
        limited_life_cycle::run(client.clone(), queue).await;
    };
    let bounded = async {
        site.wait_for(Feature::LengthLimits).await;
        bounded::run(client.clone(), seed.is_multiple_of(2)).await;
    };
    let limited = join(limited, bounded);
    let (queues, ..) = join5(join_all(queues), replays.0, replays.1, limited, life_cycle).await;
    Scheduled(client, queues, site.applied.clone())
}

impl Scheduled {
    /// Lets all machines sleep until shortly before the long delays end, and empties the queues.
    pub async fn finish(self) {
        let Self(client, queues, applied) = self;
        let longest_delay = Duration::from_millis(applied.longest_delay_ms());
        if longest_delay > LONG_DUE {
            // A leader without a majority of clocks has extended it. Each delay may then end at another time, so the
            // machines sleep until all have ended, and their times to live too.
            let lifetime = longest_delay + Duration::from_secs(LONG_TTL_SECONDS);
            client.sleep_machines_until(client.now() + lifetime);
            for queue in &queues {
                queue.ledger().allow_expiry_up_to(LONG_TTL_SECONDS);
            }
            println!("{FIRED}DelayExtended 1");
        }
        client.sleep_machines_until(LONG_DUE - BEFORE_DUE);
        join_all(queues.iter().map(async |queue| {
            let (mut client, mut retry) = (client.clone(), Retry::new("long delays"));
            while let Some(remainder) = queue.remainder(&mut client).await {
                queue.consume(&mut client, 10).await;
                queue.consume_dead_letters(&mut client).await;
                retry.after(remainder).await;
            }
            for (effect, times) in queue.ledger().effects() {
                println!("{FIRED}{effect} {times}");
            }
        }))
        .await;
    }
}

async fn timed(mut client: Client, name: &str, drops: bool, seed: u64) -> TimedQueue {
    let queue = TimedQueue::create(&mut client, name, drops, TOLERANCE).await;
    let (mut rng, is_sent) = (StdRng::seed_from_u64(seed), Cell::new(false));
    let mut sender = client.clone();
    let producer = async {
        for first in (0..BATCHES).map(|it| it * BATCH) {
            let draw = |number| draw(&mut rng, number, queue.is_fifo(), sender.now());
            let batch: Vec<Message> = (first..first + BATCH).map(draw).collect();
            queue.send(&mut sender, &batch).await;
            sleep(SEND_PAUSE).await;
        }
        is_sent.set(true);
    };
    let consumer = async {
        let max = if queue.is_fifo() {
            10
        } else {
            STANDARD_RECEIVE_MAX
        };
        while !is_sent.get() {
            queue.consume(&mut client, max).await;
            sleep(RECEIVE_PAUSE).await;
        }
    };
    join(producer, consumer).await;
    let mut retry = Retry::new(name);
    let outstanding = || queue.ledger().outstanding(SHORT_DELAY_MAX_MS / 1_000);
    while let Some(missing) = outstanding() {
        queue.consume(&mut client, 10).await;
        queue.consume_dead_letters(&mut client).await;
        retry.after(missing).await;
        sleep(RECEIVE_PAUSE).await;
    }
    queue
}

fn draw(rng: &mut StdRng, number: usize, is_fifo: bool, now: Duration) -> Message {
    let mut message = Message {
        body: number.to_string(),
        group: is_fifo.then(|| format!("g{}", rng.random_range(0..8))),
        priority: (!is_fifo && rng.random_bool(0.8)).then(|| rng.random_range(0..=3)),
        ..Message::default()
    };
    if rng.random_bool(0.1) {
        message.delay_seconds = (LONG_DUE - now).as_secs() + 1;
        // It would have ended long ago, had it started with the send.
        message.ttl_seconds = rng.random_bool(0.5).then_some(LONG_TTL_SECONDS);
        return message;
    }
    if rng.random_bool(0.3) {
        message.delay_seconds = rng.random_range(1..=6);
    }
    let short_ttl = Some(rng.random_range(1..=5));
    let (ttl_seconds, ending) = match rng.random_range(0..10) {
        0 => (short_ttl, ABANDONED),
        1..=3 => (short_ttl, ""),
        4 => (None, RETRIED),
        5 => (Some(5 * SHORT_TTL_SECONDS), ""),
        _ => (None, ""),
    };
    message.body.push_str(ending);
    message.ttl_seconds = ttl_seconds;
    message
}

async fn create_limited(client: &mut Client, name: &str, is_fifo: bool) -> LimitedQueue {
    let limits = |in_flight, per_second| Limits {
        in_flight,
        per_second,
    };
    let (name, of_queue, of_group) = match is_fifo {
        true => (
            format!("{name}.fifo"),
            Limits::default(),
            limits(None, Some(1)),
        ),
        false => (
            name.to_owned(),
            limits(Some(4), Some(3)),
            limits(Some(2), Some(2)),
        ),
    };
    LimitedQueue::create(client, &name, of_queue, of_group, TOLERANCE).await
}

/// Every message is sent twice, and the consumers ask for more than the limits allow.
async fn limited(mut client: Client, is_fifo: bool) {
    let queue = create_limited(&mut client, "limited", is_fifo).await;
    let mut sender = client.clone();
    let producer = async {
        for batch in numbered(0..LIMITED, LIMITED_GROUPS).chunks(BATCH) {
            queue.send(&mut sender, batch).await;
            sleep(SEND_PAUSE).await;
            queue.send(&mut sender, batch).await;
        }
    };
    let consumers = HOLDS_MS.map(async |hold_ms| {
        let (mut client, mut retry) = (client.clone(), Retry::new(&queue.url));
        while queue.consumed() < LIMITED {
            queue
                .consume(&mut client, 3, Duration::from_millis(hold_ms))
                .await;
            retry.after("messages are withheld").await;
        }
    });
    join(producer, join_all(consumers)).await;
}

async fn history(mut client: Client) {
    let mut history = History::create(&mut client).await;
    history
        .append(&mut client, 0..HISTORY, Duration::from_millis(150))
        .await;
    history.start_replay(&mut client, PERIOD, RATE).await;
    println!(
        "{FIRED}Replayed {}",
        history.expect_replayed(&mut client, PERIOD).await
    );
}

async fn archive(mut client: Client, site: &Site) {
    // At earlier levels, a publish that overlaps a whole replay can miss its subscription.
    site.wait_for(Feature::LatePublishes).await;
    let archive = Archive::create(&mut client, "archive.fifo").await;
    let mut subscriber = client.clone();
    let subscribe = async {
        let mut urls = Vec::new();
        for number in 0..SUBSCRIPTIONS {
            sleep(SUBSCRIBE_PAUSE).await;
            let queue = format!("replayed-{number}.fifo");
            urls.push(archive.subscribe(&mut subscriber, &queue).await);
        }
        urls
    };
    let (urls, ()) = join(
        subscribe,
        archive.append(&mut client, 0..ARCHIVE, SEND_PAUSE),
    )
    .await;
    let numbers: Vec<usize> = (0..ARCHIVE).collect();
    for url in urls {
        consume(&mut client, &url, &numbers).await;
    }
}
