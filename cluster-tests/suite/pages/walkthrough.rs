//! The commands of `docs/multi-tenancy.md` work as they stand there, and print what the page shows.
//!
//! A `text output` block follows the commands that print it. Its lines must appear in order; `…` is any text, and the
//! width of white space is ignored.

use anyhow::Context;
use hikyaku_cluster_tests::process::Server;

use super::Page;
use super::commands::{CLIENTS, OPERATORS, run};

/// Attempts, 0.2 s apart, of commands that read something that is recorded in the background.
const ATTEMPTS: u32 = 300;

/// Keeps the trace out of the captured output, and shows that output after a failure.
const PRELUDE: &str = "exec 3>&2; BASH_XTRACEFD=3; trap 'cat printed' EXIT\n";

/// A bash pattern for output whose white space is squeezed.
fn pattern(output: &str) -> String {
    let parts = output
        .split(['…', '\n'])
        .filter(|it| !it.trim().is_empty())
        .map(|part| {
            let words: Vec<&str> = part.split_whitespace().collect();
            format!("'{}'*", words.join(" ").replace('\'', r"'\''"))
        });
    format!("*{}", parts.collect::<String>())
}

/// Runs the commands until they print this output.
fn checked(commands: &str, output: &str, attempts: u32) -> String {
    let pattern = pattern(output);
    format!(
        "for ((attempt = 1; ; attempt++)); do
            {{\n{commands}}} > printed 2>&1
            if [[ $(tr -s ' \\n' ' ' < printed) == {pattern} ]]; then break; fi
            test $attempt -lt {attempts}
            sleep 0.2
        done\n"
    )
}

#[tokio::test(crate = "seeded")]
async fn a_tenant_goes_from_sign_up_to_offboarding() -> anyhow::Result<()> {
    let page = Page::read("docs/multi-tenancy.md");
    let blocks = page.blocks();
    let (mut script, mut outputs) = (PRELUDE.to_owned(), 0);
    for (index, block) in blocks.iter().enumerate() {
        let attempts = match block.info {
            "sh run=tenants" => 1,
            "sh run=tenants-eventually" => ATTEMPTS,
            _ => continue,
        };
        let output = blocks.get(index + 1).filter(|it| it.info == "text output");
        outputs += usize::from(output.is_some());
        script += &checked(&block.text, output.map_or("", |it| &it.text), attempts);
    }
    let shown = blocks.iter().filter(|it| it.info == "text output").count();
    assert!(outputs > 0 && outputs == shown, "every output is checked");

    let server = Server::start_with(&["--multi-tenant"]).await?;
    let admin = server.admin();
    let script = script.replace(CLIENTS, &server.address().to_string());
    let script = script.replace(OPERATORS, &admin.to_string());
    let script = format!("export HIKYAKU_ADMIN_ADDRESS={admin}\n{script}");
    let result = run(&page, &script, &tempfile::tempdir()?).await;
    result.with_context(|| server.log_tail())
}
