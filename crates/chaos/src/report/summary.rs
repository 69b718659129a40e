//! The report of a run, and how its verdict follows from the findings.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Serialize;

use super::findings::{Check, Findings, Traffic, Violation};
use super::gaps::{FaultLog, FaultRecord, Gaps};
use super::rules::NAMED_RULES;
use super::timeline::Timeline;
use super::upgrade::UpgradeSummary;
use crate::plan::{Fault, Plan, Rules};
use crate::session::{Session, millis};

/// A run with fewer acknowledged messages is inconclusive.
const MESSAGES_MIN: u64 = 1_000;

/// The outcome of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The faults took effect, and no rule was violated.
    Pass,
    /// A rule was violated.
    Fail,
    /// No rule was violated, but the run proves too little.
    Inconclusive,
}

/// The result of a run.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The outcome.
    pub verdict: Verdict,
    /// Why the run did not pass.
    pub reasons: Vec<String>,
    /// The cluster, in words.
    pub target: String,
    /// The seed of the faults.
    pub seed: u64,
    /// The guarantees that were checked.
    pub rules: Rules,
    /// The length of the run, including the final drain.
    pub duration_ms: u64,
    /// The limit of the failover gap.
    pub max_gap_ms: Option<u64>,
    /// The size of the load.
    pub traffic: Traffic,
    /// Why the load had no topics; `None` if it had them.
    pub topics_skipped: Option<String>,
    /// Why `--faults all` had no power cuts.
    pub power_cut_skipped: Option<String>,
    /// The upgrade; `None` for a run without one.
    pub upgrade: Option<UpgradeSummary>,
    /// The result for each rule.
    pub checks: Vec<Check>,
    /// The first violations of each rule.
    pub violations: Vec<Violation>,
    /// The failover gaps by kind of fault.
    pub gaps: Vec<Gaps>,
    /// Every fault, and every step of an upgrade.
    pub faults: Vec<FaultRecord>,
    /// The failed sends by error code.
    pub send_errors: BTreeMap<String, u64>,
    /// The traffic over time.
    pub timeline: Timeline,
    /// The histories and the directory of a local cluster that were kept for analysis.
    pub files: Vec<PathBuf>,
}

impl Report {
    pub(crate) fn new(
        session: &Session<'_>,
        target: String,
        findings: Findings,
        log: FaultLog,
    ) -> Self {
        let plan = session.plan;
        let traffic = findings.traffic(session.meter.acknowledged());
        let gaps = Gaps::of(&plan.faults, &log.records);
        let mut reasons = failures(plan, &findings.checks, &log);
        let has_failed = !reasons.is_empty();
        let mut checks = findings.checks;
        checks.extend(availability_checks(plan, &log));
        let doubts = findings.doubts.into_iter().chain(log.doubts);
        reasons.extend(doubts.map(|it| {
            if has_failed {
                format!("(also, {it})")
            } else {
                it
            }
        }));
        if reasons.is_empty() {
            reasons = weaknesses(traffic.sent, &checks, &gaps);
        }
        let verdict = match (has_failed, reasons.is_empty()) {
            (true, _) => Verdict::Fail,
            (false, false) => Verdict::Inconclusive,
            (false, true) => Verdict::Pass,
        };
        Self {
            verdict,
            reasons,
            target,
            seed: plan.seed,
            rules: plan.rules,
            duration_ms: session.now_ms(),
            max_gap_ms: plan.max_gap.map(millis),
            traffic,
            topics_skipped: findings.topics_skipped,
            power_cut_skipped: None,
            upgrade: None,
            checks,
            violations: findings.violations,
            gaps,
            faults: log.records,
            send_errors: session.meter.errors(),
            timeline: findings.timeline,
            files: findings.files,
        }
    }

    /// How much of the load went through topics, or why none did.
    pub fn topics(&self) -> String {
        match &self.topics_skipped {
            Some(reason) => format!("not tested: {reason}"),
            None => format!(
                "{} of the sent messages were published",
                self.traffic.published
            ),
        }
    }

    /// Whether unflushed writes were really dropped.
    pub fn power_loss(&self) -> String {
        let cuts = self.gaps.iter().find(|gaps| gaps.fault == Fault::PowerCut);
        match (cuts, &self.power_cut_skipped) {
            (Some(cuts), _) => format!(
                "{} of {} power cuts dropped unflushed data",
                cuts.effective, cuts.injected
            ),
            (None, Some(reason)) => format!("not tested: {reason}"),
            (None, None) => "not tested".to_owned(),
        }
    }

