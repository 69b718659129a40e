//! Which clients have the messages in flight, and which last held the dead letters, for operators.
//!
//! It is kept in the memory of the leader alone: another leader does not know the clients of earlier deliveries.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::MutexGuard;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{DeadLetterMove, Delivery, Name, QueueId};
use hikyaku_tasks::Mutex;

use crate::consumer::Consumer;
use crate::consumption::keep_first_of_each_tenant;

/// The most deliveries, and the most dead letters, whose clients are remembered in a partition: 400 kB each, and 300 bytes
/// for each client.
const MESSAGES_MAX: usize = 8_192;

/// One message that was handed out.
#[derive(Debug)]
pub struct Holder {
    /// The queue.
    pub queue: QueueId,
    /// The message.
    pub name: Name,
    /// The number of the receive; a later one may have another holder.
    pub receive_number: u32,
    /// The client that received it.
    pub consumer: Consumer,
}

/// The messages that were handed out, with their clients.
#[derive(Default)]
pub struct Holders {
    deliveries: Mutex<Vec<Holder>>,
    /// Under their names in the dead-letter queue, oldest first.
    dead_letters: Mutex<Vec<Holder>>,
}

impl Holders {
    /// Whether there is no room for the messages of another receive.
    pub fn is_full(&self) -> bool {
        lock(&self.deliveries).len() >= MESSAGES_MAX
    }

    /// Keeps the latest deliveries of messages that still exist. Those in flight come first, and then those that are closest to
    /// becoming dead letters.
    pub fn retain(
        &self,
        is_latest: impl Fn(&Holder) -> bool,
        is_in_flight: impl Fn(&Holder) -> bool,
    ) {
        let mut holders = lock(&self.deliveries);
        holders.retain(is_latest);
        holders.sort_by_cached_key(|holder| {
            (!is_in_flight(holder)).then_some(Reverse(holder.receive_number))
        });
    }

    /// Frees half of the room, so the cost for each message is constant. The latest deliveries are forgotten: operators
    /// look for those that stay in flight.
    pub fn make_room(&self, owner_of: impl Fn(QueueId) -> TenantId) {
        keep_first_of_each_tenant(&mut lock(&self.deliveries), MESSAGES_MAX / 2, |holder| {
            owner_of(holder.queue)
        });
    }

    /// Remembers who got these messages.
    pub fn note(&self, deliveries: &[Delivery], consumer: Consumer) {
        let mut holders = lock(&self.deliveries);
        // Often one client receives again and again: its name is kept once.
        let last = holders.last().map(|last| &last.consumer);
        let consumer = last
            .filter(|last| **last == consumer)
            .cloned()
            .unwrap_or(consumer);
        holders.extend(deliveries.iter().map(|delivery| Holder {
            queue: delivery.receipt.queue,
            name: delivery.name,
            receive_number: delivery.receipt.receive_number,
            consumer: consumer.clone(),
        }));
    }

    /// Remembers who last held these dead letters. Without room, the oldest ones are forgotten.
    pub fn note_dead_letters(
        &self,
        moves: &[DeadLetterMove],
        owner_of: impl Fn(QueueId) -> TenantId,
    ) {
        let moves = moves
            .iter()
            .map(|moved| ((moved.former_name, moved.receive_number), moved));
        let moves: BTreeMap<_, _> = moves.collect();
        let (deliveries, mut letters) = (lock(&self.deliveries), lock(&self.dead_letters));
        letters.extend(deliveries.iter().filter_map(|holder| {
            let moved = moves.get(&(holder.name, holder.receive_number))?;
            Some(Holder {
                queue: moved.target,
                name: moved.name,
                receive_number: holder.receive_number,
                consumer: holder.consumer.clone(),
            })
        }));
        if letters.len() >= MESSAGES_MAX {
            letters.reverse();
            keep_first_of_each_tenant(&mut letters, MESSAGES_MAX / 2, |letter| {
                owner_of(letter.queue)
            });
            letters.reverse();
        }
    }

    /// Forgets the deliveries: this node did not lead for a while.
    pub fn forget_deliveries(&self) {
        *lock(&self.deliveries) = Vec::new();
    }

