//! Founding: how nodes with new volumes become a cluster, once.
//!
//! Every node is given the same list of founding peers. A cluster is founded when all of them have empty
//! volumes and each has promised, on disk, to be founded by the same node: the one whose address comes first.
//! A promise is given once. So lists that overlap never found two clusters, and a volume that is lost later
//! never lets a second cluster form: the nodes that still hold a promise or a cluster say so. Until all have
//! promised, a node waits and names the peers that it waits for. A node with a new volume that finds a cluster
//! joins it.
//!
//! The rules are in `rules`, without clock or network. A node that promised and then missed the founding learns
//! of it from the founder's next answer.
//!
//! A member also answers where the members are now, as the metadata have them: all founders may have been
//! replaced or moved since.

mod members;
mod rules;

use std::io;
use std::mem::replace;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_proto::founding as wire;
use hikyaku_raft::{FoundingCalls, FoundingPeers};
use hikyaku_tasks::Mutex;

pub use members::{KnownCluster, MemberAddress};
use members::{PeerAnswer, members_to_wire, stage_to_wire};
pub use rules::{AlreadyFounded, Founded, FoundingSettings, FoundingStage};
use rules::{FoundingNode, PeerStage, SharedSettings, Step, WaitReason};

use crate::node::Node;
use crate::ports::Entropy;

/// How often a node asks the others while it waits.
const ASK_INTERVAL: Duration = Duration::from_millis(500);

/// How long a peer may take to answer or to promise. Its name may not resolve yet, and its disk may sync slowly.
const CALL_LIMIT: Duration = Duration::from_secs(2);

/// How often the log repeats an unchanged reason to wait.
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

/// Asks these nodes for their cluster until one of them belongs to one. The log and `report` hear which nodes
/// are waited for.
pub async fn find_cluster(
    peers: &FoundingPeers,
    addresses: &[String],
    report: impl Fn(String),
) -> KnownCluster {
    let mut since_logged = REMINDER_INTERVAL;
    report(format!(
        "waiting for one of {} to become a cluster member",
        addresses.join(", ")
    ));
    loop {
        let answers = ask_all(peers, addresses).await;
        let member = answered(&answers).find_map(|(_, answer)| match &answer.peer.stage {
            FoundingStage::Member { cluster, .. } => Some(cluster.clone()),
            FoundingStage::Empty | FoundingStage::Promised { .. } => None,
        });
        if let Some(cluster) = member {
            return KnownCluster::new(cluster, answered(&answers));
        }
        if since_logged >= REMINDER_INTERVAL {
            tracing::info!(?addresses, "waiting for a peer to become a cluster member");
            since_logged = Duration::ZERO;
        }
        since_logged += ASK_INTERVAL;
        tokio::time::sleep(ASK_INTERVAL).await;
    }
}

/// The answers by the address that was asked; `None` where no answer came.
type PeerAnswers = Vec<(String, Option<PeerAnswer>)>;

async fn ask_all(peers: &FoundingPeers, addresses: &[String]) -> PeerAnswers {
    let answers = addresses.iter().map(|address| async {
        let standing = peers.look(address, CALL_LIMIT).await;
        (address.clone(), standing.ok().and_then(PeerAnswer::read))
    });
    futures_util::future::join_all(answers).await
}

fn answered(answers: &PeerAnswers) -> impl Iterator<Item = (&str, &PeerAnswer)> + Clone {
    let answers = answers.iter();
    answers.filter_map(|(address, answer)| Some((address.as_str(), answer.as_ref()?)))
}

/// Where the node keeps its founding stage.
pub trait FoundingVolume: Send + Sync + 'static {
    /// What was stored last; [`FoundingStage::Empty`] on a new volume.
    fn load(&self) -> io::Result<FoundingStage>;

    /// Stores durably, whole or not at all.
    fn store(&self, stage: &FoundingStage) -> io::Result<()>;
}

/// How this node becomes a member of a cluster, and what it answers to others that want to.
pub struct Founding {
    state: Mutex<FoundingNode>,
    volume: Arc<dyn FoundingVolume>,
    entropy: Arc<dyn Entropy>,
    process: u64,
    /// The running node, which knows the members. Weak, because the node's server holds this.
    node: OnceLock<Weak<Node>>,
    /// A bootstrap request is repeated twice per second, so only a new reason to reject it is logged.
    logged_refusal: Mutex<String>,
}

