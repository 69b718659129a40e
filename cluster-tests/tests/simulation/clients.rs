//! The clients' host: producers, consumers and the final drain of one queue, and of its dead-letter
//! queue if it has one. The clients of topics and of queue options run beside them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, OptionFuture, join, try_join};
use hikyaku_chaos::history::{History, lines};
use hikyaku_chaos::recorder::{Recorder, Target};
use hikyaku_chaos::workload::Consumption;
use hikyaku_cluster_tests::requests::queue_arn;
use hikyaku_cluster_tests::workload::{Client, Production, Progress};
use serde_json::json;
use tokio::task::JoinSet;
use turmoil::Sim;

use super::options::workload;
use super::queue_owners::{self, DeadLetterOwner};
use super::queues::{Dialer, Kind, Spread, create_queue, full_name};
use super::topics;

/// The clients' name in the simulated network.
pub const CLIENTS: &str = "clients";

const PRODUCERS: usize = 3;
const CONSUMERS: usize = 3;

/// Between two looks at the dead letters.
const DEAD_LETTERS_PAUSE: Duration = Duration::from_secs(2);

/// Enough that each of a few partitions has some of them.
const MESSAGE_GROUPS: usize = 8;

/// Long enough for a change of the spread to fall between a send and its repetition.
const REPEATED_AFTER_BATCHES: usize = 8;

/// Of simulated time, after the last fault.
const DRAIN_DEADLINE: Duration = Duration::from_secs(60);

/// What becomes of messages that were received too often.
#[derive(Debug, Clone, Copy)]
pub struct DeadLetters {
    /// After so many receives they are dead letters.
    pub max_receive_count: u32,
    /// What their owner does while producers work.
    pub owner: DeadLetterOwner,
}

/// How much there is to do.
#[derive(Debug, Clone, Copy)]
pub struct Work {
    /// The queue.
    pub kind: Kind,
    /// How its partitions come to be.
    pub spread: Spread,
    /// If its messages become dead letters.
    pub dead_letters: Option<DeadLetters>,
    /// Whether there are topics too.
    pub has_topics: bool,
    /// Sent by each of the producers.
    pub messages_per_producer: usize,
    /// Between two batches of a producer, so that the work lasts as long as the faults.
    pub pause: Duration,
}

/// The clients' recorder, set when they begin.
pub type RecorderSlot = Arc<OnceLock<Recorder>>;

