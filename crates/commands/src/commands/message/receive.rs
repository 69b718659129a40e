//! `hikyaku receive`: consumes messages. A message is deleted only after it was written in full.

use super::view::{self, BodyArgs};
use crate::commands::block_on;
use crate::connection::TenantArgs;
use crate::connection::sqs::TenantQueues;
use crate::output::sink::Sink;
use crate::output::{escape, note};
use anyhow::{Context, Error};
use clap::Args;
use hikyaku_admin_api::Message;
use hikyaku_sqs::message::received::SystemAttribute;
use hikyaku_units::seconds;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::pin::pin;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{sleep, timeout};

/// How long a single receive waits for the reader of a pipe to start. Some programs read only after their child has exited.
const READER_TIMEOUT: Duration = Duration::from_secs(10);

/// The default long poll of `--follow`. It is short enough to finish after Ctrl-C: an abandoned poll can still hide
/// a message for its visibility timeout.
const FOLLOW_WAIT_SECONDS: u32 = 2;

/// How long a request or a write may continue after Ctrl-C.
const GRACE_PERIOD: Duration = Duration::from_secs(3);

/// The pause after an empty response, for endpoints without long polling.
const EMPTY_PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Args)]
pub struct Receive {
    #[command(flatten)]
    args: TenantArgs,

    /// The name of the queue.
    queue: String,

    /// The maximum number of messages per request, 1 to 10 or to the queue's Hikyaku.MaximumBatchSize.
    #[arg(long, default_value_t = 1)]
    max: u32,

    /// How long to wait for a message (long polling), 0 to 20 seconds. With --follow, 0 is treated as 2.
    #[arg(long, value_name = "SECONDS", default_value_t = 0, value_parser = seconds::<u32>)]
    wait: u32,

    /// Delete each message once it has been completely written to standard output.
    #[arg(long)]
    delete: bool,

    /// Keep receiving until Ctrl-C. With `-o json`, print one object per line.
    #[arg(short, long)]
    follow: bool,

    #[command(flatten)]
    body: BodyArgs,
}

/// A piece of output, and the number of messages that are complete once it is written.
type Record = (String, usize);

/// A receive that deletes or follows.
struct Consumer<'a> {
    command: &'a Receive,
    queues: TenantQueues,
    sink: Sink,
    shutdown: Shutdown,
    /// Messages that were received but not written yet.
    unwritten: VecDeque<Value>,
}

/// Graceful shutdown on SIGINT and SIGTERM.
struct Shutdown {
    signals: Option<[Signal; 2]>,
    is_requested: bool,
}

impl Receive {
    pub fn run(self) -> anyhow::Result<()> {
        block_on(self.receive())
    }

    async fn receive(self) -> anyhow::Result<()> {
        let output = &self.args.connection.output;
        // Invalid output flags must fail before a message is received.
        self.body.check(output)?;
        let mut queues = TenantQueues::open(&self.args).await?;
        if !self.delete && !self.follow {
            let messages = self.request(&mut queues).await?;
            return self
                .body
                .print(output, &parse(&messages)?, || messages.into());
        }
        let mut consumer = Consumer {
            command: &self,
            queues,
            sink: Sink::stdout((!self.follow).then_some(READER_TIMEOUT))?,
            shutdown: Shutdown::new(self.follow)?,
            unwritten: VecDeque::new(),
        };
        let result = consumer.consume().await;
        consumer.release().await;
        result
    }

    async fn request(&self, queues: &mut TenantQueues) -> anyhow::Result<Vec<Value>> {
        let wait = match self.wait {
            0 if self.follow => FOLLOW_WAIT_SECONDS,
            wait => wait,
        };
        let own = SystemAttribute::OWN.map(SystemAttribute::as_str);
        let system_attributes = [&["All"], &own[..]].concat();
        let input = json!({
            "QueueUrl": self.queue,
            "MaxNumberOfMessages": self.max,
            "WaitTimeSeconds": wait,
            "MessageSystemAttributeNames": system_attributes,
            "MessageAttributeNames": ["All"],
        });
        let response = queues.run("ReceiveMessage", &input).await?;
        Ok(response["Messages"].as_array().cloned().unwrap_or_default())
    }

