//! The subscriptions of a topic in parsed form.

use std::sync::Arc;

use hikyaku_cluster::Catalogue;
use hikyaku_metadata::{QueueRecord, SubscriptionRecord, SubscriptionState};
use hikyaku_queue::QueueId;
use hikyaku_sns::endpoint::Protocol;
use hikyaku_sns::filter::{FilterPolicy, FilterSize};
use hikyaku_sns::message::Message;
use hikyaku_sns::publication::Format;
use hikyaku_sns::subscription_attributes::SubscriptionAttributes;

use super::queue_access::NamedQueue;
use super::records::{attributes_of, protocol_of};
use crate::cpu_bound;
use crate::plan_cache::Cacheable;

/// What a topic or a subscription takes besides its filter, and the parsed filter per byte of its text.
const ENTRY_BYTES: usize = 256;
const FILTER_EXPANSION: usize = 4;

/// A topic with its subscriptions.
pub struct Plan {
    /// The record that the plan was made from.
    pub topic: Arc<QueueRecord>,
    /// Whether `SignatureVersion` is 2.
    pub signs_with_sha256: bool,
    /// All subscriptions, confirmed or not.
    pub subscriptions: Vec<Planned>,
    filter_size: FilterSize,
    bytes: usize,
}

/// A subscription.
pub struct Planned {
    pub record: Arc<SubscriptionRecord>,
    pub is_confirmed: bool,
    pub filter: Result<Option<FilterPolicy>, String>,
    pub format: Format,
    /// `None` for an HTTP endpoint.
    pub queue: Option<NamedQueue>,
    pub dead_letter: Option<NamedQueue>,
}

impl Cacheable for Plan {
    fn build(catalogue: &Catalogue, id: QueueId) -> Option<Self> {
        let (record, subscriptions) = catalogue.topic_with_subscriptions(id)?;
        Some(Self::new(record, subscriptions))
    }

    fn record(&self) -> &Arc<QueueRecord> {
        &self.topic
    }

    fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Plan {
    /// The most condition tests that its filters can need for these messages.
    pub fn filter_tests(&self, messages: &[&Message<'_>]) -> u64 {
        let tests = messages.iter().map(|message| {
            let bodies = Protocol::ALL.into_iter().map(|it| message.text(it));
            self.filter_size.tests(bodies, &message.attributes)
        });
        tests.sum()
    }

    fn new(topic: Arc<QueueRecord>, subscriptions: Vec<Arc<SubscriptionRecord>>) -> Self {
        let texts = subscriptions.iter().flat_map(|it| it.attributes.values());
        let bytes = (subscriptions.len() + 1) * ENTRY_BYTES
            + texts.map(String::len).sum::<usize>() * FILTER_EXPANSION;
        let planned = subscriptions.into_iter().map(|record| {
            let attributes = SubscriptionAttributes(&record.attributes);
            Planned {
                is_confirmed: record.state == SubscriptionState::Confirmed,
                filter: attributes.filter(),
                format: Format {
                    protocol: protocol_of(&record),
                    is_raw: attributes.is_raw(),
                },
                queue: NamedQueue::subscribed(&topic, &record),
                dead_letter: NamedQueue::dead_letter(&topic, &record),
                record,
            }
        });
        let subscriptions: Vec<Planned> = cpu_bound::run(bytes, || planned.collect());
        let confirmed = subscriptions.iter().filter(|it| it.is_confirmed);
        Self {
            filter_size: FilterSize::of(
                confirmed.filter_map(|it| it.filter.as_ref().ok()?.as_ref()),
            ),
            subscriptions,
            signs_with_sha256: attributes_of(&topic).signs_with_sha256(),
            topic,
            bytes,
        }
    }
}
