//! Queues at an SQS endpoint, with access keys: this service, AWS, or another one.

use super::admin::RefusedAction;
use super::context::Context as Chosen;
use super::defaults::ADMIN_CA_FILE;
use super::port::connection_fault;
use super::retry::RetryPolicy;
use crate::output::progress::Progress;
use crate::output::{escape, note};
use anyhow::{Error, anyhow, ensure};
use hikyaku_admin_api::operations::{ListQueueNumbers, QueuePage};
use hikyaku_admin_api::{Declaration, QueueStats, RequestKind};
use hikyaku_client::profile::{self, Fallback, Loaded, Server};
use hikyaku_client::query::Form;
use hikyaku_client::retry::{Transient, retry};
use hikyaku_client::{Api, CallError, CredentialSource, SqsClient, Trust, endpoints};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::IpAddr;
use std::sync::Once;
use std::time::{Duration, SystemTime};
use tonic::codegen::Bytes;

/// How long an answer may take: longer than the longest poll, which is 20 seconds.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);

/// Queues that are listed with their numbers, each of which takes a request.
const QUEUES_MAX: usize = 1_000;

/// After so many of them the progress is shown.
const QUEUES_OF_PROGRESS: usize = 100;

/// Temporary credentials are renewed this long before they expire.
const RENEWAL_MARGIN: Duration = Duration::from_secs(30);

/// The error of SQS for a queue that does not exist, as the query protocol and as JSON have it.
const NO_QUEUE: (&str, &str) = (
    "AWS.SimpleQueueService.NonExistentQueue",
    "QueueDoesNotExist",
);

/// The queues of the owner of access keys.
pub struct EndpointQueues {
    client: SqsClient,
    /// The clients of the other services that were used, by their names.
    others: BTreeMap<&'static str, SqsClient>,
    credentials: CredentialSource,
    url: String,
    chosen: Chosen,
    /// When the credentials expire.
    expires_at: Option<SystemTime>,
    /// URLs by the names of queues.
    queue_urls: BTreeMap<String, Value>,
}

/// A request to another service than SQS was rejected, or the endpoint lacks that service.
#[derive(Debug, thiserror::Error)]
#[error("the {service} request was rejected: {cause}")]
pub struct Rejection {
    service: &'static str,
    cause: String,
    /// The name of the error.
    code: String,
}

impl Rejection {
    /// Whether an error says that a resource does not exist.
    pub fn is_missing(error: &Error) -> bool {
        Self::has_code(error, &["ResourceNotFoundException"])
    }

    /// Whether it says that the service exists, but that the credentials lack a permission.
    pub fn is_denial(error: &Error) -> bool {
        Self::has_code(
            error,
            &[
                "AccessDenied",
                "AccessDeniedException",
                "AuthorizationError",
            ],
        )
    }

    fn has_code(error: &Error, codes: &[&str]) -> bool {
        let rejection = error.downcast_ref::<Self>();
        rejection.is_some_and(|rejection| codes.contains(&rejection.code.as_str()))
    }
}

impl EndpointQueues {
    /// Uses the keys of the environment, or of a profile. Connects with the first action.
    pub fn open(url: &str, chosen: &Chosen) -> anyhow::Result<Self> {
        let (credentials, expires_at) = credentials(chosen, url)?;
        Ok(Self {
            client: SqsClient::new(url, trust(chosen), credentials.clone(), ANSWER_LIMIT)?,
            others: BTreeMap::new(),
            credentials,
            url: url.to_owned(),
            chosen: chosen.clone(),
            expires_at,
            queue_urls: BTreeMap::new(),
        })
    }

    /// Runs an action. `QueueUrl` may be a queue's name.
    pub async fn run(&mut self, action: &str, input: &Value) -> anyhow::Result<Value> {
        ensure!(SqsClient::knows(action), "unknown SQS action {action}");
        let mut input = input.clone();
        if let Some(name) = input["QueueUrl"].as_str() {
            input["QueueUrl"] = self.queue_url(name).await?;
        }
        self.call(action, &input).await
    }

    /// Runs an SNS action that is safe to repeat, and returns its XML.
    pub async fn sns(&mut self, form: Form) -> anyhow::Result<String> {
        self.send("SNS", Api::Sns, form.into()).await
    }

    /// Runs an action of EventBridge or its Scheduler that only reads.
    pub async fn read(&mut self, api: Api, input: String) -> anyhow::Result<Value> {
        let service = if api == Api::Scheduler {
            "Scheduler"
        } else {
            "EventBridge"
        };
        let output = self.send(service, api, input.into()).await?;
        let (cause, code) = ("the response is not JSON".to_owned(), String::new());
        Ok(serde_json::from_str(&output).map_err(|_| Rejection {
            service,
            cause,
            code,
        })?)
    }

