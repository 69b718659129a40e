//! Counts the work of a signed call in a router and three nodes, and compares it with `call_work.json`.
//!
//! Timed runs miss changes under 15 %, and such changes add up. These counts are the same in every run.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream};
use tokio::time::sleep;

use crate::meter;
use crate::requests::{query, signed, sqs};
use crate::routed::RoutedCluster;
use crate::signers::ALICE;

/// A count may differ from the recorded one by this share. A gain has to be recorded too, so that it cannot be spent unnoticed.
const TOLERANCE: f64 = 0.05;

const RECORDED: &str = include_str!("call_work.json");

/// After so many messages, buffers have their size, and the state is too large for a check of its invariants after each entry.
const WARM_UP_MESSAGES: usize = 160;

/// How often each client makes each call.
const ROUNDS: usize = 32;

/// Lets the followers hear of a commit before the next call.
const PAUSE: Duration = Duration::from_millis(1);

/// The counts per call, by load and action, and then by what is counted.
type Figures = BTreeMap<String, BTreeMap<String, f64>>;

struct Load {
    name: &'static str,
    queue: &'static str,
    /// The connections that make a call at the same time.
    clients: usize,
    messages_per_call: usize,
    body_bytes: usize,
    /// Whether receives use the Query protocol instead of JSON.
    receives_xml: bool,
}

const SINGLE: Load = Load {
    name: "single",
    queue: "single",
    clients: 1,
    messages_per_call: 1,
    body_bytes: 100,
    receives_xml: false,
};

const LOADS: [Load; 7] = [
    SINGLE,
    Load {
        name: "16 clients",
        queue: "concurrent",
        clients: 16,
        ..SINGLE
    },
    Load {
        name: "batches",
        queue: "batches",
        messages_per_call: 10,
        ..SINGLE
    },
    Load {
        name: "FIFO",
        queue: "ordered.fifo",
        ..SINGLE
    },
    Load {
        name: "64 KiB",
        queue: "large",
        body_bytes: 64 << 10,
        ..SINGLE
    },
    Load {
        name: "64 KiB in XML",
        queue: "large-xml",
        body_bytes: 64 << 10,
        receives_xml: true,
        ..SINGLE
    },
    Load {
        name: "batches of 16 KiB",
        queue: "large-batches",
        messages_per_call: 10,
        body_bytes: 16 << 10,
        ..SINGLE
    },
];

#[derive(Debug, Clone, Copy)]
enum Action {
    Send,
    Receive,
    Delete,
}

/// A client with one connection, which stays open.
struct Client<'a> {
    connection: BufReader<DuplexStream>,
    load: &'a Load,
    sent: usize,
    /// The receipt handles of each receive whose messages are not deleted yet.
    received: Vec<Vec<Value>>,
}

impl<'a> Client<'a> {
    fn new(cluster: &RoutedCluster, load: &'a Load) -> Self {
        Self {
            connection: BufReader::new(cluster.router.connect()),
            load,
            sent: 0,
            received: Vec::new(),
        }
    }

    async fn act(&mut self, action: Action) {
        match action {
            Action::Send => self.send().await,
            Action::Receive if self.load.receives_xml => self.receive_xml().await,
            Action::Receive => self.receive().await,
            Action::Delete => self.delete().await,
        }
    }

    async fn send(&mut self) {
        let numbers = self.sent..self.sent + self.load.messages_per_call;
        self.sent = numbers.end;
        let messages = numbers.map(|number| {
            let mut message = json!({ "MessageBody": "x".repeat(self.load.body_bytes) });
            if self.load.is_fifo() {
                message["MessageGroupId"] = format!("group-{number}").into();
                message["MessageDeduplicationId"] = format!("id-{number}").into();
            }
            message
        });
        self.call_for_each("SendMessage", messages.collect()).await;
    }

    async fn receive(&mut self) {
        let max = self.load.messages_per_call;
        let members = json!({ "MaxNumberOfMessages": max, "WaitTimeSeconds": 20 });
        let response = self.call("ReceiveMessage", members).await;
        let messages = response["Messages"].as_array().unwrap();
        assert_eq!(messages.len(), max);
        let handles = messages
            .iter()
            .map(|message| json!({ "ReceiptHandle": message["ReceiptHandle"] }));
        self.received.push(handles.collect());
    }

    /// Receives one message.
    async fn receive_xml(&mut self) {
        let members = json!({ "QueueUrl": self.load.queue, "WaitTimeSeconds": "20" });
        let request = query("sqs", "ReceiveMessage", &members);
        let response = String::from_utf8(self.exchange(request).await).unwrap();
        let (_, rest) = response.split_once("<ReceiptHandle>").unwrap();
        let (handle, _) = rest.split_once('<').unwrap();
        self.received.push(vec![json!({ "ReceiptHandle": handle })]);
    }

