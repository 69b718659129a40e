//! Restores every backup into one new cluster, and checks what its queues deliver.
//!
//! One backup is restored whole, and the others queue by queue under other names. Restores are interrupted and resumed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::source::BALLAST_MESSAGES;
use crate::queues::VISIBILITY_TIMEOUT;
use futures_util::future::join_all;
use hikyaku_backup::{Backup, Pace, Repository, RestoreOptions, Selection, restore};
use hikyaku_cluster_tests::requests::queue_url;
use rand::RngExt;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::admin::Admin;
use super::source::Source;
use super::timers;
use super::workload::Flow;
use crate::options::client::Client;
use crate::retry::{Retry, retry};
use crate::runner::FIRED;

/// When the restore of a backup begins: within the faults.
const START_MS: Range<u64> = 1_000..12_000;

/// How often a restore is dropped, as if its command were killed, and after how long.
const INTERRUPTIONS: Range<u32> = 0..3;
const INTERRUPTION_MS: Range<u64> = 100..1_500;

/// Less than two receives ask for.
const RESTORED_CAP: usize = 15;

/// Returns the messages of each backup in the order of their delivery.
pub async fn run(client: Client, mut admin: Admin, source: &Source) -> Vec<Vec<usize>> {
    let whole = admin.rng.random_range(0..source.backups.len());
    let checks = source
        .backups
        .iter()
        .enumerate()
        .map(|(position, (backup, period))| {
            let restore = Restore {
                repository: &source.repository,
                backup,
                prefix: (position != whole).then(|| format!("backup-{position}-")),
                admin: admin.fork(),
                client: client.clone(),
            };
            restore.check(source, period)
        });
    join_all(checks).await
}

/// The restore of one backup.
struct Restore<'a> {
    repository: &'a Repository,
    backup: &'a Backup,
    /// Begins the names of its queues; `None` if it is restored whole.
    prefix: Option<String>,
    admin: Admin,
    client: Client,
}

impl Restore<'_> {
    async fn check(mut self, source: &Source, period: &Range<Duration>) -> Vec<usize> {
        sleep(Duration::from_millis(self.admin.rng.random_range(START_MS))).await;
        for selection in self.selections() {
            self.restore(selection).await;
        }
        if self.prefix.is_none() {
            timers::check_restored(&mut self.client).await;
        }
        self.reconfigure_standard_queue().await;
        let delivered = join_all(Flow::ALL.map(|flow| self.drain(flow))).await;
        for ((flow, ledger), restored) in Flow::ALL.iter().zip(&source.ledgers).zip(&delivered) {
            let violations = ledger.violations(period, restored);
            assert!(
                violations.is_empty(),
                "{flow:?} in the backup of {period:?}: {violations:?}"
            );
            println!("{FIRED}Required{flow:?} {}", ledger.required(period).len());
            println!(
                "{FIRED}Forbidden{flow:?} {}",
                ledger.forbidden(period).len()
            );
        }
        let delivered = delivered.concat();
        let reported = self.backup.manifest.contents.messages;
        assert_eq!(
            (delivered.len() + timers::MESSAGES.len() + BALLAST_MESSAGES) as u64,
            reported,
            "messages in the backup of {period:?}"
        );
        delivered
    }

    fn name(&self, queue: &str) -> String {
        self.prefix.clone().unwrap_or_default() + queue
    }

    fn selections(&self) -> Vec<Selection> {
        if self.prefix.is_none() {
            return vec![Selection::Everything];
        }
        let queues = Flow::ALL.into_iter().flat_map(Flow::queues);
        let selections = queues.map(|queue| Selection::Queue {
            tenant: "default".to_owned(),
            name: (*queue).to_owned(),
            new_name: Some(self.name(queue)),
        });
        selections.collect()
    }

    async fn restore(&mut self, selection: Selection) {
        let options = RestoreOptions {
            selection,
            ..RestoreOptions::default()
        };
        for _ in 0..self.admin.rng.random_range(INTERRUPTIONS) {
            let limit = Duration::from_millis(self.admin.rng.random_range(INTERRUPTION_MS));
            let is_interrupted = timeout(limit, self.attempt(&options)).await.is_err();
            println!("{FIRED}InterruptedRestore {}", u8::from(is_interrupted));
        }
        self.attempt(&options).await;
    }

    async fn attempt(&mut self, options: &RestoreOptions) {
        restore_fully(self.repository, self.backup, &mut self.admin, options).await;
    }

    /// Caps it, with its restored backlog on all partitions. Removes its redrive policy, or receives without a response would move
    /// messages to the dead-letter queue of another backup.
    async fn reconfigure_standard_queue(&mut self) {
        let url = queue_url(&self.name(Flow::Standard.queues()[0]));
        let request = json!({ "QueueUrl": url, "Attributes": { "RedrivePolicy": "", "Hikyaku.Spread": "", "Hikyaku.MaxInFlight": RESTORED_CAP.to_string() } });
        let remove = async || self.client.call("SetQueueAttributes", &request).await;
        retry(&url, remove).await;
    }

    /// Leaves out redeliveries. They have a higher receive count, unlike a second copy of a message.
    async fn drain(&self, flow: Flow) -> Vec<usize> {
        let (mut client, mut delivered) = (self.client.clone(), Vec::new());
        for queue in flow.queues() {
            let url = queue_url(&self.name(queue));
            let (mut retry, mut receive_counts) = (Retry::new(&url), BTreeMap::new());
            loop {
                let began = client.now();
                let mut received = client.receive(&url, 10).await.unwrap_or_default();
                if flow == Flow::Standard && *queue == flow.queues()[0] {
                    received.extend(client.receive(&url, 10).await.unwrap_or_default());
                    let may_have_timed_out = client.now() > began + VISIBILITY_TIMEOUT / 2;
                    assert!(
                        received.len() <= RESTORED_CAP || may_have_timed_out,
                        "{url} exceeds its cap: {received:?}"
                    );
                }
                if received.is_empty() && client.is_empty(&url).await {
                    break;
                }
                flow.check_limits(&received);
                for message in &received {
                    let count = message.number("ApproximateReceiveCount");
                    let before = receive_counts.insert(message.id.clone(), count);
                    if before.is_none_or(|before| count <= before) {
                        delivered.push(flow.number(message));
                    }
                }
                for batch in received.chunks(10) {
                    client.delete(&url, batch).await;
                }
                retry.after("it is not empty").await;
            }
        }
        delivered
    }
}

/// Only a full disk may stop a restore, or the last request of an interrupted run, which opens a queue. The operator then
/// runs it again.
pub async fn restore_fully(
    repository: &Repository,
    backup: &Backup,
    admin: &mut Admin,
    options: &RestoreOptions,
) {
    let mut report = |_| ();
    let (mut pace, mut retry) = (Pace::new(None, &mut report), Retry::new("restore"));
    let is_excused = |error: String| {
        error.contains("the disk is full") || error.contains("another run may have finished it")
    };
    loop {
        let restored = restore(repository, backup, admin, options, &mut pace);
        match Box::pin(restored).await {
            Ok(_) => return,
            Err(error) if is_excused(error.to_string()) => retry.after(error).await,
            Err(error) => panic!("restore of {:?}: {error}", options.selection),
        }
    }
}
