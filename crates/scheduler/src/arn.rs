//! The ARNs of schedules and schedule groups.

use std::fmt;

use hikyaku_aws::arn::{AccountId, Arn, is_region};
use hikyaku_aws::constraint::is_name;

/// The group that every tenant has.
pub const DEFAULT_GROUP: &str = "default";

/// `arn:aws:scheduler:REGION:ACCOUNT:schedule-group/NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupArn {
    /// The region.
    pub region: String,
    /// The owner's account id.
    pub account: String,
    /// The group's name.
    pub name: String,
}

/// `arn:aws:scheduler:REGION:ACCOUNT:schedule/GROUP/NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduleArn {
    /// The region.
    pub region: String,
    /// The owner's account id.
    pub account: String,
    /// The group's name.
    pub group: String,
    /// The schedule's name.
    pub name: String,
}

impl GroupArn {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let arn = regional(text).filter(|arn| arn.service == "scheduler")?;
        let name = arn.resource.strip_prefix("schedule-group/")?;
        is_name(name).then(|| Self {
            region: arn.region.to_owned(),
            account: arn.account.to_owned(),
            name: name.to_owned(),
        })
    }
}

/// Splits an ARN that has a region and an account.
pub(crate) fn regional(text: &str) -> Option<Arn<'_>> {
    Arn::parse(text)
        .filter(|arn| is_region(arn.region) && AccountId::try_new(arn.account).is_some())
}

impl fmt::Display for GroupArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "arn:aws:scheduler:{}:{}:schedule-group/{}",
            self.region, self.account, self.name
        )
    }
}

impl fmt::Display for ScheduleArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "arn:aws:scheduler:{}:{}:schedule/{}/{}",
            self.region, self.account, self.group, self.name
        )
    }
}