impl Founding {
    /// Reads the stage from the volume.
    pub fn open(
        settings: FoundingSettings,
        volume: Arc<dyn FoundingVolume>,
        entropy: Arc<dyn Entropy>,
    ) -> io::Result<Self> {
        let stage = volume.load()?;
        let process = settings.process;
        Ok(Self {
            state: Mutex::new(FoundingNode::new(settings, stage)),
            volume,
            entropy,
            process,
            node: OnceLock::new(),
            logged_refusal: Mutex::default(),
        })
    }

    /// From now on nodes that look for the cluster are answered with its members.
    pub fn set_node(&self, node: &Arc<Node>) {
        let first = self.node.set(Arc::downgrade(node)).is_ok();
        assert!(first, "one node runs at a time");
    }

    /// Joins a cluster or founds one, and returns it. Until then the log tells what is waited for, and `report`
    /// hears it whenever that changes.
    ///
    /// # Errors
    /// When the volume cannot be written.
    pub async fn join_or_found(
        &self,
        peers: &FoundingPeers,
        report: impl Fn(String),
    ) -> io::Result<KnownCluster> {
        let mut reported: Vec<WaitReason> = Vec::new();
        let mut since_logged = Duration::ZERO;
        loop {
            let others = self.with(|state| state.others());
            let answers = ask_all(peers, &others).await;
            let stages = answers.iter().map(|(address, answer)| {
                let stage = answer.as_ref().map(|answer| answer.peer.clone());
                (address.clone(), stage)
            });
            let stages: Vec<(String, Option<PeerStage>)> = stages.collect();
            let step = self.with(|state| state.next(&stages));
            let reasons = match step {
                Step::Done(cluster) => return Ok(KnownCluster::new(cluster, answered(&answers))),
                Step::Enter(stage) => {
                    self.store(stage)?;
                    continue;
                }
                Step::AskPromises => match self.ask_promises(peers).await? {
                    Ok(cluster) => return Ok(KnownCluster::new(cluster, answered(&answers))),
                    Err(reasons) => reasons,
                },
                Step::Wait(reasons) => reasons,
            };
            since_logged += ASK_INTERVAL;
            if reasons != reported {
                let texts: Vec<String> = reasons.iter().map(ToString::to_string).collect();
                report(format!(
                    "waiting for cluster bootstrap: {}",
                    texts.join("; ")
                ));
            }
            if reasons != reported || since_logged >= REMINDER_INTERVAL {
                for reason in &reasons {
                    tracing::info!(%reason, "waiting for cluster bootstrap");
                }
                reported = reasons;
                since_logged = Duration::ZERO;
            }
            tokio::time::sleep(ASK_INTERVAL).await;
        }
    }

    /// Founds a cluster of this node alone, by an operator's order not to wait for the others. Nodes with new
    /// volumes join it. A node that has promised to be founded by another one cannot, until its volume is emptied.
    ///
    /// # Errors
    /// When the volume cannot be written.
    pub fn found_alone(&self) -> io::Result<Result<Founded, AlreadyFounded>> {
        let mut state = self.state.lock();
        let (stage, cluster) = match state.found_alone(self.entropy.draw_u128()) {
            Ok(founded) => founded,
            Err(already) => return Ok(Err(already)),
        };
        self.volume.store(&stage)?;
        state.enter(stage);
        Ok(Ok(cluster))
    }

    /// Whether this node still has to open the replicas of the founding and to give their groups the first
    /// members. It does so once: a replica that lost its records must never start empty.
    pub fn founds_groups(&self) -> bool {
        self.with(|state| state.founds_groups())
    }

    /// Notes that the groups have their first members.
    pub fn groups_founded(&self) -> io::Result<()> {
        match self.with(|state| state.groups_founded()) {
            Some(stage) => self.store(stage).map(drop),
            None => Ok(()),
        }
    }

