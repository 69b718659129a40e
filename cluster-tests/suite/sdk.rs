//! AWS's own SDK for Rust, unchanged, against the real process.
//!
//! Each test has a server of its own, since queue names and the sixty seconds after a delete or a
//! purge are shared by all clients of one server. Errors are checked by the code an SDK shows.

use std::net::SocketAddr;
use std::ops::Deref;

use anyhow::ensure;
use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::retry::RetryConfig;
use aws_sdk_sqs::config::{BehaviorVersion, Config, Credentials, Region};
use aws_sdk_sqs::error::ProvideErrorMetadata;
use aws_sdk_sqs::operation::send_message::builders::SendMessageFluentBuilder;
use aws_sdk_sqs::types::{Message, MessageSystemAttributeName, QueueAttributeName};
use aws_smithy_http_client::tls::Provider;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use hikyaku_cluster_tests::process::Server;

mod batches;
mod fifo;
mod messages;
mod queues;
mod spread;

/// Credentials for a server that accepts any.
pub fn any_credentials() -> Credentials {
    Credentials::new("any", "any", None, None, "static")
}

/// A client of the server at this address.
pub fn client(address: SocketAddr, credentials: Credentials, retries: RetryConfig) -> Client {
    // Without a provider of its own the SDK would bring a second library for TLS.
    let provider = Provider::Rustls(CryptoMode::AwsLc);
    let http = aws_smithy_http_client::Builder::new().tls_provider(provider);
    let config = Config::builder()
        .http_client(http.build_https())
        .behavior_version(BehaviorVersion::latest())
        .region(Region::new("us-east-1"))
        .credentials_provider(credentials)
        .retry_config(retries)
        .endpoint_url(format!("http://{address}"))
        .build();
    Client::from_conf(config)
}

/// A server and a client for it; the server ends with this value.
struct World {
    _server: Server,
    sqs: Client,
}

impl Deref for World {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.sqs
    }
}

impl World {
    async fn new() -> anyhow::Result<Self> {
        let server = Server::start().await?;
        let retries = RetryConfig::standard();
        Ok(Self {
            sqs: client(server.address(), any_credentials(), retries),
            _server: server,
        })
    }

    /// The same, and the URL of a queue `letters` with these attributes.
    async fn with_queue(
        attributes: &[(QueueAttributeName, &str)],
    ) -> anyhow::Result<(Self, String)> {
        let world = Self::new().await?;
        let queue = world.queue_with("letters", attributes).await?;
        Ok((world, queue))
    }

    /// A new queue's URL.
    async fn queue(&self, name: &str) -> anyhow::Result<String> {
        self.queue_with(name, &[]).await
    }

    async fn queue_with(
        &self,
        name: &str,
        attributes: &[(QueueAttributeName, &str)],
    ) -> anyhow::Result<String> {
        let mut create = self.create_queue().queue_name(name);
        for (attribute, value) in attributes {
            create = create.attributes(attribute.clone(), *value);
        }
        Ok(create
            .send()
            .await?
            .queue_url
            .expect("CreateQueue answers with a URL"))
    }

    /// A message to be sent.
    fn message(&self, queue: &str, body: impl Into<String>) -> SendMessageFluentBuilder {
        self.send_message().queue_url(queue).message_body(body)
    }

    async fn send(&self, queue: &str, body: &str) -> anyhow::Result<()> {
        self.message(queue, body).send().await?;
        Ok(())
    }

    /// What a receive finds, waiting up to this many seconds.
    async fn receive(&self, queue: &str, wait_seconds: i32) -> anyhow::Result<Vec<Message>> {
        let receive = self
            .receive_message()
            .queue_url(queue)
            .max_number_of_messages(10);
        let receive = receive.message_system_attribute_names(MessageSystemAttributeName::All);
        let answer = receive.wait_time_seconds(wait_seconds).send().await?;
        Ok(answer.messages.unwrap_or_default())
    }

    async fn delete(&self, queue: &str, message: &Message) -> anyhow::Result<()> {
        let handle = receipt_handle(message);
        self.delete_message()
            .queue_url(queue)
            .receipt_handle(handle)
            .send()
            .await?;
        Ok(())
    }

    async fn attribute(&self, queue: &str, name: QueueAttributeName) -> anyhow::Result<String> {
        let get = self
            .get_queue_attributes()
            .queue_url(queue)
            .attribute_names(name.clone());
        let found = get
            .send()
            .await?
            .attributes
            .and_then(|mut all| all.remove(&name));
        Ok(found.unwrap_or_default())
    }

    /// Checks an attribute of a queue.
    async fn has(
        &self,
        queue: &str,
        name: QueueAttributeName,
        expected: &str,
    ) -> anyhow::Result<()> {
        let found = self.attribute(queue, name.clone()).await?;
        ensure!(found == expected, "{name} is {found} and not {expected}");
        Ok(())
    }
}

/// The code of the error that was expected.
#[track_caller]
fn code<T>(answer: Result<T, impl ProvideErrorMetadata>) -> String {
    match answer {
        Ok(_) => panic!("expected a refusal"),
        Err(error) => error.code().unwrap_or("an error without a code").to_owned(),
    }
}

/// Checks the code of the error that was expected.
#[track_caller]
fn expect_code<T>(answer: Result<T, impl ProvideErrorMetadata>, expected: &str) {
    assert_eq!(code(answer), expected);
}

fn receipt_handle(message: &Message) -> &str {
    message
        .receipt_handle()
        .expect("a message has a receipt handle")
}

fn bodies(messages: &[Message]) -> Vec<&str> {
    messages.iter().filter_map(Message::body).collect()
}

/// One of a message's system attributes, or an empty text.
fn system_attribute(message: &Message, name: MessageSystemAttributeName) -> &str {
    message
        .attributes()
        .and_then(|all| all.get(&name))
        .map_or("", String::as_str)
}
