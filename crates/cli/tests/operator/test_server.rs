//! `hikyaku dev` as the server of a project's tests.

use crate::{run, shown};
use hikyaku_test_support::process::{Log, Process};
use hikyaku_test_support::wait::{Wait, retry};
use serde_json::Value;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use tempfile::TempDir;

const WAIT: Wait = Wait::for_secs(120).every_ms(5);

struct TestServer {
    process: Process,
    folder: TempDir,
    endpoint: String,
    admin: String,
}

impl TestServer {
    /// Starts on free ports with the queue `declared`, and reads the line with the addresses.
    fn start(flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("queues.toml"), "[declared]").unwrap();
        let output = Log(folder.path().join("output"));
        let mut command = Command::new(env!("CARGO_BIN_EXE_hikyaku"));
        command.args(["dev", "--ephemeral", "--free-ports", "--queues=queues.toml"]);
        command.args(flags).current_dir(&folder).env_clear();
        command
            .env("TMPDIR", folder.path())
            .stdout(File::create(&output.0).unwrap());
        let mut process = Process::spawn(&mut command, Log(folder.path().join("log"))).unwrap();
        let addresses = WAIT.poll_blocking(|| {
            process.ensure_running()?;
            serde_json::from_str::<Value>(&output.text()).map_err(retry)
        });
        let addresses = addresses.unwrap();
        let text = |name: &str| addresses[name].as_str().unwrap().to_owned();
        Self {
            process,
            folder,
            endpoint: text("endpoint"),
            admin: text("admin"),
        }
    }

    /// Sends a request, and leaves the response to be read.
    fn send(&self, request_line: &str, headers: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.endpoint.trim_start_matches("http://")).unwrap();
        let request = format!("{request_line} HTTP/1.0\r\n{headers}\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        stream
    }

    fn request(&self, request_line: &str, headers: &str) -> String {
        let mut response = String::new();
        self.send(request_line, headers)
            .read_to_string(&mut response)
            .unwrap();
        response
    }

    #[track_caller]
    fn expect(&self, action: &str, text: &str) {
        let response = self.request(&format!("GET /?Action={action}"), "");
        assert!(response.contains(text), "{action}: {response}");
    }

    #[track_caller]
    fn command(&self, line: &str) -> String {
        let arguments: Vec<&str> = line.split(' ').chain(["--admin", &self.admin]).collect();
        shown(&arguments, &[])
    }

    #[track_caller]
    fn reset(&self) {
        shown(&["dev", "reset"], &[("AWS_ENDPOINT_URL", &self.endpoint)]);
    }

    fn data_dir(&self) -> PathBuf {
        let mut paths = fs::read_dir(&self.folder)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        paths.find(|path| path.is_dir()).unwrap()
    }

    fn descriptors(&self) -> usize {
        fs::read_dir(format!("/proc/{}/fd", self.process.id()))
            .unwrap()
            .count()
    }
}

#[test]
fn a_reset_restores_the_state_at_startup_and_leaves_other_servers_alone() {
    let (server, other) = (TestServer::start(&[]), TestServer::start(&[]));
    let state = || {
        ["queue", "topic", "bus", "schedule"]
            .map(|kind| server.command(&format!("{kind} list -o name")))
    };
    let at_startup = state();
    fs::write(server.data_dir().join("log.txt"), "the user's").unwrap();
    other.command("queue create kept");
    // The second round would fail on a name, a cooldown or a deduplication id of the first.
    for _ in 0..2 {
        for line in [
            "queue create deleted",
            "queue create jobs.fifo",
            "send jobs.fifo body --group g --deduplication-id d",
            "topic create news",
            "bus create shop",
            "schedule create once at(2099-01-01T00:00:00) declared",
        ] {
            server.command(line);
        }
        server.expect("ReceiveMessage&QueueUrl=jobs.fifo", "<Body>body<");
        server.expect("DeleteQueue&QueueUrl=deleted", "200 OK");
        server.expect("PurgeQueue&QueueUrl=declared", "200 OK");
        server.command("send declared body");
        let _long_poll = server.send(
            "GET /?Action=ReceiveMessage&QueueUrl=jobs.fifo&WaitTimeSeconds=20",
            "",
        );

        server.reset();
        assert!(server.request("GET /readyz", "").contains("200 OK"));
        let status: Value =
            serde_json::from_str(&server.command("cluster finalize --dry-run -o json")).unwrap();
        assert_eq!(status["finalized"], true, "{status}");
        assert_eq!(state(), at_startup);
        assert_eq!(server.command("peek declared -o json").trim(), "[]");
    }
    assert_eq!(other.command("queue list -o name"), "declared\nkept\n");
    assert!(server.data_dir().join("log.txt").exists());
    let output = fs::read_to_string(server.folder.path().join("output")).unwrap();
    assert_eq!(output.lines().count(), 1, "{output}");
}