    /// Asks every peer for its promise; with all of them the cluster is founded.
    async fn ask_promises(
        &self,
        peers: &FoundingPeers,
    ) -> io::Result<Result<Founded, Vec<WaitReason>>> {
        let (request, others) = self.with(|state| {
            let settings = state.shared_settings();
            let request = wire::PromiseRequest {
                founder: state.node(),
                peers: settings.peers,
                replication: settings.replication,
                encrypts: settings.encrypts,
            };
            (request, state.others())
        });
        let asked = others.into_iter().map(|address| {
            let request = request.clone();
            async {
                let answer = peers.promise(&address, request, CALL_LIMIT).await;
                promised(address, answer.ok())
            }
        });
        let answers = futures_util::future::join_all(asked).await;
        let promises: Result<Vec<(u64, String)>, WaitReason> = answers.into_iter().collect();
        let cluster_id = self.entropy.draw_u128();
        let founded = promises.and_then(|promises| {
            self.with(|state| match state.stage() {
                // An operator founded a cluster of this node alone meanwhile.
                stage @ FoundingStage::Member { .. } => Ok(stage.clone()),
                FoundingStage::Empty | FoundingStage::Promised { .. } => {
                    state.found(cluster_id, promises)
                }
            })
        });
        match founded {
            Ok(stage) => {
                let FoundingStage::Member { cluster, .. } = self.store(stage)? else {
                    unreachable!("founding makes a member");
                };
                let id = format_args!("{:032x}", cluster.cluster_id);
                tracing::info!(
                    cluster = id,
                    nodes = cluster.founders.len(),
                    "cluster bootstrapped"
                );
                Ok(Ok(cluster))
            }
            Err(reason) => Ok(Err(vec![reason])),
        }
    }

    /// Stores a stage and enters it, unless an operator founded a cluster meanwhile. Returns the stage that
    /// holds now.
    fn store(&self, stage: FoundingStage) -> io::Result<FoundingStage> {
        let mut state = self.state.lock();
        if state.may_enter(&stage) {
            self.volume.store(&stage)?;
            state.enter(stage);
        }
        Ok(state.stage().clone())
    }

    fn with<R>(&self, read: impl FnOnce(&FoundingNode) -> R) -> R {
        read(&self.state.lock())
    }

    fn promise(&self, request: &wire::PromiseRequest) -> Result<u64, String> {
        let mut state = self.state.lock();
        let settings = SharedSettings {
            peers: request.peers.clone(),
            replication: request.replication,
            encrypts: request.encrypts,
        };
        let granted = state.promise(request.founder, settings);
        if let Some(stage) = granted.map_err(|refusal| refusal.to_string())? {
            self.volume
                .store(&stage)
                .map_err(|error| error.to_string())?;
            state.enter(stage);
        }
        Ok(state.node())
    }
}

/// Answers to peers that look for a cluster. A promise is on disk before it is answered.
impl FoundingCalls for Founding {
    fn look(&self) -> BoxFuture<'_, wire::Standing> {
        let node = self.node.get().and_then(Weak::upgrade);
        let members = node.map_or_else(Vec::new, |node| node.members());
        let standing = self.with(|state| wire::Standing {
            node: state.node(),
            stage: Some(stage_to_wire(state.stage())),
            process: self.process,
            members: members_to_wire(members),
        });
        Box::pin(std::future::ready(standing))
    }

    fn promise(&self, request: wire::PromiseRequest) -> BoxFuture<'_, wire::PromiseResponse> {
        use wire::promise_response::Result as Answer;
        let result = match Founding::promise(self, &request) {
            Ok(node) => Answer::Node(node),
            Err(reason) => {
                let founder = format_args!("{:016x}", request.founder);
                if replace(&mut *self.logged_refusal.lock(), reason.clone()) != reason {
                    tracing::warn!(founder, reason, "rejected a bootstrap request");
                }
                Answer::Refused(wire::Refused { reason })
            }
        };
        let result = Some(result);
        Box::pin(std::future::ready(wire::PromiseResponse { result }))
    }
}

fn promised(
    address: String,
    answer: Option<wire::PromiseResponse>,
) -> Result<(u64, String), WaitReason> {
    use wire::promise_response::Result as Answer;
    match answer.and_then(|answer| answer.result) {
        Some(Answer::Node(node)) => Ok((node, address)),
        Some(Answer::Refused(wire::Refused { reason })) => {
            Err(WaitReason::Refused { address, reason })
        }
        None => Err(WaitReason::Silent { address }),
    }
}
