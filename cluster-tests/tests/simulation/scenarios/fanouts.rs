//! A FIFO topic on each partition, each with a FIFO queue on each partition, and their clients in the router's process.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use hikyaku_chaos::client::Filter;
use hikyaku_chaos::history_checker::outstanding;
use hikyaku_chaos::recorder::{Recorder, TENANT, Target};
use hikyaku_metadata::TenantId;
use hikyaku_queue::PartitionId;
use tokio::task::JoinHandle;

use super::driver::Driver;
use crate::queues::{Dialer, Kind, create_queue};
use crate::site::PARTITIONS;
use crate::site::host;
use crate::tenants::PROBED;
use crate::topics::Fanout;

/// Published to each topic at a time. With this pause between batches, that takes about a second.
const MESSAGES: usize = 80;
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone)]
pub struct Fanouts {
    pub recorder: Recorder,
    router: u64,
    topics: Vec<Fanout>,
}

impl Fanouts {
    pub fn create(cluster: &mut Driver) -> Self {
        let router = cluster.router();
        let fanouts = cluster.call(router, async move |_, _| {
            let (dialer, recorder) = (Dialer::new(&[host(router)]), Recorder::new(0));
            // Each new queue or topic gets the partition with the fewest, so all have to begin with the same number.
            for filler in PROBED.len()..PROBED.len().next_multiple_of(PARTITIONS as usize) {
                create_queue(
                    &dialer,
                    Kind::Standard,
                    &format!("filler-{filler}"),
                    None,
                    &recorder,
                )
                .await;
            }
            let mut topics = Vec::new();
            for topic in 0..PARTITIONS {
                topics.push(
                    Fanout::create(&dialer, Kind::Fifo, &format!("topic-{topic}"), &recorder).await,
                );
            }
            for (topic, fanout) in topics.iter_mut().enumerate() {
                for queue in 0..PARTITIONS {
                    fanout
                        .subscribe(Kind::Fifo, &format!("queue-{topic}-{queue}"), Filter::All)
                        .await;
                }
            }
            Some(Self {
                recorder,
                router,
                topics,
            })
        });
        let pairs = fanouts
            .topics
            .iter()
            .flat_map(|it| it.queues.iter().map(|queue| [&it.topic, queue]));
        let pairs: BTreeSet<_> = pairs
            .map(|pair| pair.map(|it| fanouts.partition(cluster, it)))
            .collect();
        assert_eq!(
            pairs.len(),
            PARTITIONS.pow(2) as usize,
            "only {pairs:?} are source and target"
        );
        fanouts
    }

    /// The same without the topics and consumers of these partitions. Their queues stay subscribed.
    pub fn without(&self, cluster: &Driver, partitions: &BTreeSet<PartitionId>) -> Self {
        let is_kept = |target: &Target| !partitions.contains(&self.partition(cluster, target));
        let mut rest = self.clone();
        rest.topics.retain(|it| is_kept(&it.topic));
        rest.topics
            .iter_mut()
            .for_each(|it| it.queues.retain(is_kept));
        rest
    }

    /// Publishes messages whose bodies begin with `name`, while each queue has a consumer.
    pub fn publish(&self, cluster: &mut Driver, name: &'static str) {
        let publishing = self.begin_publishing(cluster, name);
        self.await_publishing(cluster, publishing);
    }

    pub fn begin_publishing(&self, cluster: &mut Driver, name: &'static str) -> JoinHandle<()> {
        let topics = self.topics.clone();
        cluster.call(self.router, async move |_, _| {
            Some(tokio::task::spawn_local(async move {
                join_all(topics.iter().map(|it| it.publish(name, MESSAGES, PAUSE))).await;
            }))
        })
    }

    pub fn await_publishing(&self, cluster: &mut Driver, publishing: JoinHandle<()>) {
        cluster.call(self.router, async move |_, _| publishing.await.ok());
    }

    pub fn drain(&self, cluster: &mut Driver) {
        let topics = self.topics.clone();
        cluster.call(self.router, async move |_, _| {
            let drained = try_join_all(topics.iter().map(Fanout::drain)).await;
            Some(drained.expect("the queues are drained"))
        });
    }

    /// How many published messages have not been received from a queue that they have to reach.
    pub fn outstanding(&self) -> usize {
        let history = self.recorder.history();
        let queues = self.topics.iter().flat_map(|it| &it.queues);
        queues
            .map(|it| outstanding(&history, TENANT, &it.queue).len())
            .sum()
    }

    fn partition(&self, cluster: &Driver, target: &Target) -> PartitionId {
        let (router, name) = (cluster.node(self.router), &target.queue);
        let tenant = TenantId::parse(TENANT).expect("twelve digits");
        let catalogue = router.catalogue();
        let record = catalogue
            .find(tenant, name)
            .or_else(|| catalogue.topic(tenant, name));
        record.expect("the router knows it").descriptor.spread[0]
    }
}
