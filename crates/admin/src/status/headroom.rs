//! What limits the throughput of a cluster. None of it makes the cluster unhealthy.

use hikyaku_proto::admin as wire;

/// One sentence for each queue, topic or bus that its only partition limits, with the remedy.
pub fn bottlenecks(survey: &wire::Survey) -> Vec<String> {
    let sentences = survey.limited_queues.iter().map(|limited| {
        let wire::LimitedQueue {
            tenant,
            kind,
            name,
            partition,
            remedy,
        } = limited;
        format!("{kind} {name} of tenant {tenant} is limited by its only partition, {partition}: {remedy}")
    });
    sentences.collect()
}
