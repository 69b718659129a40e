//! Decides the format level of a new cluster.
//!
//! The level is raised in the log entry that bootstraps the cluster. No fault can separate the two, and no later leader has to
//! tell a new cluster from an upgraded one.

use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_metadata::{FormatLevel, NodeRecord, RaiseFormats};
use tokio::time::{sleep, timeout};

use super::finalize::query;
use crate::metadata::cluster_view::ClusterView;

/// How long the bootstrap waits for the level of a founder. Longer than the start of a node.
const FOUNDER_LIMIT: Duration = Duration::from_secs(5);

/// The pause before a founder that has not responded is queried again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The command that gives a new cluster this level; `None` if a founder runs a release that lacks the level.
///
/// A founder that does not respond is treated like a node that joins later: it can only serve if it supports the level.
pub async fn first_raise(
    view: &ClusterView,
    founders: &[NodeRecord],
    level: FormatLevel,
) -> Option<RaiseFormats> {
    let queries = founders
        .iter()
        .map(|founder| timeout(FOUNDER_LIMIT, supported_level(view, founder)));
    let mut responses = join_all(queries).await.into_iter().flatten();
    if responses.any(|supported| supported < level) {
        return None;
    }
    Some(RaiseFormats {
        formats: level,
        known_by: founders.iter().map(|founder| founder.node).collect(),
    })
}

/// Queries a founder until it responds.
async fn supported_level(view: &ClusterView, founder: &NodeRecord) -> FormatLevel {
    loop {
        if let Some(level) = query(view, founder.clone()).await.supported {
            return level;
        }
        sleep(RETRY_PAUSE).await;
    }
}
