//! One round of the load: the producers and consumers of a set of queues and topics, and their history.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_client::SqsConnector;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::drain::drain;
use super::producer::{Pace, Producer};
use super::queues::Queue;
use super::topics::Fanout;
use crate::client::Connection;
use crate::history::{History, Mark};
use crate::plan::Rules;
use crate::recorder::Recorder;
use crate::session::{Session, millis};
use crate::spread_changes::change_spread;
use crate::workload::{Consumption, Dial, ReconnectingClient};

/// A round ends after this time, or after [`ROUND_MESSAGES`].
const ROUND_LENGTH: Duration = Duration::from_secs(120);
const ROUND_MESSAGES: u32 = 100_000;

/// Producers stop at this multiple of a round's messages, if the next round cannot start.
const OVERRUN: u64 = 5;

/// Between two changes of a FIFO queue's spread. Faults are further apart, so that each meets a handover.
const SPREAD_INTERVAL: Duration = Duration::from_secs(8);

const CONSUMERS_PER_PRODUCER: u64 = 2;

/// One message in a hundred is left to its visibility timeout. The pause also bounds the history of an outage.
const CONSUMPTION: Consumption = Consumption {
    deleted: 97,
    released: 2,
    pause: Duration::from_millis(20),
};

/// The checker is told that a node may have failed this often, which is within the time that it allows for the effects.
const NODE_FAILURE_INTERVAL_US: usize = 10_000_000;

impl Dial for SqsConnector {
    async fn dial(&self) -> anyhow::Result<Connection> {
        Ok(Connection::signed(self.client()))
    }
}

/// A round that runs. Dropping it cancels its clients.
pub struct Round {
    /// When the next round is due.
    pub ends_at: Instant,
    recorder: Recorder,
    began_us: u64,
    queues: Vec<Queue>,
    topics: Vec<Queue>,
    clients: JoinSet<()>,
    stop_producers: watch::Sender<bool>,
    stop_consumers: Arc<AtomicBool>,
}

impl Round {
    pub fn start(
        session: &Session<'_>,
        recorder: Recorder,
        mut queues: Vec<Queue>,
        fanout: Fanout,
    ) -> Self {
        let rate = session.plan.rate;
        let destinations = queues.len() + fanout.topics.len();
        let pace = Pace::of(f64::from(rate) / destinations as f64);
        let all_producers = pace.producers * destinations as u64;
        let batches_max = OVERRUN * u64::from(ROUND_MESSAGES) / (all_producers * pace.batch);
        let stop_producers = watch::Sender::new(false);
        let stop_consumers = Arc::<AtomicBool>::default();
        let mut clients = JoinSet::new();
        for (number, queue) in queues.iter().chain(&fanout.topics).enumerate() {
            for producer in 0..pace.producers {
                let producer = Producer {
                    name: format!("q{number}p{producer}"),
                    target: queue.target.clone(),
                    connection: queue.connection(),
                    pace,
                    meter: Arc::clone(&session.meter),
                    stops: [stop_producers.subscribe(), session.halt.subscribe()],
                };
                clients.spawn(producer.run(batches_max));
            }
        }
        queues.extend(fanout.queues);
        for queue in &queues {
            if session.plan.rules != Rules::Sqs && queue.target.queue.ends_with(".fifo") {
                let stop = stop_producers.subscribe();
                clients.spawn(change_spread(
                    queue.target.clone(),
                    queue.connection(),
                    SPREAD_INTERVAL,
                    stop,
                ));
            }
            for _ in 0..CONSUMERS_PER_PRODUCER * pace.producers {
                let client = ReconnectingClient::new(queue.connector.clone(), queue.target.clone());
                let stop = Arc::clone(&stop_consumers);
                clients.spawn(async move { client.consume(CONSUMPTION, &stop).await });
            }
        }
        Self {
            ends_at: Instant::now()
                + ROUND_LENGTH.min(Duration::from_secs(1) * ROUND_MESSAGES / rate),
            began_us: recorder.now_us(),
            recorder,
            queues,
            topics: fanout.topics,
            clients,
            stop_producers,
            stop_consumers,
        }
    }

    /// The names of its queues and topics.
    pub fn names(&self) -> BTreeSet<String> {
        self.queues
            .iter()
            .chain(&self.topics)
            .map(|it| it.target.queue.clone())
            .collect()
    }

    /// Stops the clients and drains the queues. Returns the history, and whether every drain completed.
    pub async fn finish(
        self,
        session: &Session<'_>,
        timer_tolerance: Duration,
    ) -> (History, anyhow::Result<()>) {
        self.stop_producers.send_replace(true);
        self.stop_consumers.store(true, Ordering::Relaxed);
        // Requests are never cancelled: one that is missing from the history would look like a violation.
        self.clients.join_all().await;
        let drains = join_all(self.queues.iter().map(|queue| drain(session, queue))).await;

        let (from_us, until_us) = (self.began_us, self.recorder.now_us());
        let mut history = std::mem::take(&mut *self.recorder.history());
        history.clock_bound_ms = millis(timer_tolerance);
        history
            .marks
            .push(Mark::TimeForgotten { from_us, until_us });
        let failures =
            (from_us..until_us + NODE_FAILURE_INTERVAL_US as u64).step_by(NODE_FAILURE_INTERVAL_US);
        history
            .marks
            .extend(failures.map(|at_us| Mark::NodeGone { at_us }));
        (history, drains.into_iter().collect())
    }
}
