//! The names and ARNs of buses, rules and targets.

use std::fmt::Display;

use hikyaku_aws::arn::{AccountId, Arn, Regions};
use hikyaku_aws::constraint::{Member, is_name};
pub use hikyaku_scheduler::target::{TargetArn, TargetKind};

use crate::error::EventsError;

/// The bus that every account has.
pub const DEFAULT_BUS: &str = "default";

/// The longest name of a bus, name of a rule or a target, and ARN, in characters.
pub(crate) const BUS_NAME_MAX: usize = 256;
pub(crate) const NAME_MAX: usize = 64;
pub(crate) const ARN_MAX: usize = 1600;

/// A bus as a request names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BusRef {
    /// Its account, if the request has its ARN; otherwise it is the caller's.
    pub account: Option<AccountId>,
    /// Its name.
    pub name: String,
}

/// The ARN of a bus.
pub fn bus_arn(region: &str, account: impl Display, bus: &str) -> String {
    format!("arn:aws:events:{region}:{account}:event-bus/{bus}")
}

/// The ARN of a rule, which omits the default bus.
pub fn rule_arn(region: &str, account: impl Display, bus: &str, rule: &str) -> String {
    match bus {
        DEFAULT_BUS => format!("arn:aws:events:{region}:{account}:rule/{rule}"),
        _ => format!("arn:aws:events:{region}:{account}:rule/{bus}/{rule}"),
    }
}

impl BusRef {
    /// A bus of the caller.
    pub(crate) fn own(name: &str) -> Self {
        Self {
            account: None,
            name: name.to_owned(),
        }
    }

    /// Parses a member that has a name or an ARN, or is absent for the default bus.
    pub(crate) fn parse(
        member: &Member<impl Display>,
        text: Option<&str>,
        regions: Option<Regions<'_>>,
    ) -> Result<Self, EventsError> {
        let text = text.unwrap_or(DEFAULT_BUS);
        member.length(text, 1, ARN_MAX)?;
        if !text.starts_with("arn:") {
            member.name(text, BUS_NAME_MAX)?;
            return Ok(Self::own(text));
        }
        match parse_resource(text, regions)? {
            (bus, None) => Ok(bus),
            (_, Some(_)) => Err(malformed(text)),
        }
    }
}

/// Parses the ARN of a bus, or of a rule with its bus.
pub(crate) fn parse_resource(
    text: &str,
    regions: Option<Regions<'_>>,
) -> Result<(BusRef, Option<String>), EventsError> {
    let arn = Arn::parse(text).filter(|arn| arn.service == "events");
    let arn = arn.ok_or_else(|| malformed(text))?;
    let (bus, rule) = match arn.resource.split('/').collect::<Vec<_>>()[..] {
        ["event-bus", bus] => (bus, None),
        ["rule", rule] => (DEFAULT_BUS, Some(rule)),
        ["rule", bus, rule] => (bus, Some(rule)),
        _ => return Err(malformed(text)),
    };
    let account = AccountId::try_new(arn.account);
    if account.is_none() || !is_name(bus) || bus.len() > BUS_NAME_MAX || !rule.is_none_or(is_name) {
        return Err(malformed(text));
    }
    check_region(text, arn.region, regions)?;
    let name = bus.to_owned();
    Ok((BusRef { account, name }, rule.map(str::to_owned)))
}

/// Parses the ARN of a target or of its dead-letter queue.
pub(crate) fn parse_target<'a>(
    text: &'a str,
    regions: Option<Regions<'_>>,
) -> Result<TargetArn<'a>, EventsError> {
    let arn = TargetArn::parse(text).ok_or_else(|| match Arn::parse(text) {
        Some(_) => EventsError::invalid(text, "Only queues, topics and event buses are supported"),
        None => malformed(text),
    })?;
    check_region(text, arn.region, regions)?;
    Ok(arn)
}

fn check_region(arn: &str, region: &str, regions: Option<Regions<'_>>) -> Result<(), EventsError> {
    match regions.is_none_or(|regions| regions.contains(region)) {
        true => Ok(()),
        false => Err(EventsError::invalid(
            arn,
            "Provided Arn is in another region",
        )),
    }
}

fn malformed(arn: &str) -> EventsError {
    EventsError::invalid(arn, "Provided Arn is not in correct format")
}
