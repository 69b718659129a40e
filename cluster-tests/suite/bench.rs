//! `hikyaku bench` as people use it: the built binary against a server, checked by its exit code and JSON.

use std::process::{Output, Stdio};

use anyhow::{Context, bail, ensure};
use hikyaku_chaos::client::{Outgoing, Wanted};
use hikyaku_cluster_tests::process::{Server, binary};
use hikyaku_test_support::wait::Wait;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

fn bench(server: &Server, flags: &str) -> anyhow::Result<Command> {
    let mut command = Command::new(binary()?);
    command
        .args(["bench", "--json", "--warm-up", "0", "--endpoint"])
        .arg(format!("http://{}", server.address()))
        .args(flags.split_whitespace())
        .stdin(Stdio::null())
        .kill_on_drop(true);
    Ok(command)
}

/// The report of a run that was right.
fn report(output: &Output) -> anyhow::Result<Value> {
    let (out, err) = (&output.stdout, String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{}: {err}", output.status);
    let report: Value = serde_json::from_slice(out).context("a report in JSON")?;
    assert_eq!(report["schema_version"], 1);
    assert_eq!(report["ok"], true);
    assert_eq!(report["drained"], true);
    let check = &report["check"];
    assert_eq!(check["received"], check["acknowledged"], "{check}");
    assert_eq!(check["deleted"], check["acknowledged"], "{check}");
    Ok(report)
}

/// A run that has begun to measure, and that lasts until it is interrupted.
async fn measuring(server: &Server, flags: &str) -> anyhow::Result<Child> {
    let mut child = bench(server, &format!("--seconds 600 {flags}"))?
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let stderr = child.stderr.as_mut().context("a pipe")?;
    let mut lines = BufReader::new(stderr).lines();
    let mut notes = Vec::new();
    while let Some(line) = lines.next_line().await? {
        if line.contains("measuring") {
            return Ok(child);
        }
        notes.push(line);
    }
    bail!("the run ended before its measurement: {notes:?}")
}

async fn deleted_messages(server: &Server) -> anyhow::Result<u64> {
    let (_, page) = server.connect().await?.get("/metrics").await?;
    let mut total = 0;
    for row in page.lines() {
        if row.starts_with("hikyaku_messages_deleted_total{") {
            let (_, value) = row.rsplit_once(' ').context("a value")?;
            total += value.parse::<u64>()?;
        }
    }
    Ok(total)
}

/// Measures until the run has deleted so many messages. A fixed duration would measure nothing if the server stalled.
async fn measure_deletes(server: &Server, flags: &str, deletes: u64) -> anyhow::Result<Value> {
    let target = deleted_messages(server).await? + deletes;
    let mut child = measuring(server, flags).await?;
    let has_deleted = async || {
        ensure!(child.try_wait()?.is_none(), "the run ended early");
        Ok(deleted_messages(server).await? >= target)
    };
    Wait::for_secs(300)
        .until("the deletes", has_deleted)
        .await?;
    interrupt(&child)?;
    report(&child.wait_with_output().await?)
}

fn number(report: &Value, pointer: &str) -> f64 {
    let number = report.pointer(pointer).and_then(Value::as_f64);
    number.unwrap_or_else(|| panic!("no number {pointer} in {report:#}"))
}

async fn queues(server: &Server) -> anyhow::Result<Value> {
    let mut connection = server.connect().await?;
    let answer = connection
        .call("ListQueues", &serde_json::json!({}))
        .await?;
    Ok(answer["QueueUrls"].clone())
}

#[tokio::test(crate = "seeded")]
async fn bench_keeps_a_schedule_and_leaves_no_queue() -> anyhow::Result<()> {
    let server = Server::start().await?;
    let flags = "--queues 2 --batch 1 --rate 100 --body-bytes 54 --attributes 2";
    let report = measure_deletes(&server, flags, 200).await?;
    let due = 100.0 * number(&report, "/measured_seconds");
    let sends = number(&report, "/send/latency_ms/samples");
    // A machine that is slow sends late, not less.
    let unsent = number(&report, "/unsent_calls");
    let errors = report["send"]["errors"].as_object().context("the errors")?;
    let failed: f64 = errors.values().filter_map(Value::as_f64).sum();
    // One send depends on where the window begins, and a tenth on the rounding of its length.
    let tolerance = 1.1;
    assert!(
        sends <= due + tolerance && sends + unsent + failed >= due - tolerance,
        "{report:#}"
    );
    for (least, most) in [
        ("p50", "p90"),
        ("p90", "p99"),
        ("p99", "p99_9"),
        ("p99_9", "max"),
    ] {
        for part in ["send", "receive", "delete", "end_to_end"] {
            let of = |name| number(&report, &format!("/{part}/latency_ms/{name}"));
            assert!(0.0 < of(least) && of(least) <= of(most), "{report:#}");
        }
    }
    let left = queues(&server).await?;
    assert!(left.as_array().is_none_or(Vec::is_empty), "{left}");
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn bench_keeps_a_fifo_backlog_deep() -> anyhow::Result<()> {
    let server = Server::start().await?;
    let flags = "--fifo --groups 20 --preload 1003 --keep-depth --producers 4";
    let report = measure_deletes(&server, flags, 1500).await?;
    assert_eq!(number(&report, "/preload/messages"), 1003.0);
    let sent = number(&report, "/check/acknowledged");
    assert!(sent > 1003.0, "{report:#}");
    // What is in flight, or deleted and not replaced yet, is less than the connections can hold.
    assert!(
        (1003.0 - number(&report, "/backlog")).abs() <= 200.0,
        "{report:#}"
    );
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn bench_measures_the_receives_of_a_backlog_until_it_is_gone() -> anyhow::Result<()> {
    let server = Server::start().await?;
    let flags = "--phase receives --preload 500 --seconds 600 --keep";
    let report = report(&bench(&server, flags)?.output().await?)?;
    // The last of them may come when the backlog was just found to be gone; the check sees all.
    let received = number(&report, "/receive/messages");
    assert!((1.0..=500.0).contains(&received), "{report:#}");
    assert_eq!(number(&report, "/send/calls"), 0.0);
    let left = queues(&server).await?;
    assert_eq!(left.as_array().map(Vec::len), Some(1), "{left}");
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn bench_verifies_each_queue_of_a_topic_and_leaves_no_topic() -> anyhow::Result<()> {
    let server = Server::start().await?;
    let load = "--queues 3 --producers 2 --consumers 3 --preload 21 --rate 40";
    let raw = format!("--topic raw --batch 1 --attributes 2 {load}");
    let envelope = format!("--topic envelope --batch 2 --fifo --high-throughput {load}");
    for (delivery, flags) in [("raw", raw), ("envelope", envelope)] {
        let report = measure_deletes(&server, &flags, 3 * (21 + 60)).await?;
        assert_eq!(report["plan"]["topic"], delivery);
        assert_eq!(report["preload"]["messages"], 21);
        assert_eq!(report["check"]["duplicates"], 0);
        let published = 21.0 + number(&report, "/send/messages");
        let received = number(&report, "/check/received");
        assert!(received >= 3.0 * published, "{report:#}");
    }
    let mut connection = server.connect().await?;
    let (status, topics) = connection
        .get("/?Action=ListTopics&Version=2010-03-31")
        .await?;
    assert!(status == 200 && !topics.contains("TopicArn"), "{topics}");
    Ok(())
}

/// A run that sends and is measuring, and the queue it sends to.
async fn sending(server: &Server, flags: &str) -> anyhow::Result<(Child, String)> {
    let child = measuring(server, &format!("--phase sends --rate 50 {flags}")).await?;
    let url = queues(server).await?[0]
        .as_str()
        .context("a queue")?
        .to_owned();
    Ok((child, url))
}

fn interrupt(child: &Child) -> anyhow::Result<()> {
    let pid = Pid::from_raw(i32::try_from(child.id().context("it runs")?)?);
    Ok(kill_process(pid.context("a process")?, Signal::INT)?)
}

#[tokio::test(crate = "seeded")]
async fn bench_ends_after_its_seconds() -> anyhow::Result<()> {
    let server = Server::start().await?;
    let output = bench(&server, "--rate 50 --seconds 1")?.output().await?;
    // The exit code depends on whether the server responded within that second.
    let report: Value = serde_json::from_slice(&output.stdout)?;
    assert_eq!(report["interrupted"], false);
    assert_eq!(report["drained"], true);
    assert!(number(&report, "/measured_seconds") >= 1.0, "{report:#}");
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn an_interrupted_bench_reports() -> anyhow::Result<()> {
    let server = Server::start().await?;
    let (child, url) = sending(&server, "--fifo --high-throughput").await?;
    let mut connection = server.connect().await?;
    // So many that those whose answers are still on their way are not all of them.
    let has_sent = async || Ok(connection.counts(&url).await?.total() >= 50);
    Wait::for_secs(300).until("50 messages", has_sent).await?;
    interrupt(&child)?;
    let report = report(&child.wait_with_output().await?)?;
    assert_eq!(report["interrupted"], true);
    assert!(number(&report, "/measured_seconds") < 600.0);
    assert!(number(&report, "/send/messages") > 0.0);
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn bench_fails_when_a_message_is_stolen_or_slipped_in() -> anyhow::Result<()> {
    let server = Server::start().await?;
    let (child, url) = sending(&server, "--visibility-timeout 2 --timeout 20").await?;
    let mut connection = server.connect().await?;
    let one = Wanted {
        max: 1,
        visibility_timeout: Some(600),
        wait: Some(20),
    };
    let stolen = connection.receive(&url, one).await?;
    ensure!(stolen.len() == 1, "a message to steal");
    let stranger = Outgoing {
        body: "hello".to_owned(),
        ..Outgoing::default()
    };
    connection.send(&url, &[stranger]).await?.remove(0)?;
    interrupt(&child)?;
    let output = child.wait_with_output().await?;
    assert_eq!(output.status.code(), Some(1));
    let report: Value = serde_json::from_slice(&output.stdout)?;
    assert_eq!(report["ok"], false);
    assert_eq!(report["drained"], false);
    assert_eq!(number(&report, "/check/lost"), 1.0, "{report:#}");
    // It is not the run's to delete, and comes with each visibility timeout.
    assert!(number(&report, "/check/foreign") >= 1.0, "{report:#}");
    let words = report["wrong"].as_str().context("words")?;
    assert!(
        words.starts_with("verification failed: 1 lost, "),
        "{words}"
    );
    let err = String::from_utf8(output.stderr)?;
    assert!(err.ends_with(&format!("hikyaku: {words}\n")), "{err}");
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn bench_refuses_bad_flags_and_dead_endpoints() -> anyhow::Result<()> {
    let run = async |flags: &[&str]| {
        let output = Command::new(binary()?)
            .arg("bench")
            .args(flags)
            .output()
            .await?;
        anyhow::Ok((output.status.code(), String::from_utf8(output.stderr)?))
    };
    let (code, words) = run(&["--batch", "1001"]).await?;
    assert_eq!(code, Some(2), "{words}");
    assert_eq!(
        words,
        "hikyaku: --batch must be between 1 and 1000, got 1001\n"
    );
    // Nothing listens on the discard port.
    let (code, words) = run(&["--endpoint", "http://127.0.0.1:9"]).await?;
    assert_eq!(code, Some(1), "{words}");
    assert!(
        words.contains("cannot create queue hikyaku-bench-"),
        "{words}"
    );
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn bench_enables_large_batches() -> anyhow::Result<()> {
    let server = Server::start().await?;
    let report = measure_deletes(
        &server,
        "--batch 100 --rate 200 --producers 1 --consumers 1",
        300,
    )
    .await?;
    let messages = number(&report, "/send/messages");
    assert_eq!(messages, 100.0 * number(&report, "/send/calls"));
    Ok(())
}
