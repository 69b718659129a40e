//! `DescribeConsumption` and `ListAdvice`.

use std::collections::BTreeSet;
use std::sync::Arc;

use hikyaku_admin_api::Consumer;
use hikyaku_admin_api::advice::{Advice, LateDeletes, RedriveSettings};
use hikyaku_admin_api::consumption::{
    AdvicePage, Consumption, DescribeConsumption, ListAdvice, RecentConsumer,
};
use hikyaku_cluster::{AllQueueNumbers, ConsumptionReport, Node, Outcomes, QueueConsumption};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::QueueId;
use hikyaku_sqs::error::SqsError;

use super::call::Call;
use crate::services::sqs::errors;

/// The queues that one page of advice covers.
const PAGE_QUEUES: usize = 1_000;

pub(super) async fn describe(
    request: DescribeConsumption,
    call: &Call<'_>,
) -> Result<Consumption, SqsError> {
    let queues = [call.read_queue(&request.queue_url).await?];
    let (mut report, advice) = examine(call, &queues, true).await;
    let descriptor = &queues[0].descriptor;
    let found = report.queues.remove(&descriptor.id).unwrap_or_default();
    let consumers = found.consumers.iter().map(|activity| RecentConsumer {
        consumer: present_consumer(&activity.consumer),
        received_per_second: (activity.received_per_second * 100.0).round() / 100.0,
        waiting_polls: activity.waiting_polls,
        idle_seconds: activity.idle.as_secs(),
    });
    let outcomes = &found.outcomes;
    Ok(Consumption {
        redelivered: outcomes.redelivered,
        deletes: outcomes.processing.count(),
        late_deletes: outcomes.late_deletes,
        dead_lettered: outcomes.dead_lettered,
        expired: outcomes.expired,
        processing_p50_ms: outcomes.processing.percentile_ms(50),
        processing_p99_ms: outcomes.processing.percentile_ms(99),
        consumers: consumers.collect(),
        advice,
        complete: report.covers(descriptor),
    })
}

pub(super) async fn list_advice(
    request: ListAdvice,
    call: &Call<'_>,
) -> Result<AdvicePage, SqsError> {
    let listing = call.node.list_queues(
        call.tenant.id,
        "",
        request.next_token.as_deref(),
        PAGE_QUEUES,
    );
    let queues = listing.await.map_err(errors::of_control)?;
    Ok(AdvicePage {
        advice: examine(call, &queues, false).await.1,
        next_token: queues.get(PAGE_QUEUES - 1).map(|last| last.name.clone()),
    })
}

/// A client as operators see it.
pub(super) fn present_consumer(consumer: &hikyaku_cluster::Consumer) -> Consumer {
    Consumer {
        address: consumer.address().to_owned(),
        access_key_id: consumer.access_key().to_owned(),
        user_agent: consumer.user_agent().to_owned(),
        role: Some(consumer.role().to_owned()).filter(|role| !role.is_empty()),
    }
}

async fn examine(
    call: &Call<'_>,
    queues: &[Arc<QueueRecord>],
    with_consumers: bool,
) -> (ConsumptionReport, Vec<Advice>) {
    let node = call.node;
    let ids: Vec<QueueId> = queues.iter().map(|queue| queue.descriptor.id).collect();
    let (report, numbers) = tokio::join!(
        node.consumption(&ids, with_consumers),
        node.numbers_of_queues(&ids)
    );
    let (mut advice, mut redrive_targets) = (Vec::new(), None);
    for queue in queues {
        if let Some(found) = report.queues.get(&queue.descriptor.id) {
            advice.extend(on_late_deletes(queue, &found.outcomes));
            advice.extend(on_unconsumed(queue, found, &numbers).filter(|_| {
                let targets = redrive_targets.get_or_insert_with(|| find_redrive_targets(call));
                report.covers(&queue.descriptor) && !targets.contains(&queue.descriptor.id)
            }));
        }
        advice.extend(on_redrive(node, queue));
        advice.extend(on_policy(&queue.name, &queue.settings.policy));
    }
    (report, advice)
}

fn find_redrive_targets(call: &Call<'_>) -> BTreeSet<QueueId> {
    let sources = call
        .node
        .catalogue()
        .list(call.tenant.id, "", None, usize::MAX);
    let redrives = sources
        .iter()
        .filter_map(|source| source.descriptor.redrive.as_ref());
    redrives.map(|redrive| redrive.target).collect()
}

fn on_late_deletes(queue: &QueueRecord, outcomes: &Outcomes) -> Option<Advice> {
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
fn on_unconsumed(
    queue: &QueueRecord,
    found: &QueueConsumption,
    numbers: &AllQueueNumbers,
) -> Option<Advice> {
    let (counts, paused) = (
        numbers.queues.get(&queue.descriptor.id)?.counts,
        &queue.descriptor.paused,
    );
    let is_consumed = found.may_have_consumers || counts.in_flight > 0;
    let is_meant_to_wait =
        found.takes_dead_letters || paused.queue || !paused.message_groups.is_empty();
    Advice::on_unconsumed(&queue.name, counts.visible, found.oldest_ms)
        .filter(|_| !is_consumed && !is_meant_to_wait)
}

fn on_redrive(node: &Node, queue: &QueueRecord) -> Vec<Advice> {
    let redrive = queue.descriptor.redrive.as_ref();
    let target = redrive.and_then(|redrive| node.catalogue().get(redrive.target));
    let advice = redrive.zip(target).map(|(redrive, target)| {
        let settings = RedriveSettings {
            max_receive_count: redrive.max_receive_count,
            retention_ms: queue.descriptor.retention_ms,
            target: &target.name,
            target_retention_ms: Some(target.descriptor.retention_ms),
        };
        Advice::on_redrive(&queue.name, settings).collect()
    });
    advice.unwrap_or_default()
}

/// Only new policies are validated, so a stored or restored one can have a mistake.
fn on_policy(queue: &str, policy: &str) -> Option<Advice> {
    if policy.is_empty() {
        return None;
    }
    let error = hikyaku_sqs::policy::check_restrictions(policy, None).err()?;
    let reason = error.detail.as_deref().unwrap_or(&error.message);
    Some(Advice::on_policy_mistake(queue, reason))
}

#[cfg(test)]
mod tests {
    use super::on_policy;

    #[test]
    fn a_stored_policy_with_a_mistake_deserves_advice() {
        let deny = r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:Prge*"}}"#;
        assert!(on_policy("jobs", deny).is_some());
        assert_eq!(on_policy("jobs", &deny.replace("Prge", "Purge")), None);
        assert_eq!(on_policy("jobs", ""), None);
    }
}
