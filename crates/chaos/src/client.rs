//! A small SQS and SNS client: AWS JSON 1.0 and Query over one HTTP/1.1 connection.
//!
//! It runs over any byte stream, a TCP connection of the machine or of the simulation, and never
//! retries: one call is one HTTP attempt, so that its outcome can be written into a history. It
//! knows the wire, not the rules: what the server refuses it tries anyway. [`CallError`] says how calls fail.

use std::io::ErrorKind;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_client::{BatchResult, HashedBody, SqsClient};
use http::Request;
use http_body_util::Full;
use serde_json::{Map, Value, json};
use tokio::io::{AsyncRead, AsyncWrite};

use plain::Plain;
use wire::{
    accepted, batch_results, entry_id, incoming, json_value, lacks, list, send_entry, text,
};

mod plain;
mod topics;
mod types;
mod wire;

pub use hikyaku_client::CallError;
pub use topics::Filter;
pub use types::{Accepted, Counts, EntryError, EntryResult, Incoming, Outgoing, Wanted};

#[cfg(test)]
mod tests;

/// A connection to a server.
#[derive(Debug)]
pub struct Connection(Transport);

#[derive(Debug)]
enum Transport {
    Plain(Plain),
    Signed(Box<SqsClient>),
}

impl Connection {
    /// Speaks HTTP over `stream`. Calls that last longer than `timeout` are given up.
    ///
    /// # Errors
    /// When the stream is closed already.
    pub async fn open<S>(stream: S, host: &str, timeout: Duration) -> Result<Self, CallError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        Ok(Self(Transport::Plain(
            Plain::open(Box::new(stream), host, timeout).await?,
        )))
    }

    /// Signs its calls, and connects whenever it has to. It sends nothing but SQS and SNS actions.
    pub fn signed(client: SqsClient) -> Self {
        Self(Transport::Signed(Box::new(client)))
    }

    /// Sends this header `traceparent` with the unsigned calls to come.
    pub fn trace(&mut self, traceparent: Option<&str>) {
        if let Transport::Plain(plain) = &mut self.0 {
            plain.traceparent = traceparent.map(str::to_owned);
        }
    }

    /// Whether another call can be made over this connection.
    pub fn is_usable(&self) -> bool {
        match &self.0 {
            Transport::Plain(plain) => plain.is_usable(),
            Transport::Signed(_) => true,
        }
    }

    fn plain(&mut self) -> Result<&mut Plain, CallError> {
        match &mut self.0 {
            Transport::Plain(plain) => Ok(plain),
            Transport::Signed(_) => Err(CallError::Connect(ErrorKind::Unsupported.into())),
        }
    }

    /// Makes one call and gives back the answer's body, `null` if it was empty.
    pub async fn call(&mut self, action: &str, body: &Value) -> Result<Value, CallError> {
        let answer = self.post(action, Bytes::from(body.to_string())).await?;
        json_value(&answer)
    }

    /// Makes one call whose body is written already and gives back the answer's bytes.
    pub async fn post(&mut self, action: &str, body: Bytes) -> Result<Bytes, CallError> {
        match &mut self.0 {
            Transport::Plain(plain) => plain.post(action, body).await,
            Transport::Signed(client) => client.post(action, HashedBody::new(body)).await,
        }
    }

    /// Gets a page such as `/readyz`: its status and text.
    pub async fn get(&mut self, path: &str) -> Result<(u16, String), CallError> {
        self.plain()?.get(path).await
    }

    /// Sends any HTTP request, and returns the head and the body of the response.
    pub async fn exchange(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<(http::response::Parts, Bytes), CallError> {
        self.plain()?.exchange(request).await
    }

    /// Creates a queue, or finds it, and gives its URL.
    pub async fn create_queue(
        &mut self,
        name: &str,
        attributes: &[(&str, &str)],
    ) -> Result<String, CallError> {
        let attributes: Map<String, Value> = attributes
            .iter()
            .map(|(k, v)| ((*k).to_owned(), json!(v)))
            .collect();
        let body = json!({ "QueueName": name, "Attributes": attributes });
        text(&self.call("CreateQueue", &body).await?, "QueueUrl")
    }

    /// Drops all messages of a queue.
    pub async fn purge_queue(&mut self, queue_url: &str) -> Result<(), CallError> {
        let body = json!({ "QueueUrl": queue_url });
        self.call("PurgeQueue", &body).await.map(|_| ())
    }

    /// Deletes a queue.
    pub async fn delete_queue(&mut self, queue_url: &str) -> Result<(), CallError> {
        let body = json!({ "QueueUrl": queue_url });
        self.call("DeleteQueue", &body).await.map(|_| ())
    }

    /// Sends up to ten messages; the results are in the order of the messages.
    ///
    /// # Errors
    /// See [`CallError`]; then no single entry has an answer.
    pub async fn send(
        &mut self,
        queue_url: &str,
        messages: &[Outgoing],
    ) -> Result<Vec<EntryResult<Accepted>>, CallError> {
        let entries: Vec<Value> = messages.iter().enumerate().map(send_entry).collect();
        let body = json!({ "QueueUrl": queue_url, "Entries": entries });
        let answer = self.post("SendMessageBatch", body.to_string().into());
        let answer = BatchResult::from_json(&answer.await?)?;
        batch_results(&answer, messages.len(), accepted)
    }

    /// Sends one message to a standard queue.
    ///
    /// # Errors
    /// When it is not taken.
    pub async fn send_text(&mut self, queue_url: &str, body: &str) -> anyhow::Result<()> {
        let message = Outgoing {
            body: body.to_owned(),
            ..Outgoing::default()
        };
        for sent in self.send(queue_url, &[message]).await? {
            sent?;
        }
        Ok(())
    }

    /// Receives messages, with their system attributes.
    pub async fn receive(
        &mut self,
        queue_url: &str,
        wanted: Wanted,
    ) -> Result<Vec<Incoming>, CallError> {
        let mut body = json!({
            "QueueUrl": queue_url,
            "MaxNumberOfMessages": wanted.max,
            "MessageSystemAttributeNames": ["All"],
        });
        if let Some(seconds) = wanted.visibility_timeout {
            body["VisibilityTimeout"] = json!(seconds);
        }
        if let Some(seconds) = wanted.wait {
            body["WaitTimeSeconds"] = json!(seconds);
        }
        let answer = self.call("ReceiveMessage", &body).await?;
        list(&answer, "Messages").iter().map(incoming).collect()
    }

    /// Deletes up to ten messages; the results are in the order of the handles.
    ///
    /// # Errors
    /// See [`CallError`]; then no single entry has an answer.
    pub async fn delete(
        &mut self,
        queue_url: &str,
        receipt_handles: &[String],
    ) -> Result<Vec<EntryResult<()>>, CallError> {
        let entry = |(id, handle)| json!({ "Id": entry_id(id), "ReceiptHandle": handle });
        let entries: Vec<Value> = receipt_handles.iter().enumerate().map(entry).collect();
        let body = json!({ "QueueUrl": queue_url, "Entries": entries });
        let answer = self.post("DeleteMessageBatch", body.to_string().into());
        let answer = BatchResult::from_json(&answer.await?)?;
        batch_results(&answer, receipt_handles.len(), |_| Ok(()))
    }

    /// Changes the visibility timeout of one message.
    pub async fn change_visibility(
        &mut self,
        queue_url: &str,
        receipt_handle: &str,
        seconds: u32,
    ) -> Result<(), CallError> {
        let body = json!({
            "QueueUrl": queue_url,
            "ReceiptHandle": receipt_handle,
            "VisibilityTimeout": seconds,
        });
        self.call("ChangeMessageVisibility", &body)
            .await
            .map(|_| ())
    }

    /// Sets some of the queue's attributes.
    pub async fn set_attributes(
        &mut self,
        queue_url: &str,
        attributes: &[(&str, String)],
    ) -> Result<(), CallError> {
        let attributes: Map<String, Value> = attributes
            .iter()
            .map(|(name, value)| ((*name).to_owned(), json!(value)))
            .collect();
        let body = json!({ "QueueUrl": queue_url, "Attributes": attributes });
        self.call("SetQueueAttributes", &body).await.map(|_| ())
    }

    /// Reads the queue's attributes, all of them.
    pub async fn attributes(&mut self, queue_url: &str) -> Result<Map<String, Value>, CallError> {
        let body = json!({ "QueueUrl": queue_url, "AttributeNames": ["All"] });
        let answer = self.call("GetQueueAttributes", &body).await?;
        let attributes = answer.get("Attributes").and_then(Value::as_object);
        attributes
            .cloned()
            .ok_or_else(|| lacks(&answer, "Attributes"))
    }

    /// Reads the queue's counts.
    pub async fn counts(&mut self, queue_url: &str) -> Result<Counts, CallError> {
        Counts::among(&self.attributes(queue_url).await?)
    }
}
