//! Finds the rules, schedules and subscriptions whose target or dead-letter queue, in another tenant, allows the
//! service but does not name the sender.
//!
//! The policies are evaluated here, so that the check also works before a cluster is upgraded. Patterns are checked on the way.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_admin_api::attribute_table::TARGET;
use hikyaku_admin_api::buses::{DescribeBus, ListBuses};
use hikyaku_admin_api::schedules::split_name;
use hikyaku_admin_api::topics::DescribeTopic;
use hikyaku_admin_api::v1;
use hikyaku_aws::arn::{AccountId, Arn};
use hikyaku_aws::policy::{ConditionContext, PolicyRequest, Principal, ResourcePolicy};
use hikyaku_events::arn::rule_arn;
use serde_json::{Value, json};
use tonic::Code;

use super::patterns;
use super::report::Report;
use crate::connection::admin::{Connection, RefusedAction, Rejected};
use crate::connection::{DEFAULT_TENANT, pages};
use crate::output::escape;
use crate::times::now_seconds;

const CHECK: &str = "targets";

/// A rule, schedule or topic, and its target or dead-letter queue in another tenant.
struct Route {
    service: &'static str,
    sender: String,
    target: String,
}

/// The policy and the tags of a queue or topic.
type Access = (ResourcePolicy, BTreeMap<String, String>);

/// Adds nothing if no rule or schedule sends to another tenant.
pub async fn check(connection: &mut Connection, report: &mut Report) {
    if let Err(error) = examine(connection, report).await {
        report.warning(
            CHECK,
            format!("the targets of rules and schedules were not all checked: {error:#}"),
        );
    }
}

async fn examine(connection: &mut Connection, report: &mut Report) -> anyhow::Result<()> {
    let mut routes = schedules(connection).await?;
    let topics = pages::all(connection, v1::ListAllTopics::default()).await?;
    for topic in topics.iter().filter(|topic| topic.subscriptions > 0) {
        routes.extend(dead_letter_queues(connection, topic, report).await?);
    }
    for tenant in tenants(connection, topics).await? {
        routes.extend(rules(connection, &tenant, report).await?);
    }
    let (before, mut targets) = (report.faults(), BTreeMap::new());
    for route in &routes {
        if !targets.contains_key(&route.target) {
            targets.insert(&route.target, access(connection, &route.target).await?);
        }
        if targets[&route.target]
            .as_ref()
            .is_some_and(|access| route.is_unnamed_in(access))
        {
            let text = format!(
                "the policy of {} allows {}, but does not name the sender {}, which Hikyaku 0.15.0 and later therefore \
                 deny: add a condition on aws:SourceAccount or aws:SourceArn, or remove the target",
                route.target, route.service, route.sender
            );
            report.fault(CHECK, escape::line(&text));
        }
    }
    if !routes.is_empty() && report.faults() == before {
        report.good(
            CHECK,
            "no target in another tenant relies on the service principal alone",
        );
    }
    Ok(())
}

/// A tenant that exists only in the configuration has no record, and is known by its queues and topics.
async fn tenants(
    connection: &mut Connection,
    topics: Vec<v1::Topic>,
) -> anyhow::Result<BTreeSet<String>> {
    let records = pages::all(connection, v1::ListTenants::default()).await?;
    let queues = pages::all(connection, v1::ListQueues::default()).await?;
    let mut tenants: BTreeSet<_> = records.into_iter().map(|tenant| tenant.id).collect();
    tenants.extend(queues.into_iter().map(|queue| queue.tenant));
    tenants.extend(topics.into_iter().map(|topic| topic.tenant));
    tenants.insert(DEFAULT_TENANT.to_owned());
    Ok(tenants)
}

async fn schedules(connection: &mut Connection) -> anyhow::Result<Vec<Route>> {
    let mut routes = Vec::new();
    for schedule in pages::all(connection, v1::ListAllSchedules::default()).await? {
        let (group, name) = split_name(&schedule.name);
        for target in [&schedule.target]
            .into_iter()
            .chain(&schedule.dead_letter_queue)
        {
            if let Some(Arn { region, .. }) = foreign(target, &schedule.tenant) {
                routes.push(Route {
                    service: "scheduler.amazonaws.com",
                    sender: format!(
                        "arn:aws:scheduler:{region}:{}:schedule/{group}/{name}",
                        schedule.tenant
                    ),
                    target: target.clone(),
                });
            }
        }
    }
    Ok(routes)
}

