//! The startup of `hikyaku dev`, and its use in place of other SQS emulators.

use crate::server::free_address;
use crate::{run, shown};
use hikyaku_test_support::process::{Log, Process};
use hikyaku_test_support::wait::{Wait, retry};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::thread;
use tempfile::TempDir;

/// Frequent, so that requests arrive while the server starts.
const WAIT: Wait = Wait::for_secs(120).every_ms(1);

/// A server that may still be starting.
struct Starting {
    process: Process,
    address: String,
    folder: TempDir,
}

impl Starting {
    fn new(queues: &str, flags: &[&str]) -> Self {
        let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
        std::fs::write(folder.path().join("queues.toml"), queues).unwrap();
        let flags = [&["--queues", "queues.toml"][..], flags].concat();
        let process = spawn(&folder, &address, &flags);
        Self {
            process,
            address,
            folder,
        }
    }

    /// Sends one request as soon as the port is open, and returns the whole response.
    fn get(&self, path: &str) -> String {
        let mut stream = connect(&self.address);
        stream
            .write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())
            .unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response
    }

    #[track_caller]
    fn expect(&self, path: &str, text: &str) {
        let response = self.get(path);
        assert!(response.contains(text), "{path}: {response}");
    }
}

fn spawn(folder: &TempDir, address: &str, flags: &[&str]) -> Process {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hikyaku"));
    command.args(["dev", "--listen", address, "--data-dir", "data"]);
    command.args(flags).current_dir(folder).env_clear();
    Process::spawn(&mut command, Log(folder.path().join("log"))).unwrap()
}

fn connect(address: &str) -> TcpStream {
    let stream = WAIT.poll_blocking(|| TcpStream::connect(address).map_err(retry));
    stream.unwrap()
}

#[test]
fn early_requests_wait_and_see_the_queues() {
    let queues: Vec<String> = (10..50).map(|n| format!("[q{n}]")).collect();
    let admin = free_address();
    let server = Starting::new(&queues.join("\n"), &["--admin-listen", &admin]);
    thread::scope(|scope| {
        scope.spawn(|| server.expect("/?Action=SendMessage&QueueUrl=q49&MessageBody=1", "200 OK"));
        scope.spawn(|| server.expect("/health", "200 OK"));
        connect(&admin);
        let names = shown(&["queue", "list", "-o", "name", "--admin", &admin], &[]);
        assert_eq!(names.lines().count(), queues.len());
    });
}

#[test]
fn a_server_that_cannot_create_its_queues_is_never_ready() {
    let queues: Vec<String> = (10..50).map(|n| format!("[q{n}]")).collect();
    let admin = free_address();
    let mut server = Starting::new(
        &queues.join("\n"),
        &["--admin-listen", &admin, "--limits-tenant-queues", "39"],
    );
    let status = WAIT.poll_blocking(|| {
        if let Ok(mut stream) = TcpStream::connect(&server.address) {
            let mut response = String::new();
            // The server may exit at any point.
            let _ = stream.write_all(b"GET /readyz HTTP/1.0\r\n\r\n");
            let _ = stream.read_to_string(&mut response);
            assert!(!response.contains("200 OK"), "{response}");
        }
        server.process.exit_status()
    });
    assert_eq!(status.unwrap().code(), Some(1));
}

#[test]
fn queues_need_no_admin_port() {
    let server = Starting::new("[orders]", &["--admin-listen", ""]);
    server.expect("/?Action=ListQueues", "/000000000000/orders");
    server.expect("/readyz", "200 OK");
}

#[test]
fn clients_of_other_emulators_keep_their_urls() {
    let admin = free_address();
    let server = Starting::new(
        "[orders]",
        &[
            "--container",
            "--account-id",
            "100010001000",
            "--admin-listen",
            &admin,
        ],
    );
    server.expect(
        "/?Action=GetQueueUrl&QueueName=orders",
        "/100010001000/orders",
    );
    for path in [
        "/queue/orders?",
        "/100010001000/orders?",
        "/?QueueUrl=http://localhost/queue/orders&",
    ] {
        server.expect(&format!("{path}Action=SendMessage&MessageBody=1"), "200 OK");
    }
    let list = [
        "queue",
        "list",
        "--columns",
        "queue,visible",
        "-o",
        "csv",
        "--admin",
        &admin,
    ];
    assert_eq!(shown(&list, &[]), "queue,visible\norders,3\n");
    shown(
        &[
            "queue",
            "create",
            "theirs",
            "--tenant",
            "111111111111",
            "--admin",
            &admin,
        ],
        &[],
    );
    server.expect("/queue/theirs?Action=ReceiveMessage", "NonExistentQueue");
    server.expect("/queue/orders?Action=DeleteQueue", "200 OK");
    server.expect("/?Action=CreateQueue&QueueName=orders", "200 OK");
}

