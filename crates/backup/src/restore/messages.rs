//! Sends the messages of a backup to their queues: histories first, then the queues' own messages, then outbox items.
//!
//! One request is complete before the next begins, and the numbers in it span at most [`LIST_MESSAGES_MAX`] for each queue.
//! So a queue has every message whose number is that far below its highest, and a repeated restore does not read those.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

use bytes::Bytes;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::saved_message::Kind;

use super::body_keys::BodyKeys;
use super::reader::{Listed, Reader};
use crate::cluster::{Cluster, incomplete_response};
use crate::error::Result;
use crate::manifest::{LIST_MESSAGES_MAX, Manifest, Section, SectionKind};
use crate::object::Object;
use crate::pace::Pace;

/// A request is sent at so many messages, or bytes of bodies.
const REQUEST_MESSAGES: usize = 4_096;
const REQUEST_BYTES: usize = 2 << 20;

/// The numbers of histories are below those of all other messages.
const AFTER_HISTORIES: u64 = 1 << 40;

/// Where the messages of a queue of the backup go.
pub(super) enum Target {
    /// A queue, and the highest number that it had taken before this run.
    Queue { id: u64, mark: u64 },
    /// The journal of this name.
    Journal(String),
    /// Nowhere: the cluster only decrypts and decodes them for this queue record.
    Check(wire::SavedRecord),
    /// Nowhere: they are only read.
    Discard,
}

/// The transfer of all messages.
pub(super) struct Transfer<'a, 'b, C> {
    pub cluster: &'a mut C,
    pub pace: &'a mut Pace<'b>,
    pub reader: Reader<'a>,
    /// By the queue's id in the backup.
    pub targets: BTreeMap<u64, Target>,
    /// The cluster that was backed up.
    pub source: Bytes,
    pub keys: BodyKeys<'a>,
    /// By the queue's id in the backup, also for queues without a target.
    pub counts: BTreeMap<u64, Counts>,
    /// Whether a node was too old to check messages.
    pub has_unchecked: bool,
    pub disables_schedules: bool,
}

/// The messages of one queue, including those that an earlier run has sent. Each counts once.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub messages: u64,
    pub history: u64,
    pub unreadable: u64,
    /// Sent, but not in the queue at the end.
    pub missing: u64,
}

impl Counts {
    pub fn total(&self) -> u64 {
        self.messages + self.history + self.unreadable + self.missing
    }

    fn of_kind(&mut self, number: u64) -> &mut u64 {
        match number < AFTER_HISTORIES {
            true => &mut self.history,
            false => &mut self.messages,
        }
    }

    fn skip(&mut self, number: u64, count: u64) {
        let readable = self.of_kind(number);
        *readable = readable.saturating_sub(count);
        self.unreadable += count;
    }
}

/// The messages of the next request, with their numbers. Either all or none are of histories.
#[derive(Default)]
struct Window {
    messages: Vec<(u64, Listed)>,
    bytes: usize,
}

/// The rest of one partition's history.
struct Cursor<'a> {
    messages: VecDeque<Listed>,
    lists: std::slice::Iter<'a, Object>,
}

impl<C: Cluster> Transfer<'_, '_, C> {
    pub async fn run(&mut self, manifest: &Manifest) -> Result<()> {
        let of_kind = |kind| manifest.sections.iter().filter(move |it| it.kind == kind);
        let cursors = of_kind(SectionKind::History).map(|it| Cursor {
            messages: VecDeque::new(),
            lists: it.lists.iter(),
        });
        self.send_histories(cursors.collect()).await?;
        let sections = of_kind(SectionKind::Messages).chain(of_kind(SectionKind::Outboxes));
        self.send_sections("messages", sections).await
    }

    /// Sends only the outbox items. Their numbers are then not those of [`Self::run`], so no target may be a queue.
    pub async fn check_outboxes(&mut self, manifest: &Manifest) -> Result<()> {
        let sections = manifest.sections.iter();
        let outboxes = sections.filter(|section| section.kind == SectionKind::Outboxes);
        self.send_sections("checks", outboxes).await
    }

