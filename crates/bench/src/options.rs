//! The flags, as they are given: [`crate::plan`] says which of them make sense.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use clap::{Args, ValueEnum};
use hikyaku_units::{bytes, seconds};
use zeroize::Zeroizing;

/// The flags of `hikyaku bench`.
#[derive(Clone, Debug, Args)]
pub struct Options {
    /// The SQS endpoint: an HTTP or HTTPS URL without a path. Defaults to `AWS_ENDPOINT_URL_SQS`, `AWS_ENDPOINT_URL` and the
    /// profile's as in the AWS SDKs, then to http://127.0.0.1:9324.
    #[arg(long, value_name = "URL")]
    pub(crate) endpoint: Option<String>,
    /// Trust the CA certificates in this PEM file instead of the system's and those of `AWS_CA_BUNDLE`.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// The region used to sign requests. Defaults to `AWS_DEFAULT_REGION`, then to the profile's, then to us-east-1.
    #[arg(long, env = "AWS_REGION")]
    pub(crate) region: Option<String>,
    /// The access key id. If omitted, web identity or the profile is used as in the AWS SDKs, or else the placeholder key `any`.
    #[arg(long, value_name = "ID", env = "AWS_ACCESS_KEY_ID")]
    pub(crate) access_key_id: Option<String>,
    /// The secret access key. Prefer the environment variable: other local users can see command-line flags.
    #[arg(
        long,
        value_name = "SECRET",
        env = "AWS_SECRET_ACCESS_KEY",
        hide_env_values = true
    )]
    pub(crate) secret_access_key: Option<Secret>,
    /// The session token, for temporary credentials.
    #[arg(
        long,
        value_name = "TOKEN",
        env = "AWS_SESSION_TOKEN",
        hide_env_values = true
    )]
    pub(crate) session_token: Option<Secret>,

    /// The workload to measure.
    #[arg(long, value_enum, default_value_t = Phase::Lives)]
    pub(crate) phase: Phase,
    /// The number of queues to create.
    #[arg(long, default_value_t = 1)]
    pub(crate) queues: u32,
    /// Publish through an SNS topic.
    ///
    /// Every queue subscribes to the topic. --rate and --preload count published messages.
    #[arg(long, value_enum, value_name = "DELIVERY")]
    pub(crate) topic: Option<Delivery>,
    /// Use FIFO queues.
    #[arg(long)]
    pub(crate) fifo: bool,
    /// The number of message groups per FIFO queue [default: 100].
    #[arg(long)]
    pub(crate) groups: Option<u32>,
    /// Use high-throughput FIFO queues: deduplication and throughput limits apply per message group.
    #[arg(long)]
    pub(crate) high_throughput: bool,
    /// Messages per request, 1 to 10, or to 1000 on Hikyaku queues. With 1, the non-batch actions are used.
    #[arg(long, default_value_t = 10)]
    pub(crate) batch: u32,
    /// The size of each message body, in bytes.
    #[arg(long, default_value_t = 1_000, value_parser = bytes::<u32>)]
    pub(crate) body_bytes: u32,
    /// The text that fills each body after its verification header.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = BodyFormat::Letters)]
    pub(crate) body_format: BodyFormat,
    /// The number of string attributes of each message, 0 to 10.
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    pub(crate) attributes: u32,
    /// The number of connections that send messages.
    #[arg(long, default_value_t = 8)]
    pub(crate) producers: u32,
    /// The number of connections that receive and delete messages.
    #[arg(long, default_value_t = 16)]
    pub(crate) consumers: u32,
    /// The duration of the measurement, in seconds.
    #[arg(long, default_value_t = 30, value_parser = seconds::<u64>)]
    pub(crate) seconds: u64,
    /// The duration of the warm-up before the measurement, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 3, value_parser = seconds::<u64>)]
    pub(crate) warm_up: u64,
    /// Send this many messages per second on a fixed schedule (open loop). By default, producers send as fast as
    /// possible.
    #[arg(long, value_name = "MESSAGES")]
    pub(crate) rate: Option<f64>,
    /// The number of messages to send before the warm-up, in total across all queues.
    #[arg(long, value_name = "MESSAGES", default_value_t = 0)]
    pub(crate) preload: u64,
    /// Keep the preloaded backlog at a constant depth by sending one message for each one deleted.
    #[arg(long)]
    pub(crate) keep_depth: bool,
    /// The queues' visibility timeout, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = seconds::<u64>)]
    pub(crate) visibility_timeout: u64,
    /// The request timeout, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = seconds::<u64>)]
    pub(crate) timeout: u64,
    /// Keep the queues after the run instead of deleting them.
    #[arg(long)]
    pub(crate) keep: bool,
    /// Print the report as JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

/// The text that fills a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BodyFormat {
    /// Random letters, which need no escaping.
    Letters,
    /// A stretch of JSON records, in which one byte in six needs escaping.
    Json,
}

/// The workload to measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Phase {
    /// Send only. The messages are received afterwards for verification.
    Sends,
    /// Receive and delete a preloaded backlog, until the time is up or the backlog is empty.
    Receives,
    /// Send, receive and delete concurrently. Alias: `lives`, which the JSON report uses.
    #[value(name = "lifecycle", alias = "lives")]
    Lives,
}

impl Phase {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Sends => "sends",
            Self::Receives => "receives",
            Self::Lives => "lives",
        }
    }

    /// The workload in the text report.
    pub(crate) fn description(self) -> &'static str {
        match self {
            Self::Sends => "send",
            Self::Receives => "receive and delete",
            Self::Lives => "send, receive and delete",
        }
    }

    pub(crate) fn produces(self) -> bool {
        self != Self::Receives
    }

    pub(crate) fn consumes(self) -> bool {
        self != Self::Sends
    }
}

/// The form in which a topic delivers messages to its queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Delivery {
    /// Deliver the message as published.
    Raw,
    /// Deliver a JSON envelope, signed unless the topic is FIFO.
    Envelope,
}

impl Delivery {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Raw => "raw",
            Self::Envelope => "envelope",
        }
    }
}

/// A text that is never shown, and wiped when dropped.
#[derive(Clone)]
pub(crate) struct Secret(pub(crate) Zeroizing<String>);

impl FromStr for Secret {
    type Err = !;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(Self(Zeroizing::new(text.to_owned())))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}
