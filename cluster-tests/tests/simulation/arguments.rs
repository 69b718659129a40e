//! The simulation's command line: the part of libtest's that selects tests.

use clap::Parser;

/// Cargo passes the same arguments to every test executable.
#[derive(Debug, Parser)]
pub struct Arguments {
    /// Selects the cases whose names contain one of these. The default is all cases.
    filters: Vec<String>,
    /// Omits the cases whose names contain this.
    #[arg(long)]
    skip: Vec<String>,
    /// Compares whole names.
    #[arg(long)]
    exact: bool,
    /// Selects nothing, because no case is ignored.
    #[arg(long)]
    ignored: bool,
    /// Prints the names of the selected cases instead of running them.
    #[arg(long)]
    pub list: bool,
    #[arg(
        long = "quiet",
        short = 'q',
        hide = true,
        aliases = ["include-ignored", "no-capture", "nocapture", "report-time", "show-output"],
        action = clap::ArgAction::Count
    )]
    _flags_without_effect: u8,
    #[arg(long = "format", short = 'Z', hide = true, aliases = ["color", "test-threads"])]
    _options_without_effect: Vec<String>,
}

impl Arguments {
    /// Whether the case of this name is selected.
    pub fn select(&self, name: &str) -> bool {
        let matches = |text: &String| name == text || !self.exact && name.contains(text);
        let is_named = self.filters.is_empty() || self.filters.iter().any(matches);
        is_named && !self.ignored && !self.skip.iter().any(matches)
    }
}
