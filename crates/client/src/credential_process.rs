//! Runs the `credential_process` of an AWS profile. Its output and arguments may be secret, so errors never quote them.

use crate::setting_form;
use anyhow::{Context, bail, ensure};
use chrono::DateTime;
use serde_json::Value;
use std::io::{IsTerminal, Read, stdin};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use zeroize::Zeroizing;

/// How long the process may run: long enough to type a one-time password.
const RUN_LIMIT: Duration = Duration::from_secs(120);

/// The pause between checks whether it has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The most output that is read, in bytes. A session token has a few thousand.
const OUTPUT_BYTES_MAX: u64 = 64 << 10;

/// An access key.
pub struct AccessKey {
    /// The access key id.
    pub id: String,
    /// The secret access key.
    pub secret: Zeroizing<String>,
    /// The token of temporary credentials.
    pub session_token: Option<Zeroizing<String>>,
    /// `None` if it does not expire, or the source does not say.
    pub expires_at: Option<SystemTime>,
}

impl AccessKey {
    /// A key without a known expiry.
    pub fn new(id: String, secret: String, session_token: Option<String>) -> Self {
        Self {
            id,
            secret: Zeroizing::new(secret),
            session_token: session_token.map(Zeroizing::new),
            expires_at: None,
        }
    }
}

/// Runs a command line without a shell, as the AWS CLI does.
pub fn run(command_line: &str) -> anyhow::Result<AccessKey> {
    let words = shlex::split(command_line).context("the command has an unclosed quote")?;
    let (program, arguments) = words.split_first().context("the command is empty")?;
    // It may prompt on a terminal, but must not consume a piped message body.
    let input = if stdin().is_terminal() {
        Stdio::inherit()
    } else {
        Stdio::null()
    };
    let child = Command::new(program)
        .args(arguments)
        .stdin(input)
        .stdout(Stdio::piped())
        .spawn();
    let child = child.with_context(|| format!("cannot run {program:?}"))?;
    parse(&output(child)?)
}

fn output(mut child: Child) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let pipe = child.stdout.take().expect("its output is piped");
    let reader = thread::spawn(move || {
        let mut bytes = Zeroizing::new(Vec::new());
        pipe.take(OUTPUT_BYTES_MAX)
            .read_to_end(&mut bytes)
            .map(|_| bytes)
    });
    let began = Instant::now();
    while began.elapsed() < RUN_LIMIT {
        if let Some(status) = child.try_wait()?
            && reader.is_finished()
        {
            ensure!(status.success(), "the command failed ({status})");
            return Ok(reader.join().expect("reading does not panic")?);
        }
        thread::sleep(POLL_INTERVAL);
    }
    child.kill()?;
    child.wait()?;
    bail!("the command did not finish within {RUN_LIMIT:?}")
}

fn parse(output: &[u8]) -> anyhow::Result<AccessKey> {
    let output = output.strip_prefix("\u{feff}".as_bytes()).unwrap_or(output);
    let json: Value = serde_json::from_slice(output).context("the output is not JSON")?;
    ensure!(json["Version"] == 1, "the output must have \"Version\": 1");
    let optional = |name: &str| {
        let value = json[name].as_str().filter(|value| !value.is_empty());
        value.map(str::to_owned)
    };
    let required = |name: &str| optional(name).with_context(|| format!("the output has no {name}"));
    let mut key = AccessKey::new(
        required("AccessKeyId")?,
        required("SecretAccessKey")?,
        optional("SessionToken"),
    );
    setting_form::check("AccessKeyId in the output", &key.id)?;
    if let Some(token) = &key.session_token {
        setting_form::check_header("SessionToken in the output", token)?;
    }
    if let Some(text) = optional("Expiration") {
        let time = DateTime::parse_from_rfc3339(&text).ok();
        let time = time.context("Expiration is not an RFC 3339 timestamp")?;
        let seconds = u64::try_from(time.timestamp()).unwrap_or_default();
        key.expires_at = Some(UNIX_EPOCH + Duration::from_secs(seconds));
    }
    Ok(key)
}
