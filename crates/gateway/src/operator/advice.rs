//! Decides which advice applies to a queue, for its own page and for all lists. Also `ListAdvice`.
//!
//! The nodes are asked once for a whole page of queues. A rule then only looks up what they reported, and scans no other queues.

use std::collections::BTreeSet;
use std::sync::Arc;

use hikyaku_admin_api::advice::{Advice, Assessment, DeadLettering, LateDeletes, RedriveSettings};
use hikyaku_admin_api::consumption::{AdvicePage, ListAdvice};
use hikyaku_cluster::{AllQueueNumbers, ConsumptionReport, Node, QueueConsumption};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::Counts;
use hikyaku_sqs::error::SqsError;

use super::call::Call;
use crate::policy_mistakes::PolicyMistakes;
use crate::services::sqs::errors;

/// The queues that one page of advice covers.
const PAGE_QUEUES: usize = 1_000;

/// What the nodes report about some queues and their dead-letter queues.
pub(super) struct Observations<'a> {
    node: &'a Node,
    numbers: AllQueueNumbers,
    pub(super) consumption: ConsumptionReport,
}

pub(super) async fn list(request: ListAdvice, call: &Call<'_>) -> Result<AdvicePage, SqsError> {
    let prefix = request.prefix.as_deref().unwrap_or_default();
    let after = request.next_token.as_deref();
    let listing = call
        .node
        .list_queues(call.tenant.id, prefix, after, PAGE_QUEUES);
    let queues = listing.await.map_err(errors::of_control)?;
    let assessments = assess_all(call.node, call.policy_mistakes, &queues).await;
    let complete = assessments.iter().all(|assessment| assessment.complete);
    let advice = assessments
        .into_iter()
        .flat_map(|assessment| assessment.advice);
    Ok(AdvicePage {
        advice: advice.collect(),
        next_token: queues.get(PAGE_QUEUES - 1).map(|last| last.name.clone()),
        complete: Some(complete),
    })
}

/// One assessment for each queue, in the same order. The queues may belong to any tenants.
pub(crate) async fn assess_all(
    node: &Node,
    mistakes: &PolicyMistakes,
    queues: &[Arc<QueueRecord>],
) -> Vec<Assessment> {
    let observations = Observations::read(node, queues, false).await;
    let mut assessments = Vec::new();
    for queue in queues {
        let checks_policy = mistakes.needs_check(queue);
        assessments.push(observations.assess(queue, mistakes));
        // The policies of a page may have megabytes.
        if checks_policy {
            tokio::task::yield_now().await;
        }
    }
    assessments
}

impl<'a> Observations<'a> {
    pub(super) async fn read(
        node: &'a Node,
        queues: &[Arc<QueueRecord>],
        with_consumers: bool,
    ) -> Self {
        let mut ids = BTreeSet::new();
        for queue in queues {
            let redrive = queue.descriptor.redrive.as_ref();
            ids.insert(queue.descriptor.id);
            ids.extend(redrive.map(|redrive| redrive.target));
        }
        let ids = Vec::from_iter(ids);
        let (consumption, numbers) = tokio::join!(
            node.consumption(&ids, with_consumers),
            node.numbers_of_queues(&ids)
        );
        Self {
            node,
            numbers,
            consumption,
        }
    }

    /// Applies every rule to one of the observed queues.
    pub(super) fn assess(&self, queue: &QueueRecord, mistakes: &PolicyMistakes) -> Assessment {
        let mut advice = Vec::new();
        let limit_used_percent = self.counts(queue).limit_used_percent;
        advice.extend(Advice::on_limit_use(&queue.name, limit_used_percent));
        advice.extend(self.on_dead_lettering(queue));
        advice.extend(self.on_new_dead_letters(queue));
        advice.extend(self.on_late_deletes(queue));
        advice.extend(self.on_unconsumed(queue));
        advice.extend(self.on_policy(queue, mistakes));
        advice.extend(self.on_redrive(queue));
        let descriptor = &queue.descriptor;
        Assessment {
            advice,
            complete: self.consumption.covers(descriptor)
                && self.consumption.covers_members()
                && self.numbers.covers(descriptor),
        }
    }

