//! Audits the EventBridge actions that change a bus or a rule. Patterns and inputs may hold secrets, and are omitted.

use hikyaku_events::action::Action;
use hikyaku_events::error::EventsError;
use hikyaku_events::request::{Operation, Request};
use hikyaku_events::target::Target;
use hikyaku_records::{AuditRule, AuditTrail};

use super::actions;
use super::call::Call;
use crate::audit::{audited, set_list, trail};

/// The rule of an audited action.
pub(super) fn rule(action: Action) -> Option<AuditRule> {
    match action {
        Action::DeleteEventBus
        | Action::DeleteRule
        | Action::DisableRule
        | Action::RemoveTargets => Some(AuditRule::Always),
        Action::CreateEventBus
        | Action::EnableRule
        | Action::PutRule
        | Action::PutTargets
        | Action::TagResource
        | Action::UntagResource
        | Action::UpdateEventBus => Some(AuditRule::Buffered),
        Action::DescribeEventBus
        | Action::DescribeRule
        | Action::ListEventBuses
        | Action::ListRuleNamesByTarget
        | Action::ListRules
        | Action::ListTagsForResource
        | Action::ListTargetsByRule
        | Action::PutEvents
        | Action::TestEventPattern => None,
    }
}

/// Records a request that could not be parsed.
pub(super) fn malformed(call: &Call<'_>, error: &EventsError) {
    if rule(call.action).is_some() {
        trail(call, call.action.label()).finish_now(error.code.shape().name);
    }
}

/// Records a request that was not authorised.
pub(super) async fn denied(request: &Request, call: &Call<'_>, error: &EventsError) {
    if rule(call.action).is_some() {
        described(request, call)
            .finish(error.code.shape().name)
            .await;
    }
}

/// Runs an authorised request, between its intent and its outcome if it is audited.
pub(super) async fn run(request: Request, call: &Call<'_>) -> Result<Vec<u8>, EventsError> {
    let audit = rule(call.action).map(|rule| (described(&request, call), rule));
    let action = actions::run(request.operation, call);
    match audit {
        Some((trail, rule)) => audited(trail, rule, action).await,
        None => action.await,
    }
}

fn described(request: &Request, call: &Call<'_>) -> AuditTrail {
    let mut trail = trail(call, call.action.label());
    let record = &mut trail.record;
    record.set_detail("bus", &request.bus.name);
    if let Some(rule) = &request.rule {
        record.set_detail("rule", rule);
    }
    match &request.operation {
        Operation::PutRule(put) => {
            record.set_detail("state", put.definition.state(put.is_enabled));
            if let Some(expression) = &put.schedule {
                record.set_detail("expression", expression);
            }
        }
        Operation::PutTargets(targets) => {
            set_list(
                record,
                "ids",
                targets.iter().map(|target| target.id.as_str()),
            );
            set_list(
                record,
                "targets",
                targets.iter().map(|target| target.arn.as_str()),
            );
            set_list(
                record,
                "dead_letter_queues",
                targets.iter().filter_map(Target::dead_letter_arn),
            );
        }
        Operation::RemoveTargets(ids) => set_list(record, "ids", ids.iter().map(String::as_str)),
        _ => {}
    }
    set_list(
        record,
        "tags",
        request.tags().into_iter().map(|(key, _)| key),
    );
    trail
}