#[test]
fn concurrent_resets_succeed_and_leak_no_descriptors() {
    let server = TestServer::start(&[]);
    let at_startup = server.descriptors();
    for _ in 0..5 {
        thread::scope(|scope| {
            for _ in 0..3 {
                scope.spawn(|| server.reset());
            }
        });
    }
    let closed = WAIT.poll_blocking(|| match server.descriptors() {
        now if now <= at_startup + 2 => Ok(()),
        now => Err(retry(format_args!("{now} descriptors, from {at_startup}"))),
    });
    closed.unwrap();
}

#[test]
fn neither_a_web_page_nor_a_get_resets() {
    let server = TestServer::start(&[]);
    server.command("queue create kept");
    let response = server.request("POST /_hikyaku/reset", "Origin: http://shop.example\r\n");
    assert!(response.contains("403 Forbidden"), "{response}");
    server.request("GET /_hikyaku/reset", "");
    assert_eq!(server.command("queue list -o name"), "declared\nkept\n");
}

#[test]
fn a_server_with_access_keys_offers_no_reset() {
    let server = TestServer::start(&["--multi-tenant"]);
    server.command("queue create kept");
    let output = run(&["dev", "reset", "--endpoint-url", &server.endpoint], &[]);
    assert!(
        output.code == 1 && output.notes.contains("without access keys"),
        "{output:?}"
    );
    assert_eq!(server.command("queue list -o name"), "declared\nkept\n");
}

#[test]
fn queues_are_created_on_first_use_only_if_asked() {
    let server = TestServer::start(&[]);
    server.expect(
        "SendMessage&QueueUrl=jobs&MessageBody=1",
        "NonExistentQueue",
    );

    let server = TestServer::start(&["--auto-create-queues"]);
    server.expect("SendMessage&QueueUrl=/queue/jobs&MessageBody=1", "200 OK");
    server.expect("ReceiveMessage&QueueUrl=jobs", "<Body>1<");
    server.expect("GetQueueUrl&QueueName=jobs.fifo", "/000000000000/jobs.fifo");
    server.expect(
        "GetQueueAttributes&QueueUrl=jobs.fifo&AttributeName.1=FifoQueue",
        "true",
    );
    server.expect("DeleteQueue&QueueUrl=jobs", "200 OK");
    for action in [
        "ReceiveMessage&QueueUrl=jobs",
        "DeleteQueue&QueueUrl=unused",
        "ReceiveMessage&QueueUrl=/111111111111/theirs",
    ] {
        server.expect(action, "NonExistentQueue");
    }
    assert_eq!(
        run(&["peek", "misspelt", "--admin", &server.admin], &[]).code,
        1
    );
    assert_eq!(
        server.command("queue list -o name"),
        "declared\njobs.fifo\n"
    );
}

#[test]
fn arns_of_any_region_name_the_same_queues_and_topics() {
    let server = TestServer::start(&[]);
    let signed = "Authorization: AWS4-HMAC-SHA256 Credential=any/20260101/eu-west-1/sqs/aws4_request, Signature=0\r\n";
    let (queue, topic) = (
        "arn:aws:sqs:elasticmq:000000000000:declared",
        "arn:aws:sns:elasticmq:000000000000:news",
    );
    let policy = format!("%7B%22deadLetterTargetArn%22:%22{queue}%22,%22maxReceiveCount%22:1%7D");
    for action in [
        format!(
            "CreateQueue&QueueName=jobs&Attribute.1.Name=RedrivePolicy&Attribute.1.Value={policy}"
        ),
        format!("StartMessageMoveTask&SourceArn={queue}"),
        "CreateTopic&Name=news".to_owned(),
        format!(
            "Subscribe&TopicArn={topic}&Protocol=sqs&Endpoint={}",
            queue.replace("declared", "jobs")
        ),
        format!("Publish&TopicArn={topic}&Message=published"),
    ] {
        let response = server.request(&format!("GET /?Action={action}"), signed);
        assert!(response.contains("200 OK"), "{action}: {response}");
    }
    server.expect("ReceiveMessage&QueueUrl=jobs", "published");
}
