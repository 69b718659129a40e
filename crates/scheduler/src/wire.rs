//! The members of requests as clients send them, before any check.

use hikyaku_aws::error::{AwsError, CommonCode};
use hikyaku_aws::protocol::Input;
use hikyaku_aws::protocol::members::{Integer, Items};
use hikyaku_aws::tag_list::Tag;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::action::Action;

/// The members of all actions.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Parameters {
    pub name: Option<String>,
    pub group_name: Option<String>,
    pub client_token: Option<String>,
    pub resource_arn: Option<String>,
    pub tags: Option<Items<Tag>>,
    pub tag_keys: Items<String>,
    pub name_prefix: Option<String>,
    pub max_results: Option<Integer>,
    pub next_token: Option<String>,
    pub state: Option<String>,
    pub schedule_expression: Option<String>,
    pub schedule_expression_timezone: Option<String>,
    pub start_date: Option<f64>,
    pub end_date: Option<f64>,
    pub flexible_time_window: Option<FlexibleTimeWindow>,
    pub action_after_completion: Option<String>,
    pub description: Option<String>,
    pub kms_key_arn: Option<String>,
    pub target: Option<Target>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct FlexibleTimeWindow {
    pub mode: Option<String>,
    pub maximum_window_in_minutes: Option<Integer>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Target {
    pub arn: Option<String>,
    pub role_arn: Option<String>,
    pub input: Option<String>,
    pub retry_policy: Option<RetryPolicy>,
    pub dead_letter_config: Option<DeadLetterConfig>,
    pub sqs_parameters: Option<SqsParameters>,
    pub event_bridge_parameters: Option<EventBridgeParameters>,
    pub ecs_parameters: Option<IgnoredAny>,
    pub kinesis_parameters: Option<IgnoredAny>,
    pub sage_maker_pipeline_parameters: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct RetryPolicy {
    pub maximum_retry_attempts: Option<Integer>,
    pub maximum_event_age_in_seconds: Option<Integer>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct DeadLetterConfig {
    pub arn: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct SqsParameters {
    pub message_group_id: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct EventBridgeParameters {
    pub source: Option<String>,
    pub detail_type: Option<String>,
}

impl Parameters {
    /// Reads a REST request, or a JSON object with all members, as the admin API sends it.
    pub(crate) fn read(action: Action, input: Input<'_>) -> Result<Self, AwsError> {
        let mut given: Self = input.parse(action)?;
        let Input::Rest(request) = input else {
            return Ok(given);
        };
        given.name = request.label()?;
        given.resource_arn = request.label()?;
        match action {
            Action::GetSchedule | Action::DeleteSchedule | Action::DeleteScheduleGroup => {
                given.group_name = request.parameter("groupName")?;
                given.client_token = request.parameter("clientToken")?;
            }
            Action::ListSchedules | Action::ListScheduleGroups => {
                given.group_name = request.parameter("ScheduleGroup")?;
                given.name_prefix = request.parameter("NamePrefix")?;
                given.state = request.parameter("State")?;
                given.next_token = request.parameter("NextToken")?;
                let limit = request.parameter("MaxResults")?;
                let limit = limit.map(|digits| digits.parse().map(Integer));
                given.max_results = limit.transpose().map_err(|_| {
                    AwsError::new(
                        CommonCode::InvalidParameterValue,
                        "MaxResults must be an integer.",
                    )
                })?;
            }
            Action::UntagResource => given.tag_keys = Items(request.parameters("TagKeys")?),
            _ => {}
        }
        Ok(given)
    }
}
