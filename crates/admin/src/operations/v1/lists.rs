//! Lists queues, their advice, topics and event buses across tenants.

use hikyaku_admin_api::advice::INCOMPLETE;
use hikyaku_admin_api::v1;
use hikyaku_metadata::SourceKind;
use tonic::Status;

use crate::operations::request::page;
use crate::service::Call;

pub(crate) async fn queues(
    call: &mut Call<'_>,
    request: v1::ListQueues,
) -> Result<v1::Page<v1::Queue>, Status> {
    let list = call
        .tenant_list(&request.tenant, request.limit, &request.cursor)
        .await?;
    let (node, size) = (&list.node, list.size);
    let (catalogue, prefix) = (node.catalogue(), request.prefix.unwrap_or_default());
    let records = catalogue.queues_after(list.only, &prefix, list.after, size + 1);
    let ids: Vec<_> = records.iter().map(|it| it.descriptor.id).collect();
    let numbers = node.numbers_of_queues(&ids).await;
    let queues = records.iter().map(|record| {
        let found = numbers.queues.get(&record.descriptor.id);
        let found = found.copied().unwrap_or_default();
        let tenant = catalogue.tenant_or_default(record.tenant);
        let target = record.settings.redrive_target.as_ref();
        let has_limit = record.options().length.is_any();
        v1::Queue {
            tenant: record.tenant.to_string(),
            tenant_name: tenant.map(|it| it.name.clone()),
            name: record.name.clone(),
            fifo: record.is_fifo(),
            visible: found.counts.visible,
            held: found.counts.held,
            receivable: match record.descriptor.paused.queue {
                true => 0,
                false => found.counts.receivable(),
            },
            in_flight: found.counts.in_flight,
            delayed: found.counts.delayed,
            oldest_seconds: Some(found.oldest_ms as f64 / 1_000.0),
            bytes: found.stored_bytes,
            limit_used_percent: has_limit.then_some(found.counts.limit_used_percent),
            sent_per_second: rounded(found.rates.sent),
            deleted_per_second: rounded(found.rates.deleted),
            growing: found.is_growing(),
            dead_letter_queue: target.map(|it| it.queue.clone()),
            paused: record.descriptor.paused.queue,
            paused_groups: record.descriptor.paused.message_groups.len() as u64,
            restoring_from: record.restoring_from(),
            complete: numbers.covers(&record.descriptor),
        }
    });
    Ok(list.page(queues, |queue| [&queue.tenant, &queue.name]))
}

/// Rounds to one decimal place: a rate is an average of a few seconds.
fn rounded(rate: f64) -> f64 {
    (rate * 10.0).round() / 10.0
}

/// The cursor names the last queue that was examined, so that a page takes bounded work however rare advice is.
pub(crate) async fn advice(
    call: &mut Call<'_>,
    request: v1::ListAllAdvice,
) -> Result<v1::Page<v1::AdvisedQueue>, Status> {
    let list = call
        .tenant_list(&request.tenant, request.limit, &request.cursor)
        .await?;
    let none = || Status::unimplemented("this node does not serve SQS requests");
    let actions = call.service.actions.as_ref().ok_or_else(none)?;
    let prefix = request.prefix.unwrap_or_default();
    let catalogue = list.node.catalogue();
    let records = catalogue.queues_after(list.only, &prefix, list.after, list.size + 1);
    let examined = page(records, list.size, |last| {
        format!("{}-{}", last.tenant, last.name)
    });
    let assessments = actions.assess_queues(&examined.items).await;
    let assessments = assessments.ok_or_else(|| Status::unavailable("this node is starting"))?;
    let mut warnings = Vec::new();
    if assessments.iter().any(|assessment| !assessment.complete) {
        warnings.push(INCOMPLETE.to_owned());
    }
    let advised = examined
        .items
        .iter()
        .zip(assessments)
        .filter(|(_, assessment)| !assessment.advice.is_empty())
        .map(|(record, assessment)| v1::AdvisedQueue {
            tenant: record.tenant.to_string(),
            name: record.name.clone(),
            advice: assessment.advice.into_iter().map(Into::into).collect(),
        });
    Ok(v1::Page {
        items: advised.collect(),
        next_cursor: examined.next_cursor,
        warnings,
    })
}

pub(crate) async fn topics(
    call: &mut Call<'_>,
    request: v1::ListAllTopics,
) -> Result<v1::Page<v1::Topic>, Status> {
    let list = call
        .tenant_list(&request.tenant, request.limit, &request.cursor)
        .await?;
    let (node, size) = (&list.node, list.size);
    let none = || Status::unimplemented("this node does not serve topics");
    let actions = call.service.actions.as_ref().ok_or_else(none)?;
    let (catalogue, prefix) = (node.catalogue(), request.prefix.unwrap_or_default());
    let records: Vec<_> = list
        .tenants()
        .flat_map(|(tenant, after)| catalogue.topics(tenant, &prefix, after, size + 1))
        .take(size + 1)
        .collect();
    let summaries = actions.summarise_topics(&records).await;
    let summaries = summaries.ok_or_else(|| Status::unavailable("this node is starting"))?;
    let topics = records.iter().zip(summaries).map(|(record, summary)| {
        let owner = catalogue.tenant_or_default(record.tenant);
        v1::Topic {
            tenant: record.tenant.to_string(),
            tenant_name: owner.map(|owner| owner.name.clone()),
            name: summary.name,
            arn: summary.arn,
            subscriptions: summary.subscriptions,
            failing_subscriptions: summary.failing_subscriptions,
        }
    });
    Ok(list.page(topics, |last| [&last.tenant, &last.name]))
}

pub(crate) async fn buses(
    call: &mut Call<'_>,
    request: v1::ListAllBuses,
) -> Result<v1::Page<v1::Bus>, Status> {
    let list = call
        .tenant_list(&request.tenant, request.limit, &request.cursor)
        .await?;
    let (node, size) = (&list.node, list.size);
    let none = || Status::unimplemented("this node does not serve event buses");
    let actions = call.service.actions.as_ref().ok_or_else(none)?;
    let (catalogue, prefix) = (node.catalogue(), request.prefix.unwrap_or_default());
    let records: Vec<_> = list
        .tenants()
        .flat_map(|(tenant, after)| {
            catalogue.sources(SourceKind::Bus, tenant, &prefix, after, size + 1)
        })
        .take(size + 1)
        .collect();
    let summaries = actions.summarise_buses(&records).await;
    let summaries = summaries.ok_or_else(|| Status::unavailable("this node is starting"))?;
    let buses = records.iter().zip(summaries).map(|(record, summary)| {
        let owner = catalogue.tenant_or_default(record.tenant);
        v1::Bus {
            tenant: record.tenant.to_string(),
            tenant_name: owner.map(|owner| owner.name.clone()),
            name: summary.name,
            arn: summary.arn,
            rules: summary.rules,
            failing_rules: summary.failing_rules,
        }
    });
    Ok(list.page(buses, |last| [&last.tenant, &last.name]))
}
