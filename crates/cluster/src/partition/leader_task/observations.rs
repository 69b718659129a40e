//! Records for operators what became of messages, and who held them.

use hikyaku_metadata::TenantId;
use hikyaku_queue::{Delivery, Effects, Processing, QueueId};

use super::LeaderTask;
use crate::consumer::Consumer;

impl LeaderTask {
    /// Counts the effects of a command for `queue`.
    pub(super) fn observe(&mut self, queue: QueueId, effects: &Effects) {
        if effects.processing != Processing::default() {
            let outcomes = self.outcomes.entry(queue).or_default();
            outcomes.record(&effects.processing, || self.view.clock.wall_ms());
        }
        if !effects.dead_letters.is_empty() {
            self.outcomes.entry(queue).or_default().dead_lettered +=
                effects.dead_letters.len() as u64;
            for moved in &effects.dead_letters {
                self.outcomes
                    .entry(moved.target)
                    .or_default()
                    .dead_letters_received += 1;
                self.message_rates.count_dead_letter(queue, moved.target);
            }
            self.holders
                .note_dead_letters(&effects.dead_letters, |queue| self.owner_of(queue));
        }
        for &(queue, reason, messages) in &effects.expired {
            // Usage and audit records are meant to expire.
            if self.owner_of(queue) != TenantId::SYSTEM {
                self.view.expirations.add(reason, messages);
                self.outcomes.entry(queue).or_default().expired += messages;
            }
        }
    }

    /// Passes the counts on to the time series and to the node's table.
    pub(super) fn report_outcomes(&mut self) {
        let outcomes = std::mem::take(&mut self.outcomes);
        for (queue, outcomes) in outcomes.iter().filter(|_| self.serving) {
            self.message_rates.count_outcomes(*queue, outcomes);
        }
        self.view.consumption.add(&outcomes);
    }

    pub(super) fn note_holder(&self, consumer: Consumer, deliveries: &[Delivery]) {
        if self.holders.is_full() {
            let now_ms = self.now_ms();
            self.group.with_machine(|machine| {
                self.holders.retain(
                    |holder| {
                        machine.0.is_latest_receive(
                            holder.queue,
                            holder.name,
                            holder.receive_number,
                        )
                    },
                    |holder| {
                        machine
                            .0
                            .is_held(holder.queue, holder.name, holder.receive_number, now_ms)
                    },
                );
            });
            self.holders.make_room(|queue| self.owner_of(queue));
        }
        self.holders.note(deliveries, consumer);
    }
}
