//! The rules of founding, without clock, network or disk.

/// What a node is told about its founding.
#[derive(Clone, Debug)]
pub struct FoundingSettings {
    /// This node's id, minted into its volume.
    pub node: u64,
    /// This node's address, as the list of peers has it.
    pub address: String,
    /// The founding peers, this node included. Empty for a node that is a cluster by itself.
    pub peers: Vec<String>,
    /// How many partitions the cluster gets if this node founds it.
    pub partitions: u32,
    /// How many replicas each group gets then, the same for all founding peers.
    pub replication: u32,
    /// Whether the cluster is to encrypt from its start, the same for all founding peers.
    pub encrypts: bool,
    /// Drawn at the start of this process.
    pub process: u64,
}

/// The settings that a founder sends to the other founding peers, which must have the same.
#[derive(Clone, Debug)]
pub struct SharedSettings {
    /// Sorted, without duplicates.
    pub peers: Vec<String>,
    /// 0 from a release that does not send it.
    pub replication: u32,
    /// `None` from a release that does not send it.
    pub encrypts: Option<bool>,
}

/// A cluster as it was founded. It never changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Founded {
    /// Drawn by the founder.
    pub cluster_id: u128,
    /// How many partitions it has.
    pub partitions: u32,
    /// The founding nodes and their addresses, the founder first.
    pub founders: Vec<(u64, String)>,
    /// The id of the cluster whose volumes were copied to make this one. The metadata still bear that id.
    pub copy_of: Option<u128>,
}

/// How far a node is on its way into a cluster. It only moves down this list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FoundingStage {
    /// The volume is new.
    Empty,
    /// It will be founded by this node and by no other.
    Promised {
        /// The founder's id.
        founder: u64,
    },
    /// It belongs to a cluster.
    Member {
        /// The cluster.
        cluster: Founded,
        /// Whether the replicas of the founding were opened here and their groups have their first members.
        /// Always true on a node that joined later.
        groups_founded: bool,
    },
}

/// The founding stage of a peer, as it answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStage {
    pub node: u64,
    pub stage: FoundingStage,
}

/// Why a node is not founded yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WaitReason {
    /// A peer does not answer.
    #[error("{address} is unreachable")]
    Silent {
        /// The peer's address.
        address: String,
    },
    /// The node whose address comes first founds the cluster, and has not done so yet.
    #[error("{founder} is expected to bootstrap the cluster")]
    ForFounder {
        /// The founder's address.
        founder: String,
    },
    /// A peer has promised to be founded by a node other than the one that comes first in the list.
    #[error(
        "{address} already accepted a bootstrap request from node {founder:016x}, which is not the node now at {by}; \
         if that node's volume is lost, run `hikyaku cluster bootstrap`"
    )]
    PromisedToAnother {
        /// The peer.
        address: String,
        /// The node that it has promised.
        founder: u64,
        /// The founder's address.
        by: String,
    },
    /// A cluster was founded without this node, and this node has promised to be founded by another one.
    #[error("{address} belongs to cluster {cluster:032x}, which this volume is not part of")]
    FoundedWithout {
        /// The peer.
        address: String,
        /// The peer's cluster.
        cluster: u128,
    },
    /// Two addresses of the list belong to one node.
    #[error("{one} and {other} are the same node, {node:016x}")]
    OneNodeTwice {
        /// An address.
        one: String,
        /// The other address.
        other: String,
        /// The node.
        node: u64,
    },
    /// A peer refused to promise.
    #[error("{address} rejected the bootstrap request: {reason}")]
    Refused {
        /// The peer.
        address: String,
        /// The peer's reason.
        reason: String,
    },
    /// This node's address is not in its list of peers.
    #[error("{address} is not listed in cluster.peers, and there is no cluster to join")]
    NotListed {
        /// The address.
        address: String,
    },
}

/// Why a promise is not given.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The lists of peers differ, so they may name different founders.
    #[error(
        "cluster.peers is {own:?} on the receiving node but {asked:?} on the bootstrapping node"
    )]
    OtherPeers {
        /// This node's list.
        own: Vec<String>,
        /// The list of the node that asked.
        asked: Vec<String>,
    },
    /// The founding nodes would place the replicas differently.
    #[error(
        "cluster.replication is {own} on the receiving node but {asked} on the bootstrapping node"
    )]
    OtherReplication {
        /// This node's replication.
        own: u32,
        /// The replication of the node that asked.
        asked: u32,
    },
    /// The first election would decide whether the cluster encrypts.
    #[error(
        "the receiving node and the bootstrapping node disagree on whether the new cluster encrypts; \
         give all nodes the same wrapping key and the same encryption.on_bootstrap"
    )]
    OtherEncryption,
    /// It has promised another node, and a promise is given once.
    #[error("already accepted a bootstrap request from node {0:016x}")]
    Promised(u64),
    /// This node belongs to a cluster.
    #[error("already a member of cluster {0:032x}")]
    Member(u128),
}

