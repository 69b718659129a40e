//! A development server, and the commands that these tests run on it.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, ensure};
use hikyaku_chaos::client::Outgoing;
use hikyaku_cluster_tests::operator::{Answer, run, try_run};
use hikyaku_cluster_tests::process::{Server, binary};
use hikyaku_test_support::wait::Wait;
use serde_json::{Value, json};
use tokio::process::{Child, Command};

pub const WAIT: Wait = Wait::for_secs(90).every_ms(25);

/// A server that commands are run against.
pub struct Node {
    pub server: Server,
}

impl Node {
    /// All nodes that start this way have the same sealing key.
    pub async fn start(partitions: u32) -> anyhow::Result<Self> {
        let mut server = Server::alone(&["--cluster-partitions", &partitions.to_string()])?;
        server.use_sealing_key()?;
        server.argue(&["--topics-allowed-networks", "127.0.0.0/8"]);
        server.restart().await?;
        Self::finalized(server).await
    }

    /// Waits until a running server has the latest format level.
    pub async fn finalized(server: Server) -> anyhow::Result<Self> {
        let is_finalized = async || {
            let status = try_run(&server, "cluster status").await?;
            Ok(status.shown["finalize_pending"] == false)
        };
        WAIT.until("the latest format level", is_finalized).await?;
        Ok(Self { server })
    }

    /// Kills it, and starts it with the sealing keys that have these numbers.
    pub async fn restart_with(&mut self, sealing_keys: &[u8]) -> anyhow::Result<()> {
        self.server.kill()?;
        self.server.write_sealing_keys(sealing_keys)?;
        self.server.restart().await
    }

    /// The directory for its backups.
    pub fn location(&self) -> PathBuf {
        self.server.folder().join("backups")
    }

    pub async fn try_run(&self, line: &str) -> anyhow::Result<Answer> {
        try_run(&self.server, line).await
    }

    pub async fn run(&self, line: &str) -> anyhow::Result<Value> {
        run(&self.server, line).await
    }

    pub async fn run_all(&self, lines: &[&str]) -> anyhow::Result<()> {
        for line in lines {
            self.run(line).await?;
        }
        Ok(())
    }

    /// Runs `hikyaku backup` with a command and its flags.
    pub async fn try_backup(&self, line: &str, location: &Path) -> anyhow::Result<Answer> {
        self.try_run(&format!("backup {line} {}", location.display()))
            .await
    }

    pub async fn backup(&self, line: &str, location: &Path) -> anyhow::Result<Value> {
        let answer = self.try_backup(line, location).await?;
        answer.well().context(line.to_owned())
    }

    /// Starts such a command. Dropping it kills it.
    pub fn spawn_backup(&self, line: &str, location: &Path) -> anyhow::Result<Child> {
        let mut command = Command::new(binary()?);
        command.arg("backup").args(line.split(' ')).arg(location);
        command.args(["--admin", &self.server.admin().to_string()]);
        let command = command.stdin(Stdio::null()).stdout(Stdio::null());
        Ok(command.kill_on_drop(true).spawn()?)
    }

    pub async fn call(&self, action: &str, input: Value) -> anyhow::Result<Value> {
        Ok(self.server.connect().await?.call(action, &input).await?)
    }

    /// Creates a queue, and sends it numbered messages of `bytes` each in three groups.
    pub async fn fill(&self, queue: &str, count: usize, bytes: usize) -> anyhow::Result<()> {
        let is_fifo = queue.ends_with(".fifo");
        let attributes = Vec::from_iter(is_fifo.then_some(("FifoQueue", "true")));
        let mut connection = self.server.connect().await?;
        let url = connection.create_queue(queue, &attributes).await?;
        let message = |number: usize| Outgoing {
            body: format!("{number:06}") + &"x".repeat(bytes - 6),
            message_group: Some(format!("g{}", number % 3)),
            deduplication_id: is_fifo.then(|| number.to_string()),
            delay_seconds: None,
        };
        let messages: Vec<_> = (0..count).map(message).collect();
        for batch in messages.chunks((1_000_000 / bytes).min(10)) {
            for sent in connection.send(&url, batch).await? {
                sent?;
            }
        }
        Ok(())
    }

    /// The messages of a queue of the default tenant; 0 if there is no such queue.
    pub async fn count(&self, queue: &str) -> anyhow::Result<u64> {
        let counts = self.server.connect().await?.counts(queue).await;
        Ok(counts.map_or(0, |it| it.total()))
    }

    /// What a restore keeps of the messages of a queue, which may be followed by flags. Each FIFO group is in its order.
    pub async fn messages(&self, queue: &str) -> anyhow::Result<Vec<Value>> {
        let peeked = self.run(&format!("peek {queue} --max 1000")).await?;
        let mut messages = Vec::new();
        for message in peeked.as_array().context("a list")? {
            let mut attributes = message["Attributes"].clone();
            attributes["SequenceNumber"].take();
            messages.push(json!({
                "MessageId": message["MessageId"],
                "Body": message["Body"],
                "MessageAttributes": message["MessageAttributes"],
                "Attributes": attributes,
            }));
        }
        messages.sort_by_key(|it| match queue.contains(".fifo") {
            true => it["Attributes"]["MessageGroupId"].to_string(),
            false => format!("{}{}", it["Body"], it["MessageId"]),
        });
        Ok(messages)
    }
}

pub fn bodies(messages: &[Value]) -> Vec<&str> {
    let bodies = messages.iter().filter_map(|it| it["Body"].as_str());
    bodies.collect()
}

pub fn text<'a>(value: &'a Value, field: &str) -> anyhow::Result<&'a str> {
    let found = value[field].as_str();
    found.with_context(|| format!("no {field} in {value}"))
}

/// Checks that a command failed, and that its output has a text.
pub fn rejected(answer: &Answer, text: &str) -> anyhow::Result<()> {
    let has_text = answer.said.contains(text) || answer.shown.to_string().contains(text);
    ensure!(answer.code != 0 && has_text, "no {text:?} in {answer:?}");
    Ok(())
}