#[test]
fn files_of_other_emulators_are_rejected_as_not_toml() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for text in [
        "include classpath(\"application.conf\")\nqueues {\n  orders { }\n}\n",
        "// local\nqueues {\n  orders { }\n}\n",
        "Local: # default\n  Queues:\n    - Name: orders\n",
    ] {
        std::fs::write(&file, text).unwrap();
        let output = run(&["dev", "--queues", file.path().to_str().unwrap()], &[]);
        assert_eq!(output.code, 1);
        assert!(
            output.notes.contains("invalid TOML") && output.notes.contains("ElasticMQ"),
            "{output:?}"
        );
    }
}

#[test]
fn there_is_no_greeting_when_a_port_is_taken() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = listener.local_addr().unwrap().to_string();
    for (clients, admin) in [(&*taken, ""), ("127.0.0.1:0", &*taken)] {
        let output = run(
            &[
                "dev",
                "--ephemeral",
                "--listen",
                clients,
                "--admin-listen",
                admin,
            ],
            &[],
        );
        assert!(
            output.notes.contains("cannot listen") && !output.notes.contains("SQS at"),
            "{output:?}"
        );
    }
}

#[test]
fn the_help_is_short_and_says_where_the_other_settings_are() {
    let short = shown(&["dev", "-h"], &[]);
    assert!(
        short.lines().count() < 30 && short.lines().all(|line| line.len() <= 80),
        "{short}"
    );
    let long = shown(&["dev", "--help"], &[]);
    assert!(
        long.lines().count() < 70 && long.contains("`hikyaku server --help`"),
        "{long}"
    );
    let others = shown(&["server", "--help"], &[]);
    let mut arguments = vec!["dev".to_owned()];
    for key in hikyaku_server::config::KEYS {
        assert!(
            others.contains(&format!("--{} ", key.flag())),
            "{}",
            key.name
        );
        arguments.push(format!("--{}=x", key.flag()));
    }
    // Flags are parsed in order, so an unknown one would fail first.
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).chain(["-h"]).collect();
    assert_eq!(shown(&arguments, &[]), short);
}

#[test]
fn a_restart_says_why_it_cannot_use_the_data_directory() {
    let server = Starting::new("[kept]\n[deleted]", &["--admin-listen", ""]);
    server.expect("/?Action=DeleteQueue&QueueUrl=deleted", "200 OK");
    drop(server.process);
    let restart = |flag: &str, value: &str| {
        let flags = ["--admin-listen=", flag, value];
        let mut process = spawn(&server.folder, &free_address(), &flags);
        assert_eq!(process.wait_for_exit().unwrap().code(), Some(1));
        process.log.text()
    };
    let log = restart("--queues", "queues.toml");
    assert!(log.contains("--cluster-cooldown-ms 0"), "{log}");
    let log = restart("--account-id", "100010001000");
    assert!(log.contains("would hide the queues"), "{log}");
}

#[test]
fn a_start_completes_an_interrupted_reset() {
    let mut server = Starting::new("[declared]", &["--admin-listen="]);
    server.expect("/?Action=CreateQueue&QueueName=earlier", "200 OK");
    drop(server.process);
    let data = server.folder.path().join("data");
    std::fs::write(data.join(".erasing"), "").unwrap();
    std::fs::remove_dir_all(data.join("log")).unwrap();
    server.process = spawn(&server.folder, &server.address, &["--admin-listen="]);
    server.expect("/?Action=GetQueueUrl&QueueName=earlier", "NonExistentQueue");
    assert!(!data.join(".erasing").exists());
}

#[test]
fn a_server_outlasts_a_reset_after_which_its_file_cannot_be_applied() {
    let mut server = Starting::new("[dead]", &["--admin-listen="]);
    server.expect("/health", "200 OK");
    drop(server.process);
    let file = server.folder.path().join("queues.toml");
    std::fs::write(file, "[jobs]\nDeadLetterQueue = 'dead'").unwrap();
    server.process = spawn(
        &server.folder,
        &server.address,
        &["--admin-listen=", "--queues=queues.toml"],
    );
    server.expect("/health", "200 OK");
    let endpoint = format!("http://{}", server.address);
    let output = run(&["dev", "reset", "--endpoint-url", &endpoint], &[]);
    assert!(
        output.code == 1 && output.notes.contains("dead does not exist"),
        "{output:?}"
    );
    server.expect("/?Action=CreateQueue&QueueName=dead", "200 OK");
}
