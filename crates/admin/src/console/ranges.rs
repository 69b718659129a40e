//! Generates the page's module `ranges.js`, with the ranges and defaults that the server enforces.

use hikyaku_metadata::{DEFAULT_WEIGHT, Limit, SourceKind};
use hikyaku_queue::{Debounce, Rate};
use hikyaku_sqs::queue_attributes::definition::ValueType;
use hikyaku_sqs::queue_attributes::redrive::MAX_RECEIVE_COUNT;
use hikyaku_sqs::queue_attributes::table::{MAX_RETENTION_SECONDS, QueueAttributeName};
use serde_json::{Map, Value, json};

pub(super) fn module() -> String {
    let attributes = QueueAttributeName::ALL.into_iter();
    let attributes: Map<_, _> = attributes.filter_map(queue_attribute).collect();
    let attributes = Value::from(attributes);
    let limits = json!({
        Limit::Weight.name(): DEFAULT_WEIGHT,
        Limit::EventBuses.name(): SourceKind::Bus.default_limit(),
        Limit::ScheduleGroups.name(): SourceKind::ScheduleGroup.default_limit(),
    });
    format!(
        "export const QUEUE_ATTRIBUTES = {attributes};\nexport const DEFAULT_LIMITS = {limits};\n"
    )
}

/// `None` if it is read-only. A value with several parts has a range for each kind of part.
fn queue_attribute(name: QueueAttributeName) -> Option<(String, Value)> {
    let definition = name.definition();
    let up_to = |max: u32| json!({ "min": 1, "max": max });
    let mut attribute = match definition.value_type? {
        ValueType::Integer(min, max) => json!({ "min": min, "max": max }),
        ValueType::Bytes(max) => json!({ "min": 1, "max": max }),
        ValueType::Boolean => json!({ "values": ["false", "true"] }),
        ValueType::OneOf(values) => json!({ "values": values }),
        ValueType::RedrivePolicy => json!({ "receives": up_to(MAX_RECEIVE_COUNT) }),
        ValueType::Backoff => json!({ "seconds": up_to(MAX_RETENTION_SECONDS) }),
        ValueType::Debounce => json!({ "seconds": up_to(Debounce::SECONDS_MAX) }),
        ValueType::Rate => {
            json!({ "count": up_to(Rate::COUNT_MAX), "seconds": up_to(Rate::SECONDS_MAX) })
        }
        ValueType::String | ValueType::Policy | ValueType::RedriveAllowPolicy => json!({}),
    };
    attribute["default"] = json!(definition.default);
    attribute["fifo"] = json!(definition.is_settable(true));
    attribute["standard"] = json!(definition.is_settable(false));
    Some((name.as_str().to_owned(), attribute))
}
