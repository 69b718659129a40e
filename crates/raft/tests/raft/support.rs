//! A machine that adds up, clocks set by hand, and nodes in one process.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hikyaku_proto::node as wire;
use hikyaku_raft::{
    BelievedTime, DatedTime, FollowerClock, Group, GroupClock, GroupSpec, Identity, LiveRun,
    Machine, MachineError, Net, NodeCalls, OpenGroupError, Peers, ProposeError, RaftConfig,
    RaftNode, WallClock,
};
use hikyaku_storage::{CrashKind, Log, LogConfig, SimDisk, Work};
use hikyaku_test_node::{LinkState, NoBootstrap, Wires, address};
pub use hikyaku_test_support::wait::until;

/// A partition's clock without any time.
pub struct NoClock;

impl GroupClock for NoClock {
    fn leader_time(&self) -> DatedTime {
        DatedTime::default()
    }
    fn heard_leader(&self, _term: u64, _time: DatedTime) {}
    fn believed_time(&self) -> BelievedTime {
        BelievedTime::default()
    }
    fn noted_time(&self) -> DatedTime {
        DatedTime::default()
    }
    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }
    fn heard_follower(&self, _node: u64, _clock: FollowerClock) {}
}

/// A wall clock that shows what it is set to.
#[derive(Default)]
pub struct Hands(pub AtomicU64);

