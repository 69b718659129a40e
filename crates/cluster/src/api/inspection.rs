//! What an operator sees of queues: their numbers, and their messages as they wait. Nothing changes by it.

use std::collections::{BTreeMap, VecDeque};

use futures_util::future::try_join_all;
use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_queue::{Look, PartitionId, PeekFilter, Place, QueueId};

use super::operating::OperateError;
use crate::node::Node;
use crate::partition::{LargestGroups, PeekedMessage, PeekedMessages, StorageCharge};
use crate::router::CallError;
use crate::router::queue_numbers::{AllQueueNumbers, QueueSet};
use crate::router::stored_bytes::Freshness;

/// How far an operator has looked through a queue: for each partition that may have more messages, the place of the
/// last one that was seen, or `None` before the first.
pub type Position = BTreeMap<PartitionId, Option<Place>>;

/// Some messages of a queue.
#[derive(Debug)]
pub struct Page {
    /// Oldest first, as far as partitions can be compared.
    pub messages: Vec<PeekedMessage>,
    /// Where the next page begins. Empty: there is nothing more.
    pub next: Position,
}

impl Node {
    /// The numbers of all queues of a tenant.
    pub async fn queue_numbers(&self, tenant: TenantId) -> AllQueueNumbers {
        let set = QueueSet::Tenant(tenant);
        self.router().queue_numbers(set, self.catalogue()).await
    }

    /// The numbers of these queues, with one request to each node that leads a partition.
    pub async fn numbers_of_queues(&self, queues: &[QueueId]) -> AllQueueNumbers {
        let set = QueueSet::Ids(queues);
        self.router().queue_numbers(set, self.catalogue()).await
    }

    /// How much of a storage limit each tenant uses, in bytes. Tenants without messages are missing, and so is what a
    /// leader has that does not answer.
    pub async fn stored_bytes_by_tenant(&self) -> BTreeMap<TenantId, u64> {
        let leaders = self
            .router()
            .stored_bytes_everywhere(Freshness::Current, self.catalogue());
        let answers = leaders.await.into_values().filter_map(|it| it.bytes);
        let mut sums = BTreeMap::<TenantId, StorageCharge>::new();
        for (tenant, charge) in answers.flatten() {
            *sums.entry(tenant).or_default() += charge;
        }
        let uses = sums
            .into_iter()
            .map(|(tenant, charge)| (tenant, charge.limit_use()));
        uses.collect()
    }

    /// The message groups with the most waiting messages. Fails unless the leader of every partition lists its own.
    pub async fn largest_groups(&self, queue: &QueueRecord) -> Result<LargestGroups, OperateError> {
        let lists = queue.descriptor.visited().map(|partition| async move {
            let list = self.router().largest_groups(partition, queue.descriptor.id);
            list.await?.ok_or(OperateError::OlderLeader(partition))
        });
        Ok(LargestGroups::merge(try_join_all(lists).await?))
    }

    /// The position before the first message of a queue.
    pub fn first_position(&self, queue: &QueueRecord) -> Position {
        queue.descriptor.visited().map(|it| (it, None)).collect()
    }

    /// The messages of a queue after a position: at most `max`, with bodies of at most `most_bytes` from each
    /// partition; those of one message group, if it is a FIFO queue. They stay as they are.
    pub async fn peek(
        &self,
        queue: &QueueRecord,
        from: &Position,
        message_group: Option<&str>,
        max: usize,
        most_bytes: usize,
    ) -> Result<Page, CallError> {
        let look = Look {
            max,
            message_group: message_group.map(str::to_owned),
            ..Look::default()
        };
        let pages = self.peek_partitions(queue, from, &look, most_bytes).await?;
        Ok(merge(pages, max))
    }

    /// Like [`Node::peek`], for the messages that match a filter. A page may be empty although more follow. Fails
    /// unless the leader of every partition responds and supports the filter.
    pub async fn peek_filtered(
        &self,
        queue: &QueueRecord,
        from: &Position,
        filter: PeekFilter,
        max: usize,
        most_bytes: usize,
    ) -> Result<Page, OperateError> {
        let look = Look {
            max,
            filter,
            ..Look::default()
        };
        let pages = self.peek_partitions(queue, from, &look, most_bytes).await?;
        check_filter(&pages, filter)?;
        Ok(merge(pages, max))
    }

    async fn peek_partitions(
        &self,
        queue: &QueueRecord,
        from: &Position,
        look: &Look,
        most_bytes: usize,
    ) -> Result<BTreeMap<PartitionId, PartitionPage>, CallError> {
        let pages = from.iter().map(|(partition, after)| async move {
            let look = Look {
                after: *after,
                ..look.clone()
            };
            let (router, id) = (self.router(), queue.descriptor.id);
            let mut peeked = router.peek(*partition, id, &look, most_bytes).await?;
            for message in &mut peeked.messages {
                self.view().keys.open_unless_lost(&mut message.body).await?;
            }
            Ok::<_, CallError>((*partition, PartitionPage::new(*after, peeked)))
        });
        Ok(try_join_all(pages).await?.into_iter().collect())
    }
}