    /// The clients that got messages of a queue, by message and number of the receive.
    pub fn of(&self, queue: QueueId) -> BTreeMap<(Name, u32), Consumer> {
        let holders = lock(&self.deliveries);
        let of_queue = holders.iter().filter(|holder| holder.queue == queue);
        let by_receive = of_queue.map(|it| ((it.name, it.receive_number), it.consumer.clone()));
        by_receive.collect()
    }

    /// The clients that last held the dead letters in a queue before their move.
    pub fn of_dead_letters(&self, queue: QueueId) -> BTreeMap<Name, Consumer> {
        let letters = lock(&self.dead_letters);
        let of_queue = letters.iter().filter(|letter| letter.queue == queue);
        of_queue
            .map(|letter| (letter.name, letter.consumer.clone()))
            .collect()
    }
}

fn lock(holders: &Mutex<Vec<Holder>>) -> MutexGuard<'_, Vec<Holder>> {
    holders.lock()
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use hikyaku_queue::{PartitionId, ReceiptHandle};

    use super::*;

    const QUEUE: QueueId = QueueId(1);

    fn delivery(index: u64) -> Delivery {
        let name = Name { index, ordinal: 0 };
        Delivery {
            name,
            receive_count: 1,
            first_received_at: 0,
            deadline: 1,
            sequence: None,
            receipt: ReceiptHandle {
                partition: PartitionId(0),
                queue: QUEUE,
                name,
                receive_number: 1,
                received_at: 0,
                deadline: 1,
            },
            origin: None,
        }
    }

    #[test]
    fn what_stays_in_flight_is_remembered() {
        let holders = Holders::default();
        let consumer = Consumer::new(IpAddr::from([10, 0, 0, 7]), None, None);
        let mut received = 0;
        // The earlier ones have timed out, and could fill the table.
        let is_stuck = |name: Name| (5_000..5_005).contains(&name.index);
        for index in 0..3 * MESSAGES_MAX as u64 {
            if holders.is_full() {
                holders.retain(
                    |holder| holder.name.index < 5_005,
                    |holder| is_stuck(holder.name),
                );
                holders.make_room(|_| TenantId::DEFAULT);
            }
            holders.note(&[delivery(index)], consumer.clone());
            received += 1;
        }
        assert!(received > MESSAGES_MAX);
        let remembered = holders.of(QUEUE);
        assert!(remembered.len() <= MESSAGES_MAX);
        let stuck = remembered.keys().filter(|(name, _)| is_stuck(*name));
        assert_eq!(stuck.count(), 5);
        assert!(holders.of(QueueId(2)).is_empty());
    }

    #[test]
    fn a_flood_of_dead_letters_displaces_only_its_own_tenant() {
        let holders = Holders::default();
        let consumer = Consumer::new(IpAddr::from([10, 0, 0, 7]), None, None);
        let (quiet, flooded) = (QueueId(2), QueueId(3));
        let last = Name {
            index: 3 * MESSAGES_MAX as u64,
            ordinal: 0,
        };
        for index in 0..=last.index {
            let delivery = delivery(index);
            let moved = DeadLetterMove {
                former_name: delivery.name,
                receive_number: 1,
                target: if index == 0 { quiet } else { flooded },
                name: delivery.name,
            };
            holders.forget_deliveries();
            holders.note(&[delivery], consumer.clone());
            holders.note_dead_letters(&[moved], |queue| TenantId::from_number(queue.0).unwrap());
        }
        assert_eq!(holders.of_dead_letters(quiet).len(), 1);
        let remembered = holders.of_dead_letters(flooded);
        assert!(remembered.len() < MESSAGES_MAX && remembered.contains_key(&last));
    }

    #[test]
    fn the_latest_are_forgotten_when_all_stay_in_flight() {
        let holders = Holders::default();
        let consumer = Consumer::new(IpAddr::from([10, 0, 0, 7]), None, None);
        let deliveries: Vec<Delivery> = (0..MESSAGES_MAX as u64).map(delivery).collect();
        holders.note(&deliveries, consumer);
        holders.make_room(|_| TenantId::DEFAULT);
        let last = holders.of(QUEUE).into_keys().next_back();
        let (last, _) = last.expect("half of them are there");
        assert_eq!(last.index, MESSAGES_MAX as u64 / 2 - 1);
    }
}
