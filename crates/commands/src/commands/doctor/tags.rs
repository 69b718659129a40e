//! Finds queue tags that nearly name an option. Earlier releases stored them, and they set nothing.

use hikyaku_admin_api::v1;
use hikyaku_sqs::queue_attributes::option_tags::misspelt_option;
use serde_json::json;

use super::report::Report;
use super::targets::unless_absent;
use crate::connection::admin::Connection;
use crate::connection::pages;
use crate::output::escape;

const CHECK: &str = "tags";

/// Adds nothing if there is no such tag.
pub async fn check(connection: &mut Connection, report: &mut Report) {
    if let Err(error) = examine(connection, report).await {
        report.warning(
            CHECK,
            format!("the tags of queues were not all checked: {error:#}"),
        );
    }
}

async fn examine(connection: &mut Connection, report: &mut Report) -> anyhow::Result<()> {
    for queue in pages::all(connection, v1::ListQueues::default()).await? {
        let input = json!({ "QueueUrl": queue.name });
        let listed = unless_absent(connection.sqs(&queue.tenant, "ListQueueTags", &input).await)?
            .unwrap_or_default();
        for key in listed["Tags"]
            .as_object()
            .into_iter()
            .flat_map(|tags| tags.keys())
        {
            if let Some(option) = misspelt_option(key) {
                let text = format!(
                    "the tag {key} of queue {} of tenant {} sets no option: did you mean {option}?",
                    queue.name, queue.tenant
                );
                report.warning(CHECK, escape::line(&text));
            }
        }
    }
    Ok(())
}
