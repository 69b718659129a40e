//! Topics with their subscribed queues, and the clients that publish to them and consume from them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{join, join_all, try_join, try_join_all};
use hikyaku_chaos::client::Filter;
use hikyaku_chaos::recorder::{Recorder, Target};
use hikyaku_chaos::workload::{Consumption, Dial};
use hikyaku_cluster_tests::workload::{Client, Production, Progress};

use super::queue_owners;
use super::queues::{Dialer, Kind, Spread, create_queue, full_name};
use super::retry::{Retry, retry};

/// Of each topic in a random run: with this pause between batches, they last as long as the faults.
const MESSAGES: usize = 300;
const PAUSE: Duration = Duration::from_millis(400);

/// Of each further round, if no publish was acknowledged.
const LATE_MESSAGES: usize = 30;

const MESSAGE_GROUPS: usize = 4;

const CONSUMPTION: Consumption = Consumption {
    deleted: 94,
    released: 5,
    pause: Duration::from_millis(50),
};

/// Of simulated time. A published message that has not arrived by then is lost.
const DRAIN_DEADLINE: Duration = Duration::from_secs(60);

/// A topic and its subscribed queues.
#[derive(Clone)]
pub struct Fanout {
    dialer: Dialer,
    pub topic: Target,
    pub queues: Vec<Target>,
}

impl Fanout {
    /// Creates a topic that orders and deduplicates as a queue of this kind does.
    pub async fn create(dialer: &Dialer, kind: Kind, name: &str, recorder: &Recorder) -> Self {
        let name = full_name(kind, name);
        let scope =
            (kind == Kind::FifoByMessageGroup).then_some(("FifoThroughputScope", "MessageGroup"));
        let topic = retry(&name, async || {
            let mut connection = dialer.dial().await?;
            let created = recorder.create_topic(&mut connection, &name, scope.as_slice());
            anyhow::Ok(created.await?)
        })
        .await;
        Self {
            dialer: dialer.clone(),
            topic,
            queues: Vec::new(),
        }
    }

    /// Creates a queue and subscribes it.
    pub async fn subscribe(&mut self, kind: Kind, name: &str, filter: Filter) {
        let queue = create_queue(&self.dialer, kind, name, None, &self.topic.recorder).await;
        retry(name, async || {
            let mut connection = self.dialer.dial().await?;
            let subscribed = self.topic.subscribe(&mut connection, &queue.queue, filter);
            anyhow::Ok(subscribed.await?)
        })
        .await;
        self.queues.push(queue);
    }

    /// Publishes messages whose bodies begin with `name`, while each queue has a consumer.
    pub async fn publish(&self, name: &str, messages: usize, pause: Duration) {
        let is_fifo = self.topic.queue.ends_with(".fifo");
        let production = |suffix: &str, messages| Production {
            name: format!("{}-{name}{suffix}", self.topic.queue),
            messages,
            body_bytes: 40,
            message_groups: if is_fifo { MESSAGE_GROUPS } else { 0 },
            pause,
        };
        let progress = Arc::<Progress>::default();
        let client = |target: &Target| {
            Client::new(self.dialer.clone(), target.clone(), Arc::clone(&progress))
        };
        let publisher = async {
            client(&self.topic).produce(production("", messages)).await;
            // A standard publish is not retried, and an outage that needs a recovery can outlast all of them.
            let mut attempts = Retry::new("no publish was acknowledged");
            let mut round = 0;
            while progress.acknowledged() == 0 {
                attempts.after(&self.topic.queue).await;
                round += 1;
                let late = production(&format!("-late{round}"), messages.min(LATE_MESSAGES));
                client(&self.topic).produce(late).await;
            }
            progress.stop();
        };
        let consumers = self.queues.iter().map(|it| client(it).consume(CONSUMPTION));
        join(publisher, join_all(consumers)).await;
    }

    /// Drains all queues at once, so that all await the same messages.
    pub async fn drain(&self) -> anyhow::Result<()> {
        let drains = self.queues.iter().map(async |queue| {
            let mut client = Client::new(self.dialer.clone(), queue.clone(), Arc::default());
            client.drain(DRAIN_DEADLINE).await
        });
        try_join_all(drains).await.map(drop)
    }
}

/// The topic traffic of a random run, whose own queue is of this kind.
pub async fn run(
    dialer: &Dialer,
    kind: Kind,
    spread: Spread,
    recorder: &Recorder,
) -> anyhow::Result<()> {
    let fifo_kind = match kind {
        Kind::Standard | Kind::Fifo => Kind::Fifo,
        Kind::FifoByMessageGroup => kind,
    };
    try_join(
        standard(dialer, recorder),
        fifo(dialer, fifo_kind, spread, recorder),
    )
    .await
    .map(drop)
}

/// A standard topic with a queue that spreads and shrinks, and a filtered one.
async fn standard(dialer: &Dialer, recorder: &Recorder) -> anyhow::Result<()> {
    let mut fanout = Fanout::create(dialer, Kind::Standard, "news", recorder).await;
    fanout
        .subscribe(Kind::Standard, "spreading", Filter::All)
        .await;
    fanout
        .subscribe(Kind::Standard, "filtered", Filter::Half)
        .await;
    let done = Arc::new(AtomicBool::new(false));
    let owner = queue_owners::spread(dialer.clone(), fanout.queues[0].clone(), Arc::clone(&done));
    let publisher = async {
        fanout.publish("p", MESSAGES, PAUSE).await;
        done.store(true, Ordering::Relaxed);
    };
    join(owner, publisher).await;
    fanout.drain().await
}

/// A FIFO topic with two FIFO queues, and a standard queue that subscribes halfway.
async fn fifo(
    dialer: &Dialer,
    kind: Kind,
    spread: Spread,
    recorder: &Recorder,
) -> anyhow::Result<()> {
    let mut fanout = Fanout::create(dialer, kind, "orders", recorder).await;
    fanout.subscribe(Kind::Fifo, "ordered", Filter::All).await;
    fanout
        .subscribe(Kind::FifoByMessageGroup, "grouped", Filter::Half)
        .await;
    let done = Arc::new(AtomicBool::new(false));
    let changed = fanout.queues.iter().filter(|_| spread == Spread::Changing);
    let owners = join_all(
        changed.map(|queue| queue_owners::spread(dialer.clone(), queue.clone(), Arc::clone(&done))),
    );
    let publisher = async {
        fanout.publish("early", MESSAGES / 2, PAUSE).await;
        // Every publish so far is acknowledged, so a delayed attempt is deduplicated and cannot reach this queue.
        fanout.subscribe(Kind::Standard, "late", Filter::All).await;
        fanout.publish("late", MESSAGES / 2, PAUSE).await;
        done.store(true, Ordering::Relaxed);
    };
    join(owners, publisher).await;
    fanout.drain().await
}