    fn records(&self, messages: &[Value], is_first: bool) -> anyhow::Result<Vec<Record>> {
        let output = &self.args.connection.output;
        if self.body.raw {
            return Ok(parse(messages)?
                .iter()
                .map(|it| (view::raw(it), 1))
                .collect());
        }
        if output.is_json() && self.follow {
            let line = |message| (escape::json(&format!("{message}\n")), 1);
            return Ok(messages.iter().map(line).collect());
        }
        let table = view::full_table(output, &parse(messages)?, self.follow);
        let text = output.render(&table, || messages.into())?;
        if output.is_json() {
            // A truncated array cannot be parsed, so it delivers no message.
            return Ok(vec![(text, messages.len())]);
        }
        let lines: Vec<&str> = text.split_inclusive('\n').collect();
        let (header, rows) = lines.split_at(lines.len() - messages.len());
        let header = is_first.then(|| (header.concat(), 0));
        let rows = rows.iter().map(|row| ((*row).to_owned(), 1));
        Ok(header.into_iter().chain(rows).collect())
    }
}

/// The parts of received messages that tables show. JSON output keeps the endpoint's response as it is.
fn parse(messages: &[Value]) -> anyhow::Result<Vec<Message>> {
    let parsed: Result<_, _> = messages.iter().map(Message::deserialize).collect();
    parsed.context("invalid response to ReceiveMessage")
}

impl Consumer<'_> {
    async fn consume(&mut self) -> anyhow::Result<()> {
        let command = self.command;
        let mut is_first = true;
        while !self.shutdown.is_requested {
            if let Err(error) = self.sink.check_open().await {
                return self.output_failed(error);
            }
            let received = self
                .shutdown
                .finish(command.request(&mut self.queues))
                .await;
            let messages = received.transpose()?.unwrap_or_default();
            if messages.is_empty() && command.follow {
                sleep(EMPTY_PAUSE).await;
                continue;
            }
            let records = command.records(&messages, is_first)?;
            (self.unwritten, is_first) = (messages.into(), false);
            for (text, count) in records {
                if self.shutdown.is_requested {
                    break;
                }
                match self.shutdown.finish(self.sink.write(&text)).await {
                    Some(Ok(())) => self.acknowledge(count).await?,
                    Some(Err(error)) => return self.output_failed(error),
                    None => break,
                }
            }
            if !command.follow {
                break;
            }
        }
        Ok(())
    }

    /// A closed pipe is a normal way to stop watching, but a failure for a command that was to delete.
    fn output_failed(&self, error: io::Error) -> anyhow::Result<()> {
        let may_close = !self.command.delete || self.shutdown.is_requested;
        if may_close && error.kind() == ErrorKind::BrokenPipe {
            return Ok(());
        }
        Err(Error::new(error).context("failed to write to standard output"))
    }

    /// Marks the next `count` messages as written, and deletes them if that was requested.
    async fn acknowledge(&mut self, count: usize) -> anyhow::Result<()> {
        let Receive { queue, delete, .. } = self.command;
        for message in self.unwritten.drain(..count).filter(|_| *delete) {
            let input = json!({ "QueueUrl": queue, "ReceiptHandle": message["ReceiptHandle"] });
            let deleted = self
                .shutdown
                .finish(self.queues.run("DeleteMessage", &input))
                .await;
            deleted.context("interrupted").flatten().with_context(|| {
                let id = &message["MessageId"];
                format!(
                    "failed to delete message {id}, which was written and may be delivered again"
                )
            })?;
        }
        Ok(())
    }

    /// Makes the unwritten messages visible again.
    async fn release(&mut self) {
        if self.unwritten.is_empty() {
            return;
        }
        let count = self.unwritten.len();
        note(&format!(
            "messages not written in full remain in the queue: {count}"
        ));
        for message in &self.unwritten {
            let input = json!({
                "QueueUrl": self.command.queue,
                "ReceiptHandle": message["ReceiptHandle"],
                "VisibilityTimeout": 0,
            });
            let request = self.queues.run("ChangeMessageVisibility", &input);
            if !matches!(self.shutdown.finish(request).await, Some(Ok(_))) {
                return note(
                    "they will become visible again when their visibility timeout expires",
                );
            }
        }
    }
}

impl Shutdown {
    /// Unless `is_enabled`, signals keep their default action.
    fn new(is_enabled: bool) -> io::Result<Self> {
        let signals = match is_enabled {
            true => Some([
                signal(SignalKind::interrupt())?,
                signal(SignalKind::terminate())?,
            ]),
            false => None,
        };
        Ok(Self {
            signals,
            is_requested: false,
        })
    }

    /// Runs `work` to completion; `None` if it outlasts the grace period after a signal.
    async fn finish<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        let Some([interrupt, terminate]) = &mut self.signals else {
            return Some(work.await);
        };
        let mut work = pin!(work);
        if !self.is_requested {
            tokio::select! {
                biased;
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
                result = &mut work => return Some(result),
            }
            self.is_requested = true;
        }
        timeout(GRACE_PERIOD, work).await.ok()
    }
}
