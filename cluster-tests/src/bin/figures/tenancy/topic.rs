//! Sets up a topic with its subscriptions.

use anyhow::Context;
use hikyaku_client::query::{self, Form};
use hikyaku_client::{SqsClient, queue_policy};
use serde_json::json;

use super::cluster::{SETUP_LIMIT, Tenant};
use super::endpoint::Endpoint;

pub struct Topic {
    pub arn: String,
    client: SqsClient,
}

impl Topic {
    pub async fn create(tenant: &Tenant) -> anyhow::Result<Self> {
        let mut client = tenant.client(SETUP_LIMIT)?;
        let create = Form::new("CreateTopic").with("Name", "events");
        let arn = element(&client.post_sns(create).await?, "TopicArn")?;
        Ok(Self { arn, client })
    }

    /// An action on this topic.
    pub fn form(&self, action: &str) -> Form {
        Form::new(action).with("TopicArn", &self.arn)
    }

    /// Creates a queue, and subscribes it with these attributes.
    pub async fn subscribe_queue(
        &mut self,
        number: usize,
        attributes: &[(&str, &str)],
    ) -> anyhow::Result<()> {
        let create = json!({
            "QueueName": format!("events-{number}"),
            "Attributes": { "Policy": queue_policy(&self.arn) },
        });
        self.client.call("CreateQueue", &create).await?;
        let queue_arn = format!("{}-{number}", self.arn.replacen(":sns:", ":sqs:", 1));
        let subscribe = self
            .form("Subscribe")
            .with("Protocol", "sqs")
            .with("Endpoint", &queue_arn);
        self.client
            .post_sns(subscribe.with_attributes(attributes))
            .await?;
        Ok(())
    }

    /// Subscribes the endpoint, and confirms the subscription.
    pub async fn subscribe_endpoint(&mut self, endpoint: &Endpoint) -> anyhow::Result<()> {
        let arrivals = endpoint.arrivals();
        let url = format!("http://{}/", endpoint.address);
        let subscribe = self
            .form("Subscribe")
            .with("Protocol", "http")
            .with("Endpoint", &url);
        self.client.post_sns(subscribe).await?;
        let token = arrivals
            .find(SETUP_LIMIT, |envelope| envelope.token)
            .await?;
        let confirm = self.form("ConfirmSubscription").with("Token", &token);
        self.client.post_sns(confirm).await?;
        Ok(())
    }
}

/// The text of an element of an SNS response.
pub fn element(response: &[u8], name: &str) -> anyhow::Result<String> {
    let text = query::text(str::from_utf8(response)?, name);
    Ok(text
        .with_context(|| format!("the response has no {name}"))?
        .into_owned())
}
