//! The actions on rules and their targets.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_aws::arn::Arn;
use hikyaku_aws::page::Page;
use hikyaku_cluster::ControlError;
use hikyaku_delivery::target_inputs;
use hikyaku_events::arn::{TargetArn, TargetKind, rule_arn};
use hikyaku_events::error::EventsError;
use hikyaku_events::request::{Operation, PutRule};
use hikyaku_events::response::{RuleDescription, RuleNames, Rules, Targets, WrittenRule};
use hikyaku_events::rule::Rule;
use hikyaku_events::stored_target::StoredTarget;
use hikyaku_events::target::Target;
use hikyaku_events::transform::Transform;
use hikyaku_metadata::{EditRule, EventError, RuleChange, RuleKey, RuleRecord};

use super::buses;
use super::call::Call;
use super::errors::{of_call, of_change, unreadable};

pub(super) async fn put(call: &Call<'_>, put: PutRule) -> Result<WrittenRule, EventsError> {
    let change = definition_change(call, put).await?;
    let changed = call
        .node
        .change_rule(key_for_write(call).await?, change)
        .await;
    changed.map_err(|error| of_change(call, error))?;
    Ok(WrittenRule {
        rule_arn: arn_of(call, name_of(call)),
    })
}

/// Checks an action that writes a rule or its targets, and returns its change without making it.
pub(crate) async fn change_of(
    call: &Call<'_>,
    operation: Operation,
) -> Result<RuleChange, EventsError> {
    match operation {
        Operation::PutRule(put) => definition_change(call, put).await,
        Operation::PutTargets(targets) => targets_change(call, targets).await,
        Operation::RemoveTargets(ids) => Ok(RuleChange::RemoveTargets(ids)),
        Operation::DeleteRule => Ok(RuleChange::Remove),
        Operation::DisableRule => Ok(RuleChange::SetEnabled(false)),
        Operation::EnableRule => Ok(RuleChange::SetEnabled(true)),
        _ => unreachable!("{:?} is no such action", call.action),
    }
}

/// Makes the changes if the request's rule still has this revision. Returns whether it had.
pub(crate) async fn edit(
    call: &Call<'_>,
    revision: Option<u64>,
    changes: Vec<RuleChange>,
) -> Result<bool, EventsError> {
    let key = key_for_write(call).await?;
    match call
        .node
        .edit_rule(EditRule {
            key,
            revision,
            changes,
        })
        .await
    {
        Ok(()) => Ok(true),
        Err(ControlError::Refused(EventError::Changed)) => Ok(false),
        Err(error) => Err(of_change(call, error)),
    }
}

fn name_of<'a>(call: &'a Call<'_>) -> &'a str {
    let name = call.resources().rule_name.as_deref();
    name.expect("the action names a rule")
}

async fn key_for_write(call: &Call<'_>) -> Result<RuleKey, EventsError> {
    let (bus, name) = (buses::id_for_write(call).await?, name_of(call).to_owned());
    Ok(RuleKey { bus, name })
}

async fn definition_change(call: &Call<'_>, put: PutRule) -> Result<RuleChange, EventsError> {
    if put.is_extended() {
        call.require_extended_forms("this pattern or expression", EventsError::validation)
            .await?;
    }
    let definition = Rule {
        region: call.region.to_owned(),
        base_url: call.base_url.to_owned(),
        ..put.definition
    };
    Ok(RuleChange::Put {
        definition: definition.encode(),
        schedule: put.schedule,
        is_enabled: put.is_enabled,
        tags: put.tags,
    })
}

/// Changes the request's rule, which must exist.
pub(super) async fn change(call: &Call<'_>, change: RuleChange) -> Result<(), EventsError> {
    let key = call.resources().existing_rule()?.key.clone();
    let changed = call.node.change_rule(key, change).await;
    changed.map_err(|error| of_change(call, error))
}

async fn targets_change(call: &Call<'_>, targets: Vec<Target>) -> Result<RuleChange, EventsError> {
    for target in &targets {
        check_target(call, target).await?;
    }
    let mut texts = BTreeMap::new();
    for target in targets {
        let (id, rule) = (target.id.clone(), call.resources().rule.as_ref());
        let current = rule
            .and_then(|rule| rule.targets.get(&id))
            .map(String::as_str);
        let text = Box::pin(target_inputs::encrypt(
            call.node,
            call.tenant.id,
            target,
            current,
        ))
        .await;
        texts.insert(id, text.map_err(|error| of_call(error.into()))?);
    }
    Ok(RuleChange::PutTargets(texts))
}

