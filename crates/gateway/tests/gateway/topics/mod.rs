//! Topics among the other features of the gateway. The rules of the SNS API are in `contract::sns`.

pub mod access;
mod archive;
mod backlog;
mod deleted_queues;
mod fair_shares;
pub mod fixture;
mod flow_control;
mod json_responses;
mod length_limits;
mod limits;
mod moves;
mod observability;
mod other_callers;
mod policies;
mod regions;
mod repetitions;
mod signing;
mod skip_reports;
mod slow_commits;
mod storage;
mod strangers;