/// This node belongs to a cluster already, and never founds another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node already belongs to cluster {0:032x}")]
pub struct AlreadyFounded(pub u128);

/// What a node does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// This node belongs to a cluster.
    Done(Founded),
    /// Store this stage, then ask the peers again.
    Enter(FoundingStage),
    /// Ask all others for their promises.
    AskPromises,
    /// Ask the peers again later.
    Wait(Vec<WaitReason>),
}

/// A node on its way into a cluster.
#[derive(Debug)]
pub struct FoundingNode {
    node: u64,
    address: String,
    /// Sorted, without duplicates.
    peers: Vec<String>,
    partitions: u32,
    replication: u32,
    encrypts: bool,
    stage: FoundingStage,
}

impl FoundingNode {
    pub fn new(settings: FoundingSettings, stage: FoundingStage) -> Self {
        let mut peers = settings.peers;
        if peers.is_empty() {
            peers.push(settings.address.clone());
        }
        peers.sort();
        peers.dedup();
        Self {
            node: settings.node,
            address: settings.address,
            peers,
            partitions: settings.partitions,
            replication: settings.replication,
            encrypts: settings.encrypts,
            stage,
        }
    }

    pub fn node(&self) -> u64 {
        self.node
    }

    pub fn stage(&self) -> &FoundingStage {
        &self.stage
    }

    pub fn shared_settings(&self) -> SharedSettings {
        SharedSettings {
            peers: self.peers.clone(),
            replication: self.replication,
            encrypts: Some(self.encrypts),
        }
    }

    /// The addresses of the other founding peers.
    pub fn others(&self) -> Vec<String> {
        let others = self.peers.iter().filter(|peer| **peer != self.address);
        others.cloned().collect()
    }

    fn founder(&self) -> &str {
        self.peers.first().expect("a node is its own peer")
    }

    /// The next step, given the stages of the other peers; `None` where a peer did not answer.
    pub fn next(&self, stages: &[(String, Option<PeerStage>)]) -> Step {
        if let FoundingStage::Member { cluster, .. } = &self.stage {
            return Step::Done(cluster.clone());
        }
        for (address, peer) in answered(stages) {
            let FoundingStage::Member { cluster, .. } = &peer.stage else {
                continue;
            };
            if cluster.founders.iter().any(|(node, _)| *node == self.node) {
                return Step::Enter(FoundingStage::Member {
                    cluster: cluster.clone(),
                    groups_founded: false,
                });
            }
            // A node with a new volume joins the cluster that there is. So does one that has promised the
            // founder of this cluster, which founded it without the others, by an operator's order: that node
            // founds no other cluster.
            let founder = peer.node;
            if self.stage == FoundingStage::Empty
                || self.stage == (FoundingStage::Promised { founder })
            {
                return Step::Enter(FoundingStage::Member {
                    cluster: cluster.clone(),
                    groups_founded: true,
                });
            }
            return Step::Wait(vec![WaitReason::FoundedWithout {
                address: address.to_owned(),
                cluster: cluster.cluster_id,
            }]);
        }
        let obstacles = self.obstacles(stages);
        if !obstacles.is_empty() {
            return Step::Wait(obstacles);
        }
        if self.address != self.founder() {
            return Step::Wait(vec![WaitReason::ForFounder {
                founder: self.founder().to_owned(),
            }]);
        }
        match self.stage {
            FoundingStage::Empty => Step::Enter(FoundingStage::Promised { founder: self.node }),
            FoundingStage::Promised { .. } | FoundingStage::Member { .. } => Step::AskPromises,
        }
    }

    fn obstacles(&self, stages: &[(String, Option<PeerStage>)]) -> Vec<WaitReason> {
        let address = self.address.clone();
        if !self.peers.contains(&address) {
            return vec![WaitReason::NotListed { address }];
        }
        let own = PeerStage {
            node: self.node,
            stage: self.stage.clone(),
        };
        let silent = stages.iter().filter(|(_, peer)| peer.is_none());
        let mut obstacles: Vec<WaitReason> = silent
            .map(|(address, _)| WaitReason::Silent {
                address: address.clone(),
            })
            .collect();
        let mut seen: Vec<(&str, &PeerStage)> = vec![(&self.address, &own)];
        seen.extend(answered(stages));
        let by = self.founder();
        let founder = seen
            .iter()
            .find(|(address, _)| *address == by)
            .map(|(_, peer)| peer.node);
        for (number, (address, peer)) in seen.iter().enumerate() {
            if let Some((one, _)) = seen[..number].iter().find(|(_, one)| one.node == peer.node) {
                obstacles.push(WaitReason::OneNodeTwice {
                    one: (*one).to_owned(),
                    other: (*address).to_owned(),
                    node: peer.node,
                });
            }
            if let FoundingStage::Promised { founder: promised } = &peer.stage
                && founder.is_some_and(|founder| founder != *promised)
            {
                obstacles.push(WaitReason::PromisedToAnother {
                    address: (*address).to_owned(),
                    founder: *promised,
                    by: by.to_owned(),
                });
            }
        }
        obstacles
    }

