//! How `hikyaku topic show` prints a topic and the outcomes of its deliveries.

use crate::definitions::subscriber::{short_attributes, short_endpoint};
use crate::output::table::{Table, pairs};
use crate::output::{OutputArgs, note, write};
use crate::times::ms_to_second;
use clap::builder::styling::Style;
use hikyaku_admin_api::topics::{DeliveryError, SubscriptionDescription, TopicDescription};
use hikyaku_sns::subscription_attributes::SubscriptionAttributes;
use serde_json::json;

/// The width of the attributes in a table; a filter policy may have 256 KB.
const ATTRIBUTES_CHARACTERS: usize = 60;

/// Prints the subscriptions. The default table format has the topic's own settings above them.
pub fn print(output: &OutputArgs, topic: &TopicDescription) -> anyhow::Result<()> {
    if !topic.complete {
        note("warning: a partition leader is unavailable, so message counts may be too low");
    }
    if output.is_text() && output.has_headers() && !output.selects_columns() {
        write(&settings(topic).text(false, Style::new()))?;
        if topic.subscriptions.is_empty() {
            return Ok(());
        }
        write("\n")?;
    }
    output.print(&subscriptions(topic).about(&topic.name), || json!(topic))
}

fn settings(topic: &TopicDescription) -> Table {
    let mut page = Table::page();
    page.row(["ARN", &*topic.arn]);
    page.row(["published", &*topic.published.to_string()]);
    page.row(["subscriptions", &*topic.subscriptions.len().to_string()]);
    for (name, value) in &topic.attributes {
        page.row([name.as_str(), value.as_str()]);
    }
    for (name, value) in &topic.tags {
        page.row([format!("tag {name}"), value.clone()]);
    }
    for subscription in &topic.subscriptions {
        let endpoint = short_endpoint(&topic.arn, &subscription.endpoint);
        if let Some(cause) = &subscription.failing {
            page.row(["failing", &*format!("{endpoint}: {cause}")]);
        }
        if let Some(replay) = replay(subscription) {
            page.row([format!("replay to {endpoint}"), replay]);
        }
        if let Some(owner) = &subscription.other_owner {
            page.row([format!("subscribed by {owner}"), endpoint]);
        }
    }
    page
}

fn replay(subscription: &SubscriptionDescription) -> Option<String> {
    let mut text = subscription.replay_status.clone()?;
    if let Some(error) = &subscription.replay_error {
        text = format!("{text}: {error}");
    }
    if let Some((_, Some(_))) = SubscriptionAttributes(&subscription.attributes).replay_period() {
        text.push_str("; no new messages follow its EndingPoint");
    }
    Some(text)
}

fn subscriptions(topic: &TopicDescription) -> Table {
    let mut table = Table::new(&[
        "ENDPOINT",
        "STATE",
        "DELIVERED",
        "FILTERED",
        "DENIED",
        "FAILED",
        "DEAD-LETTERED",
        "BACKLOG",
        "ATTRIBUTES",
        "LAST ERROR",
        "SKIPPED",
    ])
    .cut("ATTRIBUTES", ATTRIBUTES_CHARACTERS);
    for subscription in &topic.subscriptions {
        let error = subscription.last_error.as_ref();
        table.row([
            short_endpoint(&topic.arn, &subscription.endpoint),
            match subscription.paused {
                true => format!("{}, paused", subscription.state),
                false => subscription.state.clone(),
            },
            subscription.delivered.to_string(),
            subscription.filtered.to_string(),
            subscription.denied.to_string(),
            subscription.failed.to_string(),
            subscription.dead_lettered.to_string(),
            subscription.backlog.to_string(),
            pairs(&short_attributes(&topic.arn, &subscription.attributes)),
            error.map_or_else(String::new, describe),
            subscription.skipped.to_string(),
        ]);
    }
    table
}

fn describe(error: &DeliveryError) -> String {
    format!("{} {}", ms_to_second(error.timestamp), error.message)
}
