//! The model's FIFO queues after a change of their spread. It has no outboxes, so a forwarded message just disappears.

use hikyaku_queue::{
    Command, DeduplicationScope, Descriptor, Feature, GroupFilter, Name, Past, QueueKind, Reply,
    SendMessage, message_group_partition,
};

use super::{Arriving, Cause, Letter, Message, Model, Queue};

impl Model {
    /// The response to a command that was routed before the queue's latest change.
    pub(super) fn stale_route(&self, command: &Command) -> Option<Reply> {
        let descriptor = &self.queue(command.queue)?.descriptor;
        let since = descriptor
            .generation()?
            .since_version
            .min(descriptor.version);
        (command.descriptor_version < since)
            .then(|| Reply::StaleRoute(Box::new(descriptor.clone())))
    }

    pub(super) fn is_forwarded(&self, arriving: &Arriving) -> bool {
        let group = &arriving.message.message_group;
        let changed = |id| {
            let descriptor = &self.queue(id)?.descriptor;
            Some((descriptor, descriptor.generation()?))
        };
        match arriving.cause {
            Cause::DeadLetter { from, .. } => changed(from).is_some_and(|(_, generation)| {
                message_group_partition(from, &generation.first_spread, group) != self.partition
            }),
            Cause::MovedBack { .. } if changed(arriving.target).is_some() => true,
            Cause::MovedBack { is_chosen } => self.queue(arriving.target).is_some_and(|queue| {
                let target = &queue.descriptor;
                !is_chosen
                    && queue.is_fifo()
                    && self.level.supports(Feature::FifoHandover)
                    && message_group_partition(target.id, &target.spread, group) != self.partition
            }),
            Cause::Due { .. } => changed(arriving.target).is_some_and(|(target, _)| {
                message_group_partition(target.id, &target.spread, group) != self.partition
            }),
        }
    }
}

impl Queue {
    /// Whether another partition may have earlier messages of its group.
    pub(super) fn is_held(&self, message: &Message) -> bool {
        let group = &message.message_group;
        self.descriptor.former_spreads().iter().any(|former| {
            former.generation < message.generation
                && former.remainder.groups.has_group(group)
                && message_group_partition(self.descriptor.id, &former.partitions, group)
                    != self.partition
        })
    }

    /// Called before the queue takes a descriptor that is no purge.
    pub(super) fn follow_generations(&mut self, newer: &Descriptor) {
        if newer.kind != self.descriptor.kind {
            if let QueueKind::Fifo { dedup_scope } = self.descriptor.kind
                && newer.keeps_all_ids()
            {
                for remembered in &mut self.remembered {
                    if remembered.scope.is_none() {
                        remembered.scope = Some(dedup_scope);
                        remembered.matches_every_group = dedup_scope == DeduplicationScope::Queue;
                    }
                }
            }
            self.remembered
                .retain(|remembered| remembered.scope.is_some());
        }
        let awaited = |descriptor: &Descriptor| -> Vec<(u64, GroupFilter)> {
            let formers = descriptor.former_spreads().into_iter();
            let formers = formers.filter(|former| former.has_messages());
            formers
                .map(|former| (former.generation, former.remainder.groups))
                .collect()
        };
        if awaited(newer) != awaited(&self.descriptor) {
            for head in self.messages.iter_mut().filter(|message| message.is_head) {
                head.passed_over_until = 0;
            }
        }
    }

    pub(super) fn take_forwarded(&mut self, now: u64, name: Name, sent: &SendMessage, past: &Past) {
        if past.purge_epoch < self.descriptor.purge_epoch {
            return;
        }
        let log = |at_ms: u64| at_ms.saturating_add_signed(-self.day_offset_ms);
        let state = &past.state;
        let group = sent.message_group.clone().unwrap_or_default();
        self.messages.push(Message {
            name,
            generation: self.descriptor.generation_number(),
            sent_at: now,
            message_group: group.clone(),
            own_time: None,
            count: state.receive_count,
            number: state.receive_count,
            first_received_at: state.first_received_at_ms.map_or(now, log).min(now),
            letter: Some(Letter {
                body: name,
                sent_at: past.sent_at_ms.map(log).filter(|at| *at > 0),
                moved_at: now,
                source: state.dead_letter_source.clone(),
                count: state.receive_count,
                redriven: None,
                priority: super::DEFAULT_PRIORITY,
                is_expired: state.is_expired,
            }),
            bytes: sent.size_bytes,
            priority: super::DEFAULT_PRIORITY,
            expires_at: self.options().on_expiry.and(state.expires_at_ms).map(log),
            passed_over_until: 0,
            is_backing_off: false,
            is_head: false,
            has_expired: false,
        });
        self.file(&group, now);
    }
}
