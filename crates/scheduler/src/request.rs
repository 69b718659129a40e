//! A request of any action. Parsing checks what depends neither on stored state nor on the time.

use hikyaku_aws::arn::Regions;
use hikyaku_aws::constraint::{Member, is_name};
use hikyaku_aws::page::Page;
use hikyaku_aws::protocol::Input;
use hikyaku_aws::tag_list::{self, Tags};

use crate::action::Action;
use crate::arn::{DEFAULT_GROUP, GroupArn};
use crate::definition::{self, required};
use crate::error::SchedulerError;
use crate::schedule::Schedule;
use crate::wire::Parameters;

const GROUP_ARN_PATTERN: &str =
    r"arn:aws[a-z-]*:scheduler:[a-z0-9\-]+:\d{12}:schedule-group\/[0-9a-zA-Z-_.]+";

/// A well-formed request.
#[derive(Debug)]
pub struct Request {
    /// The group that it concerns; `None` for a list over all groups.
    pub group: Option<String>,
    /// The group's owner, if the request names the group by its ARN.
    pub account: Option<String>,
    /// What it does.
    pub operation: Operation,
}

/// The members that differ between actions.
#[derive(Debug)]
#[expect(
    missing_docs,
    reason = "the variants are the actions, and the fields their members"
)]
pub enum Operation {
    /// `CreateSchedule` or `UpdateSchedule`. The caller sets the region, URL and times, and calls [`Schedule::check`].
    PutSchedule {
        name: String,
        schedule: Box<Schedule>,
        is_enabled: bool,
    },
    GetSchedule {
        name: String,
    },
    DeleteSchedule {
        name: String,
    },
    ListSchedules {
        prefix: String,
        is_enabled: Option<bool>,
        page: Page,
    },
    CreateGroup(Tags),
    GetGroup,
    DeleteGroup,
    ListGroups {
        prefix: String,
        page: Page,
    },
    Tag(Tags),
    Untag(Vec<String>),
    ListTags,
}

impl Request {
    /// Parses the request of an action. An ARN must be in one of `regions`, if they are given.
    pub fn parse(
        action: Action,
        input: Input<'_>,
        regions: Option<Regions<'_>>,
    ) -> Result<Self, SchedulerError> {
        let given = Parameters::read(action, input)?;
        if let Some(token) = &given.client_token {
            let is_valid = is_name(token) && !token.contains('.');
            Member("clientToken").length(token, 1, 64)?;
            Member("clientToken").pattern(token, is_valid, "[a-zA-Z0-9-_]+")?;
        }
        let mut account = None;
        let group = match action {
            Action::CreateSchedule
            | Action::UpdateSchedule
            | Action::GetSchedule
            | Action::DeleteSchedule => optional_name(
                "groupName",
                given.group_name.as_deref().or(Some(DEFAULT_GROUP)),
            )?,
            Action::ListSchedules => optional_name("groupName", given.group_name.as_deref())?,
            Action::ListScheduleGroups => None,
            Action::CreateScheduleGroup | Action::DeleteScheduleGroup
                if given.name.as_deref() == Some(DEFAULT_GROUP) =>
            {
                return Err(SchedulerError::default_group());
            }
            Action::CreateScheduleGroup
            | Action::DeleteScheduleGroup
            | Action::GetScheduleGroup => Some(name(&given)?),
            Action::TagResource | Action::UntagResource | Action::ListTagsForResource => {
                let arn = group_arn(&given, regions)?;
                account = Some(arn.account);
                Some(arn.name)
            }
        };
        let operation = Operation::parse(action, given)?;
        Ok(Self {
            group,
            account,
            operation,
        })
    }

    /// The name of the schedule that it concerns.
    #[must_use]
    pub fn schedule_name(&self) -> Option<&str> {
        match &self.operation {
            Operation::PutSchedule { name, .. }
            | Operation::GetSchedule { name }
            | Operation::DeleteSchedule { name } => Some(name),
            _ => None,
        }
    }

    /// The keys of the tags that it sets or removes, with the values that it sets.
    #[must_use]
    pub fn tags(&self) -> Vec<(&str, Option<&str>)> {
        match &self.operation {
            Operation::CreateGroup(tags) | Operation::Tag(tags) => tags
                .iter()
                .map(|(key, value)| (&**key, Some(&**value)))
                .collect(),
            Operation::Untag(keys) => keys.iter().map(|key| (&**key, None)).collect(),
            _ => Vec::new(),
        }
    }
}

impl Operation {
    fn parse(action: Action, given: Parameters) -> Result<Self, SchedulerError> {
        let prefix = optional_name("namePrefix", given.name_prefix.as_deref())?.unwrap_or_default();
        let limit = given.max_results.map(|limit| limit.0);
        let page = Page::parse("maxResults", limit, given.next_token.as_deref())?;
        if let Some(state) = &given.state {
            Member("state").one_of(state, &["ENABLED", "DISABLED"])?;
        }
        let is_enabled = given.state.as_ref().map(|state| state == "ENABLED");
        Ok(match action {
            Action::CreateSchedule | Action::UpdateSchedule => Self::PutSchedule {
                name: name(&given)?,
                schedule: Box::new(definition::parse(given)?),
                is_enabled: is_enabled.unwrap_or(true),
            },
            Action::GetSchedule => Self::GetSchedule {
                name: name(&given)?,
            },
            Action::DeleteSchedule => Self::DeleteSchedule {
                name: name(&given)?,
            },
            Action::ListSchedules => Self::ListSchedules {
                prefix,
                is_enabled,
                page,
            },
            Action::CreateScheduleGroup => {
                Self::CreateGroup(tag_list::parse(given.tags.unwrap_or_default().0)?)
            }
            Action::GetScheduleGroup => Self::GetGroup,
            Action::DeleteScheduleGroup => Self::DeleteGroup,
            Action::ListScheduleGroups => Self::ListGroups { prefix, page },
            Action::TagResource => {
                Self::Tag(tag_list::parse(Member("tags").required(given.tags)?.0)?)
            }
            Action::UntagResource => {
                Member("tagKeys").count(given.tag_keys.0.len(), 0, 200)?;
                tag_list::check_keys(&given.tag_keys.0)?;
                Self::Untag(given.tag_keys.0)
            }
            Action::ListTagsForResource => Self::ListTags,
        })
    }
}

fn name(given: &Parameters) -> Result<String, SchedulerError> {
    Ok(Member("name").required(optional_name("name", given.name.as_deref())?)?)
}

fn optional_name(path: &str, name: Option<&str>) -> Result<Option<String>, SchedulerError> {
    if let Some(name) = name {
        Member(path).length(name, 1, 64)?;
        Member(path).pattern(name, is_name(name), "[0-9a-zA-Z-_.]+")?;
    }
    Ok(name.map(str::to_owned))
}

fn group_arn(given: &Parameters, regions: Option<Regions<'_>>) -> Result<GroupArn, SchedulerError> {
    let text = required("resourceArn", given.resource_arn.clone(), 1011)?;
    let arn = GroupArn::parse(&text);
    Member("resourceArn").pattern(&text, arn.is_some(), GROUP_ARN_PATTERN)?;
    arn.filter(|arn| regions.is_none_or(|regions| regions.contains(&arn.region)))
        .ok_or_else(|| SchedulerError::no_group(&text))
}
