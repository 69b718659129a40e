//! Rewrites each publish as one send to each queue that it matched, so that the rules about sends hold for topics too.
//!
//! A queue gives a published message its own id and sequence number, which only a receive shows. So the rewritten send is
//! acknowledged with those of the delivery that has its content, or with an id that no delivery has, which is then lost.
//! A publish with an unknown outcome that reached one queue counts as acknowledged for all.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use super::verdict::{Rule, Verdict};
use crate::history::{
    Action, Content, Delivery, History, Operation, Outcome, SendEntry, Sent, digest,
};

/// A history whose publishes are followed by their sends.
pub(super) struct Rewritten<'h> {
    pub history: Cow<'h, History>,
    /// For each operation, its place in the original history.
    origins: Vec<usize>,
}

/// What a history shows of each published content.
pub(super) struct Publishes<'h> {
    history: &'h History,
    contents: HashMap<&'h Content, Published<'h>>,
}

#[derive(Default)]
struct Published<'h> {
    /// The ids that the topic returned; several only if a deduplication id was not recognised.
    ids: Vec<&'h str>,
    /// The first delivery of each message with this content, in the order of the history.
    arrivals: Vec<(&'h Operation, &'h Delivery)>,
}

impl Rewritten<'_> {
    /// The place in the original history of the operation at this place.
    pub fn origin(&self, place: usize) -> usize {
        self.origins.get(place).copied().unwrap_or(place)
    }
}

impl<'h> Publishes<'h> {
    pub fn of(history: &'h History) -> Self {
        let mut contents: HashMap<&Content, Published<'_>> = HashMap::new();
        for operation in &history.operations {
            let Action::Publish { entries, .. } = &operation.action else {
                continue;
            };
            for entry in entries {
                let ids = &mut contents.entry(&entry.content).or_default().ids;
                let id = entry.outcome.ok().map(|it| it.message_id.as_str());
                ids.extend(id.filter(|id| !ids.contains(id)));
            }
        }
        for (_, operation, delivery) in deliveries(history) {
            if let Some(Published { arrivals, .. }) = contents.get_mut(&delivery.content)
                && !arrivals.iter().any(|(earlier, it)| {
                    earlier.queue == operation.queue && it.message_id == delivery.message_id
                })
            {
                arrivals.push((operation, delivery));
            }
        }
        Self { history, contents }
    }

    /// The contents that have to reach a queue and have not been received from it.
    pub fn outstanding(&self, tenant: &str, queue: &str) -> HashSet<Content> {
        let mut outstanding = HashSet::new();
        for operation in &self.history.operations {
            if let Action::Publish { entries, matched } = &operation.action
                && operation.tenant == tenant
            {
                let places = matched.get(queue).into_iter().flatten();
                let contents = places.filter_map(|it| Some(&entries.get(*it)?.content));
                let due = contents.filter(|it| self.contents[it].is_due(queue));
                outstanding.extend(due.cloned());
            }
        }
        outstanding
    }

    /// Q9 for topics: no queue has a message id twice. Each copy would begin with the receive count 1.
    pub fn check_ids(&self, verdict: &mut Verdict) {
        let mut first = HashMap::new();
        for (place, operation, delivery) in deliveries(self.history) {
            if delivery.receive_count != 1 || !self.contents.contains_key(&delivery.content) {
                continue;
            }
            verdict.exercise(Rule::Deduplication);
            let (id, queue) = (&delivery.message_id, &operation.queue);
            if let Some((earlier, receipt)) = first.insert((queue, id), (place, delivery.receipt))
                && receipt != delivery.receipt
            {
                let label = &delivery.content.label;
                let text = format!("the published message {id} ({label}) is in {queue} twice");
                verdict.find(Rule::Deduplication, text, &[earlier, place]);
            }
        }
    }

