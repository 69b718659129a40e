//! Commands that send, receive, list, move and delete messages.

mod advice;
mod blocked;
mod listing;
mod problems;
mod proxy;
#[cfg(target_os = "linux")]
mod receive;
mod release;
mod select;
mod smoke_test;
#[cfg(target_os = "linux")]
mod terminal;
mod text;

use crate::server::Server;
use crate::{Output, run};
use hikyaku_proto::admin::admin_client::AdminClient;
use hikyaku_proto::admin::{SqsRequest, sqs_response};
use hikyaku_test_support::wait::{Wait, retry_unless};
use serde_json::Value;
use std::process::{Command, Stdio};
use tokio::task::JoinSet;
use tonic::transport::Endpoint;

/// Concurrent requests while a test fills the server.
const CONCURRENCY: usize = 256;

/// A server with queues. Command lines are split at spaces.
pub struct Fixture(pub Server);

impl Fixture {
    fn with_queues(queues: &[&str]) -> Self {
        let fixture = Self(Server::start(&[]));
        for queue in queues {
            fixture.ok(&format!("queue create {queue} VisibilityTimeout=3600"));
        }
        fixture
    }

    pub(crate) fn run(&self, line: &str) -> Output {
        let arguments: Vec<&str> = line.split(' ').collect();
        run(&arguments, &[("HIKYAKU_ADMIN_ADDRESS", &self.0.operators)])
    }

    #[track_caller]
    pub fn ok(&self, line: &str) -> String {
        let output = self.run(line);
        assert_eq!(output.code, 0, "{line}: {}", output.notes);
        output.shown.trim_end().to_owned()
    }

    #[track_caller]
    pub fn fails(&self, line: &str, reason: &str) -> String {
        let output = self.run(line);
        assert!(
            output.code == 1 && output.notes.contains(reason),
            "{line}: {output:?}"
        );
        output.shown.trim_end().to_owned()
    }

    pub fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} -o json"))).unwrap()
    }

    /// Repeats a command until its output contains a text, for up to a minute.
    #[track_caller]
    pub fn wait_for(&self, line: &str, text: &str) -> Output {
        let output = Wait::for_secs(60).poll_blocking(|| {
            let output = self.run(line);
            retry_unless(output.shown.contains(text), format!("{line}: {output:?}"))?;
            Ok(output)
        });
        output.unwrap()
    }

    /// A line of `BODY,STATE` for each message of a queue.
    pub fn contents(&self, queue: &str) -> String {
        self.ok(&format!(
            "peek {queue} -o csv --no-headers --columns body,state"
        ))
    }

    /// A shell script with a piped output, in which `$H` is the program.
    pub fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("bash");
        command.args(["-o", "pipefail", "-c", script]).env_clear();
        command
            .env("PATH", std::env::var_os("PATH").unwrap())
            .env("HOME", "/nonexistent");
        command
            .env("H", env!("CARGO_BIN_EXE_hikyaku"))
            .env("HIKYAKU_ADMIN_ADDRESS", &self.0.operators);
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        command
    }

    /// Runs an action once for each input, in any order.
    #[tokio::main(flavor = "current_thread")]
    pub async fn fill(&self, action: &str, inputs: impl Iterator<Item = Value>) {
        let endpoint = Endpoint::from_shared(format!("http://{}", self.0.operators));
        let client = AdminClient::new(endpoint.unwrap().connect().await.unwrap());
        let mut requests = JoinSet::new();
        for input in inputs {
            if requests.len() == CONCURRENCY {
                requests.join_next().await.unwrap().unwrap();
            }
            let request = SqsRequest {
                tenant: "default".to_owned(),
                action: action.to_owned(),
                input: input.to_string().into(),
            };
            let mut client = client.clone();
            requests.spawn(async move {
                let result = client.sqs(request).await.unwrap().into_inner().result;
                assert!(
                    matches!(result, Some(sqs_response::Result::Output(_))),
                    "{result:?}"
                );
            });
        }
        requests.join_all().await;
    }
}