    async fn delete(&mut self) {
        let handles = self.received.remove(0);
        self.call_for_each("DeleteMessage", handles).await;
    }

    /// Calls `action` for a single entry, and the batch of that action for several.
    async fn call_for_each(&mut self, action: &str, mut entries: Vec<Value>) {
        if entries.len() == 1 {
            self.call(action, entries.remove(0)).await;
            return;
        }
        for (number, entry) in entries.iter_mut().enumerate() {
            entry["Id"] = number.to_string().into();
        }
        let members = json!({ "Entries": entries });
        let response = self.call(&format!("{action}Batch"), members).await;
        let successful = response["Successful"].as_array().unwrap();
        assert_eq!(successful.len(), entries.len());
    }

    async fn call(&mut self, action: &str, mut members: Value) -> Value {
        members["QueueUrl"] = self.load.queue.into();
        let body = self.exchange(sqs(action, &members)).await;
        serde_json::from_slice(&body).unwrap_or_default()
    }

    /// Signs and sends a request that has to succeed, and returns the body of the response.
    async fn exchange(&mut self, request: Vec<u8>) -> Vec<u8> {
        let closing = String::from_utf8(request).unwrap();
        let unsigned = closing.replacen("Connection: close\r\n", "", 1);
        let request = signed(ALICE, "sqs", unsigned.as_bytes());
        self.connection.write_all(&request).await.unwrap();

        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert!(self.connection.read_line(&mut head).await.unwrap() > 0);
        }
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        let mut lines = head.lines();
        let length = lines.find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.unwrap().parse().unwrap()];
        self.connection.read_exact(&mut body).await.unwrap();
        body
    }
}

impl Load {
    fn is_fifo(&self) -> bool {
        self.queue.contains('.')
    }

    async fn measure(&self, cluster: &RoutedCluster) -> Figures {
        let mut attributes = json!({ "VisibilityTimeout": "3600" });
        if self.is_fifo() {
            attributes["FifoQueue"] = "true".into();
        }
        let members = json!({ "QueueName": self.queue, "Attributes": attributes });
        cluster.router.call(ALICE, "CreateQueue", members).await;
        let mut clients = Vec::from_iter((0..self.clients).map(|_| Client::new(cluster, self)));
        let mut figures = Figures::new();
        // The second pass replaces the figures of the first, which has allocated buffers and caches.
        for rounds in [2, ROUNDS] {
            for action in [Action::Send, Action::Receive, Action::Delete] {
                let packets_before = cluster.wires.packets();
                meter::take_task_work();
                for _ in 0..rounds {
                    join_all(clients.iter_mut().map(|client| client.act(action))).await;
                    sleep(PAUSE).await;
                }
                let work = meter::take_task_work();
                let packets = cluster.wires.packets() - packets_before;
                let totals = [
                    ("allocations", work.allocations as f64),
                    ("allocated bytes", work.allocated_bytes as f64),
                    ("task polls", work.polls as f64),
                    ("peer messages", packets as f64),
                ];
                let calls = (rounds * self.clients) as f64;
                let per_call = |total: f64| (100.0 * total / calls).round() / 100.0;
                let counts = totals.map(|(name, total)| (name.to_owned(), per_call(total)));
                figures.insert(format!("{}: {action:?}", self.name), counts.into());
            }
        }
        figures
    }
}

async fn warm_up(cluster: &RoutedCluster) {
    let load = Load {
        queue: "warm-up",
        ..SINGLE
    };
    cluster.router.create_queue(ALICE, load.queue, 1).await;
    let mut client = Client::new(cluster, &load);
    for _ in 0..WARM_UP_MESSAGES {
        for action in [Action::Send, Action::Receive, Action::Delete] {
            client.act(action).await;
        }
    }
}

/// A line for each count that is beyond the tolerance, or is not recorded.
fn deviations(measured: &Figures, recorded: &Figures) -> Vec<String> {
    let mut lines = Vec::new();
    for (call, counts) in measured {
        for (name, count) in counts {
            let before = recorded.get(call).and_then(|counts| counts.get(name));
            let before = before.copied().unwrap_or_default();
            if (count - before).abs() > TOLERANCE * before {
                lines.push(format!("{call}: {count} {name} instead of {before}"));
            }
        }
    }
    lines
}

#[test]
fn a_call_does_the_recorded_work() {
    meter::run(async {
        let cluster = RoutedCluster::start(1).await;
        warm_up(&cluster).await;
        let mut measured = Figures::new();
        for load in &LOADS {
            measured.extend(load.measure(&cluster).await);
        }
        let deviations = deviations(&measured, &serde_json::from_str(RECORDED).unwrap());
        assert!(
            deviations.is_empty(),
            "{}\n\nIf that is intended, say why in the commit, and replace call_work.json with:\n{:#}",
            deviations.join("\n"),
            json!(measured)
        );
    });
}
