//! `DescribeConsumption`.

use hikyaku_admin_api::Consumer;
use hikyaku_admin_api::consumption::{Consumption, DescribeConsumption, RecentConsumer};
use hikyaku_sqs::error::SqsError;

use super::advice::Observations;
use super::call::Call;

pub(super) async fn describe(
    request: DescribeConsumption,
    call: &Call<'_>,
) -> Result<Consumption, SqsError> {
    let queues = [call.read_queue(&request.queue_url).await?];
    let observations = Observations::read(call.node, &queues, true).await;
    let advice = observations.assess(&queues[0], call.policy_mistakes).advice;
    let mut report = observations.consumption;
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
        complete: report.covers_replicas(descriptor),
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
