//! The actions of the Scheduler, their routes, and their names in policies.

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::policy::PolicyAction;
use hikyaku_aws::protocol::rest::split_path;

hikyaku_aws::actions! {
    /// The actions.
    pub enum Action {
        /// Creates a schedule.
        CreateSchedule,
        /// Creates a schedule group.
        CreateScheduleGroup,
        /// Deletes a schedule.
        DeleteSchedule,
        /// Deletes a group with its schedules.
        DeleteScheduleGroup,
        /// Reads a schedule.
        GetSchedule,
        /// Reads a group.
        GetScheduleGroup,
        /// Lists the caller's groups.
        ListScheduleGroups,
        /// Lists the schedules of one group or of all.
        ListSchedules,
        /// Lists the tags of a group.
        ListTagsForResource,
        /// Adds tags to a group.
        TagResource,
        /// Removes tags from a group.
        UntagResource,
        /// Replaces a schedule.
        UpdateSchedule,
    }
}

impl ApiAction for Action {
    const SERVICE: &'static str = "scheduler";
    const TARGET_PREFIX: Option<&'static str> = None;
    const XML_NAMESPACE: &'static str = "";

    fn from_route(method: &str, path: &str) -> Option<Self> {
        let (collection, label) = split_path(path)?;
        Some(match (method, collection, label) {
            ("POST", "schedule-groups", Some(_)) => Self::CreateScheduleGroup,
            ("DELETE", "schedule-groups", Some(_)) => Self::DeleteScheduleGroup,
            ("GET", "schedule-groups", Some(_)) => Self::GetScheduleGroup,
            ("GET", "schedule-groups", None) => Self::ListScheduleGroups,
            ("POST", "schedules", Some(_)) => Self::CreateSchedule,
            ("DELETE", "schedules", Some(_)) => Self::DeleteSchedule,
            ("GET", "schedules", Some(_)) => Self::GetSchedule,
            ("GET", "schedules", None) => Self::ListSchedules,
            ("PUT", "schedules", Some(_)) => Self::UpdateSchedule,
            ("GET", "tags", Some(_)) => Self::ListTagsForResource,
            ("POST", "tags", Some(_)) => Self::TagResource,
            ("DELETE", "tags", Some(_)) => Self::UntagResource,
            _ => return None,
        })
    }
}

impl Action {
    /// Its name with the service's prefix, because other services have some of the same names.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::CreateSchedule => "scheduler:CreateSchedule",
            Self::CreateScheduleGroup => "scheduler:CreateScheduleGroup",
            Self::DeleteSchedule => "scheduler:DeleteSchedule",
            Self::DeleteScheduleGroup => "scheduler:DeleteScheduleGroup",
            Self::GetSchedule => "scheduler:GetSchedule",
            Self::GetScheduleGroup => "scheduler:GetScheduleGroup",
            Self::ListScheduleGroups => "scheduler:ListScheduleGroups",
            Self::ListSchedules => "scheduler:ListSchedules",
            Self::ListTagsForResource => "scheduler:ListTagsForResource",
            Self::TagResource => "scheduler:TagResource",
            Self::UntagResource => "scheduler:UntagResource",
            Self::UpdateSchedule => "scheduler:UpdateSchedule",
        }
    }

    /// The action as policies see it. Only identity policies apply.
    #[must_use]
    pub const fn in_policies(self) -> PolicyAction {
        PolicyAction {
            service: Self::SERVICE,
            name: self.name(),
            is_grantable: false,
            repairs_policy: false,
        }
    }
}