fn check_filter(
    pages: &BTreeMap<PartitionId, PartitionPage>,
    filter: PeekFilter,
) -> Result<(), OperateError> {
    match pages.iter().find(|(_, page)| page.filter != filter) {
        Some((partition, _)) => Err(OperateError::OlderLeader(*partition)),
        None => Ok(()),
    }
}

/// The oldest `max` messages of the partitions' pages.
fn merge(mut pages: BTreeMap<PartitionId, PartitionPage>, max: usize) -> Page {
    let mut messages = Vec::new();
    while messages.len() < max
        && let Some(message) = take_oldest(&mut pages, messages.is_empty())
    {
        messages.push(message);
    }
    let next = pages.into_iter();
    let next = next.filter_map(|(partition, page)| Some((partition, page.position()?)));
    Page {
        messages,
        next: next.collect(),
    }
}

/// What one partition has answered.
struct PartitionPage {
    messages: VecDeque<PeekedMessage>,
    /// The place of the last message that was taken, or where the page began.
    taken: Option<Place>,
    /// Where the page after this one begins, if there is one.
    next: Option<Place>,
    /// The filter that its leader applied.
    filter: PeekFilter,
}

impl PartitionPage {
    fn new(taken: Option<Place>, peeked: PeekedMessages) -> Self {
        Self {
            messages: peeked.messages.into(),
            taken,
            next: peeked.next,
            filter: peeked.filter,
        }
    }

    /// Where the next look at the partition begins; `None` if it has nothing more.
    fn position(&self) -> Option<Option<Place>> {
        match self.messages.is_empty() {
            true => self.next.map(Some),
            false => Some(self.taken),
        }
    }
}

/// Takes the oldest of the first messages of all partitions. When a partition has more messages than its page,
/// the next one may be older than those of others: then nothing is taken, unless it would be the first.
fn take_oldest(
    pages: &mut BTreeMap<PartitionId, PartitionPage>,
    is_first: bool,
) -> Option<PeekedMessage> {
    let is_used_up = |page: &PartitionPage| page.messages.is_empty() && page.next.is_some();
    if !is_first && pages.values().any(is_used_up) {
        return None;
    }
    let heads = pages.values_mut().filter(|page| !page.messages.is_empty());
    let page = heads.min_by_key(|page| page.messages[0].sent_at_ms)?;
    let message = page.messages.pop_front()?;
    page.taken = Some(message.place);
    Some(message)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use hikyaku_queue::{Name, WaitsFor};

    use super::*;

    fn message(index: u64, sent_at_ms: u64) -> PeekedMessage {
        let name = Name { index, ordinal: 0 };
        PeekedMessage {
            partition: PartitionId(1),
            place: Place { head: name, name },
            waits_for: WaitsFor::Receive,
            visible_in_ms: 0,
            receive_count: 0,
            receive_number: 0,
            group: None,
            first_received_at_ms: None,
            sent_at_ms,
            dead_letter_source: None,
            dead_lettered_at_ms: None,
            last_consumer: None,
            redriven: None,
            consumer: None,
            body: Bytes::new(),
            expires_in_ms: None,
            is_expired: false,
            unreadable: None,
        }
    }

    fn page(messages: &[(u64, u64)], next: Option<u64>) -> PartitionPage {
        let messages = messages.iter().map(|(index, at)| message(*index, *at));
        let next = next.map(|index| message(index, 0).place);
        let messages = messages.collect();
        PartitionPage::new(
            None,
            PeekedMessages {
                messages,
                next,
                filter: PeekFilter::All,
            },
        )
    }

    #[test]
    fn a_leader_that_ignores_the_filter_is_an_error_even_without_messages() {
        let filter = PeekFilter::BlockedGroups;
        let current = PartitionPage {
            filter,
            ..page(&[(1, 10)], None)
        };
        let mut pages = BTreeMap::from([(PartitionId(1), current)]);
        assert!(check_filter(&pages, filter).is_ok());
        pages.insert(PartitionId(2), page(&[], None));
        let checked = check_filter(&pages, filter);
        assert!(matches!(
            checked,
            Err(OperateError::OlderLeader(PartitionId(2)))
        ));
    }

    #[test]
    fn a_page_ends_where_a_partition_may_have_older_messages() {
        let (one, two) = (PartitionId(1), PartitionId(2));
        let mut pages = BTreeMap::from([
            (one, page(&[(1, 10), (2, 30)], Some(2))),
            (two, page(&[(1, 20), (2, 40)], None)),
        ]);
        let mut taken = Vec::new();
        while let Some(message) = take_oldest(&mut pages, taken.is_empty()) {
            taken.push(message.sent_at_ms);
        }
        assert_eq!(taken, [10, 20, 30]);
        assert_eq!(pages[&one].position(), Some(Some(message(2, 0).place)));
        assert_eq!(pages[&two].position(), Some(Some(message(1, 0).place)));
        take_oldest(&mut pages, true);
        assert_eq!(pages[&two].position(), None, "it has nothing more");
    }
}
