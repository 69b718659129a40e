//! What `hikyaku doctor` found out.

use anyhow::Error;
use httpdate::parse_http_date;
use std::time::{Duration, SystemTime};

/// What was found out.
#[derive(Debug, Default)]
pub struct Report(pub Vec<Finding>);

#[derive(Debug)]
pub struct Finding {
    pub check: &'static str,
    pub is_good: bool,
    pub text: String,
}

impl Report {
    pub fn good(&mut self, check: &'static str, text: impl Into<String>) {
        self.add(check, true, text.into());
    }

    /// Adds a risk that does not change the exit code.
    pub fn warning(&mut self, check: &'static str, text: impl Into<String>) {
        self.good(check, format!("warning: {}", text.into()));
    }

    /// Adds a problem: its cause, and what to do about it.
    pub fn fault(&mut self, check: &'static str, text: impl Into<String>) {
        self.add(check, false, text.into());
    }

    fn add(&mut self, check: &'static str, is_good: bool, text: String) {
        self.0.push(Finding {
            check,
            is_good,
            text,
        });
    }

    /// Adds what a check gave, and gives it on.
    pub fn take<T>(&mut self, check: &'static str, result: anyhow::Result<T>) -> Option<T> {
        let failed = |error: Error| self.fault(check, format!("{error:#}"));
        result.map_err(failed).ok()
    }

    pub fn faults(&self) -> usize {
        self.0.iter().filter(|finding| !finding.is_good).count()
    }
}

/// A difference of clocks that people should know of. From 15 minutes on signatures are refused.
const CLOCK_DIFFERENCE: Duration = Duration::from_secs(60);

/// Compares this machine's clock with the `Date` header of an answer.
pub fn check_clock(date: Option<&str>, report: &mut Report) {
    let Some(there) = date.and_then(|date| parse_http_date(date).ok()) else {
        return;
    };
    let now = SystemTime::now();
    let (difference, word) = match now.duration_since(there) {
        Ok(ahead) => (ahead, "ahead of"),
        Err(behind) => (behind.duration(), "behind"),
    };
    let seconds = difference.as_secs();
    if difference < CLOCK_DIFFERENCE {
        report.good("clock", "within one minute of this machine's clock");
    } else {
        report.fault(
            "clock",
            format!(
                "this machine's clock is {seconds} seconds {word} the server's: synchronize the clocks; signed \
                 requests are rejected at a skew of 15 minutes"
            ),
        );
    }
}
