//! A topic with an HTTP subscription, whose endpoint fails some requests so that retries span failovers.

use std::cell::RefCell;

use anyhow::Context as _;
use futures_util::stream::{FuturesUnordered, StreamExt};
use hikyaku_client::query::Form;
use http::{Request, Response};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};

use super::context::{Context, PERIOD, body, parse, retry};
use super::ledger::Ledger;

const REQUEST_BYTES_MAX: usize = 64 * 1024;

pub struct Webhook {
    listener: TcpListener,
    topic: String,
}

impl Webhook {
    /// Subscribes and confirms.
    pub async fn create(context: &Context<'_>) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((context.access.webhook_host, 0)).await?;
        let url = format!("http://{}/", listener.local_addr()?);
        let retries = json!({ "minDelayTarget": 1, "maxDelayTarget": 1, "numRetries": 100 });
        let policy = json!({ "healthyRetryPolicy": retries }).to_string();
        let (mut connection, token) = (context.connection(), RefCell::new(None));
        let subscribe = retry(async || {
            let topic = connection
                .create_topic("hikyaku-chaos-webhook", &[])
                .await?;
            let form = |action| Form::new(action).with("TopicArn", &topic);
            let request = form("Subscribe")
                .with("Protocol", "http")
                .with("Endpoint", &url);
            let attributes = [("RawMessageDelivery", "true"), ("DeliveryPolicy", &policy)];
            connection
                .query(request.with_attributes(&attributes))
                .await?;
            let token: String = token
                .take()
                .context("the webhook received no confirmation")?;
            connection
                .query(form("ConfirmSubscription").with("Token", &token))
                .await?;
            Ok(topic)
        });
        let keep_token = |body: &str| {
            let confirmation: Value = serde_json::from_str(body).unwrap_or_default();
            token.replace(confirmation["Token"].as_str().map(str::to_owned));
            200
        };
        let topic = tokio::select! {
            topic = subscribe => topic?,
            never = serve(&listener, keep_token) => match never {},
        };
        Ok(Self { listener, topic })
    }

    pub async fn send(&self, context: &Context<'_>, ledger: &RefCell<Ledger>) {
        let mut connection = context.connection();
        let step = async || {
            let number = ledger.borrow_mut().begin(context.now());
            let form = Form::new("Publish").with("TopicArn", &self.topic);
            let form = form.with("Message", &body("webhook", number));
            if connection.query(form).await.is_ok() {
                ledger.borrow_mut().acknowledge(number);
            }
        };
        context.repeat(PERIOD, step).await;
    }

    pub async fn receive(&self, context: &Context<'_>, ledger: &RefCell<Ledger>) -> ! {
        let status = |body: &str| {
            if fastrand::u8(..5) == 0 {
                return 503;
            }
            if let Some((_, number)) = parse(body) {
                ledger.borrow_mut().arrive(number, context.now());
            }
            200
        };
        serve(&self.listener, status).await
    }
}

/// Responds to each request with the status for its body.
async fn serve(listener: &TcpListener, status: impl Fn(&str) -> u16) -> ! {
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => connections.push(respond(stream, &status)),
                Err(_) => tokio::time::sleep(PERIOD).await,
            },
            Some(_) = connections.next() => {}
        }
    }
}

async fn respond(stream: TcpStream, status: &impl Fn(&str) -> u16) -> hyper::Result<()> {
    let service = service_fn(|request: Request<Incoming>| async move {
        let body = Limited::new(request.into_body(), REQUEST_BYTES_MAX)
            .collect()
            .await;
        let body = body.map_err(anyhow::Error::from_boxed)?.to_bytes();
        let response = Response::builder().status(status(str::from_utf8(&body)?));
        anyhow::Ok(response.body(String::new())?)
    });
    http1::Builder::new()
        .serve_connection(TokioIo::new(stream), service)
        .await
}
