//! The report of `hikyaku chaos` as text.

use crate::output::escape;
use crate::output::table::Table;
use clap::builder::styling::Style;
use hikyaku_chaos::Report;
use hikyaku_chaos::report::Verdict;

/// The whole text, which ends with the verdict.
pub fn render(report: &Report) -> String {
    let mut parts = vec![
        overview(report).text(true, Style::new()),
        checks(report).text(true, Style::new()),
    ];
    if !report.gaps.is_empty() {
        parts.push(gaps(report).text(true, Style::new()));
    }
    if report.steps().next().is_some() {
        parts.push(steps(report).text(true, Style::new()));
    }
    for violation in &report.violations {
        let operations = violation
            .operations
            .iter()
            .map(|it| format!("  {}\n", escape::line(it)));
        parts.push(format!(
            "{}: {}\n{}",
            violation.rule,
            escape::line(&violation.message),
            operations.collect::<String>()
        ));
    }
    let reasons = match report.verdict {
        Verdict::Pass => vec![report.conclusion()],
        Verdict::Fail | Verdict::Inconclusive => report.reasons.clone(),
    };
    let label = report.verdict.label();
    parts.push(
        reasons
            .iter()
            .map(|it| format!("{label}: {}\n", escape::multiline(it).replace('\n', "\n  ")))
            .collect(),
    );
    parts.join("\n")
}

fn overview(report: &Report) -> Table {
    let (traffic, latency) = (&report.traffic, report.traffic.send_latency_ms);
    let mut page = Table::page();
    let mut line = |name: &str, text: String| page.row([name, &text]);
    line("target", report.target.clone());
    if let Some(upgrade) = &report.upgrade {
        line("upgrade", upgrade.describe());
    }
    line("seed", report.seed.to_string());
    line(
        "messages",
        format!(
            "{} sent, {} delivered, {} deleted",
            traffic.sent, traffic.delivered, traffic.deleted
        ),
    );
    line("topics", report.topics());
    line("power loss", report.power_loss());
    line(
        "requests",
        format!(
            "{} in {} s, {} failed",
            traffic.requests,
            report.duration_ms / 1_000,
            traffic.failed_requests
        ),
    );
    line(
        "send latency",
        format!(
            "p50 {} ms, p99 {} ms, max {} ms",
            latency.p50, latency.p99, latency.max
        ),
    );
    for (code, count) in &report.send_errors {
        line("failed sends", format!("{count} {code}"));
    }
    for file in &report.files {
        line("kept", file.display().to_string());
    }
    page
}

fn checks(report: &Report) -> Table {
    let mut table = Table::new(&["RULE", "CASES", "RESULT"]);
    for check in &report.checks {
        table.row([
            check.rule.to_owned(),
            check.checked.to_string(),
            check.result(),
        ]);
    }
    table
}

fn steps(report: &Report) -> Table {
    let mut table = Table::new(&["STEP", "TARGET", "START", "GAP"]);
    for step in report.steps() {
        table.row([
            step.fault.name(),
            step.victims.clone(),
            format!("{:.1} s", step.began_ms as f64 / 1e3),
            format!("{} ms", step.gap_ms),
        ]);
    }
    table
}

fn gaps(report: &Report) -> Table {
    let mut table = Table::new(&["FAULT", "COUNT", "TOOK EFFECT", "GAP P50", "P99", "MAX"]);
    for gaps in &report.gaps {
        let values = gaps
            .gap_ms
            .map(|it| [it.p50, it.p99, it.max].map(|ms| format!("{ms} ms")));
        let counts = [
            gaps.fault.name(),
            gaps.injected.to_string(),
            gaps.effective.to_string(),
        ];
        table.row(
            counts
                .into_iter()
                .chain(values.unwrap_or_else(|| ["-"; 3].map(str::to_owned))),
        );
    }
    table
}
