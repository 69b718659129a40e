//! Unsigned HTTP/1.1 requests over one byte stream.

use std::time::Duration;

use bytes::Bytes;
use hikyaku_client::{CallError, query};
use http::{Request, header, request};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinHandle;

/// An open connection.
#[derive(Debug)]
pub struct Plain {
    requests: http1::SendRequest<Full<Bytes>>,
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
    pub async fn open<S>(stream: S, host: &str, timeout: Duration) -> Result<Self, CallError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let (requests, connection) = http1::handshake(TokioIo::new(stream)).await?;
        Ok(Self {
            requests,
            driver: tokio::spawn(connection),
            host: host.to_owned(),
            timeout,
            traceparent: None,
        })
    }

    pub fn is_usable(&self) -> bool {
        !self.requests.is_closed()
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
        let exchange = async {
            self.requests.ready().await?;
            let (head, body) = self.requests.send_request(request).await?.into_parts();
            Ok((head, body.collect().await?.to_bytes()))
        };
        let answer = tokio::time::timeout(self.timeout, exchange).await;
        answer.map_err(|_| CallError::TooSlow(self.timeout))?
    }
}