/// Adds the clients' host to a simulation; their recorder is set when they begin.
/// The servers' wall clocks differ by at most `clock_bound_ms`. `options` is the workload of queue options.
pub fn start(
    sim: &mut Sim<'_>,
    servers: &[&'static str],
    work: Work,
    clock_bound_ms: u64,
    options: Option<LocalBoxFuture<'static, workload::Scheduled>>,
) -> RecorderSlot {
    let slot = RecorderSlot::default();
    let recorder = Arc::clone(&slot);
    let dialer = Dialer::new(servers);
    sim.client(CLIENTS, async move {
        let recorder = recorder.get_or_init(|| Recorder::new(clock_bound_ms));
        let topics = async {
            match work.has_topics {
                true => topics::run(&dialer, work.kind, work.spread, recorder).await,
                false => Ok(()),
            }
        };
        let recorded = try_join(run(dialer.clone(), work, recorder.clone()), topics);
        let (recorded, scheduled) = join(recorded, OptionFuture::from(options)).await;
        recorded?;
        // The machines sleep for long, which no call in the history may span.
        OptionFuture::from(scheduled.map(workload::Scheduled::finish)).await;
        Ok(())
    });
    slot
}

/// Drives the simulation to the clients' end; `meanwhile` is called between its steps.
///
/// # Panics
/// When the clients cannot do their work; what they wrote until then is kept.
pub fn drive<'s>(sim: &mut Sim<'s>, slot: &RecorderSlot, mut meanwhile: impl FnMut(&mut Sim<'s>)) {
    loop {
        match sim.step() {
            Ok(true) => return,
            Ok(false) => meanwhile(sim),
            Err(error) => panic!("{error}; {}", lines::kept(&history(slot))),
        }
    }
}

/// What the clients wrote.
pub fn history(slot: &RecorderSlot) -> History {
    slot.get().expect("the clients began").history().clone()
}

async fn run(dialer: Dialer, work: Work, recorder: Recorder) -> anyhow::Result<()> {
    let fifo = work.kind != Kind::Standard;
    let dead = match work.dead_letters {
        Some(_) => Some(create_queue(&dialer, work.kind, "dead", None, &recorder).await),
        None => None,
    };
    let policy = work
        .dead_letters
        .map(|it| redrive_policy(work.kind, it.max_receive_count));
    let target = create_queue(&dialer, work.kind, "simulated", policy, &recorder).await;
    let progress = Arc::new(Progress::default());
    let client = || Client::new(dialer.clone(), target.clone(), Arc::clone(&progress));
    let dead_letter_client =
        |dead: &Target| Client::new(dialer.clone(), dead.clone(), Arc::clone(&progress));

    let mut producers = JoinSet::new();
    for producer in 0..PRODUCERS {
        let production = Production {
            name: format!("p{producer}"),
            messages: work.messages_per_producer,
            body_bytes: 40,
            message_groups: if fifo { MESSAGE_GROUPS } else { 0 },
            pause: work.pause,
        };
        let repeats = fifo && work.spread == Spread::Changing;
        producers.spawn(
            client().produce_and_repeat(production, repeats.then_some(REPEATED_AFTER_BATCHES)),
        );
    }
    let done = Arc::new(AtomicBool::new(false));
    let mut owners = JoinSet::new();
    if work.spread == Spread::Changing {
        owners.spawn(queue_owners::spread(
            dialer.clone(),
            target.clone(),
            Arc::clone(&done),
        ));
    }
    if let (Some(dead), Some(letters)) = (&dead, work.dead_letters) {
        let queue = queue_owners::DeadLetterQueue {
            dialer: dialer.clone(),
            dead: dead.clone(),
            kind: work.kind,
            done: Arc::clone(&done),
        };
        owners.spawn(queue.run(letters.owner));
    }
    let mut consumers = JoinSet::new();
    for _ in 0..CONSUMERS {
        consumers.spawn(client().consume(Consumption {
            deleted: 60,
            // What blocks a message group for long keeps its dead letters from becoming such.
            released: if fifo && dead.is_some() { 35 } else { 15 },
            pause: Duration::ZERO,
        }));
    }
    // Some dead letters are deleted, the others are left to their owner.
    if let Some(dead) = &dead {
        consumers.spawn(dead_letter_client(dead).consume(Consumption {
            deleted: 50,
            released: 20,
            pause: DEAD_LETTERS_PAUSE,
        }));
    }
    producers.join_all().await;
    done.store(true, Ordering::Relaxed);
    owners.join_all().await;
    progress.stop();
    consumers.join_all().await;

    client().counts().await;
    let Some(dead) = &dead else {
        return client().drain(DRAIN_DEADLINE).await;
    };
    queue_owners::settle(&dialer, dead, DRAIN_DEADLINE).await;
    // A second time: what a late task took out of the one is in the other.
    for _ in 0..2 {
        client().drain(DRAIN_DEADLINE).await?;
        dead_letter_client(dead).drain(DRAIN_DEADLINE).await?;
    }
    queue_owners::settle(&dialer, dead, DRAIN_DEADLINE).await;
    Ok(())
}

fn redrive_policy(kind: Kind, max_receive_count: u32) -> String {
    let dead = queue_arn(&full_name(kind, "dead"));
    json!({ "deadLetterTargetArn": dead, "maxReceiveCount": max_receive_count }).to_string()
}
