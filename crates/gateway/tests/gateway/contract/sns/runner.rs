//! Runs the cases of an SNS table against one server, which is emptied after each. The clock is paused.

use std::net::TcpListener;
use std::time::Duration;

use hikyaku_gateway::GatewayConfig;
use serde_json::{Value, json};

use super::steps::{self, Step, object, project, words};
use super::{state, wire};
use crate::contract::outcome::Outcome;
use crate::contract::runner::{is_so, room_for_large_messages};
use crate::contract::table::{Expected, json, seconds};
use crate::contract::text::{Known, shown};
use crate::contract::{events, json as sqs_json, rows, scheduler};
use crate::harness::{Setup, TestServer};
use crate::signers::{ALICE, BOB, HOST, Signer, form_request, json_request, keys_of, now, send};

/// A running case.
struct CaseRun<'s> {
    server: &'s TestServer,
    /// Makes the names of its topics and queues unique.
    line: usize,
    known: Known,
    /// `None` sends unsigned requests.
    caller: Option<Signer>,
    /// The state after the previous step, if that was a rejected request.
    unchanged: Option<Value>,
}

/// Runs all cases of a file beside this one, and panics with all that fail. The table must have `rows` rows.
pub async fn hold(rows: usize, file: &str, mut config: GatewayConfig) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/gateway/contract/sns");
    let table = std::fs::read_to_string(format!("{folder}/{file}")).unwrap();
    let endpoint = TcpListener::bind("127.0.0.1:0").unwrap();
    config.topics.await_delivery = true;
    config.topics.allowed_networks = vec!["127.0.0.1/32".parse().unwrap()];
    let server = TestServer::start_as(Setup {
        access: keys_of(&[ALICE, BOB]),
        log: room_for_large_messages(),
        cooldown_ms: Some(0),
        config,
        ..Setup::default()
    });
    let server = server.await;
    server.node.finalize(false).await.unwrap();
    let mut faults = Vec::new();
    for case in rows::read(rows, &table) {
        let mut run = CaseRun::begin(&server, case.line, &endpoint);
        for step in steps::read(&case.steps) {
            if let Err(fault) = run.repeat(&step).await {
                let (row, title, line) = (&case.row, &case.title, step.line);
                faults.push(format!("{row}: {title}\n{file}:{line}: {fault}"));
                // After a wrong rejection, the remaining steps still have their setup.
                if run.unchanged.is_none() || step.expected.is_none() {
                    break;
                }
            }
        }
        state::clear(&server).await;
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n\n"));
}

impl<'s> CaseRun<'s> {
    fn begin(server: &'s TestServer, line: usize, endpoint: &TcpListener) -> Self {
        let mut known = Known::since(server.node.clock().wall_ms());
        known.name("alice", ALICE.tenant);
        known.name("bob", BOB.tenant);
        known.name("host", endpoint.local_addr().unwrap().to_string());
        let groups = format!("/tags/{}:schedule-group%2F", arn("scheduler", ALICE));
        known.name("tags", groups.replace(':', "%3A"));
        for service in ["events", "scheduler", "sns", "sqs"] {
            known.name(service, arn(service, ALICE));
        }
        Self {
            server,
            line,
            known,
            caller: Some(ALICE),
            unchanged: None,
        }
    }

    async fn repeat(&mut self, step: &Step) -> Result<(), String> {
        let ["repeat", count, text] = words(&step.text) else {
            return self.step(step, &step.text).await;
        };
        for number in 1..=count.parse::<u32>().unwrap() {
            self.known.name("n", number.to_string());
            self.step(step, text).await?;
        }
        Ok(())
    }

    async fn step(&mut self, step: &Step, text: &str) -> Result<(), String> {
        let [word, rest] = words(text);
        let Some((action, mut request)) = self.request(word, rest) else {
            assert!(step.expected.is_none(), "line {}: no request", step.line);
            self.unchanged = None;
            return self.shorthand(step, word, rest).await;
        };
        for (name, value) in &step.headers {
            let name: http::HeaderName = name.parse().unwrap();
            request.headers_mut().insert(name, value.parse().unwrap());
        }
        let before = match (&step.expected, self.unchanged.take()) {
            (Some(Expected::Error { .. }), None) => Some(state::snapshot(self.server).await),
            (Some(Expected::Error { .. }), before) => before,
            _ => None,
        };
        let outcome = self.exchange(&action, request).await?;
        if let (Some(before), Outcome::Error { .. }) = (before, &outcome) {
            let after = state::snapshot(self.server).await;
            is_so(before == after, format!("{before}\nchanged to\n{after}"))?;
            self.unchanged = Some(after);
        }
        self.known.times = *self.known.times.start()..=self.server.node.clock().wall_ms();
        match (&step.expected, outcome) {
            (None, Outcome::Output(found)) if word == "event" => {
                is_so(found["FailedEntryCount"] == 0, found.to_string())
            }
            (None, Outcome::Output(found)) if matches!(word, "matches" | "misses") => {
                is_so(found["Result"] == (word == "matches"), found.to_string())
            }
            (None, outcome) => output(outcome).map(drop),
            (Some(Expected::Output(expected)), Outcome::Output(found)) => {
                self.compare(expected, &found, step.is_partial)
            }
            (Some(expected), outcome) => outcome.is(expected, &mut self.known),
        }
    }

