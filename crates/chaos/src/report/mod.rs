//! The result of a run. Its fields are the JSON output of the command, so they change only by addition.

mod chart;
mod evidence;
mod findings;
mod gaps;
mod html;
mod page;
mod rules;
mod summary;
mod tally;
mod timeline;
mod upgrade;

pub(crate) use findings::Findings;
pub use findings::{Check, Traffic, Violation};
pub(crate) use gaps::FaultLog;
pub use gaps::{FaultRecord, Gaps, Percentiles};
pub use page::page;
pub use summary::{Report, Verdict};
pub(crate) use tally::Tally;
pub use timeline::{Point, Timeline};
pub use upgrade::UpgradeSummary;
