//! Raises the format level, which ends the possibility of a rollback.
//!
//! Every member is queried first. An earlier response does not count: the node may have been rolled back since.

use std::time::Duration;

use futures_util::StreamExt;
use hikyaku_metadata::{
    BootstrapEncrypted, Command, FormatLevel, Member, NodeRecord, NodeState, RaiseFormats,
};
use hikyaku_proto::node as wire;
use tokio::time::Instant;

use crate::metadata::cluster_view::ClusterView;
use crate::metadata::control_plane::ControlUnavailable;

/// How long a member may take to respond, and this node to learn of the new level.
const TIMEOUT: Duration = Duration::from_secs(5);

/// How often the catalogue is checked for the new level.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Members that are queried concurrently.
const CONCURRENT_QUERIES: usize = 64;

/// The result of an attempt to raise the level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finalization {
    /// The level before the attempt.
    pub previous: FormatLevel,
    /// The level now.
    pub level: FormatLevel,
    /// The members that prevent the raise.
    pub blockers: Vec<MemberSupport>,
}

/// The level that a member supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberSupport {
    /// The member.
    pub node: u64,
    /// Its peer address.
    pub address: String,
    /// Its highest level; `None` if it is unreachable.
    pub supported: Option<FormatLevel>,
}

/// Why an attempt has no result. It may be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FinalizeError {
    /// The metadata has no leader.
    #[error(transparent)]
    Unavailable(#[from] ControlUnavailable),
    /// The command was applied, but the level is unchanged.
    #[error("the new format level was not confirmed; a node may have joined meanwhile")]
    Unconfirmed,
    /// This is a router, and all members run a newer release.
    #[error(
        "the members support format level {0}, but this router does not; run the command on a member"
    )]
    OutdatedRouter(FormatLevel),
}

/// Raises the level to `target` if all members support it. Idempotent. A dry run only finds the blockers.
pub async fn raise(
    view: &ClusterView,
    target: FormatLevel,
    dry_run: bool,
) -> Result<Finalization, FinalizeError> {
    raise_with(view, target, dry_run, Command::RaiseFormats).await
}

/// Raises the level of a new cluster to this release's, and enables encryption in the same command.
pub async fn raise_encrypted(view: &ClusterView) -> Result<Finalization, FinalizeError> {
    let command = |raise| BootstrapEncrypted(raise).into();
    raise_with(view, FormatLevel::LATEST, false, command).await
}

async fn raise_with(
    view: &ClusterView,
    target: FormatLevel,
    dry_run: bool,
    command: fn(RaiseFormats) -> Command,
) -> Result<Finalization, FinalizeError> {
    view.control.barrier().await?;
    let cluster = view.catalogue.cluster().ok_or(ControlUnavailable)?;
    let previous = view.catalogue.formats();
    let members = cluster.nodes.into_iter().filter(NodeRecord::is_member);
    let members: Vec<NodeRecord> = members.collect();
    let mut members: Vec<MemberSupport> = futures_util::stream::iter(members)
        .map(|member| query(view, member))
        .buffered(CONCURRENT_QUERIES)
        .collect()
        .await;
    let known_by = members.iter().map(|member| member.node).collect();
    members.retain(|member| member.supported.is_some() || !is_given_up(view, member.node));
    let common = members.iter().map(|it| it.supported).min().flatten();
    if let Some(newer) = common.filter(|common| *common > FormatLevel::LATEST) {
        return Err(FinalizeError::OutdatedRouter(newer));
    }
    // Also proposed if the catalogue is at the target already: recovered metadata may be behind it.
    if common >= Some(target) && !dry_run {
        let command = command(RaiseFormats {
            formats: target,
            known_by,
        });
        view.control.execute(command).await?;
        confirm(view, target).await?;
    }
    let level = view.catalogue.formats();
    if level > previous {
        tracing::info!(%previous, formats = %level, "raised the format level");
    }
    members.retain(|member| level < target && member.supported < Some(target));
    Ok(Finalization {
        previous,
        level,
        blockers: members,
    })
}

/// Whether a node is being decommissioned and has no intact replica. Such a node never applies another entry, and a
/// forced recovery may need a higher level to remove the node's last replica.
fn is_given_up(view: &ClusterView, node: u64) -> bool {
    let cluster = view.catalogue.cluster();
    let state = cluster.and_then(|cluster| Some(cluster.node(node)?.state));
    let mut replicas = view.catalogue.replicas_on(node).into_values();
    state == Some(NodeState::Decommissioning)
        && replicas.all(|(_, role)| Member { node, role }.is_given_up())
}

pub(super) async fn query(view: &ClusterView, member: NodeRecord) -> MemberSupport {
    let NodeRecord { node, address, .. } = member;
    let supported = if node == view.node {
        Some(FormatLevel::LATEST)
    } else {
        let request = wire::WatchRequest::default();
        let response = view.peers.watch(node, request, TIMEOUT).await.ok();
        response.map(|it| FormatLevel(it.known_formats).max(FormatLevel::FIRST))
    };
    MemberSupport {
        node,
        address,
        supported,
    }
}

/// Waits for the level in the catalogue: the reply to the command does not say whether it took effect.
async fn confirm(view: &ClusterView, target: FormatLevel) -> Result<(), FinalizeError> {
    let deadline = Instant::now() + TIMEOUT;
    while view.catalogue.formats() < target {
        if Instant::now() >= deadline {
            return Err(FinalizeError::Unconfirmed);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