    /// Whether to promise. A returned stage must be on disk and entered before the promise is sent.
    pub fn promise(
        &self,
        founder: u64,
        settings: SharedSettings,
    ) -> Result<Option<FoundingStage>, Refusal> {
        let SharedSettings {
            peers,
            replication,
            encrypts,
        } = settings;
        if peers != self.peers {
            return Err(Refusal::OtherPeers {
                own: self.peers.clone(),
                asked: peers,
            });
        }
        if replication != 0 && replication != self.replication {
            return Err(Refusal::OtherReplication {
                own: self.replication,
                asked: replication,
            });
        }
        if encrypts.is_some_and(|encrypts| encrypts != self.encrypts) {
            return Err(Refusal::OtherEncryption);
        }
        match &self.stage {
            FoundingStage::Empty => Ok(Some(FoundingStage::Promised { founder })),
            FoundingStage::Promised { founder: promised } if *promised == founder => Ok(None),
            FoundingStage::Promised { founder: promised } => Err(Refusal::Promised(*promised)),
            FoundingStage::Member { cluster, .. } => Err(Refusal::Member(cluster.cluster_id)),
        }
    }

    /// A cluster of this node alone. It is founded once the returned stage is on disk.
    pub fn found_alone(
        &self,
        cluster_id: u128,
    ) -> Result<(FoundingStage, Founded), AlreadyFounded> {
        if let FoundingStage::Member { cluster, .. } = &self.stage {
            return Err(AlreadyFounded(cluster.cluster_id));
        }
        let cluster = Founded {
            cluster_id,
            partitions: self.partitions,
            founders: vec![(self.node, self.address.clone())],
            copy_of: None,
        };
        let stage = FoundingStage::Member {
            cluster: cluster.clone(),
            groups_founded: false,
        };
        Ok((stage, cluster))
    }

    /// The cluster, after every other peer has promised. It is founded once the returned stage is on disk.
    pub fn found(
        &self,
        cluster_id: u128,
        promises: Vec<(u64, String)>,
    ) -> Result<FoundingStage, WaitReason> {
        assert_eq!(
            self.stage,
            FoundingStage::Promised { founder: self.node },
            "a founder promises itself first"
        );
        assert_eq!(promises.len(), self.others().len(), "everybody promised");
        let mut founders = vec![(self.node, self.address.clone())];
        for (node, address) in promises {
            if let Some((_, one)) = founders.iter().find(|(known, _)| *known == node) {
                return Err(WaitReason::OneNodeTwice {
                    one: one.clone(),
                    other: address,
                    node,
                });
            }
            founders.push((node, address));
        }
        Ok(FoundingStage::Member {
            cluster: Founded {
                cluster_id,
                partitions: self.partitions,
                founders,
                copy_of: None,
            },
            groups_founded: false,
        })
    }

    /// Whether this stage may follow the present one: a member stays in its cluster.
    pub fn may_enter(&self, stage: &FoundingStage) -> bool {
        match (&self.stage, stage) {
            (
                FoundingStage::Member { cluster, .. },
                FoundingStage::Member { cluster: next, .. },
            ) => next == cluster,
            (
                FoundingStage::Member { .. },
                FoundingStage::Empty | FoundingStage::Promised { .. },
            ) => false,
            (FoundingStage::Empty | FoundingStage::Promised { .. }, _) => true,
        }
    }

    /// Enters a stage that is on disk.
    pub fn enter(&mut self, stage: FoundingStage) {
        assert!(self.may_enter(&stage), "a member never leaves its cluster");
        self.stage = stage;
    }

    pub fn founds_groups(&self) -> bool {
        match &self.stage {
            FoundingStage::Member {
                cluster,
                groups_founded,
            } => {
                let is_founder = cluster.founders.iter().any(|(node, _)| *node == self.node);
                !groups_founded && is_founder
            }
            FoundingStage::Empty | FoundingStage::Promised { .. } => false,
        }
    }

    pub fn groups_founded(&self) -> Option<FoundingStage> {
        match &self.stage {
            FoundingStage::Member {
                cluster,
                groups_founded: false,
            } => Some(FoundingStage::Member {
                cluster: cluster.clone(),
                groups_founded: true,
            }),
            FoundingStage::Member { .. }
            | FoundingStage::Empty
            | FoundingStage::Promised { .. } => None,
        }
    }
}

fn answered(stages: &[(String, Option<PeerStage>)]) -> impl Iterator<Item = (&str, &PeerStage)> {
    stages
        .iter()
        .filter_map(|(address, peer)| Some((address.as_str(), peer.as_ref()?)))
}

#[cfg(test)]
mod tests;
