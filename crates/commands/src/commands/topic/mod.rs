//! `hikyaku topic`: the topics of a tenant, and their subscriptions.

pub mod publish;
mod view;

use super::apply::topic_state::list_topics;
use super::queue::{arn, pair};
use super::{all_tenants, block_on};
use crate::connection::TenantArgs;
use crate::connection::endpoint::is_missing_queue;
use crate::connection::sqs::TenantQueues;
use crate::definitions::file_entry::{DEAD_LETTER_QUEUE, Strings};
use crate::definitions::subscriber::{
    CONFIRMED, dead_letter_arn, full_attributes, is_masked, is_queue_name, masked, short_endpoint,
    subscriptions_of,
};
use crate::definitions::topic_rules::{
    check_deletable, explain_rejection, settable_attributes, topic_name,
};
use crate::output::table::Table;
use crate::output::{confirm, note};
use anyhow::{bail, ensure};
use clap::Subcommand;
use hikyaku_admin_api::topics::{
    CreateTopic, DeleteTopic, DescribeTopic, ResumeSubscription, Subscribe,
    SubscriptionDescription, TopicDescription, Unsubscribe, UpdateSubscription, UpdateTopic,
};
use hikyaku_sns::endpoint::Protocol;
use hikyaku_sns::subscription_attributes;
use serde_json::json;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// List topics with their subscription counts.
    List {
        /// List only topics whose names start with this prefix.
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,

        /// List the topics of all tenants.
        #[arg(long)]
        all_tenants: bool,
    },
    /// Create a topic and show it. Also succeeds if the topic already exists with the same attributes.
    Create {
        /// The name of the topic. A name that ends with `.fifo` creates a FIFO topic.
        #[arg(value_parser = topic_name)]
        topic: String,

        /// SNS topic attributes, such as `DisplayName=Orders`.
        #[arg(value_name = "NAME=VALUE", value_parser = pair)]
        attributes: Vec<(String, String)>,
    },
    /// Show a topic, and for each subscription its delivery counts, backlog and last error.
    Show {
        /// The name of the topic.
        #[arg(value_parser = topic_name)]
        topic: String,
    },
    /// Subscribe a queue or a URL to a topic, and print the subscription's ARN.
    Subscribe {
        /// The name of the topic.
        #[arg(value_parser = topic_name)]
        topic: String,

        /// A queue's name or ARN, or an HTTP or HTTPS URL.
        endpoint: String,

        /// SNS subscription attributes, such as `RawMessageDelivery=true`. `DeadLetterQueue=QUEUE` sets `RedrivePolicy`.
        #[arg(value_name = "NAME=VALUE", value_parser = pair)]
        attributes: Vec<(String, String)>,
    },
    /// Set attributes of a topic, or of one of its subscriptions.
    Set {
        /// The name of the topic.
        #[arg(value_parser = topic_name)]
        topic: String,

        /// SNS attributes, such as `DisplayName=Orders`. An empty value restores the default.
        #[arg(value_name = "NAME=VALUE", value_parser = pair, required = true)]
        attributes: Vec<(String, String)>,

        /// Change the subscription with this endpoint or ARN instead of the topic.
        #[arg(long, value_name = "ENDPOINT")]
        subscription: Option<String>,
    },
    /// Resume the HTTP subscriptions that a restore has paused. Their waiting messages are then posted.
    Resume {
        /// The name of the topic.
        #[arg(value_parser = topic_name)]
        topic: String,

        /// Resume only the subscription with this endpoint or ARN.
        endpoint: Option<String>,
    },
    /// Delete a subscription.
    Unsubscribe {
        /// The name of the topic.
        #[arg(value_parser = topic_name)]
        topic: String,

        /// The subscription's endpoint or ARN. Another tenant's subscription requires the ARN.
        endpoint: String,

        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Delete a topic and its subscriptions. The subscribed queues are kept; messages that wait for a URL are discarded.
    Delete {
        /// The name of the topic.
        #[arg(value_parser = topic_name)]
        topic: String,

        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
}

impl Command {
    pub fn run(self, args: &TenantArgs) -> anyhow::Result<()> {
        if let Self::List {
            prefix,
            all_tenants: true,
        } = &self
        {
            return block_on(all_tenants::topics(args, prefix));
        }
        block_on(async {
            let tenant = &mut TenantQueues::open(args).await?;
            match self {
                Self::List { prefix, .. } => list(args, tenant, &prefix).await,
                Self::Create { topic, attributes } => {
                    create(args, tenant, &topic, attributes).await
                }
                Self::Show { topic } => show(args, tenant, &topic).await,
                Self::Subscribe {
                    topic,
                    endpoint,
                    attributes,
                } => subscribe(args, tenant, &topic, &endpoint, attributes).await,
                Self::Set {
                    topic,
                    attributes,
                    subscription,
                } => match subscription {
                    Some(endpoint) => set_subscription(tenant, &topic, &endpoint, attributes).await,
                    None => set(tenant, topic, attributes).await,
                },
                Self::Resume { topic, endpoint } => resume(tenant, &topic, endpoint).await,
                Self::Unsubscribe {
                    topic,
                    endpoint,
                    yes,
                } => unsubscribe(tenant, &topic, &endpoint, yes).await,
                Self::Delete { topic, yes } => delete(tenant, &topic, yes).await,
            }
        })
    }
}

async fn list(args: &TenantArgs, tenant: &mut TenantQueues, prefix: &str) -> anyhow::Result<()> {
    let topics = list_topics(tenant, prefix).await?;
    let mut table = Table::new(&["TOPIC", "SUBSCRIPTIONS", "FAILING"]);
    for topic in &topics {
        table.row([
            topic.name.clone(),
            topic.subscriptions.to_string(),
            topic.failing_subscriptions.to_string(),
        ]);
    }
    args.connection.output.print(&table, || json!(topics))
}

async fn create(
    args: &TenantArgs,
    tenant: &mut TenantQueues,
    topic: &str,
    attributes: Vec<(String, String)>,
) -> anyhow::Result<()> {
    let request = CreateTopic {
        name: topic.to_owned(),
        attributes: attributes.into_iter().collect(),
        ..CreateTopic::default()
    };
    let known: Vec<_> = settable_attributes().chain(["FifoTopic"]).collect();
    let created = tenant.operate(&request).await;
    created.map_err(|it| explain_rejection(it, &request.attributes, &known))?;
    show(args, tenant, topic).await
}

async fn show(args: &TenantArgs, tenant: &mut TenantQueues, topic: &str) -> anyhow::Result<()> {
    view::print(&args.connection.output, &describe(tenant, topic).await?)
}

async fn subscribe(
    args: &TenantArgs,
    tenant: &mut TenantQueues,
    topic: &str,
    endpoint: &str,
    attributes: Vec<(String, String)>,
) -> anyhow::Result<()> {
    ensure!(!is_masked(endpoint), "replace **** by the password or path");
    let topic_arn = describe(tenant, topic).await?.arn;
    let request = Subscribe {
        topic: topic.to_owned(),
        endpoint: endpoint.to_owned(),
        attributes: full_attributes(&topic_arn, attributes.into_iter().collect())?,
    };
    let subscribed = tenant.operate(&request).await;
    let subscribed = subscribed.map_err(|it| explain_subscription(it, &request.attributes))?;
    check_dead_letter_queue(tenant, &topic_arn, &request.attributes).await;
    let endpoint = short_endpoint(&topic_arn, endpoint);
    if is_queue_name(&endpoint) {
        if is_missing(tenant, &endpoint).await {
            note(&format!(
                "warning: queue {endpoint} does not exist, so deliveries fail until it is created"
            ));
        }
    } else {
        let subscriptions = describe(tenant, topic).await?.subscriptions;
        if subscriptions
            .iter()
            .any(|it| it.arn == subscribed.arn && it.state != CONFIRMED)
        {
            note("the endpoint gets no messages until it confirms the subscription");
        }
    }
    let table = Table::value("SUBSCRIPTION", &subscribed.arn);
    args.connection.output.print(&table, || json!(subscribed))
}

async fn set(
    tenant: &mut TenantQueues,
    name: String,
    attributes: Vec<(String, String)>,
) -> anyhow::Result<()> {
    for (key, _) in &attributes {
        // `DeliveryPolicy` is an attribute of both.
        let is_of_subscription = key == DEAD_LETTER_QUEUE
            || (key != "DeliveryPolicy" && subscription_attributes::NAMES.contains(&&**key));
        ensure!(
            !is_of_subscription,
            "{key} is an attribute of a subscription: pass --subscription"
        );
    }
    let request = UpdateTopic {
        name,
        attributes: attributes.into_iter().collect(),
        ..UpdateTopic::default()
    };
    let known: Vec<_> = settable_attributes().collect();
    let updated = tenant.operate(&request).await;
    updated.map_err(|it| explain_rejection(it, &request.attributes, &known))
}

async fn set_subscription(
    tenant: &mut TenantQueues,
    topic: &str,
    endpoint: &str,
    attributes: Vec<(String, String)>,
) -> anyhow::Result<()> {
    let topic = describe(tenant, topic).await?;
    let request = UpdateSubscription {
        arn: subscription_arn(&topic, endpoint)?,
        attributes: full_attributes(&topic.arn, attributes.into_iter().collect())?,
    };
    let updated = tenant.operate(&request).await;
    updated.map_err(|it| explain_subscription(it, &request.attributes))?;
    check_dead_letter_queue(tenant, &topic.arn, &request.attributes).await;
    Ok(())
}

fn explain_subscription(error: anyhow::Error, attributes: &Strings) -> anyhow::Error {
    let known = [&subscription_attributes::NAMES[..], &[DEAD_LETTER_QUEUE]].concat();
    explain_rejection(error, attributes, &known)
}

/// Warns if the attributes name a missing dead-letter queue of the tenant, which the server accepts.
async fn check_dead_letter_queue(tenant: &mut TenantQueues, topic_arn: &str, attributes: &Strings) {
    let queue = dead_letter_arn(attributes).map(|it| short_endpoint(topic_arn, &it));
    if let Some(queue) = queue.filter(|it| is_queue_name(it))
        && is_missing(tenant, &queue).await
    {
        note(&format!(
            "warning: dead-letter queue {queue} does not exist, so undeliverable messages are dropped until it is created"
        ));
    }
}

async fn is_missing(tenant: &mut TenantQueues, queue: &str) -> bool {
    let found = arn(tenant, queue).await;
    found.is_err_and(|it| is_missing_queue(&it))
}

async fn resume(
    tenant: &mut TenantQueues,
    topic: &str,
    endpoint: Option<String>,
) -> anyhow::Result<()> {
    let topic = describe(tenant, topic).await?;
    let only = endpoint
        .map(|endpoint| subscription_arn(&topic, &endpoint))
        .transpose()?;
    let mut resumed = 0;
    for SubscriptionDescription { arn, paused, .. } in topic.subscriptions {
        if paused && only.as_ref().is_none_or(|only| *only == arn) {
            tenant.operate(&ResumeSubscription { arn }).await?;
            resumed += 1;
        }
    }
    note(&format!("subscriptions resumed: {resumed}"));
    Ok(())
}

async fn unsubscribe(
    tenant: &mut TenantQueues,
    topic: &str,
    endpoint: &str,
    yes: bool,
) -> anyhow::Result<()> {
    let described = describe(tenant, topic).await?;
    let arn = subscription_arn(&described, endpoint)?;
    let discarded = discarded(described.subscriptions.iter().filter(|it| it.arn == arn));
    confirm(
        &format!(
            "unsubscribe {:?} from topic {topic}{discarded}",
            masked(endpoint)
        ),
        yes,
    )?;
    tenant.operate(&Unsubscribe { arn }).await
}

async fn delete(tenant: &mut TenantQueues, topic: &str, yes: bool) -> anyhow::Result<()> {
    // The server accepts the deletion of a missing topic, which would hide a mistyped name.
    let topic = describe(tenant, topic).await?;
    check_deletable(&topic)?;
    let discarded = discarded(topic.subscriptions.iter());
    let (name, count) = (topic.name, topic.subscriptions.len());
    confirm(
        &format!("delete topic {name} and its subscriptions ({count}){discarded}"),
        yes,
    )?;
    tenant.operate(&DeleteTopic { name }).await
}

/// The part of a prompt about the messages that are lost with these subscriptions. Queues still get theirs.
fn discarded<'a>(subscriptions: impl Iterator<Item = &'a SubscriptionDescription>) -> String {
    let of_urls = subscriptions.filter(|it| it.protocol != Protocol::Sqs.name());
    match of_urls.map(|it| it.backlog).sum::<u64>() {
        0 => String::new(),
        count => format!(", discarding undelivered messages ({count})"),
    }
}

