//! What the commands for schedules and buses print about destinations and deliveries.

use super::apply::plan::is_missing;
use crate::connection::sqs::TenantQueues;
use crate::definitions::file_entry::{DEAD_LETTER_QUEUE, Strings};
use crate::definitions::place::subject;
use crate::output::note;
use crate::times::ms_to_second;
use hikyaku_admin_api::attribute_table::TARGET;
use hikyaku_admin_api::buses::Deliveries;

/// The headings of [`cells`].
pub const HEADINGS: [&str; 6] = [
    "DELIVERED",
    "FAILED",
    "DEAD-LETTERED",
    "BACKLOG",
    "LAST ERROR",
    "SKIPPED",
];

pub const INCOMPLETE: &str =
    "warning: a partition leader is unavailable, so the counts may be too low";

pub fn cells(deliveries: &Deliveries) -> [String; 6] {
    let error = deliveries.last_error.as_ref();
    [
        deliveries.delivered.to_string(),
        deliveries.failed.to_string(),
        deliveries.dead_lettered.to_string(),
        deliveries.backlog.to_string(),
        error.map_or_else(String::new, |error| {
            format!("{} {}", ms_to_second(error.timestamp), error.message)
        }),
        deliveries.skipped.to_string(),
    ]
}

pub fn tick(at_ms: Option<u64>) -> String {
    at_ms.map_or_else(|| "never".to_owned(), ms_to_second)
}

/// Warns if the attributes name a missing destination of the tenant, which the server accepts.
pub async fn check_destinations(tenant: &mut TenantQueues, attributes: &Strings) {
    for key in [TARGET, DEAD_LETTER_QUEUE] {
        if let Some(destination) = attributes.get(key).filter(|name| !name.is_empty())
            && is_missing(tenant, destination).await.unwrap_or(false)
        {
            note(&format!(
                "warning: {} does not exist, so deliveries to it fail until it is created",
                subject(destination)
            ));
        }
    }
}
