//! The report as one self-contained HTML page, without scripts.

use super::chart::charts;
use super::gaps::FaultRecord;
use super::html::{escape, number, table};
use super::summary::{Report, Verdict};
use crate::plan::Rules;

const STYLE: &str = include_str!("page.css");

/// The faults that the page lists; a longer run shows those with the longest gaps.
const FAULT_ROWS_MAX: usize = 100;

/// Renders the page.
pub fn page(report: &Report) -> String {
    let sections = [
        header(report),
        violations(report),
        format!(
            "<h2>Timeline</h2>\n<p class=\"hint\">Shaded bands are faults. Sends stop before the end, while the queues are drained.</p>\n{}",
            charts(report)
        ),
        upgrade(report),
        gaps(report),
        checks(report),
        errors(report),
        faults(report),
    ];
    format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <title>Hikyaku chaos report: {}</title>\n<style>\n{STYLE}</style></head>\n<body><main>\n{}</main></body></html>\n",
        report.verdict.label(),
        sections.concat()
    )
}

fn header(report: &Report) -> String {
    let (label, traffic) = (report.verdict.label(), &report.traffic);
    let reasons = match report.verdict {
        Verdict::Pass => vec![report.conclusion()],
        Verdict::Fail | Verdict::Inconclusive => report.reasons.clone(),
    };
    let reasons: String = reasons
        .iter()
        .map(|it| format!("<p>{}</p>", escape(it)))
        .collect();
    let latency = traffic.send_latency_ms;
    let figures = [
        (
            "Duration",
            format!("{} s", number(report.duration_ms / 1_000)),
        ),
        ("Sent", number(traffic.sent)),
        ("Delivered", number(traffic.delivered)),
        ("Deleted", number(traffic.deleted)),
        (
            "Failed requests",
            format!(
                "{} of {}",
                number(traffic.failed_requests),
                number(traffic.requests)
            ),
        ),
        (
            "Send latency, p50 / p99",
            format!("{} / {} ms", number(latency.p50), number(latency.p99)),
        ),
    ];
    let figures =
        figures.map(|(name, value)| format!("<div><dt>{name}</dt><dd>{value}</dd></div>"));
    let rules = match report.rules {
        Rules::Hikyaku => "Hikyaku",
        Rules::Sqs => "Amazon SQS",
    };
    format!(
        "<h1>Hikyaku chaos report</h1>\n<p class=\"hint\">Target: {}. Guarantees of {rules}. Seed {}. Topics: {}. Power loss: {}.</p>\n\
         <section class=\"verdict {}\"><strong>{label}</strong><div>{reasons}</div></section>\n<dl>{}</dl>\n",
        escape(&report.target),
        report.seed,
        escape(&report.topics()),
        escape(&report.power_loss()),
        label.to_lowercase(),
        figures.concat()
    )
}

fn violations(report: &Report) -> String {
    let examples = report.violations.iter().map(|violation| {
        let operations = violation
            .operations
            .iter()
            .map(|it| format!("<li>{}</li>", escape(it)));
        format!(
            "<article><p><b>{}</b>: {}</p><ol>{}</ol></article>\n",
            violation.rule,
            escape(&violation.message),
            operations.collect::<String>()
        )
    });
    section(
        "Violations",
        "The first of each rule, with the operations that prove them.",
        !report.violations.is_empty(),
        &examples.collect::<String>(),
    )
}

fn upgrade(report: &Report) -> String {
    let Some(upgrade) = &report.upgrade else {
        return String::new();
    };
    let hint = format!(
        "{}. On the timeline, upgrades are blue, rollbacks orange and the finalization green.",
        escape(&upgrade.describe())
    );
    section("Upgrade", &hint, true, &records("Step", report.steps()))
}

fn gaps(report: &Report) -> String {
    let rows = report.gaps.iter().map(|gaps| {
        let at = |value: Option<u64>| value.map_or_else(|| "–".to_owned(), number);
        let cells = [
            gaps.fault.name(),
            gaps.injected.to_string(),
            gaps.effective.to_string(),
            at(gaps.gap_ms.map(|it| it.p50)),
            at(gaps.gap_ms.map(|it| it.p99)),
            at(gaps.gap_ms.map(|it| it.max)),
        ];
        (
            if gaps.effective == 0 {
                "inconclusive"
            } else {
                ""
            },
            cells,
        )
    });
    let table = table(
        [
            "Fault",
            "#Count",
            "#Took effect",
            "#p50, ms",
            "#p99, ms",
            "#Maximum, ms",
        ],
        rows,
    );
    let hint = "The longest time that a producer waited for an acknowledgement during a fault, including its retries.";
    section("Failover gap", hint, !report.gaps.is_empty(), &table)
}

fn checks(report: &Report) -> String {
    let rows = report.checks.iter().map(|check| {
        let class = match (check.violations, check.checked) {
            (1.., _) => "fail",
            (0, 0) => "inconclusive",
            (0, _) => "",
        };
        (
            class,
            [
                check.rule.to_owned(),
                check.guarantee.to_owned(),
                number(check.checked),
                check.result(),
            ],
        )
    });
    format!(
        "<h2>Rules</h2>\n{}",
        table(["Rule", "Guarantee", "#Cases", "Result"], rows)
    )
}

fn faults(report: &Report) -> String {
    let mut shown: Vec<_> = report.faults_only().collect();
    shown.sort_by_key(|it| std::cmp::Reverse(it.gap_ms));
    shown.truncate(FAULT_ROWS_MAX);
    shown.sort_by_key(|it| it.began_ms);
    let hint = match shown.len() < report.faults_only().count() {
        true => format!("The {FAULT_ROWS_MAX} with the longest gaps."),
        false => String::new(),
    };
    let table = records("Fault", shown.iter().copied());
    section("Faults", &hint, !shown.is_empty(), &table)
}

/// A table of faults or steps, with this heading for their kind.
fn records<'a>(kind: &str, shown: impl Iterator<Item = &'a FaultRecord>) -> String {
    let seconds = |ms: u64| format!("{:.1}", ms as f64 / 1e3);
    let rows = shown.map(|it| {
        let (class, effect) = if it.took_effect {
            ("", "yes")
        } else {
            ("inconclusive", "no")
        };
        let length = seconds(it.ended_ms - it.began_ms);
        (
            class,
            [
                seconds(it.began_ms),
                it.fault.name(),
                it.victims.clone(),
                length,
                effect.to_owned(),
                number(it.gap_ms),
            ],
        )
    });
    table(
        [
            "#Start, s",
            kind,
            "Target",
            "#Length, s",
            "Took effect",
            "#Gap, ms",
        ],
        rows,
    )
}

fn errors(report: &Report) -> String {
    let rows = report
        .send_errors
        .iter()
        .map(|(code, count)| ("", [code.clone(), number(*count)]));
    let table = table(["Error", "#Requests"], rows);
    section(
        "Failed sends",
        "Producers retried them.",
        !report.send_errors.is_empty(),
        &table,
    )
}

fn section(title: &str, hint: &str, is_shown: bool, content: &str) -> String {
    match is_shown {
        true => format!("<h2>{title}</h2>\n<p class=\"hint\">{hint}</p>\n{content}"),
        false => String::new(),
    }
}
