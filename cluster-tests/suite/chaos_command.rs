//! `hikyaku chaos` as a user runs it: against a local cluster, a faulty endpoint and a correct one.

mod faulty_endpoint;

use std::fs::{self, File, Permissions};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use hikyaku_client::query::{Form, elements};
use hikyaku_cluster_tests::process::{Server, binary};
use hikyaku_metadata::FormatLevel;
use hikyaku_test_support::process::{Log, Process};
use hikyaku_test_support::wait::Wait;
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::timeout;

use faulty_endpoint::{Bug, FaultyEndpoint, MARKER};

const DEADLINE: Duration = Duration::from_secs(400);
const WAIT: Wait = Wait::for_secs(DEADLINE.as_secs()).every_ms(50);

/// The command, with a working directory that is also its home and its temporary directory.
struct Run {
    process: Process,
    folder: TempDir,
}

struct Ended {
    code: i32,
    /// Null if there is none.
    report: Value,
    stderr: String,
    folder: TempDir,
}

impl Run {
    fn start(line: &str, more: &[&str]) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let mut command = Command::new(binary()?);
        command
            .args(["-o", "json", "chaos", "--report", "report.html"])
            .args(["--seed", &seeded::seed().to_string()])
            .args(line.split(' ').chain(more.iter().copied()))
            .current_dir(&folder)
            .envs(["HOME", "TMPDIR"].map(|name| (name, folder.path())))
            .envs([
                ("AWS_ACCESS_KEY_ID", "any"),
                ("AWS_SECRET_ACCESS_KEY", "any"),
            ])
            .env_remove("AWS_PROFILE")
            .stdout(File::create(folder.path().join("stdout"))?);
        let process = Process::spawn(&mut command, Log(folder.path().join("stderr")))?;
        Ok(Self { process, folder })
    }

    fn against(endpoint: SocketAddr, line: &str, more: &[&str]) -> anyhow::Result<Self> {
        Self::start(&format!("--endpoint-url http://{endpoint} {line}"), more)
    }

    async fn wait_for_file(&self, name: &str) -> anyhow::Result<()> {
        let path = self.folder.path().join(name);
        WAIT.until(name, async || Ok(path.exists())).await
    }

    async fn interrupt(self) -> anyhow::Result<Ended> {
        self.process.signal(Signal::INT)?;
        self.end().await
    }

    async fn end(mut self) -> anyhow::Result<Ended> {
        let status = WAIT.poll(async || self.process.exit_status()).await?;
        let stdout = fs::read_to_string(self.folder.path().join("stdout"))?;
        Ok(Ended {
            code: status.code().context("killed")?,
            report: serde_json::from_str(&stdout).unwrap_or_default(),
            stderr: self.process.log.text(),
            folder: self.folder,
        })
    }
}

impl Ended {
    /// Checks the exit code, and that the only reason starts with this text.
    fn expect(&self, code: i32, reason: Option<&str>) -> anyhow::Result<()> {
        let reasons = self.report["reasons"]
            .as_array()
            .with_context(|| self.stderr.clone())?;
        let matches = match (reasons.as_slice(), reason) {
            ([], None) => true,
            ([only], Some(start)) => only.as_str().is_some_and(|it| it.starts_with(start)),
            _ => false,
        };
        ensure!(
            self.code == code && matches,
            "exit code {}: {reasons:?} {}\n{}",
            self.code,
            self.report["violations"],
            self.stderr
        );
        Ok(())
    }

    fn page(&self) -> anyhow::Result<String> {
        Ok(fs::read_to_string(self.folder.path().join("report.html"))?)
    }
}

async fn queues(server: &Server) -> anyhow::Result<Vec<Value>> {
    let listed = server
        .connect()
        .await?
        .call("ListQueues", &json!({}))
        .await?;
    Ok(listed["QueueUrls"].as_array().cloned().unwrap_or_default())
}

async fn topics(server: &Server) -> anyhow::Result<usize> {
    let listed = server
        .connect()
        .await?
        .query(Form::new("ListTopics"))
        .await?;
    Ok(elements(&listed, "TopicArn").count())
}

