//! Sends the messages of a backup to their queues: histories first, then the queues' own messages, then outbox items.
//!
//! One request is complete before the next begins, and the numbers in it span at most [`LIST_MESSAGES_MAX`] for each queue.
//! So a queue has every message whose number is that far below its highest, and a repeated restore does not read those.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

use bytes::Bytes;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::saved_message::Kind;

use super::reader::{Listed, Reader};
use crate::cluster::{Cluster, incomplete_response};
use crate::error::Result;
use crate::manifest::{LIST_MESSAGES_MAX, Manifest, SectionKind};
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
    pub counts: Counts,
}

/// What was sent, including what an earlier run had sent.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub messages: u64,
    pub history: u64,
    pub unreadable: u64,
}

/// The messages of the next request, with their numbers.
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
        if self.targets.is_empty() {
            return Ok(());
        }
        let of_kind = |kind| manifest.sections.iter().filter(move |it| it.kind == kind);
        let cursors = of_kind(SectionKind::History).map(|it| Cursor {
            messages: VecDeque::new(),
            lists: it.lists.iter(),
        });
        self.send_histories(cursors.collect()).await?;
        let sections = of_kind(SectionKind::Messages).chain(of_kind(SectionKind::Outboxes));
        let lists: Vec<_> = sections.flat_map(|it| &it.lists).collect();
        for (position, list) in lists.iter().enumerate() {
            self.pace.step("messages", position, lists.len());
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
        match self.targets.get(&listed.message.queue) {
            None => return Ok(()),
            Some(Target::Journal(_)) => {}
            Some(Target::Queue { mark, .. }) => {
                match number < AFTER_HISTORIES {
                    true => self.counts.history += 1,
                    false => self.counts.messages += 1,
                }
                if number + LIST_MESSAGES_MAX as u64 <= *mark {
                    return Ok(());
                }
            }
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
        let mut batches = BTreeMap::new();
        for ((number, Listed { message, .. }), body) in window.messages.into_iter().zip(bodies) {
            let Some(body) = body else {
                self.counts.unreadable += 1;
                continue;
            };
            let batch = batches
                .entry(message.queue)
                .or_insert_with(|| self.batch(message.queue));
            batch.numbers.push(number);
            batch.messages.push(message);
            batch.bodies.push(body);
        }
        if batches.is_empty() {
            return Ok(());
        }
        let (expected, batches) = (batches.len(), batches.into_values().collect());
        let response = self
            .cluster
            .restore_messages(wire::RestoreMessagesRequest { batches })
            .await?;
        if response.progress.len() != expected {
            return Err(incomplete_response());
        }
        self.counts.unreadable += response
            .progress
            .iter()
            .map(|it| u64::from(it.unreadable))
            .sum::<u64>();
        self.pace.transferred(window.bytes, count).await;
        Ok(())
    }

    fn batch(&self, queue: u64) -> wire::RestoredBatch {
        let mut batch = wire::RestoredBatch {
            skips_unreadable: self.reader.skipped.is_some(),
            ..Default::default()
        };
        match &self.targets[&queue] {
            Target::Queue { id, .. } => batch.queue = *id,
            Target::Journal(name) => {
                (batch.journal, batch.cluster_id) = (name.clone(), self.source.clone())
            }
        }
        batch
    }
}
