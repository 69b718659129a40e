//! Sends batches of rows to the endpoint, over a pool of connections.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hikyaku_client::{
    BATCH_SIZE_ATTRIBUTE, BatchResult, CallError, HashedBody, SQS_BATCH_SIZE, SqsClient,
    SqsConnector, TOO_MANY_ENTRIES, batch_size,
};
use serde_json::json;
use tokio::time::{Instant, timeout};

use crate::destination::Destination;
use crate::message::Message;
use crate::queue_traits::{QueueTraits, Traits};
use crate::row::{Outcome, Row};
use crate::wire;

/// The most connections that stay open without a request.
const IDLE_CLIENTS_MAX: usize = 128;

/// The most queue URLs that are cached. A full cache is emptied.
const QUEUE_URLS_MAX: usize = 10_000;

/// How long the lookup of a queue's traits may delay a batch.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The SQS and SNS client of a relay.
pub(crate) struct Sender {
    connector: SqsConnector,
    id_attribute: Option<String>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    idle: Vec<SqsClient>,
    traits: QueueTraits,
    queue_urls: HashMap<(Option<String>, String), String>,
}

impl Sender {
    pub(crate) fn new(connector: SqsConnector, id_attribute: Option<String>) -> Self {
        Self {
            connector,
            id_attribute,
            state: Mutex::default(),
        }
    }

    /// The most rows of a batch for a destination.
    pub(crate) fn batch_size(&self, destination: &str) -> usize {
        self.state().traits.get(destination).batch_size
    }

    /// Sends a batch of rows, of which no two are in the same group, and returns an outcome for each.
    pub(crate) async fn send(&self, destination: &str, rows: &[&Row]) -> Vec<Outcome> {
        let (is_fifo, id_attribute) = (
            Destination::parse(destination).is_fifo(),
            self.id_attribute.as_deref(),
        );
        let has_failed_lookup = !self.refresh_traits(destination).await;
        let deduplicates = self.state().traits.get(destination).deduplicates;
        let mut outcomes = Vec::new();
        let mut messages = Vec::new();
        for (position, row) in rows.iter().enumerate() {
            match Message::new(position, row, is_fifo, id_attribute) {
                Ok(message) => messages.push(Message {
                    message_deduplication_id: (is_fifo || deduplicates)
                        .then_some(&row.deduplication_id),
                    ..message
                }),
                Err(error) => outcomes.push((position, Outcome::Failed(error.to_string()))),
            }
        }
        if !messages.is_empty() {
            let idle = self.state().idle.pop();
            let mut client = idle.unwrap_or_else(|| self.connector.client());
            let sent = self.send_messages(&mut client, destination, &messages);
            let mut sent = sent.await;
            if deduplicates && !is_fifo {
                self.retry_if_ids_are_rejected(destination, &mut sent);
            }
            for (message, outcome) in messages.iter().zip(sent) {
                outcomes.push((message.position, message.explain(outcome, id_attribute)));
            }
            self.return_client(client);
        }
        // A failed lookup is repeated at once only during an outage.
        if has_failed_lookup
            && outcomes
                .iter()
                .any(|(_, outcome)| *outcome == Outcome::Sent)
        {
            self.change_traits(destination, |_| ());
        }
        outcomes.sort_by_key(|(position, _)| *position);
        outcomes.into_iter().map(|(_, outcome)| outcome).collect()
    }

    /// One invalid message can fail a whole batch, and the error does not identify it. Such a batch is sent in parts.
    async fn send_messages(
        &self,
        client: &mut SqsClient,
        destination: &str,
        messages: &[Message<'_>],
    ) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        // The last one is sent next.
        let mut parts = vec![messages];
        while let Some(part) = parts.pop() {
            let is_large = part.len() > SQS_BATCH_SIZE;
            let smaller = part.chunks(if is_large { SQS_BATCH_SIZE } else { 1 }).rev();
            match self
                .request(client, Destination::parse(destination), part)
                .await
            {
                Ok(result) => outcomes.extend(
                    part.iter()
                        .map(|message| wire::outcome(&result, &message.id)),
                ),
                Err(Outcome::Retry(reason)) if is_large && reason.starts_with(TOO_MANY_ENTRIES) => {
                    self.change_traits(destination, |traits| traits.batch_size = SQS_BATCH_SIZE);
                    parts.extend(smaller);
                }
                Err(Outcome::Failed(_)) if part.len() > 1 => parts.extend(smaller),
                Err(outcome @ Outcome::Failed(_)) => outcomes.push(outcome),
                Err(outcome) => {
                    outcomes.resize(messages.len(), outcome);
                    break;
                }
            }
        }
        outcomes
    }

