//! An operator's order to stop a node, and the report of the stop.

use std::time::Duration;

use hikyaku_metadata::GroupKey;
use hikyaku_proto::admin as wire;
use tokio::sync::oneshot;
use tonic::Status;

/// The highest limit for an ordered stop; the operator's request waits for as long.
pub const STOP_LIMIT_MAX: Duration = Duration::from_secs(100);

/// An order to stop this node.
pub struct StopOrder {
    /// How long the stop may take; `None` for the configured limit.
    pub limit: Option<Duration>,
    /// Receives the report.
    pub report: oneshot::Sender<StopReport>,
}

/// The report of an orderly stop.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StopReport {
    /// Groups whose leadership was transferred to another node.
    pub handed_over: usize,
    /// Groups without another voter.
    pub alone: usize,
    /// Groups whose leadership was not transferred in time.
    pub left: Vec<GroupKey>,
    /// Long polls answered early.
    pub polls_ended: u64,
    /// Connections cut off with a request under way.
    pub connections_left: usize,
    /// How long it took.
    pub took: Duration,
}

impl StopOrder {
    pub(crate) fn new(
        request: wire::StopRequest,
        report: oneshot::Sender<StopReport>,
    ) -> Result<Self, Status> {
        let limit = Duration::from_millis(request.timeout_ms);
        if limit > STOP_LIMIT_MAX {
            let most = STOP_LIMIT_MAX.as_secs();
            let text = format!("the shutdown timeout must not exceed {most} s");
            return Err(Status::invalid_argument(text));
        }
        Ok(Self {
            limit: (!limit.is_zero()).then_some(limit),
            report,
        })
    }
}

impl From<StopReport> for wire::StopReport {
    fn from(report: StopReport) -> Self {
        let count = |number| u32::try_from(number).unwrap_or(u32::MAX);
        Self {
            handed_over: count(report.handed_over),
            alone: count(report.alone),
            left: report.left.iter().map(ToString::to_string).collect(),
            polls_ended: report.polls_ended,
            connections_left: count(report.connections_left),
            took_ms: u64::try_from(report.took.as_millis()).unwrap_or(u64::MAX),
        }
    }
}