async fn rules(
    connection: &mut Connection,
    tenant: &str,
    report: &mut Report,
) -> anyhow::Result<Vec<Route>> {
    let mut routes = Vec::new();
    let buses = unless_absent(connection.operate(tenant, &ListBuses::default()).await)?;
    for bus in buses
        .unwrap_or_default()
        .buses
        .into_iter()
        .filter(|bus| bus.rules > 0)
    {
        let bus = unless_absent(
            connection
                .operate(tenant, &DescribeBus { name: bus.name })
                .await,
        )?
        .unwrap_or_default();
        patterns::check_bus(&bus, tenant, report);
        for rule in &bus.rules {
            let attributes = rule.targets.iter().map(|target| &target.attributes);
            let targets = attributes.flat_map(|attributes| {
                [TARGET, "DeadLetterQueue"].map(|name| attributes.get(name))
            });
            routes.extend(targets.flatten().filter_map(|target| {
                Some(Route {
                    service: "events.amazonaws.com",
                    sender: rule_arn(
                        foreign(target, tenant)?.region,
                        tenant,
                        &bus.name,
                        &rule.name,
                    ),
                    target: target.clone(),
                })
            }));
        }
    }
    Ok(routes)
}

async fn dead_letter_queues(
    connection: &mut Connection,
    topic: &v1::Topic,
    report: &mut Report,
) -> anyhow::Result<Vec<Route>> {
    let described = connection
        .operate(
            &topic.tenant,
            &DescribeTopic {
                name: topic.name.clone(),
            },
        )
        .await;
    let described = unless_absent(described)?.unwrap_or_default();
    patterns::check_topic(&described, report);
    let routes = described.subscriptions.iter().filter_map(|subscription| {
        let policy: Value =
            serde_json::from_str(subscription.attributes.get("RedrivePolicy")?).ok()?;
        let target = policy["deadLetterTargetArn"].as_str()?;
        foreign(
            target,
            subscription.other_owner.as_ref().unwrap_or(&topic.tenant),
        )?;
        Some(Route {
            service: hikyaku_sns::policy::SERVICE_PRINCIPAL,
            sender: topic.arn.clone(),
            target: target.to_owned(),
        })
    });
    Ok(routes.collect())
}

/// The ARN of a destination, if another tenant owns it.
fn foreign<'a>(destination: &'a str, tenant: &str) -> Option<Arn<'a>> {
    Arn::parse(destination).filter(|arn| arn.account != tenant)
}

/// `None` if the target does not exist or has no policy.
async fn access(connection: &mut Connection, target: &str) -> anyhow::Result<Option<Access>> {
    let Some(Arn {
        service,
        account,
        resource,
        ..
    }) = Arn::parse(target)
    else {
        return Ok(None);
    };
    let (policy, tags) = match service {
        "sns" => {
            let topic = connection
                .operate(
                    account,
                    &DescribeTopic {
                        name: resource.to_owned(),
                    },
                )
                .await;
            let mut topic = unless_absent(topic)?.unwrap_or_default();
            (topic.attributes.remove("Policy"), topic.tags)
        }
        _ => {
            let input = json!({ "QueueUrl": resource, "AttributeNames": ["Policy"] });
            let queue = unless_absent(connection.sqs(account, "GetQueueAttributes", &input).await)?
                .unwrap_or_default();
            let mut tags = unless_absent(connection.sqs(account, "ListQueueTags", &input).await)?
                .unwrap_or_default();
            let policy = queue["Attributes"]["Policy"].as_str().map(str::to_owned);
            (
                policy,
                serde_json::from_value(tags["Tags"].take()).unwrap_or_default(),
            )
        }
    };
    let policy = policy
        .and_then(|text| ResourcePolicy::parse_within(&text, hikyaku_sns::policy::LIMITS).ok());
    Ok(policy.map(|policy| (policy, tags)))
}

/// `None` if the tenant or the resource does not exist.
pub(super) fn unless_absent<T>(result: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
    let is_absent = |error: &anyhow::Error| {
        Rejected::is(error, Code::NotFound)
            || ["QueueDoesNotExist", "ResourceNotFoundException"]
                .iter()
                .any(|code| RefusedAction::is(error, code))
    };
    match result {
        Err(error) if is_absent(&error) => Ok(None),
        result => result.map(Some),
    }
}

impl Route {
    fn is_unnamed_in(&self, (policy, tags): &Access) -> bool {
        let Some(target) = Arn::parse(&self.target) else {
            return false;
        };
        let Some(owner) = AccountId::try_new(target.account) else {
            return false;
        };
        let context = ConditionContext {
            encrypted: true,
            now_ms: now_seconds() * 1000,
            any_region: true,
            resource_tags: Some(tags),
            source_arn: Some(&self.sender),
            ..ConditionContext::default()
        };
        let request = PolicyRequest {
            principal: &Principal::service(self.service),
            action: match target.service {
                "sns" => hikyaku_sns::action::Action::Publish.in_policies(),
                _ => hikyaku_sqs::action::Action::SendMessage.in_policies(),
            },
            owner: &owner,
            resource: &self.target,
            context: &context,
        };
        request.allows_only_the_service(policy)
    }
}