impl WallClock for Hands {
    fn wall_clock_ms(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Adds up the numbers it is given and needs the bodies of all but the even ones; dies of the first
/// entry after its fuse was lit.
pub struct Sum {
    pub total: u64,
    live: BTreeSet<u64>,
    fuse: Arc<AtomicBool>,
}

impl Sum {
    pub fn new(fuse: Arc<AtomicBool>) -> Self {
        Self {
            total: 0,
            live: BTreeSet::new(),
            fuse,
        }
    }

    /// The entries whose bodies it needs.
    pub fn live(&self) -> &BTreeSet<u64> {
        &self.live
    }
}

fn number(bytes: &[u8]) -> Result<u64, MachineError> {
    let bytes = bytes.try_into();
    let bytes = bytes.map_err(|_| MachineError("not a number".to_owned()))?;
    Ok(u64::from_be_bytes(bytes))
}

impl Machine for Sum {
    type Reply = u64;

    fn apply(&mut self, index: u64, head: &[u8]) -> Result<u64, MachineError> {
        assert!(!self.fuse.swap(false, Ordering::SeqCst), "the fuse was lit");
        let added = number(head)?;
        self.total += added;
        if added % 2 == 1 {
            self.live.insert(index);
        }
        Ok(self.total)
    }

    fn live_runs(&self) -> Vec<LiveRun> {
        let run = |first_index: &u64| LiveRun {
            first_index: *first_index,
            entries: 1,
            ordinal: 0,
            count: 1,
        };
        self.live.iter().map(run).collect()
    }

    fn encode(&self) -> Vec<u8> {
        let numbers = std::iter::once(&self.total).chain(&self.live);
        numbers.flat_map(|number| number.to_be_bytes()).collect()
    }

    fn restore(&mut self, state: &[u8]) -> Result<(), MachineError> {
        let mut numbers = state.chunks(8).map(number);
        self.total = numbers.next().unwrap_or(Ok(0))?;
        self.live = numbers.collect::<Result<_, _>>()?;
        Ok(())
    }
}

/// Adds a number to a group; its body is the number in words.
pub async fn add(group: &Group<Sum>, number: u64) -> Result<u64, ProposeError> {
    add_with(group, number, Bytes::from(number.to_string())).await
}

/// Adds a number with a body of one's own.
pub async fn add_with(group: &Group<Sum>, number: u64, body: Bytes) -> Result<u64, ProposeError> {
    let head = number.to_be_bytes().to_vec();
    let submitted = group.submit(head.into(), vec![body]).await?;
    submitted.await.map(|applied| applied.reply)
}

/// Nodes only replicate here. A receive that waits does so until it is cancelled.
#[derive(Default)]
struct NoCalls {
    /// One for each such receive, and one more.
    parked: Arc<()>,
}

impl NodeCalls for NoCalls {
    fn submit(&self, _: wire::SubmitRequest) -> BoxFuture<'_, wire::SubmitResponse> {
        Box::pin(async { wire::SubmitResponse::default() })
    }
    fn park(&self, _: wire::ParkRequest) -> BoxFuture<'_, wire::SubmitResponse> {
        let parked = Arc::clone(&self.parked);
        Box::pin(async move {
            let _parked = parked;
            std::future::pending().await
        })
    }
    fn probe_batch(&self, _: wire::ProbeBatchRequest) -> BoxFuture<'_, wire::ProbeBatchResponse> {
        Box::pin(async { wire::ProbeBatchResponse::default() })
    }
    fn queue_counts(&self, _: wire::CountsRequest) -> BoxFuture<'_, wire::CountsResponse> {
        Box::pin(async { wire::CountsResponse::default() })
    }
    fn peek(&self, _: wire::PeekRequest) -> BoxFuture<'_, wire::PeekResponse> {
        Box::pin(async { wire::PeekResponse::default() })
    }
    fn queue_numbers(
        &self,
        _: wire::QueueNumbersRequest,
    ) -> BoxFuture<'_, wire::QueueNumbersResponse> {
        Box::pin(async { wire::QueueNumbersResponse::default() })
    }
    fn consumption(&self, _: wire::ConsumptionRequest) -> BoxFuture<'_, wire::ConsumptionResponse> {
        Box::pin(async { wire::ConsumptionResponse::default() })
    }
    fn stored_bytes(
        &self,
        _: wire::StoredBytesRequest,
    ) -> BoxFuture<'_, wire::StoredBytesResponse> {
        Box::pin(async { wire::StoredBytesResponse::default() })
    }
    fn report_demand(&self, _: wire::DemandRequest) -> BoxFuture<'_, wire::DemandResponse> {
        Box::pin(async { wire::DemandResponse::default() })
    }
    fn report_samples(&self, _: wire::SamplesRequest) -> BoxFuture<'_, wire::SamplesResponse> {
        Box::pin(async { wire::SamplesResponse::default() })
    }
    fn time_series(&self, _: wire::TimeSeriesRequest) -> BoxFuture<'_, wire::TimeSeriesResponse> {
        Box::pin(async { wire::TimeSeriesResponse::default() })
    }
    fn tenant_load(&self, _: wire::TenantLoadRequest) -> BoxFuture<'_, wire::TenantLoadResponse> {
        Box::pin(async { wire::TenantLoadResponse::default() })
    }
    fn control(&self, _: u64, _: wire::ControlRequest) -> BoxFuture<'_, wire::ControlResponse> {
        Box::pin(async { wire::ControlResponse::default() })
    }
    fn barrier(&self, _: wire::BarrierRequest) -> BoxFuture<'_, wire::BarrierResponse> {
        Box::pin(async { wire::BarrierResponse::default() })
    }
    fn watch(&self, _: wire::WatchRequest) -> BoxFuture<'_, wire::WatchResponse> {
        Box::pin(async { wire::WatchResponse::default() })
    }
    fn inventory(&self, _: wire::InventoryRequest) -> BoxFuture<'_, wire::InventoryResponse> {
        Box::pin(async { wire::InventoryResponse::default() })
    }
    fn replace_replicas(
        &self,
        _: wire::ReplaceReplicasRequest,
    ) -> BoxFuture<'_, wire::ReplaceReplicasResponse> {
        Box::pin(async { wire::ReplaceReplicasResponse::default() })
    }
    fn allow_empty_replica(
        &self,
        _: wire::AllowEmptyReplicaRequest,
    ) -> BoxFuture<'_, wire::AllowEmptyReplicaResponse> {
        Box::pin(async { wire::AllowEmptyReplicaResponse::default() })
    }
    fn lost_queue(&self, _: wire::LostQueueRequest) -> BoxFuture<'_, wire::LostQueueResponse> {
        Box::pin(async { wire::LostQueueResponse::default() })
    }
    fn issuer_keys(&self, _: wire::IssuerKeysRequest) -> BoxFuture<'_, wire::IssuerKeysResponse> {
        Box::pin(async { wire::IssuerKeysResponse::default() })
    }
    fn own_issuer(&self, _: wire::OwnIssuerRequest) -> BoxFuture<'_, wire::OwnIssuerResponse> {
        Box::pin(async { wire::OwnIssuerResponse::default() })
    }
    fn newer_records(
        &self,
        _: wire::NewerRecordsRequest,
    ) -> BoxFuture<'_, wire::NewerRecordsResponse> {
        Box::pin(async { wire::NewerRecordsResponse::default() })
    }
    fn read_snapshot(
        &self,
        _: wire::BackupSnapshotRequest,
    ) -> BoxFuture<'_, wire::BackupSnapshotResponse> {
        Box::pin(async { wire::BackupSnapshotResponse::default() })
    }
    fn read_bodies(
        &self,
        _: wire::BackupBodiesRequest,
    ) -> BoxFuture<'_, wire::BackupBodiesResponse> {
        Box::pin(async { wire::BackupBodiesResponse::default() })
    }
    fn delivered(&self, _: wire::DeliveredRequest) -> BoxFuture<'_, wire::DeliveredResponse> {
        Box::pin(async { wire::DeliveredResponse::default() })
    }
    fn describe(&self, _: wire::DescribeRequest) -> BoxFuture<'_, wire::DescribeResponse> {
        Box::pin(async { wire::DescribeResponse::default() })
    }
    fn set_voters(&self, _: wire::SetVotersRequest) -> BoxFuture<'_, wire::SetVotersResponse> {
        Box::pin(async { wire::SetVotersResponse::default() })
    }
    fn transfer_leader(
        &self,
        _: wire::TransferLeaderRequest,
    ) -> BoxFuture<'_, wire::TransferLeaderResponse> {
        Box::pin(async { wire::TransferLeaderResponse::default() })
    }
}