    async fn send(
        &mut self,
        service: &'static str,
        api: Api,
        input: Bytes,
    ) -> anyhow::Result<String> {
        self.renew_if_due()?;
        let url = endpoints::beside(api.signing_name(), &self.url);
        let client = match self.others.entry(service) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let trust = trust(&self.chosen);
                let credentials = self.credentials.clone();
                entry.insert(SqsClient::new(&url, trust, credentials, ANSWER_LIMIT)?)
            }
        };
        let mut policy = RetryPolicy::new(RequestKind::Repeatable);
        let output = retry(
            async || client.send(api, input.clone()).await,
            |error, took| policy.next_pause(Transient::of_error(error)?, took),
        );
        match output.await {
            Ok(output) => Ok(String::from_utf8(output.to_vec())?),
            Err(error @ CallError::Refused { status, .. })
                if Transient::of_error(&error).is_none() && status != 408 =>
            {
                let cause = escape::line(&error.to_string());
                let code = error.code().to_owned();
                Err(Rejection {
                    service,
                    cause,
                    code,
                }
                .into())
            }
            Err(error) => Err(anyhow!("the {service} request to {url} failed: {error}")),
        }
    }

    fn renew_if_due(&mut self) -> anyhow::Result<()> {
        if self
            .expires_at
            .is_some_and(|it| it < SystemTime::now() + RENEWAL_MARGIN)
        {
            *self = Self::open(&self.url, &self.chosen)?;
        }
        Ok(())
    }

    async fn call(&mut self, action: &str, input: &Value) -> anyhow::Result<Value> {
        self.renew_if_due()?;
        let mut policy = RetryPolicy::new(Declaration::of_action(action).kind);
        let output = retry(
            async || self.client.call(action, input).await,
            |error, took| policy.next_pause(Transient::of_error(error)?, took),
        );
        output.await.map_err(|error| self.explain(error))
    }

    /// The URL of a queue, which may be given already.
    async fn queue_url(&mut self, name: &str) -> anyhow::Result<Value> {
        if name.contains("://") {
            return Ok(Value::from(name));
        }
        if let Some(url) = self.queue_urls.get(name) {
            return Ok(url.clone());
        }
        let input = json!({ "QueueName": name });
        let url = self.call("GetQueueUrl", &input).await?["QueueUrl"].take();
        ensure!(url.is_string(), no_endpoint(&self.url));
        self.queue_urls.insert(name.to_owned(), url.clone());
        Ok(url)
    }

    /// Emulates `ListQueueNumbers`, without the statistics that SQS does not report.
    pub async fn list(&mut self, request: &ListQueueNumbers) -> anyhow::Result<QueuePage> {
        let mut input = json!({ "MaxResults": QUEUES_MAX });
        if !request.queue_name_prefix.is_empty() {
            input["QueueNamePrefix"] = json!(request.queue_name_prefix);
        }
        if let Some(token) = &request.next_token {
            input["NextToken"] = json!(token);
        }
        let listed = self.call("ListQueues", &input).await?;
        // Other ports answer with nothing.
        ensure!(listed.is_object(), no_endpoint(&self.url));
        let urls = listed["QueueUrls"].as_array().cloned().unwrap_or_default();
        let mut queues = Vec::new();
        let mut progress = Progress::new();
        for (done, url) in urls.iter().enumerate() {
            if done % QUEUES_OF_PROGRESS == 0 && done > 0 {
                progress.show(&format!("{done} of {} queues read", urls.len()));
            }
            let input = json!({ "QueueUrl": url, "AttributeNames": ["All"] });
            match self.call("GetQueueAttributes", &input).await {
                Ok(answer) => queues.push(queue(url, &answer["Attributes"])),
                // It was deleted meanwhile.
                Err(error) if is_missing_queue(&error) => {}
                Err(error) => return Err(error),
            }
        }
        queues.sort_by(|one, other| one.name.cmp(&other.name));
        let token = listed["NextToken"].as_str().filter(|it| !it.is_empty());
        Ok(QueuePage {
            queues,
            truncated: token.is_some(),
            next_token: token.map(str::to_owned),
            complete: true,
        })
    }

    fn explain(&self, error: CallError) -> Error {
        let url = &self.url;
        match error {
            CallError::Refused { status, code, .. }
                if code.starts_with('(') && Transient::of_status(status).is_some() =>
            {
                anyhow!("{url} is unavailable or overloaded (HTTP {status})")
            }
            // The error has no name of its own: it is not one of SQS.
            CallError::Refused { code, .. } if code.starts_with('(') => anyhow!(no_endpoint(url)),
            CallError::Refused { code, message, .. } => {
                let (query, json) = NO_QUEUE;
                let code = if code == query { json.to_owned() } else { code };
                Error::new(RefusedAction { code, message })
            }
            CallError::Connect(error) => {
                anyhow!(
                    "cannot reach {url}: {}",
                    connection_fault(&error, "--ca-file")
                )
            }
            CallError::NoSession(error) => anyhow!(escape::line(&error.to_string())),
            error => anyhow!("{url} did not return a valid SQS response: {error}"),
        }
    }
}