    /// Given while the dead-letter queue holds messages or has recent deletes. So a redrive or purge ends it, but a consumer
    /// that keeps that queue empty does not hide the failures.
    fn on_dead_lettering(&self, queue: &QueueRecord) -> Option<Advice> {
        let outcomes = &self.recent(queue)?.outcomes;
        let target = self.dead_letter_queue(queue)?;
        let is_consumed = self
            .recent(&target)
            .is_some_and(|recent| recent.outcomes.processing.count() > 0);
        if self.messages(&target) == 0 && !is_consumed {
            return None;
        }
        let messages = DeadLettering {
            dead_lettered: outcomes.dead_lettered,
            deleted: outcomes.processing.count(),
            target: &target.name,
        };
        Advice::on_dead_lettering(&queue.name, messages)
    }

    fn on_new_dead_letters(&self, queue: &QueueRecord) -> Option<Advice> {
        let received = self.recent(queue)?.outcomes.dead_letters_received;
        Advice::on_new_dead_letters(&queue.name, received.min(self.messages(queue)))
    }

    fn on_late_deletes(&self, queue: &QueueRecord) -> Option<Advice> {
        let outcomes = &self.recent(queue)?.outcomes;
        let latest = outcomes.late_receive?;
        let is_timeout_raised = queue.modified_at_ms > latest.received_at_ms
            && queue.descriptor.visibility_timeout_ms > latest.timeout_ms;
        let deletes = LateDeletes {
            late: outcomes.missed_timeouts.count_near(latest.timeout_ms),
            all: outcomes.timeouts.count_near(latest.timeout_ms),
            is_queue_timeout: latest.timeout_ms == queue.descriptor.visibility_timeout_ms,
            timeout_ms: latest.timeout_ms,
            p99_ms: outcomes.processing.percentile_ms(99)?,
        };
        Advice::on_late_deletes(&queue.name, deletes).filter(|_| !is_timeout_raised)
    }

    /// A consumer that is busy with a long job does not poll, and dead letters are meant to wait for an operator.
    fn on_unconsumed(&self, queue: &QueueRecord) -> Option<Advice> {
        let recent = self.recent(queue)?;
        let counts = self.counts(queue);
        let paused = &queue.descriptor.paused;
        let may_be_consumed = recent.may_have_consumers
            || counts.in_flight > 0
            || !self.consumption.covers(&queue.descriptor);
        let is_meant_to_wait = recent.takes_dead_letters
            || paused.queue
            || !paused.message_groups.is_empty()
            || !self
                .node
                .catalogue()
                .dead_letter_sources(queue, None, 1)
                .is_empty();
        if may_be_consumed || is_meant_to_wait {
            return None;
        }
        Advice::on_unconsumed(&queue.name, counts.visible, recent.oldest_ms)
    }

    fn on_policy(&self, queue: &QueueRecord, mistakes: &PolicyMistakes) -> Option<Advice> {
        let reason = mistakes.of(queue, |other| self.node.catalogue().get(other).is_some())?;
        Some(Advice::on_policy_mistake(&queue.name, &reason))
    }

    fn on_redrive(&self, queue: &QueueRecord) -> Vec<Advice> {
        let redrive = queue.descriptor.redrive.as_ref();
        let Some((redrive, target)) = redrive.zip(self.dead_letter_queue(queue)) else {
            return Vec::new();
        };
        let settings = RedriveSettings {
            max_receive_count: redrive.max_receive_count,
            retention_ms: queue.descriptor.retention_ms,
            target: &target.name,
            target_retention_ms: Some(target.descriptor.retention_ms),
        };
        Advice::on_redrive(&queue.name, settings).collect()
    }

    /// `None` for an idle queue.
    fn recent(&self, queue: &QueueRecord) -> Option<&QueueConsumption> {
        self.consumption.queues.get(&queue.descriptor.id)
    }

    fn counts(&self, queue: &QueueRecord) -> Counts {
        let numbers = self.numbers.queues.get(&queue.descriptor.id);
        numbers.map(|numbers| numbers.counts).unwrap_or_default()
    }

    fn messages(&self, queue: &QueueRecord) -> u64 {
        let counts = self.counts(queue);
        counts.visible + counts.in_flight + counts.delayed
    }

    fn dead_letter_queue(&self, queue: &QueueRecord) -> Option<Arc<QueueRecord>> {
        let redrive = queue.descriptor.redrive.as_ref()?;
        self.node.catalogue().get(redrive.target)
    }
}