    fn change_traits(&self, destination: &str, change: impl FnOnce(&mut Traits)) {
        let known = &mut self.state().traits;
        let mut traits = known.get(destination);
        change(&mut traits);
        known.set(destination, traits, Instant::now());
    }

    /// Looks up a destination's traits if that is due. Returns `false` if it fails.
    async fn refresh_traits(&self, destination: &str) -> bool {
        if !self.state().traits.is_due(destination, Instant::now()) {
            return true;
        }
        let lookup = timeout(
            LOOKUP_TIMEOUT,
            self.look_up(Destination::parse(destination)),
        );
        let found = lookup.await.ok().flatten();
        found
            .map(|found| self.change_traits(destination, |traits| *traits = found))
            .is_some()
    }

    /// No row may fail because its queue has stopped deduplicating since the last lookup.
    fn retry_if_ids_are_rejected(&self, destination: &str, outcomes: &mut [Outcome]) {
        let is_about_id = |outcome: &Outcome| matches!(outcome, Outcome::Failed(reason) if reason.contains("MessageDeduplicationId"));
        for outcome in outcomes.iter_mut().filter(|outcome| is_about_id(outcome)) {
            *outcome = Outcome::Retry("the queue no longer accepts deduplication ids".to_owned());
            self.change_traits(destination, |traits| traits.deduplicates = false);
        }
    }

    /// `None` after any error: the relay needs no permission to read attributes.
    async fn look_up(&self, destination: Destination<'_>) -> Option<Traits> {
        let mut client = self.connector.client();
        let url = match destination {
            Destination::Topic(_) => return Some(Traits::default()),
            Destination::QueueUrl(url) => url.to_owned(),
            Destination::Queue { name, account } => {
                self.queue_url(&mut client, name, account).await.ok()?
            }
        };
        // Other servers reject the attribute's name.
        let input = json!({ "QueueUrl": url, "AttributeNames": ["All"] });
        let output = client.call("GetQueueAttributes", &input).await.ok()?;
        let attributes = &output["Attributes"];
        Some(Traits {
            batch_size: batch_size(attributes[BATCH_SIZE_ATTRIBUTE].as_str()),
            deduplicates: attributes["Hikyaku.DeduplicationSeconds"].is_string(),
        })
    }

    async fn request(
        &self,
        client: &mut SqsClient,
        destination: Destination<'_>,
        messages: &[Message<'_>],
    ) -> Result<BatchResult, Outcome> {
        let result = match destination {
            Destination::Topic(arn) => {
                let response = client.post_sns(wire::publish_batch(arn, messages)).await;
                response.map(|xml| BatchResult::from_xml(&xml))
            }
            Destination::QueueUrl(url) => send_to_queue(client, url, messages).await,
            Destination::Queue { name, account } => {
                match self.queue_url(client, name, account).await {
                    Ok(url) => send_to_queue(client, &url, messages).await,
                    Err(error) => Err(error),
                }
            }
        };
        result.map_err(|error| wire::outcome_of_error(&error))
    }

    async fn queue_url(
        &self,
        client: &mut SqsClient,
        name: &str,
        account: Option<&str>,
    ) -> Result<String, CallError> {
        let key = (account.map(str::to_owned), name.to_owned());
        if let Some(url) = self.state().queue_urls.get(&key) {
            return Ok(url.clone());
        }
        let mut input = json!({ "QueueName": name });
        if let Some(account) = account {
            input["QueueOwnerAWSAccountId"] = json!(account);
        }
        let output = client.call("GetQueueUrl", &input).await?;
        let missing = || CallError::NotUnderstood("GetQueueUrl returned no QueueUrl".to_owned());
        let url = output["QueueUrl"].as_str().ok_or_else(missing)?;
        let mut state = self.state();
        if state.queue_urls.len() >= QUEUE_URLS_MAX {
            state.queue_urls.clear();
        }
        state.queue_urls.insert(key, url.to_owned());
        Ok(url.to_owned())
    }

    fn return_client(&self, client: SqsClient) {
        let mut state = self.state();
        if state.idle.len() < IDLE_CLIENTS_MAX {
            state.idle.push(client);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn send_to_queue(
    client: &mut SqsClient,
    url: &str,
    messages: &[Message<'_>],
) -> Result<BatchResult, CallError> {
    let body = HashedBody::new(wire::send_message_batch(url, messages));
    BatchResult::from_json(&client.post("SendMessageBatch", body).await?)
}