/// The credentials for an endpoint, and when they expire. A local server needs none.
pub fn credentials(chosen: &Chosen, url: &str) -> anyhow::Result<Loaded> {
    // A command may load them several times.
    static WARN_ONCE: Once = Once::new();
    WARN_ONCE.call_once(|| {
        for warning in profile::warnings(chosen.profile.as_deref()) {
            note(&warning);
        }
    });
    let fallback = match is_loopback(url) {
        true => Fallback::Placeholder(note),
        false => Fallback::Fail,
    };
    let server = Server {
        url,
        trust: &trust(chosen),
    };
    profile::credentials(
        server,
        chosen.profile.clone(),
        profile::region_variable().or(chosen.region.clone()),
        fallback,
    )
}

/// The CAs to trust at an endpoint. The admin port often has another CA, so its variable does not hide `AWS_CA_BUNDLE`.
pub fn trust(chosen: &Chosen) -> Trust {
    let profile = chosen.profile.as_deref();
    match &chosen.ca_file {
        Some(file) if std::env::var_os(ADMIN_CA_FILE).is_some_and(|value| value == *file) => {
            Trust::configured(None, profile).with_ambient_file(file.clone())
        }
        file => Trust::configured(file.as_deref(), profile),
    }
}

/// What to say of a URL that answers something else.
pub fn no_endpoint(url: &str) -> String {
    format!("{url} is not an SQS endpoint: use a node's SQS port (listen)")
}

/// Whether an action was refused because there is no such queue.
pub fn is_missing_queue(error: &Error) -> bool {
    RefusedAction::is(error, NO_QUEUE.1)
}

/// The statistics in the attributes of a queue.
fn queue(url: &Value, attributes: &Value) -> QueueStats {
    let name = url.as_str().and_then(|url| url.rsplit('/').next());
    let name = name.unwrap_or_default();
    let count = |attribute: &str| {
        let count = attributes[attribute].as_str();
        count
            .and_then(|count| count.parse::<u64>().ok())
            .unwrap_or_default()
    };
    let policy = attributes["RedrivePolicy"].as_str().unwrap_or_default();
    let policy: Value = serde_json::from_str(policy).unwrap_or_default();
    let target = policy["deadLetterTargetArn"].as_str();
    QueueStats {
        name: name.to_owned(),
        fifo: name.ends_with(".fifo"),
        visible: count("ApproximateNumberOfMessages"),
        in_flight: count("ApproximateNumberOfMessagesNotVisible"),
        delayed: count("ApproximateNumberOfMessagesDelayed"),
        dead_letter_queue: target
            .and_then(|arn| arn.rsplit(':').next())
            .map(str::to_owned),
        ..QueueStats::default()
    }
}

/// The host and, if it is there, the port of a URL.
pub fn authority(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split('/').next().unwrap_or(rest)
}

/// Whether a URL leads to this machine, by its text alone.
fn is_loopback(url: &str) -> bool {
    let authority = authority(url);
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|it| it.is_ascii_digit()) => host,
        _ => authority,
    };
    let address: Option<IpAddr> = host.trim_matches(['[', ']']).parse().ok();
    host == "localhost" || address.is_some_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::{is_loopback, queue};
    use serde_json::json;

    #[test]
    fn only_this_machine_is_loopback() {
        for url in [
            "http://127.0.0.1:9324",
            "https://localhost/",
            "http://[::1]:1",
            "http://[::1]",
        ] {
            assert!(is_loopback(url), "{url}");
        }
        for url in [
            "http://127.0.0.1.example:1",
            "https://sqs.example",
            "http://localhost.example",
        ] {
            assert!(!is_loopback(url), "{url}");
        }
    }

    #[test]
    fn numbers_are_those_of_the_attributes() {
        let attributes = json!({
            "ApproximateNumberOfMessages": "3",
            "ApproximateNumberOfMessagesNotVisible": "2",
            "RedrivePolicy": r#"{"deadLetterTargetArn":"arn:aws:sqs:eu:1:failed","maxReceiveCount":1}"#,
        });
        let expected = json!({
            "Name": "orders",
            "Fifo": false,
            "Visible": 3,
            "InFlight": 2,
            "Delayed": 0,
            "DeadLetterQueue": "failed",
        });
        let stats = queue(&json!("http://a/1/orders"), &attributes);
        assert_eq!(json!(stats), expected);
    }
}
