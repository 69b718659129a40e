//! The worst cases of EventBridge Scheduler.

use hikyaku_scheduler::action::Action;
use serde_json::{Value, json};

use crate::meter;
use crate::requests::{ACCOUNT, arn, scheduler, sqs, tag_keys, tag_list};
use crate::world::{CONCURRENT, World};

#[test]
fn every_action_keeps_its_budgets() {
    meter::run(async {
        let mut world = World::start().await;
        world
            .prepare(sqs("CreateQueue", &json!({ "QueueName": "q" })))
            .await;
        for action in Action::ALL {
            measure(&mut world, action).await;
        }
        // It reads many definitions, and has no large response that would be reserved.
        let unmatched = "GET /schedules?ScheduleGroup=ListSchedules&State=ENABLED";
        world
            .measure("a list that matches nothing", |_| {
                scheduler(unmatched, &Value::Null)
            })
            .await;
        world.finish();
    });
}

/// It has the largest input, and fires at once if it is enabled.
fn schedule(group: &str, state: &str) -> Value {
    let target = json!({ "Arn": arn("sqs", "q"), "RoleArn": format!("arn:aws:iam::{ACCOUNT}:role/r"), "Input": "x".repeat(250_000) });
    json!({
        "GroupName": group, "ScheduleExpression": "rate(1 day)", "State": state,
        "FlexibleTimeWindow": { "Mode": "OFF" }, "Target": target,
    })
}

async fn measure(world: &mut World, action: Action) {
    let group = action.name();
    let tags = json!({ "Tags": tag_list() });
    world
        .prepare(scheduler(&format!("POST /schedule-groups/{group}"), &tags))
        .await;
    if !action.name().contains("Resource") {
        let disabled = schedule(group, "DISABLED");
        world
            .prepare_all(CONCURRENT, |number| {
                scheduler(&format!("POST /schedules/{number}"), &disabled)
            })
            .await;
    }
    let of_tags = format!(
        "/tags/{}",
        arn("scheduler", &format!("schedule-group%2F{group}"))
    );
    let (route, members) = match action {
        Action::CreateSchedule => (
            "POST /schedules/new{call}".to_owned(),
            schedule(group, "ENABLED"),
        ),
        Action::CreateScheduleGroup => ("POST /schedule-groups/new{call}".to_owned(), tags),
        Action::DeleteSchedule => (
            format!("DELETE /schedules/{{call}}?groupName={group}"),
            Value::Null,
        ),
        Action::DeleteScheduleGroup => (format!("DELETE /schedule-groups/{group}"), Value::Null),
        Action::GetSchedule => (
            format!("GET /schedules/{{call}}?groupName={group}"),
            Value::Null,
        ),
        Action::GetScheduleGroup => (format!("GET /schedule-groups/{group}"), Value::Null),
        Action::ListScheduleGroups => ("GET /schedule-groups".to_owned(), Value::Null),
        Action::ListSchedules => ("GET /schedules".to_owned(), Value::Null),
        Action::ListTagsForResource => (format!("GET {of_tags}"), Value::Null),
        Action::TagResource => (format!("POST {of_tags}"), tags),
        Action::UntagResource => (
            format!("DELETE {of_tags}?TagKeys={}", tag_keys().join("&TagKeys=")),
            Value::Null,
        ),
        Action::UpdateSchedule => (
            "PUT /schedules/{call}".to_owned(),
            schedule(group, "ENABLED"),
        ),
    };
    world
        .measure(group, |call| {
            scheduler(&route.replace("{call}", &call.to_string()), &members)
        })
        .await;
}