/// Rejects a target that cannot work here, and warns of what will not work as its writer expects.
async fn check_target(call: &Call<'_>, target: &Target) -> Result<(), EventsError> {
    let (id, owner) = (&target.id, arn_of(call, name_of(call)));
    let is_own_bus = TargetArn::parse(&target.arn).is_some_and(|arn| {
        (arn.kind, arn.account, arn.name)
            == (
                TargetKind::Bus,
                call.tenant.account.as_str(),
                &call.resources().bus_name,
            )
    });
    if is_own_bus {
        return Err(EventsError::validation(format!(
            "Source EventBus and Target EventBus must not be the same for target: {id}."
        )));
    }
    if target.is_extended() {
        call.require_extended_forms("a path with .*", EventsError::validation)
            .await?;
    }
    if let Some(queue) = target.dead_letter_arn() {
        call.warn_if_dead_letter_queue_is_missing(&owner, queue);
    } else if matches!(target.transform(), Ok(Transform::Template(template)) if template.quotes_detail())
        && call.delivery.log_limit.allows(call.tenant.id)
    {
        tracing::warn!(tenant = %call.tenant.id, rule = owner, id, "a placeholder in quotes can give invalid JSON, which drops the event; remove the quotes, or give the target a DeadLetterConfig");
    }
    for (parameters, _) in target.ignored_parameters() {
        if call.delivery.log_limit.allows(call.tenant.id) {
            tracing::warn!(tenant = %call.tenant.id, rule = owner, id, parameters, "the parameters of a target are only stored");
        }
    }
    Ok(())
}

pub(super) fn describe(
    call: &Call<'_>,
    record: &RuleRecord,
) -> Result<RuleDescription, EventsError> {
    let rule = Rule::decode(&record.definition).ok_or_else(unreadable)?;
    Ok(RuleDescription {
        name: record.key.name.clone(),
        arn: arn_of(call, &record.key.name),
        state: rule.state(record.is_enabled).to_owned(),
        event_bus_name: call.resources().bus_name.clone(),
        event_pattern: rule.event_pattern,
        schedule_expression: record
            .schedule
            .as_ref()
            .map(|schedule| schedule.expression.clone()),
        description: rule.description,
        role_arn: rule.role_arn,
        created_by: None,
    })
}

pub(super) fn list(call: &Call<'_>, prefix: &str, page: &Page) -> Result<Rules, EventsError> {
    let matching = of_bus(call)?
        .into_iter()
        .filter(|rule| rule.key.name.starts_with(prefix));
    let (records, next_token) = page.select(matching, |rule| &rule.key.name);
    let rules = records
        .iter()
        .map(|record| describe(call, record))
        .collect::<Result<_, _>>()?;
    Ok(Rules { rules, next_token })
}

pub(super) fn names_by_target(
    call: &Call<'_>,
    arn: &str,
    page: &Page,
) -> Result<RuleNames, EventsError> {
    let rules = of_bus(call)?;
    let bytes = rules
        .iter()
        .flat_map(|rule| rule.targets.values())
        .map(String::len)
        .sum();
    let ignores_region = call.access.accepts_anyone();
    let matching = rules.iter().filter(|rule| {
        let mut targets = rule
            .targets
            .values()
            .filter_map(|stored| StoredTarget::decode(stored));
        targets.any(|stored| {
            stored.target.arn == arn
                || (ignores_region && is_same_resource(&stored.target.arn, arn))
        })
    });
    let names = matching.map(|rule| rule.key.name.clone());
    let (rule_names, next_token) = call.compute(bytes, || page.select(names, String::as_str));
    Ok(RuleNames {
        rule_names,
        next_token,
    })
}

/// Whether two ARNs differ at most in their regions.
fn is_same_resource(one: &str, other: &str) -> bool {
    match (Arn::parse(one), Arn::parse(other)) {
        (Some(one), Some(other)) => {
            (one.service, one.account, one.resource)
                == (other.service, other.account, other.resource)
        }
        _ => false,
    }
}

pub(super) async fn targets(call: &Call<'_>, page: &Page) -> Result<Targets, EventsError> {
    let mut targets = Vec::new();
    let rule = call.resources().existing_rule()?;
    for text in rule.targets.values() {
        let stored = StoredTarget::decode(text).ok_or_else(unreadable)?;
        let target = Box::pin(target_inputs::decrypt_unless_lost(call.node, stored)).await;
        let mut target = target.map_err(|error| of_call(error.into()))?;
        let dead_letter = target
            .dead_letter_config
            .as_mut()
            .and_then(|config| config.arn.as_mut());
        for arn in dead_letter.into_iter().chain([&mut target.arn]) {
            *arn = call.in_shown_region(arn);
        }
        targets.push(target);
    }
    let (targets, next_token) = page.select(targets, |target| &target.id);
    Ok(Targets {
        targets,
        next_token,
    })
}

/// The rules of the request's bus, by name.
fn of_bus(call: &Call<'_>) -> Result<Vec<Arc<RuleRecord>>, EventsError> {
    let bus = call.resources().existing_bus()?;
    let found = bus.and_then(|bus| call.node.catalogue().bus_with_rules(bus.descriptor.id));
    Ok(found.map(|(_, rules)| rules).unwrap_or_default())
}

fn arn_of(call: &Call<'_>, rule: &str) -> String {
    rule_arn(
        call.region,
        &call.tenant.account,
        &call.resources().bus_name,
        rule,
    )
}

#[cfg(test)]
mod tests {
    use super::is_same_resource;

    #[test]
    fn a_target_is_the_same_in_every_region() {
        let queue = "arn:aws:sqs:elasticmq:000000000000:jobs";
        for (other, is_same) in [
            ("arn:aws:sqs:us-east-1:000000000000:jobs", true),
            ("arn:aws:sns:elasticmq:000000000000:jobs", false),
            ("arn:aws:sqs:elasticmq:111111111111:jobs", false),
            ("jobs", false),
        ] {
            assert_eq!(is_same_resource(queue, other), is_same, "{other}");
        }
    }
}