async fn describe(tenant: &mut TenantQueues, topic: &str) -> anyhow::Result<TopicDescription> {
    let name = topic.to_owned();
    tenant.operate(&DescribeTopic { name }).await
}

/// The one subscription that has this endpoint or ARN. Another tenant's needs its ARN, or else a repeated command
/// would affect that one once the tenant's own is gone.
fn subscription_arn(topic: &TopicDescription, endpoint: &str) -> anyhow::Result<String> {
    let (name, shown) = (&topic.name, masked(endpoint));
    let mut found = subscriptions_of(topic, endpoint);
    if found.iter().any(|it| it.other_owner.is_none()) {
        found.retain(|it| it.other_owner.is_none());
    }
    match &*found {
        [
            SubscriptionDescription {
                other_owner: Some(owner),
                arn,
                ..
            },
        ] if arn != endpoint => bail!(
            "the subscription {shown:?} belongs to tenant {owner}; to delete it, unsubscribe its ARN, {arn}"
        ),
        [subscription] => Ok(subscription.arn.clone()),
        [] => bail!(
            "topic {name} has no subscription {shown:?}; list them with `hikyaku topic show {name}`"
        ),
        several => {
            let arns: Vec<_> = several.iter().map(|it| &*it.arn).collect();
            bail!("{shown:?} is ambiguous: it matches {}", arns.join(", "))
        }
    }
}
