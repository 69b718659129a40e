//! A server with small budgets, and the limits that every case has to keep on it.

#![expect(
    clippy::print_stdout,
    reason = "a failed test shows the figures of all actions"
)]

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_gateway::GatewayConfig;
use hikyaku_storage::LogConfig;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::sleep;

use crate::harness::{Setup, TestServer};
use crate::meter;
use crate::requests::Request;

/// How many requests of a case run at once.
pub const CONCURRENT: usize = 16;

/// Peak memory may be so many times what was reserved for bodies: a body is decoded, encoded in a command, and written.
pub const RESERVED_FACTOR: usize = 6;

/// One request at a time may also hold so many times its size in parsed form.
const PARSED_FACTOR: usize = 80;

/// A job outside the runtime may allocate so many times the size of its request without a memory slot.
const JOB_FACTOR: usize = 4;

/// A definition, such as a rule or a policy, counts towards the limits on resources, and takes so many times its size.
const DEFINITION_FACTOR: usize = 4;

/// For the connections, the log's cache, and one batch of background work.
pub const SLACK_BYTES: usize = 6 << 20;

/// The most steps between two yields: a few milliseconds.
const STEPS_MAX: usize = 150_000;

/// How long clients leave their responses unread, and how long background work is measured afterwards.
const CLIENT_DELAY: Duration = Duration::from_secs(2);
const BACKGROUND: Duration = Duration::from_secs(5);

pub struct World {
    pub server: TestServer,
    violations: Vec<String>,
}

impl World {
    pub async fn start() -> Self {
        let mut config = GatewayConfig::default();
        config.limits.bodies_bytes = 32 << 20;
        let log = LogConfig {
            cache_bytes: 1 << 20,
            ..LogConfig::default()
        };
        let setup = Setup {
            config,
            log,
            ..Setup::default()
        };
        let disk = Arc::clone(&setup.disk);
        let server = TestServer::start_as(setup).await;
        server.node.finalize(false).await.unwrap();
        meter::attach(vec![disk], Arc::clone(&server.delivery));
        Self {
            server,
            violations: Vec::new(),
        }
    }

    /// Makes a request that has to succeed, and returns the body of its response.
    pub async fn prepare(&self, request: Request) -> String {
        let (mut connection, mut response) = (self.server.connect(), String::new());
        connection.write_all(&request).await.unwrap();
        connection.read_to_string(&mut response).await.unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with("HTTP/1.1 200"), "{response}");
        body.to_owned()
    }

    /// The same for each number below `count`.
    pub async fn prepare_all(
        &self,
        count: usize,
        request: impl Fn(usize) -> Request,
    ) -> Vec<String> {
        let mut responses = Vec::new();
        for number in 0..count {
            responses.push(self.prepare(request(number)).await);
        }
        responses
    }

    /// Makes the requests with the numbers below [`CONCURRENT`] at once. At least one has to succeed.
    pub async fn measure(&mut self, name: &str, request: impl Fn(usize) -> Request) {
        self.measure_status(name, 200, request).await;
    }

    /// The same for requests of which at least one gets this status.
    pub async fn measure_status(
        &mut self,
        name: &str,
        status: u16,
        request: impl Fn(usize) -> Request,
    ) {
        let requests: Vec<_> = (0..CONCURRENT).map(request).collect();
        let largest = requests.iter().map(Vec::len).max().unwrap();
        let (before, charged_before) = (meter::held_bytes(), self.charged_bytes());
        let catalogue_before = self.server.node.catalogue().revision();
        meter::take_peaks();

        let responses = join_all(requests.iter().map(|request| self.respond_slowly(request))).await;
        sleep(BACKGROUND).await;

        let peaks = meter::take_peaks();
        let (peak, remaining) = (
            peaks.held_bytes.saturating_sub(before),
            meter::held_bytes().saturating_sub(before),
        );
        let mut charged = self.charged_bytes().saturating_sub(charged_before);
        if self.server.node.catalogue().revision() != catalogue_before {
            charged += DEFINITION_FACTOR * largest * CONCURRENT;
        }
        let succeeded = responses
            .iter()
            .filter(|response| {
                response.starts_with(&format!("HTTP/1.1 {status}"))
                    && !response.contains("ErrorCode")
            })
            .count();
        let figures = format!(
            "{name}: {succeeded} succeeded; peak {peak}, reserved {}, remaining {remaining}, charged {charged}, steps {}, job {}",
            peaks.reserved_bytes, peaks.steps, peaks.unbounded_job_bytes
        );
        println!("{figures}");
        let rules = [
            (succeeded > 0, &*responses[0]),
            (
                peak <= RESERVED_FACTOR * peaks.reserved_bytes
                    + PARSED_FACTOR * largest
                    + SLACK_BYTES,
                "the peak was not reserved",
            ),
            (
                remaining <= charged + SLACK_BYTES,
                "what remains is not charged",
            ),
            (
                peaks.unbounded_job_bytes <= JOB_FACTOR * largest + SLACK_BYTES,
                "a large job had no memory slot",
            ),
            (peaks.steps <= STEPS_MAX, "a task ran too long"),
        ];
        let broken = rules.into_iter().filter(|(holds, _)| !holds);
        self.violations
            .extend(broken.map(|(_, rule)| format!("{figures}: {rule}")));
    }

    /// Fails with all violations.
    pub fn finish(self) {
        assert!(self.violations.is_empty(), "{}", self.violations.join("\n"));
    }

    /// The queue state, which counts for tenants.
    fn charged_bytes(&self) -> usize {
        let partitions = self.server.node.partitions();
        partitions
            .iter()
            .map(|partition| {
                partition
                    .group()
                    .with_machine(|machine| machine.0.state_bytes())
            })
            .sum()
    }

    /// Returns the beginning of the response.
    async fn respond_slowly(&self, request: &[u8]) -> String {
        let mut connection = self.server.connect();
        // A throttled request is not read to its end.
        connection.write_all(request).await.ok();
        sleep(CLIENT_DELAY).await;
        let mut start = Vec::new();
        (&mut connection)
            .take(600)
            .read_to_end(&mut start)
            .await
            .unwrap();
        tokio::io::copy(&mut connection, &mut tokio::io::sink())
            .await
            .unwrap();
        String::from_utf8_lossy(&start).into_owned()
    }
}