    /// The steps of the upgrade, in order.
    pub fn steps(&self) -> impl Iterator<Item = &FaultRecord> {
        self.faults.iter().filter(|record| record.fault.is_step())
    }

    /// The faults without those steps.
    pub(super) fn faults_only(&self) -> impl Iterator<Item = &FaultRecord> {
        self.faults.iter().filter(|record| !record.fault.is_step())
    }

    /// What a run that passed has shown.
    pub fn conclusion(&self) -> String {
        let sent = self.traffic.sent;
        let effective = self.faults_only().filter(|it| it.took_effect);
        let (observed, injected): (Vec<_>, Vec<_>) =
            effective.partition(|it| it.fault == Fault::External);
        match (injected.len(), observed.len()) {
            (0, 0) => format!("no violation in {sent} messages, without faults"),
            (0, 1) => format!("no violation in {sent} messages and 1 observed interruption"),
            (0, count) => {
                format!("no violation in {sent} messages and {count} observed interruptions")
            }
            (1, _) => format!("no violation in {sent} messages and 1 fault"),
            (count, _) => format!("no violation in {sent} messages and {count} faults"),
        }
    }
}

impl Verdict {
    /// Its name in capitals.
    pub fn label(self) -> &'static str {
        match self {
            Self::Pass => "PASS",
            Self::Fail => "FAIL",
            Self::Inconclusive => "INCONCLUSIVE",
        }
    }
}

/// The violated rules. Each text starts with the rule's name.
fn failures(plan: &Plan, checks: &[Check], log: &FaultLog) -> Vec<String> {
    let violated = checks.iter().filter(|it| it.violations > 0).map(|check| {
        let Check {
            rule,
            guarantee,
            violations,
            ..
        } = check;
        let plural = if *violations == 1 { "" } else { "s" };
        format!("{rule}: {violations} violation{plural} of \"{guarantee}\"")
    });
    let gaps = log.records.iter().map(|it| it.gap_ms);
    let longest = gaps.fold(log.longest_other_wait_ms, u64::max);
    let exceeded = plan.max_gap.map(millis).filter(|limit| longest > *limit);
    let exceeded = exceeded
        .map(|limit| format!("max-gap: a gap of {longest} ms exceeds the limit of {limit} ms"));
    let unrecovered = log
        .unrecovered
        .as_ref()
        .map(|cause| format!("recovery: {cause}"));
    violated.chain(exceeded).chain(unrecovered).collect()
}

/// The rules that are not about the history, where they apply.
fn availability_checks(plan: &Plan, log: &FaultLog) -> impl Iterator<Item = Check> {
    let faults = log.records.len() as u64;
    let max_gap = plan.max_gap.map(millis).map(|limit| {
        let gaps = log
            .records
            .iter()
            .map(|it| it.gap_ms)
            .chain([log.longest_other_wait_ms]);
        Check {
            rule: "max-gap",
            guarantee: "no producer waits longer than the limit",
            checked: faults.max(1),
            violations: gaps.filter(|gap| *gap > limit).count() as u64,
        }
    });
    let recovery = Check {
        rule: "recovery",
        guarantee: "the cluster recovers from every fault",
        checked: faults,
        violations: log.unrecovered.is_some().into(),
    };
    max_gap.into_iter().chain([recovery])
}

/// Why a complete run without violations proves too little.
fn weaknesses(sent: u64, checks: &[Check], gaps: &[Gaps]) -> Vec<String> {
    let mut reasons = Vec::new();
    if sent < MESSAGES_MIN {
        reasons.push(format!("too little traffic: {sent} messages were acknowledged, and a verdict needs {MESSAGES_MIN}"));
    }
    let unchecked = NAMED_RULES
        .iter()
        .zip(checks)
        .filter(|(rule, check)| rule.is_essential && check.checked == 0);
    reasons
        .extend(unchecked.map(|(rule, _)| format!("no traffic exercised the rule {}", rule.name)));
    reasons.extend(
        gaps.iter()
            .filter(|it| it.effective == 0)
            .map(|gaps| match gaps.fault {
                Fault::External => {
                    "no interruption was observed, so no external fault had an effect on clients"
                        .to_owned()
                }
                fault if gaps.injected == 0 => {
                    format!("the fault {} was not injected", fault.name())
                }
                fault => format!("the fault {} did not take effect", fault.name()),
            }),
    );
    reasons
}
