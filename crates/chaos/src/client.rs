//! A small SQS client: AWS JSON 1.0 over one HTTP/1.1 connection.
//!
//! It runs over any byte stream, a TCP connection of the machine or of the simulation, and never
//! retries: one call is one HTTP attempt, so that its outcome can be written into a history. It
//! knows the wire, not the rules: what the server refuses it tries anyway. [`CallError`] says how calls fail.

use std::time::Duration;

use bytes::Bytes;
use http::{Request, header};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde_json::{Map, Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinHandle;

use wire::{
    batch_results, entry_id, incoming, json_value, lacks, list, send_entry, sequence, text,
};

mod moves;
mod types;
mod wire;

pub use hikyaku_bench::CallError;
pub use types::{Accepted, Counts, EntryError, EntryResult, Incoming, Outgoing, Wanted};

#[cfg(test)]
mod tests;

/// An open connection to a server.
#[derive(Debug)]
pub struct Connection {
    requests: http1::SendRequest<Full<Bytes>>,
    driver: JoinHandle<Result<(), hyper::Error>>,
    host: String,
    timeout: Duration,
    /// The header `traceparent` of calls.
    traceparent: Option<String>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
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
        let (requests, connection) = http1::handshake(TokioIo::new(stream)).await?;
        let driver = tokio::spawn(connection);
        Ok(Self {
            requests,
            driver,
            host: host.to_owned(),
            timeout,
            traceparent: None,
        })
    }

    /// Sends this header `traceparent` with the calls to come.
    pub fn trace(&mut self, traceparent: Option<&str>) {
        self.traceparent = traceparent.map(str::to_owned);
    }

    /// Whether another call can be made over this connection.
    pub fn is_usable(&self) -> bool {
        !self.requests.is_closed()
    }

    /// Makes one call and gives back the answer's body, `null` if it was empty.
    pub async fn call(&mut self, action: &str, body: &Value) -> Result<Value, CallError> {
        let answer = self.post(action, Bytes::from(body.to_string())).await?;
        json_value(&answer)
    }

    /// Makes one call whose body is written already and gives back the answer's bytes.
    pub async fn post(&mut self, action: &str, body: Bytes) -> Result<Bytes, CallError> {
        let mut request = Request::post("/")
            .header(header::HOST, &self.host)
            .header(header::CONTENT_TYPE, "application/x-amz-json-1.0")
            .header("x-amz-target", format!("AmazonSQS.{action}"));
        if let Some(traceparent) = &self.traceparent {
            request = request.header("traceparent", traceparent);
        }
        let request = request
            .body(Full::from(body))
            .map_err(|e| CallError::NotUnderstood(e.to_string()))?;
        let (head, body) = self.exchange(request).await?;
        if head.status.is_success() {
            Ok(body)
        } else {
            Err(CallError::refused(&head, &body))
        }
    }

    /// Gets a page such as `/readyz`: its status and text.
    pub async fn get(&mut self, path: &str) -> Result<(u16, String), CallError> {
        let request = Request::get(path)
            .header(header::HOST, &self.host)
            .body(Full::default())
            .map_err(|e| CallError::NotUnderstood(e.to_string()))?;
        let (head, body) = self.exchange(request).await?;
        Ok((
            head.status.as_u16(),
            String::from_utf8_lossy(&body).into_owned(),
        ))
    }

    /// Sends any HTTP request, and returns the head and the body of the response.
    pub async fn exchange(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<(http::response::Parts, Bytes), CallError> {
        let exchange = async {
            self.requests.ready().await?;
            let (head, body) = self.requests.send_request(request).await?.into_parts();
            Ok((head, body.collect().await?.to_bytes()))
        };
        let answer = tokio::time::timeout(self.timeout, exchange).await;
        answer.map_err(|_| CallError::TooSlow(self.timeout))?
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
        let answer = self.call("SendMessageBatch", &body).await?;
        batch_results(&answer, messages.len(), |entry| {
            Ok(Accepted {
                message_id: text(entry, "MessageId")?,
                sequence: sequence(entry)?,
            })
        })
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
        let answer = self.call("DeleteMessageBatch", &body).await?;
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
