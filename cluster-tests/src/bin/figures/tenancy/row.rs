//! A line of the table.

use std::fmt;

/// A result with its target.
pub struct Row {
    pub scenario: &'static str,
    /// What the loading tenants achieved.
    pub load: String,
    pub measured: String,
    pub target: String,
    pub passed: bool,
}

impl Row {
    pub const HEADER: &str =
        "| scenario | load | measured | target | result |\n|---|---|---|---|---|";
}

impl fmt::Display for Row {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let result = if self.passed { "pass" } else { "miss" };
        write!(
            formatter,
            "| {} | {} | {} | {} | {result} |",
            self.scenario, self.load, self.measured, self.target
        )
    }
}
