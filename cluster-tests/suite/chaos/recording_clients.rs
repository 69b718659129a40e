//! Clients that record what they do and see in a history.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use hikyaku_chaos::history::lines;
use hikyaku_chaos::history_checker::Rule;
use hikyaku_chaos::recorder::{Recorder, Target};
use hikyaku_chaos::workload::Consumption;
use hikyaku_cluster_tests::assertions::{assert_exercised, assert_kept};
use hikyaku_cluster_tests::process::{self, Dialer};
use hikyaku_cluster_tests::workload::{Client, Production, Progress};
use tokio::task::JoinSet;

/// For each thing that is waited for, on a slow machine.
pub const DEADLINE: Duration = Duration::from_secs(120);

/// Longer than a node is away, so that what it had handed out is still in flight on its return.
const VISIBILITY_TIMEOUT: &str = "15";

/// More than are sent in any run: they send until they are stopped.
const MESSAGES: usize = 1_000_000;

/// Slow enough that the callers' queue is the busiest one.
const PAUSE: Duration = Duration::from_millis(400);

/// Rules that their history must have exercised.
const EXERCISED: [Rule; 6] = [
    Rule::AcknowledgedSend,
    Rule::Phantom,
    Rule::Delete,
    Rule::GroupOrder,
    Rule::Sequence,
    Rule::ReceiveCount,
];

/// Recording clients of a FIFO queue and of a standard one.
pub struct RecordingClients {
    address: SocketAddr,
    queues: Vec<(Target, usize)>,
    at_work: AtWork,
}

/// Tasks of some of them.
pub struct AtWork {
    tasks: JoinSet<()>,
    progress: Arc<Progress>,
}

impl AtWork {
    fn start(address: SocketAddr, queues: &[(Target, usize)], name: &str, pause: Duration) -> Self {
        let progress = Arc::<Progress>::default();
        let dialer = Dialer::new(vec![address]);
        let mut tasks = JoinSet::new();
        for (target, message_groups) in queues {
            let client = || Client::new(dialer.clone(), target.clone(), Arc::clone(&progress));
            tasks.spawn(client().produce(Production {
                name: name.to_owned(),
                messages: MESSAGES,
                body_bytes: 100,
                message_groups: *message_groups,
                pause,
            }));
            tasks.spawn(client().consume(Consumption {
                deleted: 90,
                released: 5,
                pause: Duration::ZERO,
            }));
        }
        Self { tasks, progress }
    }

    /// Lets them finish what they do.
    ///
    /// # Errors
    /// When they do not end.
    pub async fn stop(self) -> anyhow::Result<()> {
        self.progress.stop();
        tokio::time::timeout(DEADLINE, self.tasks.join_all()).await?;
        Ok(())
    }
}

impl RecordingClients {
    /// Makes their queues and sets them to work.
    pub async fn start(address: SocketAddr) -> anyhow::Result<Self> {
        // One machine, one wall clock.
        let recorder = Recorder::new(0);
        let mut connection = process::connect(address).await?;
        let timeout = ("VisibilityTimeout", VISIBILITY_TIMEOUT);
        let fifo = [("FifoQueue", "true"), timeout];
        let queues = vec![
            (
                recorder
                    .create_queue(&mut connection, "seen.fifo", &fifo)
                    .await?,
                10,
            ),
            (
                recorder
                    .create_queue(&mut connection, "seen", &[timeout])
                    .await?,
                0,
            ),
        ];
        let at_work = AtWork::start(address, &queues, "w", PAUSE);
        Ok(Self {
            address,
            queues,
            at_work,
        })
    }

    /// More of them, at another address.
    pub fn also_at(&self, address: SocketAddr) -> AtWork {
        AtWork::start(address, &self.queues, "stranded", PAUSE)
    }

    /// More of them, as busy as they can be.
    pub fn busy(&self, name: &str) -> AtWork {
        AtWork::start(self.address, &self.queues, name, Duration::ZERO)
    }

    /// Now, on their clock, microseconds.
    pub fn now_us(&self) -> u64 {
        self.queues[0].0.recorder.now_us()
    }

    /// Calls that were under way at a time.
    pub fn under_way(&self, at_us: u64) -> usize {
        let history = self.queues[0].0.recorder.history();
        let operations = history.operations.iter();
        let under_way = operations.filter(|it| it.invoked_us <= at_us && at_us <= it.returned_us);
        under_way.count()
    }

    /// Calls that did not end well.
    pub fn uncertain(&self) -> usize {
        let (target, _) = &self.queues[0];
        target.recorder.history().uncertain()
    }

    /// How much they have seen.
    pub fn summary(&self) -> String {
        let (target, _) = &self.queues[0];
        target.recorder.history().summary()
    }

    /// Lets them finish and drain their queues, and checks their history.
    ///
    /// # Errors
    /// When something is left.
    pub async fn settle(self) -> anyhow::Result<()> {
        self.at_work.stop().await?;
        for (target, _) in &self.queues {
            let dialer = Dialer::new(vec![self.address]);
            let client = Client::new(dialer, target.clone(), Arc::default());
            let drained = { client }.drain(DEADLINE).await;
            let history = target.recorder.history();
            drained.with_context(|| lines::kept(&history))?;
        }
        let history = self.queues[0].0.recorder.history();
        assert_kept(&history);
        assert_exercised(&history, &EXERCISED);
        Ok(())
    }
}