/// A node, with replicas of some groups.
pub struct Member {
    pub node: RaftNode,
    pub groups: Vec<Group<Sum>>,
    pub wall: Arc<Hands>,
    pub log: Log,
    parked: Weak<()>,
}

impl Member {
    /// Makes this node's replica the only voter of group 1, with what the responding nodes have.
    pub async fn recover(&self) {
        let order = wire::ContinueAloneRequest {
            group: 1,
            replica: self.node.replicas()[&1].expect("claimed"),
            above_term: 0,
            nodes: Vec::new(),
        };
        self.node.recover_replica(order).await.expect("recovered");
    }

    /// How many receives wait here for other nodes.
    pub fn parked(&self) -> usize {
        self.parked.strong_count() - 1
    }
}

/// What a member is started with.
#[derive(Clone)]
pub struct Setup {
    pub wires: Wires,
    /// They know each other's addresses.
    pub nodes: u64,
    pub groups: u64,
    pub config: RaftConfig,
    pub storage: LogConfig,
    /// Of the cluster; `None` when it is not known yet.
    pub cluster: Option<u128>,
    /// Makes a node's end of the wires secure.
    pub secured: Option<Arc<Secured>>,
}

/// What makes a network secure, for a node.
pub type Secured = dyn Fn(u64, Arc<dyn Net>) -> Arc<dyn Net> + Send + Sync;

impl Default for Setup {
    fn default() -> Self {
        Self {
            wires: Wires::default(),
            nodes: 3,
            groups: 1,
            config: RaftConfig::default(),
            storage: LogConfig::small(),
            cluster: Some(77),
            secured: None,
        }
    }
}

impl Setup {
    /// The default, with a checkpoint after so many entries.
    pub fn checkpointing_every(entries: u64) -> Self {
        let mut setup = Self::default();
        setup.config.checkpoint_every_entries = entries;
        setup
    }

