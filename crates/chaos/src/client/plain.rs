//! Unsigned HTTP/1.1 requests over one byte stream.

use std::time::Duration;

use bytes::Bytes;
use hikyaku_client::{CallError, query};
use hikyaku_net::{HttpConnection, Stream};
use http::{Request, header, request};
use http_body_util::Full;
use tokio::task::JoinHandle;

/// An open connection.
#[derive(Debug)]
pub struct Plain {
    connection: HttpConnection,
    driver: JoinHandle<Result<(), hyper::Error>>,
    host: String,
    timeout: Duration,
    /// The header `traceparent` of calls.
    pub traceparent: Option<String>,
}

impl Drop for Plain {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

impl Plain {
    pub async fn open(
        stream: Box<dyn Stream>,
        host: &str,
        timeout: Duration,
    ) -> Result<Self, CallError> {
        let mut connection = HttpConnection::open(stream).await?;
        Ok(Self {
            driver: tokio::spawn(connection.take_driver().expect("the connection is new")),
            connection,
            host: host.to_owned(),
            timeout,
            traceparent: None,
        })
    }

    pub fn is_usable(&self) -> bool {
        !self.connection.is_closed()
    }

    pub async fn post(&mut self, action: &str, body: Bytes) -> Result<Bytes, CallError> {
        let request = Request::post("/")
            .header(header::CONTENT_TYPE, "application/x-amz-json-1.0")
            .header("x-amz-target", format!("AmazonSQS.{action}"));
        self.call(request, body).await
    }

    pub async fn post_sns(&mut self, form: Bytes) -> Result<Bytes, CallError> {
        let request = Request::post("/").header(header::CONTENT_TYPE, query::CONTENT_TYPE);
        self.call(request, form).await
    }

    async fn call(&mut self, request: request::Builder, body: Bytes) -> Result<Bytes, CallError> {
        let mut request = request.header(header::HOST, &self.host);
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

    pub async fn exchange(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<(http::response::Parts, Bytes), CallError> {
        let response = tokio::time::timeout(self.timeout, self.connection.exchange(request)).await;
        let response = response.map_err(|_| CallError::TooSlow(self.timeout))?;
        response.map_err(|error| CallError::Broken(error.cause))
    }
}
