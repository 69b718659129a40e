//! The status of a cluster as people and scripts read it: its problems, and the same JSON on the command line and in the
//! console.

mod conditions;
mod headroom;
pub mod json;
pub mod names;
mod problems;

pub use headroom::bottlenecks;
pub(crate) use problems::groups_without_quorum;
pub use problems::{is_member, may_fail, moving, problems};