    pub fn rewrite(&self) -> Rewritten<'h> {
        let mut rewritten = Rewritten {
            history: Cow::Borrowed(self.history),
            origins: Vec::new(),
        };
        if self.contents.is_empty() {
            return rewritten;
        }
        let (mut sends, mut acknowledged) = (Vec::new(), HashSet::new());
        rewritten.origins.extend(0..self.history.operations.len());
        for (place, operation) in self.history.operations.iter().enumerate() {
            sends.extend(self.sends(operation, &mut acknowledged));
            let length = self.history.operations.len() + sends.len();
            rewritten.origins.resize(length, place);
        }
        let subscribed: HashSet<&String> = sends.iter().map(|it| &it.queue).collect();
        let operations = &mut rewritten.history.to_mut().operations;
        for Operation { queue, action, .. } in operations.iter_mut() {
            match action {
                // A queue's counts lag behind the acknowledgement of a publish.
                Action::GetAttributes { outcome } if subscribed.contains(queue) => {
                    *outcome = Outcome::Fail;
                }
                Action::Receive(receive) => {
                    let Outcome::Ok(deliveries) = &mut receive.outcome else {
                        continue;
                    };
                    let contents = deliveries.iter_mut().map(|it| &mut it.content);
                    for content in contents.filter(|it| self.contents.contains_key(&**it)) {
                        *content = copy_in(queue, content);
                    }
                }
                _ => {}
            }
        }
        operations.extend(sends);
        rewritten
    }

    /// The sends of a publish. `acknowledged` has the messages that earlier sends made, by queue, content and number.
    fn sends(
        &self,
        publish: &'h Operation,
        acknowledged: &mut HashSet<(&'h str, &'h Content, usize)>,
    ) -> Vec<Operation> {
        let Action::Publish { entries, matched } = &publish.action else {
            return Vec::new();
        };
        let mut sends = Vec::new();
        for (queue, places) in matched {
            let is_fifo = queue.ends_with(".fifo");
            let (mut returned_us, mut rewritten) = (publish.returned_us, Vec::new());
            for entry in places.iter().filter_map(|it| entries.get(*it)) {
                let published = &self.contents[&entry.content];
                let outcome = match published.number(entry) {
                    None if entry.outcome.may_have_effect() => Outcome::Info,
                    None => Outcome::Fail,
                    Some(number) if acknowledged.insert((queue, &entry.content, number)) => {
                        if entry.outcome.is_info() {
                            returned_us = returned_us.max(published.arrivals[0].0.returned_us);
                        }
                        Outcome::Ok(published.sent(queue, &entry.content, number))
                    }
                    Some(_) if entry.outcome.is_info() => Outcome::Info,
                    Some(number) if is_fifo => {
                        Outcome::Ok(published.sent(queue, &entry.content, number))
                    }
                    // To a standard queue, a deduplicated repeat would be a second send.
                    Some(_) => continue,
                };
                rewritten.push(SendEntry {
                    content: copy_in(queue, &entry.content),
                    group: entry.group.clone().filter(|_| is_fifo),
                    deduplication_id: entry.deduplication_id.clone().filter(|_| is_fifo),
                    delay_ms: None,
                    outcome,
                    mentions: None,
                });
            }
            sends.push(Operation {
                client: publish.client,
                tenant: publish.tenant.clone(),
                queue: queue.clone(),
                invoked_us: publish.invoked_us,
                returned_us,
                action: Action::Send { entries: rewritten },
            });
        }
        sends
    }
}

impl Published<'_> {
    fn is_due(&self, queue: &str) -> bool {
        let is_stored = !self.ids.is_empty() || !self.arrivals.is_empty();
        is_stored && self.arrivals.iter().all(|(it, _)| it.queue != queue)
    }

    /// Which of the topic's messages with this content an entry is known to have made.
    fn number(&self, entry: &SendEntry) -> Option<usize> {
        match &entry.outcome {
            Outcome::Ok(sent) => self.ids.iter().position(|id| *id == sent.message_id),
            Outcome::Info => (self.ids.is_empty() && !self.arrivals.is_empty()).then_some(0),
            Outcome::Fail => None,
        }
    }

    /// What the queue would have returned for that message.
    fn sent(&self, queue: &str, content: &Content, number: usize) -> Sent {
        let mut here = self.arrivals.iter().filter(|(it, _)| it.queue == queue);
        if let Some((_, delivery)) = here.nth(number) {
            return Sent {
                message_id: delivery.message_id.clone(),
                sequence: delivery.sequence,
            };
        }
        let name = self.ids.get(number).copied().unwrap_or(&content.label);
        Sent {
            message_id: format!("{name} for {queue}"),
            sequence: None,
        }
    }
}

/// A content that differs from that of the same message in other queues.
fn copy_in(queue: &str, content: &Content) -> Content {
    Content {
        label: content.label.clone(),
        digest: content.digest ^ digest(queue.as_bytes()),
    }
}

/// Every delivery, with its receive and the place of that.
fn deliveries(history: &History) -> impl Iterator<Item = (usize, &Operation, &Delivery)> {
    let operations = history.operations.iter().enumerate();
    operations.flat_map(|(place, operation)| {
        let deliveries = match &operation.action {
            Action::Receive(receive) => receive.outcome.ok(),
            _ => None,
        };
        let deliveries = deliveries.into_iter().flatten();
        deliveries.map(move |delivery| (place, operation, delivery))
    })
}
