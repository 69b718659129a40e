//! Checks in the logs that each stored publish was inserted once into each of its destinations, acknowledged or not.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use hikyaku_queue::{
    Command, Deliver, Destination, MessageId, Operation, PartitionId, Publish, QueueId, Reply,
    RequestId, SendError, Sent,
};

/// What was published and what was inserted, in logs whose outboxes have been emptied.
#[derive(Default)]
pub struct Fanout {
    /// By source and destination: how many messages were routed, and how many inserted.
    counts: BTreeMap<(PartitionId, Destination), (usize, usize)>,
    /// A retry gets the first reply again, and has no effect.
    publishes: BTreeSet<(PartitionId, RequestId)>,
    inserted: BTreeSet<(QueueId, MessageId)>,
    /// The destinations of replays, which get more than was routed to them.
    replayed: BTreeSet<QueueId>,
    wrong: Vec<String>,
}

impl Fanout {
    pub fn note(&mut self, partition: PartitionId, command: &Command, reply: &Reply) {
        match (&command.operation, reply) {
            (Operation::Publish(publish), Reply::Sent(results))
                if self.publishes.insert((partition, command.request_id)) =>
            {
                self.note_publish(partition, publish, results);
            }
            (
                Operation::Deliver(deliver),
                Reply::Delivered { inserted } | Reply::QueueFull { inserted, .. },
            ) => {
                let queue = command.queue;
                let first_waiting = match reply {
                    Reply::QueueFull { first_waiting, .. } => *first_waiting,
                    _ => u64::MAX,
                };
                let taken = deliver
                    .messages
                    .partition_point(|(number, _)| *number < first_waiting);
                let partition = deliver.split.map_or(partition, |split| split.address);
                self.note_delivery(
                    Destination { queue, partition },
                    deliver,
                    taken - *inserted as usize..taken,
                );
            }
            (Operation::Replay(step), _) => {
                let targets = step.items.iter().filter_map(|it| it.target.as_ref().ok());
                self.replayed.extend(targets.map(|it| it.destination.queue));
            }
            _ => {}
        }
    }

    /// Each id that a queue got twice, and each outbox whose destination got too few or too many messages.
    pub fn violations(mut self) -> Vec<String> {
        for ((source, to), (routed, inserted)) in self.counts {
            if routed != inserted && !self.replayed.contains(&to.queue) {
                self.wrong.push(format!(
                    "partition {} routed {routed} messages to {to:?}, which inserted {inserted}",
                    source.0
                ));
            }
        }
        self.wrong
    }

    fn note_publish(
        &mut self,
        source: PartitionId,
        publish: &Publish,
        results: &[Result<Sent, SendError>],
    ) {
        let stored = results
            .iter()
            .enumerate()
            .filter(|(_, it)| it.is_ok_and(|it| !it.duplicate));
        let stored: u32 = stored.map(|(place, _)| 1 << place).sum();
        for route in publish.subscribers.iter().flat_map(|it| &it.routes) {
            if let Some(target) = route.target.as_ref().ok().or(route.dead_letter.as_ref()) {
                let (routed, _) = self.counts.entry((source, target.destination)).or_default();
                *routed += (route.messages & stored).count_ones() as usize;
            }
        }
    }

    fn note_delivery(&mut self, to: Destination, deliver: &Deliver, inserted: Range<usize>) {
        for (number, message) in &deliver.messages[inserted] {
            // A forwarded message was not published.
            if !deliver.pasts.contains_key(number) {
                self.counts.entry((deliver.source, to)).or_default().1 += 1;
            }
            if !self.inserted.insert((to.queue, message.id)) {
                self.wrong
                    .push(format!("{:?} is in {:?} twice", message.id, to.queue));
            }
        }
    }
}