    /// The action and the request of a step that is one request.
    fn request(&mut self, word: &str, rest: &str) -> Option<(String, http::Request<String>)> {
        if let Some(request) = scheduler::steps::request(word, rest, &self.known) {
            return Some((format!("scheduler:{word}"), request));
        }
        let (action, members) = match (word, words(rest)) {
            (">", [action, members]) => (action.to_owned(), object(members)),
            ("publish", [topic, members]) => {
                let mut members = object(members);
                members["TopicArn"] = json!(format!("«{topic}»"));
                if members["Message"].is_null() {
                    members["Message"] = json!("m");
                }
                ("Publish".to_owned(), members)
            }
            ("set", [resource, attribute]) => {
                let ((kind, mut members), [name, value]) =
                    (self.target(resource), words(attribute));
                members["AttributeName"] = json!(name);
                members["AttributeValue"] = json!(value);
                (format!("Set{kind}Attributes"), members)
            }
            ("http", _) => return Some(self.literal_request(rest)),
            _ => {
                let prefix = arn("events", self.caller.unwrap_or(ALICE));
                events::steps::expand(word, rest, &prefix, &mut self.known)?
            }
        };
        let request = self.encode(&action, &members);
        Some((action, request))
    }

    fn literal_request(&self, text: &str) -> (String, http::Request<String>) {
        let text = self.known.fill(text);
        let [method, target, form] = words(&text);
        let mut request = form_request(form);
        *request.method_mut() = method.parse().unwrap();
        *request.uri_mut() = target.parse().unwrap();
        if form.is_empty() {
            request.headers_mut().remove("Content-Type");
        }
        let mut pairs = text.split(['?', '&', ' ']);
        let action = pairs.find_map(|pair| pair.strip_prefix("Action="));
        (action.unwrap_or_default().to_owned(), request)
    }

    fn encode(&self, action: &str, members: &Value) -> http::Request<String> {
        let mut members = self.known.fill_value(members);
        if let Some(action) = action.strip_prefix("events:") {
            return events::wire::request(action, members);
        }
        let Some(action) = action.strip_prefix("sqs:") else {
            return form_request(&wire::form(action, &members));
        };
        if let Some(Value::Object(attributes)) = members.get_mut("Attributes") {
            for value in attributes.values_mut() {
                *value = wire::text_of(value).into();
            }
        }
        json_request(action, &members)
    }

    /// Whether a name is that of a topic or a subscription, and the member that selects it.
    fn target(&self, name: &str) -> (&'static str, Value) {
        let arn = self.known.fill(&format!("«{name}»"));
        match arn.split(':').count() {
            6 => ("Topic", json!({ "TopicArn": arn })),
            _ => ("Subscription", json!({ "SubscriptionArn": arn })),
        }
    }

    async fn exchange(
        &self,
        action: &str,
        mut request: http::Request<String>,
    ) -> Result<Outcome, String> {
        let (service, action) = action.split_once(':').unwrap_or(("sns", action));
        if let Some(caller) = self.caller {
            caller.sign(service, now(), &mut request);
        }
        let answer = send(&mut self.server.client().await, request).await;
        let outcome = match service {
            "events" => events::wire::read(&answer),
            "scheduler" => scheduler::wire::read(&answer),
            "sqs" => sqs_json::read(action, &answer),
            _ => wire::read(action, &answer),
        };
        outcome.map_err(|fault| format!("{fault}\n{}", shown(&answer.body)))
    }

    /// The output of a request that must succeed.
    async fn call(&self, action: &str, members: Value) -> Result<Value, String> {
        output(self.exchange(action, self.encode(action, &members)).await?)
    }

    fn compare(&mut self, expected: &Value, found: &Value, is_partial: bool) -> Result<(), String> {
        let projected = project(expected, found, is_partial);
        self.known.matches_value(expected, &projected)
    }