/// The starts that the old binary must have had in a run with these faults and steps, sorted, by the names of their volumes.
fn expected_old_starts(records: &[Value]) -> Vec<&'static str> {
    let mut starts = Vec::new();
    for (volume, name) in [
        ("node-1", "node 1"),
        ("node-2", "node 2"),
        ("node-3", "node 3"),
        ("router", "the router"),
    ] {
        starts.push(volume);
        let mut is_old = true;
        for record in records {
            if !record["victims"]
                .as_str()
                .is_some_and(|victims| victims.starts_with(name))
            {
                continue;
            }
            match record["fault"].as_str() {
                Some("upgrade") => is_old = false,
                Some("rollback") => is_old = true,
                Some("kill" | "wipe" | "damage") => {}
                _ => continue,
            }
            starts.extend(is_old.then_some(volume));
        }
    }
    starts
}

#[tokio::test(crate = "seeded")]
async fn one_version_passes_its_faults_through_the_upgrade_steps_and_leaves_no_files()
-> anyhow::Result<()> {
    // The old binary is this one behind a script that logs its last argument, which is a server's volume.
    let folder = tempfile::tempdir()?;
    let [old, log] = ["old", "starts"].map(|name| folder.path().join(name));
    let script = format!(
        "#!/bin/sh\nfor last; do :; done\necho \"${{last##*/}}\" >>'{}'\nexec '{}' \"$@\"\n",
        log.display(),
        binary()?.canonicalize()?.display()
    );
    fs::write(&old, script)?;
    fs::set_permissions(&old, Permissions::from_mode(0o755))?;
    let faults = "kill,pause,partition,wipe,slow-disk,clock-jump,damage";
    let ended = Run::start(
        "--seconds 1 --rate 50 --faults",
        &[faults, "--upgrade-from", &old.to_string_lossy()],
    )?
    .end()
    .await?;
    ended.expect(0, None)?;
    let rows = |name: &str| ended.report[name].as_array().cloned().unwrap_or_default();
    let effective = rows("gaps").into_iter().filter(|it| it["effective"] == 1);
    let effective: Vec<Value> = effective.map(|it| it["fault"].clone()).collect();
    assert_eq!(
        effective,
        faults.split(',').chain(["finalize"]).collect::<Vec<_>>()
    );

    let (upgrade, records) = (&ended.report["upgrade"], rows("faults"));
    assert_eq!(upgrade["steps_completed"], 13);
    assert_eq!(upgrade["mixed_version_faults"], 6);
    assert_eq!(upgrade["old_version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(upgrade["format_level_after"], FormatLevel::LATEST.0);
    assert_eq!(records[records.len() - 2]["fault"], "finalize");
    let starts = fs::read_to_string(log)?;
    let mut starts: Vec<&str> = starts.lines().filter(|last| *last != "--version").collect();
    starts.sort_unstable();
    assert_eq!(starts, expected_old_starts(&records), "{records:?}");
    assert!(ended.page()?.contains("<rect class=\"step rollback\""));

    assert!(
        rows("checks").iter().all(|it| it["checked"] != 0),
        "{:?}",
        rows("checks")
    );
    assert_eq!(ended.report["topics_skipped"], Value::Null);
    assert!(ended.report["traffic"]["published"].as_u64() > Some(0));
    assert!(ended.report["traffic"]["spread_changes"].as_u64() > Some(0));
    assert!(ended.page()?.contains("<strong>PASS</strong>"));
    assert_eq!(
        fs::read_dir(&ended.folder)?.count(),
        3,
        "only the output and the report remain"
    );
    Ok(())
}

async fn run_with(bug: Bug, rules: &str) -> anyhow::Result<Ended> {
    let server = Server::start().await?;
    let endpoint = FaultyEndpoint::start(server.address(), bug).await?;
    let run = Run::against(
        endpoint.address,
        "--yes --seconds 0 --rate 1800 --rules",
        &[rules],
    )?;
    timeout(DEADLINE, endpoint.mishandled()).await??;
    run.interrupt().await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn one_mishandled_message_among_thousands_fails_the_run_by_its_rule() -> anyhow::Result<()> {
    let (lost, reordered, resurrected, duplicated) = tokio::try_join!(
        run_with(Bug::Loses, "hikyaku"),
        run_with(Bug::Reorders, "sqs"),
        run_with(Bug::Resurrects, "hikyaku"),
        run_with(Bug::Resurrects, "sqs"),
    )?;
    for (ended, rule, action) in [
        (&lost, "loss", "SendMessageBatch"),
        (&reordered, "order", "ReceiveMessage"),
        (&resurrected, "lost-delete", "DeleteMessageBatch"),
    ] {
        ended.expect(3, Some(&format!("{rule}: ")))?;
        let violation = &ended.report["violations"][0];
        assert_eq!(violation["rule"], rule);
        assert!(
            violation["operations"].to_string().contains(action),
            "{violation}"
        );
    }
    // Standard queues of Amazon SQS deliver at least once.
    duplicated.expect(0, None)?;
    assert!(
        lost.report["violations"][0]["message"]
            .as_str()
            .is_some_and(|it| it.contains(MARKER))
    );
    assert!(lost.stderr.contains("continuing without topics"));
    assert!(
        lost.report["topics_skipped"]
            .to_string()
            .contains("InvalidAction")
    );
    let page = lost.page()?;
    assert!(page.contains("&lt;script&gt;") && !page.contains("<script"));
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn a_run_that_proves_too_little_is_inconclusive_and_a_long_gap_fails() -> anyhow::Result<()> {
    let (server, paused) = tokio::try_join!(Server::start(), Server::start())?;
    let pause = format!("kill -STOP {}", paused.pid());
    let resume = format!("kill -CONT {}", paused.pid());
    let (ineffective, mistyped, short, slow) = tokio::try_join!(
        Run::against(
            server.address(),
            "--yes --seconds 1 --rate 10 --inject true --verify false",
            &[]
        )?
        .end(),
        Run::against(
            server.address(),
            "--yes --seconds 1 --rate 10 --inject true --verify no-such-program",
            &[]
        )?
        .end(),
        Run::against(server.address(), "--yes --seconds 1 --rate 10", &[])?.end(),
        Run::against(
            paused.address(),
            "--yes --seconds 1 --rate 100 --max-gap 2s --inject",
            &[&pause, "--undo", &resume]
        )?
        .end(),
    )?;
    mistyped.expect(
        4,
        Some("cannot inject the fault command: the command of --verify fails"),
    )?;
    for (ended, reason) in [
        (ineffective, "the fault command did not take effect"),
        (short, "too little traffic"),
    ] {
        let reasons = ended.report["reasons"].to_string();
        assert!(ended.code == 4 && reasons.contains(reason), "{reasons}");
    }
    slow.expect(3, Some("max-gap: "))?;
    assert_eq!(slow.report["faults"][0]["took_effect"], true);
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn it_needs_consent_undoes_its_fault_on_ctrl_c_and_touches_only_its_own_queues()
-> anyhow::Result<()> {
    let server = Server::start().await?;
    let mut connection = server.connect().await?;
    let other = connection.create_queue("hikyaku-chaos-other", &[]).await?;
    connection.send_text(&other, "kept").await?;
    let fault = [
        "--inject",
        "touch injected; sleep 300",
        "--undo",
        "touch undone",
    ];

    let unconfirmed = Run::against(server.address(), "--rate 100", &fault)?
        .end()
        .await?;
    assert_eq!(unconfirmed.code, 1);
    assert!(
        unconfirmed.stderr.contains(&server.address().to_string())
            && unconfirmed.stderr.contains("--yes")
    );
    assert!(unconfirmed.stderr.contains("see --ready"));
    assert!(!unconfirmed.folder.path().join("injected").exists());

    let run = Run::against(server.address(), "--rate 100 --yes", &fault)?;
    run.wait_for_file("injected").await?;
    assert_eq!(queues(&server).await?.len(), 8);
    assert_eq!(topics(&server).await?, 2);
    let ended = run.interrupt().await?;
    ended.expect(4, Some("the run was interrupted"))?;
    assert!(ended.folder.path().join("undone").exists());
    assert_eq!(queues(&server).await?, [other.as_str()]);
    assert_eq!(topics(&server).await?, 0);
    assert_eq!(server.connect().await?.counts(&other).await?.visible, 1);
    Ok(())
}
