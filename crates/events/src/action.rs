//! The actions of EventBridge, and their names in policies and metrics.

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::policy::{KnownAction, PolicyAction};
use hikyaku_aws::protocol::Protocol;

/// Declares [`Action`] with its labels.
macro_rules! labelled_actions {
    ($($(#[$doc:meta])* $action:ident,)+) => {
        hikyaku_aws::actions! {
            /// The supported actions.
            pub enum Action { $($(#[$doc])* $action,)+ }
        }

        impl Action {
            /// The name in metrics, usage and the audit log. It has a prefix, because services share some names.
            #[must_use]
            pub const fn label(self) -> &'static str {
                match self {
                    $(Self::$action => concat!("events:", stringify!($action)),)+
                }
            }
        }
    };
}

labelled_actions! {
    /// Creates a bus.
    CreateEventBus,
    /// Deletes a bus that has no rules.
    DeleteEventBus,
    /// Deletes a rule that has no targets.
    DeleteRule,
    /// Reads a bus.
    DescribeEventBus,
    /// Reads a rule.
    DescribeRule,
    /// Stops a rule from matching and firing.
    DisableRule,
    /// Lets a rule match and fire.
    EnableRule,
    /// Lists the caller's buses.
    ListEventBuses,
    /// Lists the rules of a bus that have a target.
    ListRuleNamesByTarget,
    /// Lists the rules of a bus.
    ListRules,
    /// Lists the tags of a bus or a rule.
    ListTagsForResource,
    /// Lists the targets of a rule.
    ListTargetsByRule,
    /// Sends up to ten events.
    PutEvents,
    /// Creates or replaces a rule.
    PutRule,
    /// Adds or replaces targets of a rule.
    PutTargets,
    /// Removes targets from a rule.
    RemoveTargets,
    /// Adds tags to a bus or a rule.
    TagResource,
    /// Matches an event against a pattern.
    TestEventPattern,
    /// Removes tags from a bus or a rule.
    UntagResource,
    /// Replaces the settings of a bus.
    UpdateEventBus,
}

/// The other permissions of EventBridge, which a policy that was written for AWS may name.
#[rustfmt::skip] // a list of names
const UNSUPPORTED_ACTIONS: &[&str] = &[
    "ActivateEventSource", "AllowVendedLogDeliveryForResource", "CancelReplay", "CreateApiDestination", "CreateArchive",
    "CreateConnection", "CreateEndpoint", "CreatePartnerEventSource", "DeactivateEventSource", "DeauthorizeConnection",
    "DeleteApiDestination", "DeleteArchive", "DeleteConnection", "DeleteEndpoint", "DeletePartnerEventSource",
    "DescribeApiDestination", "DescribeArchive", "DescribeConnection", "DescribeEndpoint", "DescribeEventSource",
    "DescribePartnerEventSource", "DescribeReplay", "InvokeApiDestination", "ListApiDestinations", "ListArchives",
    "ListConnections", "ListEndpoints", "ListEventSources", "ListPartnerEventSourceAccounts", "ListPartnerEventSources",
    "ListReplays", "PutPartnerEvents", "PutPermission", "RemovePermission", "RetrieveConnectionCredentials",
    "StartReplay", "UpdateApiDestination", "UpdateArchive", "UpdateConnection", "UpdateEndpoint",
];

impl ApiAction for Action {
    const SERVICE: &'static str = "events";
    const TARGET_PREFIX: Option<&'static str> = Some("AWSEvents.");
    const JSON_PROTOCOL: Protocol = Protocol::Json11;
    const XML_NAMESPACE: &'static str = "http://events.amazonaws.com/doc/2015-10-07/";
}

impl Action {
    /// The action as policies see it. Buses have no policies, so none is granted to another account.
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

/// The actions of EventBridge and of its Scheduler that the policy of an access key may name.
#[must_use]
pub fn known_actions() -> Vec<KnownAction> {
    use hikyaku_scheduler::action::Action as SchedulerAction;
    let known = |service, name| KnownAction {
        service,
        name,
        permission: name,
    };
    let names = Action::ALL.map(Action::name);
    let events = names
        .iter()
        .chain(UNSUPPORTED_ACTIONS)
        .map(|&name| known(Action::SERVICE, name));
    let scheduler =
        SchedulerAction::ALL.map(|action| known(SchedulerAction::SERVICE, action.name()));
    events.chain(scheduler).collect()
}
