//! The model's publishes and deliveries. It has no outboxes, so a backlog is never full.

use hikyaku_queue::{Command, Deliver, Feature, Name, Operation, Publish, QueueId, Reply};

use super::{Answered, Model};

impl Model {
    /// Applies a command that has passed the checks of its deadline, its request id and its descriptor.
    pub(super) fn apply_for_topics(&mut self, first: Name, command: &Command) -> Reply {
        let reply = match &command.operation {
            Operation::Deliver(_) if self.stale_route(command).is_some() => return Reply::Outdated,
            Operation::Deliver(deliver) => return self.deliver(first, command.queue, deliver),
            Operation::Publish(publish) => self.publish(first, command, publish),
            Operation::Report(_) => Reply::Recorded,
            other => panic!("{other:?} needs outboxes"),
        };
        self.answered.push(Answered {
            id: command.request_id,
            not_after: command.not_after,
            reply: reply.clone(),
        });
        reply
    }

    fn publish(&mut self, first: Name, command: &Command, publish: &Publish) -> Reply {
        let now = self.now;
        let topic = self.queue_mut(command.queue);
        topic.pass_time(now);
        topic.used_at = now;
        let is_current =
            publish.is_current || topic.descriptor.version == command.descriptor_version;
        if !is_current || !topic.descriptor.spread.contains(&topic.partition) {
            return Reply::Outdated;
        }
        let full = publish.subscribers.iter().find(|subscriber| {
            subscriber.routes.iter().any(|route| {
                let overflow = route.overflow;
                let may_divert = route.dead_letter.is_some() && !overflow.is_dead_letter_queue_full;
                overflow.is_at_length_limit && !overflow.may_skip && !may_divert
            })
        });
        if let Some(subscriber) = full {
            return Reply::BacklogFull(subscriber.id);
        }
        let last = topic.last_kept_until(u64::MAX);
        let named = (first.ordinal..).zip(&publish.messages);
        let sent = named.map(|(ordinal, message)| {
            let name = Name { ordinal, ..first };
            let sent = topic.accept(now, name, message, false)?;
            if !sent.duplicate {
                topic.keep(now, name, message);
            }
            Ok(sent)
        });
        let reply = Reply::Sent(sent.collect());
        if topic.descriptor.version != command.descriptor_version
            && topic.last_kept_until(u64::MAX) != last
            && topic.level.supports(Feature::LatePublishes)
        {
            topic.resume_replays(publish, last);
        }
        reply
    }

    fn deliver(&mut self, first: Name, id: QueueId, deliver: &Deliver) -> Reply {
        let (now, key) = (self.now, (id, deliver.source));
        let taken = self.taken.iter().filter(|(it, _)| *it == key);
        let highest = taken.map(|(_, number)| *number).max();
        let is_taken = |number: u64| {
            let Some(split) = deliver.split else {
                return Some(number) <= highest;
            };
            let mut batches = self
                .split
                .iter()
                .filter(|(key, ..)| *key == (id, deliver.source, split.address));
            (split.address == self.partition && Some(number) <= highest)
                || batches.any(|(_, floor, numbers)| number <= *floor || numbers.contains(&number))
        };
        let named = (first.ordinal..).zip(&deliver.messages);
        let new: Vec<_> = named
            .filter(|(_, (number, _))| !is_taken(*number))
            .collect();
        if new.is_empty() {
            return Reply::Delivered { inserted: 0 };
        }
        if deliver.after.unwrap_or(0) > highest.unwrap_or(0) {
            return Reply::Outdated;
        }
        let queue = self.queue_mut(id);
        let mut takes = queue
            .descriptor
            .spread
            .iter()
            .chain(&queue.descriptor.guests);
        if !takes.any(|it| *it == queue.partition) {
            return Reply::TakesNoSends;
        }
        if deliver
            .capacity
            .is_some_and(|it| queue.all_messages().count() >= it as usize)
        {
            return Reply::AtCapacity;
        }
        queue.pass_time(now);
        queue.used_at = now;
        let mut numbers = Vec::new();
        let mut waiting = None;
        for (ordinal, (number, message)) in &new {
            let name = Name {
                ordinal: *ordinal,
                ..first
            };
            let deduplicates = !queue.is_fifo() && queue.level.supports(Feature::ExactLimits);
            if let Some(bound) = queue.bound_against(message)
                && queue.all_messages().count() > 0
                && !(deduplicates && queue.is_duplicate(now, name, message))
            {
                waiting = Some((bound, *number));
                break;
            }
            numbers.push(*number);
            if let Some(past) = deliver.pasts.get(number) {
                queue.take_forwarded(now, name, message, past);
            } else if !deduplicates || !queue.accept(now, name, message, false).unwrap().duplicate {
                queue.insert(now, name, message);
            }
        }
        let inserted = numbers.len() as u32;
        match deliver.split {
            Some(split) => {
                self.split
                    .push(((id, deliver.source, split.address), split.floor, numbers));
            }
            None => self.taken.extend(numbers.last().map(|last| (key, *last))),
        }
        match waiting {
            None => Reply::Delivered { inserted },
            Some((bound, first_waiting)) => Reply::QueueFull {
                bound,
                first_waiting,
                inserted,
            },
        }
    }
}