    async fn send_sections<'m>(
        &mut self,
        stage: &'static str,
        sections: impl Iterator<Item = &'m Section>,
    ) -> Result<()> {
        let lists: Vec<_> = sections.flat_map(|it| &it.lists).collect();
        for (position, list) in lists.iter().enumerate() {
            self.pace.step(stage, position, lists.len());
            let first = AFTER_HISTORIES + (position * LIST_MESSAGES_MAX) as u64;
            let mut window = Window::default();
            for (number, message) in (first..).zip(self.reader.list(**list).await?) {
                self.add(&mut window, number, message).await?;
            }
            self.send(window).await?;
        }
        Ok(())
    }

    /// Merges the histories of all partitions by time: in a partition, the times of a history never fall.
    async fn send_histories(&mut self, mut cursors: Vec<Cursor<'_>>) -> Result<()> {
        self.pace.step("histories", 0, 0);
        let mut next = BinaryHeap::new();
        for (position, cursor) in cursors.iter_mut().enumerate() {
            next.extend(self.peek(cursor).await?.map(|key| Reverse((key, position))));
        }
        let (mut window, mut numbers) = (Window::default(), BTreeMap::<u64, u64>::new());
        while let Some(Reverse(((queue, _), position))) = next.pop() {
            let cursor = &mut cursors[position];
            let message = cursor.messages.pop_front().expect("it was peeked at");
            next.extend(self.peek(cursor).await?.map(|key| Reverse((key, position))));
            let number = numbers.entry(queue).or_default();
            *number += 1;
            self.add(&mut window, *number, message).await?;
        }
        self.send(window).await
    }

    /// The queue and the time of a history's next message.
    async fn peek(&mut self, cursor: &mut Cursor<'_>) -> Result<Option<(u64, u64)>> {
        while cursor.messages.is_empty()
            && let Some(list) = cursor.lists.next()
        {
            cursor.messages = self.reader.list(*list).await?;
        }
        Ok(cursor.messages.front().map(|it| match it.message.kind {
            Some(Kind::HistoryAtMs(at_ms)) => (it.message.queue, at_ms),
            _ => (it.message.queue, 0),
        }))
    }

    async fn add(&mut self, window: &mut Window, number: u64, listed: Listed) -> Result<()> {
        let queue = listed.message.queue;
        *self.counts.entry(queue).or_default().of_kind(number) += 1;
        let previous = window.messages.last().map(|(_, last)| last.message.queue);
        match self.targets.get(&queue) {
            None => return Ok(()),
            Some(Target::Queue { mark, .. }) if number + LIST_MESSAGES_MAX as u64 <= *mark => {
                return Ok(());
            }
            Some(Target::Check(record)) if previous != Some(queue) => {
                window.bytes += record.value.len()
            }
            Some(_) => {}
        }
        window.bytes += listed.size();
        window.messages.push((number, listed));
        if window.messages.len() >= REQUEST_MESSAGES || window.bytes >= REQUEST_BYTES {
            self.send(std::mem::take(window)).await?;
        }
        Ok(())
    }

    async fn send(&mut self, window: Window) -> Result<()> {
        let listed: Vec<_> = window.messages.iter().map(|(_, it)| it).collect();
        let (count, bodies) = (listed.len(), self.reader.bodies(&listed).await?);
        let mut batches = BTreeMap::<u64, wire::RestoredBatch>::new();
        for ((number, Listed { mut message, .. }), body) in window.messages.into_iter().zip(bodies)
        {
            let Some(body) = body else {
                self.counts
                    .entry(message.queue)
                    .or_default()
                    .skip(number, 1);
                continue;
            };
            if matches!(self.targets[&message.queue], Target::Discard) {
                continue;
            }
            if let Some(Kind::Timer(timer)) = &mut message.kind {
                timer.is_enabled &= !self.disables_schedules;
            }
            let batch = batches.entry(message.queue).or_default();
            batch.numbers.push(number);
            batch.messages.push(message);
            batch.bodies.push(body);
        }
        if batches.is_empty() {
            return Ok(());
        }
        let firsts: Vec<_> = batches
            .iter()
            .map(|(queue, batch)| (*queue, batch.numbers[0]))
            .collect();
        let request = self.request(batches);
        let is_check = !request.checks.is_empty();
        let response = self.cluster.restore_messages(request).await?;
        if is_check && response.progress.is_empty() {
            self.has_unchecked = true;
        } else if response.progress.len() != firsts.len() {
            return Err(incomplete_response());
        }
        for ((queue, number), progress) in firsts.into_iter().zip(response.progress) {
            let counts = self.counts.entry(queue).or_default();
            counts.skip(number, progress.unreadable.into());
        }
        self.pace.transferred(window.bytes, count).await;
        Ok(())
    }

    fn request(&self, batches: BTreeMap<u64, wire::RestoredBatch>) -> wire::RestoreMessagesRequest {
        let bodies = batches.values().flat_map(|batch| &batch.bodies);
        let mut request = wire::RestoreMessagesRequest {
            key_owners: self.keys.needed_for(bodies),
            ..Default::default()
        };
        for (queue, mut batch) in batches {
            batch.skips_unreadable = self.reader.skipped.is_some();
            match &self.targets[&queue] {
                Target::Queue { id, .. } => {
                    batch.queue = *id;
                    request.batches.push(batch);
                }
                Target::Journal(name) => {
                    (batch.journal, batch.cluster_id) = (name.clone(), self.source.clone());
                    request.batches.push(batch);
                }
                Target::Check(record) => request.checks.push(wire::CheckedBatch {
                    queue: Some(record.clone()),
                    batch: Some(batch),
                }),
                Target::Discard => {}
            }
        }
        request
    }
}
