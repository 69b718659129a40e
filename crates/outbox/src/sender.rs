//! Sends batches of rows to the endpoint, over a pool of connections.

use std::collections::HashMap;
use std::slice;
use std::sync::{Mutex, MutexGuard, PoisonError};

use hikyaku_client::{BatchResult, CallError, HashedBody, SqsClient, SqsConnector};
use serde_json::json;

use crate::destination::Destination;
use crate::message::Message;
use crate::row::{Outcome, Row};
use crate::wire;

/// The most connections that stay open without a request.
const IDLE_CLIENTS_MAX: usize = 128;

/// The most queue URLs that are cached. A full cache is emptied.
const QUEUE_URLS_MAX: usize = 10_000;

/// The SQS and SNS client of a relay.
pub(crate) struct Sender {
    connector: SqsConnector,
    id_attribute: Option<String>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    idle: Vec<SqsClient>,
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

    /// Sends up to ten rows, of which no two are in the same group, and returns an outcome for each.
    pub(crate) async fn send(&self, destination: Destination<'_>, rows: &[&Row]) -> Vec<Outcome> {
        let (is_fifo, id_attribute) = (destination.is_fifo(), self.id_attribute.as_deref());
        let mut outcomes = Vec::new();
        let mut messages = Vec::new();
        for (position, row) in rows.iter().enumerate() {
            match Message::new(position, row, is_fifo, id_attribute) {
                Ok(message) => messages.push(message),
                Err(error) => outcomes.push((position, Outcome::Failed(error.to_string()))),
            }
        }
        if !messages.is_empty() {
            let idle = self.state().idle.pop();
            let mut client = idle.unwrap_or_else(|| self.connector.client());
            let sent = self.send_messages(&mut client, destination, &messages);
            for (message, outcome) in messages.iter().zip(sent.await) {
                outcomes.push((message.position, message.explain(outcome, id_attribute)));
            }
            self.return_client(client);
        }
        outcomes.sort_by_key(|(position, _)| *position);
        outcomes.into_iter().map(|(_, outcome)| outcome).collect()
    }

    async fn send_messages(
        &self,
        client: &mut SqsClient,
        destination: Destination<'_>,
        messages: &[Message<'_>],
    ) -> Vec<Outcome> {
        match self.request(client, destination, messages).await {
            Ok(result) => {
                return messages
                    .iter()
                    .map(|it| wire::outcome(&result, &it.id))
                    .collect();
            }
            Err(Outcome::Failed(_)) if messages.len() > 1 => {}
            Err(outcome) => return vec![outcome; messages.len()],
        }
        // One invalid message can fail a whole batch, and the error does not identify it.
        let mut outcomes = Vec::new();
        for message in messages {
            let result = self.request(client, destination, slice::from_ref(message));
            match result.await {
                Ok(result) => outcomes.push(wire::outcome(&result, &message.id)),
                Err(outcome @ Outcome::Failed(_)) => outcomes.push(outcome),
                Err(outcome) => {
                    outcomes.resize(messages.len(), outcome);
                    break;
                }
            }
        }
        outcomes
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