    /// Starts node `id` from its disk; its replicas have the node's number.
    pub async fn start(&self, id: u64, disk: &Arc<SimDisk>) -> Member {
        let mut member = self.start_empty(id, disk).await;
        for group in 1..=self.groups {
            let opened = open(&member.node, group, id).await;
            member.groups.push(opened.expect("opens"));
        }
        member
    }

    /// Starts node `id` from its disk without opening anything.
    pub async fn start_empty(&self, id: u64, disk: &Arc<SimDisk>) -> Member {
        let log =
            Log::open(Arc::clone(disk) as _, self.storage.clone(), Work::Task).expect("opens");
        let plug: Arc<dyn Net> = Arc::new(self.wires.used_by(id));
        let net = match &self.secured {
            Some(secured) => secured(id, plug),
            None => plug,
        };
        let identity = Identity::new(id);
        if let Some(cluster) = self.cluster {
            identity.belongs_to(cluster).expect("the first");
        }
        let addresses = (1..=self.nodes).map(|node| (node, address(node)));
        let peers = Peers::new(net, identity, addresses);
        let wall = Arc::new(Hands::default());
        let told = Arc::clone(&wall);
        let node = RaftNode::new(self.config.clone(), log.clone(), peers, told, Work::Task);
        let node = node.expect("valid");
        let calls = NoCalls::default();
        let parked = Arc::downgrade(&calls.parked);
        node.answer(Arc::new(calls));
        node.serve(address(id), Arc::new(NoBootstrap))
            .await
            .expect("listens");
        node.start_maintenance();
        Member {
            node,
            groups: Vec::new(),
            wall,
            log,
            parked,
        }
    }

    /// Starts the nodes from 1 on, one for each disk.
    pub async fn start_all(&self, disks: &[Arc<SimDisk>]) -> Vec<Member> {
        let mut members = Vec::new();
        for (disk, id) in disks.iter().zip(1..) {
            members.push(self.start(id, disk).await);
        }
        members
    }

    /// Sets all links of a node, both ways.
    pub fn set_links(&self, node: u64, state: LinkState) {
        for other in (1..=self.nodes).filter(|other| *other != node) {
            self.wires.between(node, other, state);
        }
    }

    /// Starts all three and founds the groups from node 1.
    pub async fn found(&self, disks: &[Arc<SimDisk>]) -> Vec<Member> {
        let members = self.start_all(disks).await;
        for group in &members[0].groups {
            let voters = BTreeMap::from([(1, 1), (2, 2), (3, 3)]);
            group.found(voters).await.expect("founded");
        }
        members
    }
}

/// Opens a group as a replica, with an empty sum.
pub async fn open(node: &RaftNode, group: u64, replica: u64) -> Result<Group<Sum>, OpenGroupError> {
    let spec = GroupSpec {
        group,
        replica,
        clock: Arc::new(NoClock),
    };
    let fuse = Arc::new(AtomicBool::new(false));
    node.open_group(spec, move || Sum::new(Arc::clone(&fuse)))
        .await
}

/// Fresh disks of three nodes.
pub fn disks() -> Vec<Arc<SimDisk>> {
    (1..=3).map(|seed| Arc::new(SimDisk::new(seed))).collect()
}

/// The member that leads a group, by its place, once there is one.
pub async fn leader_of(members: &[Member], group: usize) -> usize {
    let serving = |member: &Member| member.groups[group].leadership().serving;
    until("a leader", || members.iter().any(serving)).await;
    let place = members.iter().position(serving);
    place.expect("one serves")
}

/// The sum of a member's first group.
pub fn total(member: &Member) -> u64 {
    member.groups[0].with_machine(|sum| sum.total)
}

/// Waits until the first group of each member has this sum.
pub async fn all_have(members: &[Member], sum: u64) {
    until("all have applied it", || {
        members.iter().all(|member| total(member) == sum)
    })
    .await;
}

/// Ends a member as a power cut does.
pub fn cut(setup: &Setup, id: u64, member: Member, disk: &Arc<SimDisk>) -> Arc<SimDisk> {
    setup.wires.unplug(id);
    let disk = Arc::new(disk.crash(CrashKind::PowerCut));
    drop(member);
    disk
}