    /// Runs a step that has its expectation in itself.
    async fn shorthand(&mut self, step: &Step, word: &str, rest: &str) -> Result<(), String> {
        let [first, second] = words(rest);
        match word {
            "topic" => self.create_topic(first, object(second)).await,
            "queue" => self.create_queue(first, object(second)).await,
            "subscribe" | "raw" => self.subscribe(words(rest), word == "raw").await,
            "has" => {
                let (kind, members) = self.target(first);
                let found = self.call(&format!("Get{kind}Attributes"), members).await?;
                self.compare(&json(second), &found["Attributes"], true)
            }
            "gets" => self.gets(first, json(second)).await,
            "body" => self.gets(first, json!([step.body_lines.join("\n")])).await,
            "token" => {
                let [queue, kind] = words(second);
                let start =
                    format!("{{\n  \"Type\" : \"{kind}\",\n  \"MessageId\" : \"«uuid»\",\n");
                let body = format!("{start}  \"Token\" : \"«hex {first}»\"«any»");
                self.gets(queue, json!([body])).await
            }
            "match" | "miss" => {
                let (body, attributes) = match first {
                    "body" => (second, json!({})),
                    _ => ("m", json(second)),
                };
                let members =
                    json!({ "TopicArn": "«t»", "Message": body, "MessageAttributes": attributes });
                self.call("Publish", members).await?;
                let arrivals = usize::from(word == "match");
                self.gets("q", vec![body; arrivals].into()).await
            }
            "as" => {
                let callers = [("alice", Some(ALICE)), ("bob", Some(BOB)), ("nobody", None)];
                self.caller = callers.iter().find(|it| it.0 == rest).unwrap().1;
                Ok(())
            }
            "clock" => {
                scheduler::steps::clock(self.server, rest, &mut self.known).await;
                Ok(())
            }
            "wait" => {
                tokio::time::sleep(Duration::from_secs(seconds(rest))).await;
                Ok(())
            }
            "differ" | "rise" => {
                let (first, second) = (self.known.fill(first), self.known.fill(second));
                let holds = first < second || (word == "differ" && first != second);
                is_so(holds, format!("{first} and {second}"))
            }
            _ => panic!("line {}: no step begins with {word}", step.line),
        }
    }

    /// The name in the table and on the server. Sets the attribute `fifo` if the name requires it.
    fn names(&mut self, name: &str, fifo: &str, attributes: &mut Value) -> (String, String) {
        let (short, suffix) = name.split_at(name.find('.').unwrap_or(name.len()));
        if !suffix.is_empty() {
            attributes[fifo] = json!("true");
        }
        let full = format!("{short}-{}{suffix}", self.line);
        self.known.name(format!("{short}.name"), &full);
        (short.to_owned(), full)
    }

    async fn create_topic(&mut self, name: &str, mut attributes: Value) -> Result<(), String> {
        let (short, full) = self.names(name, "FifoTopic", &mut attributes);
        let arn = format!("{}:{full}", arn("sns", self.caller.unwrap()));
        self.known.name(short, &arn);
        let members = json!({ "Name": full, "Attributes": attributes });
        let found = self.call("CreateTopic", members).await?;
        self.compare(&json!({ "TopicArn": arn }), &found, false)
    }

    async fn create_queue(&mut self, name: &str, mut attributes: Value) -> Result<(), String> {
        let (short, full) = self.names(name, "FifoQueue", &mut attributes);
        let owner = self.caller.unwrap();
        let arn = format!("{}:{full}", arn("sqs", owner));
        self.known.name(format!("{short}.arn"), arn);
        let url = format!("http://{HOST}/{}/{full}", owner.tenant);
        self.known.name(short, url);
        let members = json!({ "QueueName": full, "Attributes": attributes });
        self.call("sqs:CreateQueue", members).await.map(drop)
    }

    async fn subscribe(&mut self, words: [&str; 4], is_raw: bool) -> Result<(), String> {
        let [name, topic, queue, attributes] = words;
        let mut attributes = object(attributes);
        if is_raw {
            attributes["RawMessageDelivery"] = json!("true");
        }
        let members = json!({
            "TopicArn": format!("«{topic}»"),
            "Protocol": "sqs",
            "Endpoint": format!("«{queue}.arn»"),
            "Attributes": attributes,
            "ReturnSubscriptionArn": "true",
        });
        let found = self.call("Subscribe", members).await?;
        let arn = found["SubscriptionArn"].as_str().unwrap_or_default();
        self.known.name(name, arn);
        self.known.matches(&format!("«{topic}»:«uuid»"), arn)
    }

    /// Compares all messages of a queue: in their order if it is FIFO, or else sorted by body.
    async fn gets(&mut self, queue: &str, mut expected: Value) -> Result<(), String> {
        let url = self.known.fill(&format!("«{queue}»"));
        let owner = if url.contains(BOB.tenant) { BOB } else { ALICE };
        let mut found = state::drain(self.server, owner, &url).await;
        if !url.ends_with(".fifo") {
            found.sort_by_key(|message| message["Body"].to_string());
        }
        for message in expected.as_array_mut().unwrap() {
            if message.is_string() {
                *message = json!({ "Body": message });
            }
        }
        self.compare(&expected, &found.into(), true)
    }
}

/// The beginning of the ARNs of a tenant.
fn arn(service: &str, owner: Signer) -> String {
    format!("arn:aws:{service}:us-east-1:{}", owner.tenant)
}

fn output(outcome: Outcome) -> Result<Value, String> {
    match outcome {
        Outcome::NoOutput => Ok(Value::Null),
        Outcome::Output(output) => Ok(output),
        Outcome::Error { shape, message } => Err(format!("{shape}: {}", shown(&message))),
    }
}
