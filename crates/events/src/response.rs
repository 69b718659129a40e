//! The responses of the actions on buses, rules and targets.

use crate::bus::BusSettings;
use crate::json::shapes;
use crate::target::Target;

shapes! {
    /// Of an action without output.
    Empty {;}
    /// Of `CreateEventBus`.
    CreatedBus { event_bus_arn: String, #[serde(flatten)] settings: BusSettings; }
    /// Of `DescribeEventBus`, and without the times of `UpdateEventBus`. Times are seconds since the epoch.
    BusDescription {
        name: String, arn: String, #[serde(flatten)] settings: BusSettings;
        creation_time: u64, last_modified_time: u64,
    }
    /// Of `ListEventBuses`.
    Buses { event_buses: Vec<BusDescription>; next_token: String }
    /// Of `PutRule`.
    WrittenRule { rule_arn: String; }
    /// Of `DescribeRule`, and without its creator an entry of `ListRules`.
    RuleDescription {
        name: String, arn: String, state: String, event_bus_name: String;
        event_pattern: String, schedule_expression: String, description: String, role_arn: String, created_by: String,
    }
    /// Of `ListRules`.
    Rules { rules: Vec<RuleDescription>; next_token: String }
    /// Of `ListRuleNamesByTarget`.
    RuleNames { rule_names: Vec<String>; next_token: String }
    /// Of `ListTargetsByRule`.
    Targets { targets: Vec<Target>; next_token: String }
    /// Of `PutTargets` and `RemoveTargets`, which change all targets or fail as a whole.
    ChangedTargets { failed_entry_count: u32, failed_entries: Vec<Empty>; }
    /// Of `TestEventPattern`.
    TestResult { result: bool; }
}
