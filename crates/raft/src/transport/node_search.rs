//! One node id is one process at one address.
//!
//! A copy of a volume has the node id of the original. If both were answered, a replica could vote twice in
//! a term, and lose entries that it confirmed. So a request names the process that sent it, by a number
//! drawn at its start, and the address at which that process is reached. Requests of a process that is not
//! known yet wait until the node was looked for, where it was last and where the sender says that it is:
//!
//! - The process that answers at the address that the cluster knows is the node; any other is refused.
//! - When nothing answers there for ten seconds, the node has moved, and is reached at its new address
//!   from then on, whatever the metadata still say.
//!
//! A sender that does not name its process is a router, or of a release before this rule.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_proto::founding as wire;

use super::founding::FoundingPeers;
use super::identity::Process;
use super::peers::Peers;
use super::processes::OtherProcess;

/// How long one address may take to answer while a request waits: two fit into the opening of a stream.
const LOOK_LIMIT: Duration = Duration::from_millis(400);

impl Peers {
    /// Whether `process` is the one that runs as `node`. If the node has moved, it is reached at the address
    /// of its process from now on.
    ///
    /// # Errors
    /// When the node is another process, or may be.
    pub async fn is_node(&self, node: u64, process: &Process) -> Result<(), OtherProcess> {
        let verdict = self.processes().verdict(node, process.id);
        match verdict {
            Some(verdict) => verdict,
            None => self.find(node, process).await,
        }
    }

    /// Notes that `process` answered as `node`, a member of this cluster. Nothing changes where the node is
    /// known to be already, or still answers at another address.
    pub async fn met(&self, node: u64, process: &Process) {
        match self.address(node) {
            None => self.set_address(node, process.address.clone()),
            Some(known) if known == process.address => {}
            // A refusal is logged, and the node is looked for again.
            Some(_) => drop(self.find(node, process).await),
        }
    }

    async fn find(&self, node: u64, process: &Process) -> Result<(), OtherProcess> {
        let last = self.address(node).filter(|last| !last.is_empty());
        let new = (last.as_ref() != Some(&process.address)).then_some(&process.address);
        let mut found = None;
        for address in last.iter().chain(new) {
            if let Some(answered) = self.process_at(node, address, LOOK_LIMIT).await {
                found = Some((answered, address));
                break;
            }
        }
        if let Some((answered, address)) = found
            && answered != process.id
        {
            let address = address.clone();
            let why = OtherProcess::Elsewhere { node, address };
            tracing::warn!(from = process.address, %why, "rejected a second process with the same node id");
            self.processes().refuse(node, process.id, why.clone());
            return Err(why);
        }
        let stays = found.is_some_and(|(_, address)| last.as_ref() == Some(address));
        if let Some(new) = new
            && !stays
        {
            if let Some(last) = &last
                && !self.processes().is_gone(node)
            {
                let address = last.clone();
                return Err(OtherProcess::MayComeBack { node, address });
            }
            if found.is_some() {
                tracing::info!(
                    node = format_args!("{node:016x}"),
                    was = last,
                    is = new,
                    "a node has changed its address"
                );
                self.found_at(node, new.clone());
            }
        }
        // A node that cannot be reached may still be heard: the two ways fail apart.
        self.processes().admit(node, process.id);
        Ok(())
    }

    /// The process that answers at an address as this node of this cluster; 0 for one that does not name
    /// itself.
    pub async fn process_at(&self, node: u64, address: &str, limit: Duration) -> Option<u64> {
        let limit = self.latency(node).extend(limit);
        let standing = self.standing_at(address, limit).await?;
        (standing.node == node).then_some(standing.process)
    }

    /// What the member of this cluster says that answers at an address. As long as this node belongs to no
    /// cluster, a member of any will do.
    pub async fn member_at(&self, address: &str, limit: Duration) -> Option<wire::Standing> {
        let limit = self.highest_latency().extend(limit);
        self.standing_at(address, limit).await
    }

    async fn standing_at(&self, address: &str, limit: Duration) -> Option<wire::Standing> {
        let looks = FoundingPeers::new(Arc::clone(self.net()));
        let standing = looks.look(address, limit).await.ok()?;
        let Some(wire::standing::Stage::Member(cluster)) = &standing.stage else {
            return None;
        };
        let own = self.identity().cluster();
        let same = own.is_none_or(|own| cluster.id[..] == own.to_be_bytes());
        same.then_some(standing)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::io;
    use std::sync::Mutex;

    use futures_util::future::BoxFuture;
    use futures_util::stream::{self, BoxStream};

    use super::*;
    use crate::transport::founding::{FoundingCalls, FoundingService};
    use crate::transport::identity::Identity;
    use crate::transport::net::{BoxedStream, Net};

    const CLUSTER: u128 = 7;

    /// What runs at each address.
    #[derive(Clone, Default)]
    struct Hosts(Arc<Mutex<BTreeMap<String, Running>>>);

    #[derive(Clone, Copy)]
    struct Running {
        node: u64,
        process: u64,
        cluster: u128,
    }

    impl FoundingCalls for Running {
        fn look(&self) -> BoxFuture<'_, wire::Standing> {
            let cluster = wire::Cluster {
                id: self.cluster.to_be_bytes().to_vec().into(),
                ..wire::Cluster::default()
            };
            let standing = wire::Standing {
                node: self.node,
                process: self.process,
                stage: Some(wire::standing::Stage::Member(cluster)),
                members: Vec::new(),
            };
            Box::pin(std::future::ready(standing))
        }

        fn promise(&self, _: wire::PromiseRequest) -> BoxFuture<'_, wire::PromiseResponse> {
            Box::pin(std::future::ready(wire::PromiseResponse::default()))
        }
    }

    impl Hosts {
        fn run(&self, address: &str, node: u64, process: u64) {
            self.run_in(CLUSTER, address, node, process);
        }

        fn run_in(&self, cluster: u128, address: &str, node: u64, process: u64) {
            let running = Running {
                node,
                process,
                cluster,
            };
            let mut hosts = self.0.lock().expect("no panic");
            hosts.insert(address.to_owned(), running);
        }

        fn stop(&self, address: &str) {
            self.0.lock().expect("no panic").remove(address);
        }

        /// Node 1, which knows node 2 at `old`.
        fn peers(&self) -> Peers {
            let identity = Identity::new(1);
            identity.belongs_to(CLUSTER).expect("the first");
            Peers::new(Arc::new(self.clone()), identity, [(2, "old".to_owned())])
        }
    }

    impl Net for Hosts {
        fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxedStream>> {
            let running = self.0.lock().expect("no panic").get(&address).copied();
            Box::pin(async move {
                let running = running.ok_or(io::ErrorKind::ConnectionRefused)?;
                let (near, far) = tokio::io::duplex(1 << 14);
                let incoming = stream::iter([Ok::<_, io::Error>(BoxedStream::new(far))]);
                let server = tonic::transport::Server::builder()
                    .add_service(FoundingService::server(Arc::new(running)));
                tokio::spawn(server.serve_with_incoming(incoming));
                Ok(BoxedStream::new(near))
            })
        }

        fn listen(
            &self,
            _: String,
        ) -> BoxFuture<'static, io::Result<BoxStream<'static, io::Result<BoxedStream>>>> {
            Box::pin(async { Err(io::Error::other("no listener here")) })
        }
    }

    fn process(id: u64, address: &str) -> Process {
        let address = address.to_owned();
        Process { id, address }
    }

    /// Asks once a second for so long.
    async fn asked_for(peers: &Peers, process: &Process, seconds: u64) -> Result<(), OtherProcess> {
        let mut answer = peers.is_node(2, process).await;
        for _ in 0..seconds {
            tokio::time::sleep(Duration::from_secs(1)).await;
            answer = peers.is_node(2, process).await;
        }
        answer
    }

    fn elsewhere(address: &str) -> OtherProcess {
        let address = address.to_owned();
        OtherProcess::Elsewhere { node: 2, address }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_node_may_start_again_where_it_was() {
        let hosts = Hosts::default();
        let peers = hosts.peers();
        for id in [20, 21] {
            hosts.run("old", 2, id);
            assert_eq!(peers.is_node(2, &process(id, "old")).await, Ok(()));
        }
        // The way there is cut, the way back is not.
        hosts.stop("old");
        assert_eq!(peers.is_node(2, &process(22, "old")).await, Ok(()));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_copy_is_refused_wherever_it_says_that_it_is() {
        let hosts = Hosts::default();
        let peers = hosts.peers();
        hosts.run("old", 2, 20);
        hosts.run("new", 2, 30);
        for address in ["new", "old", "unheard-of"] {
            let copy = asked_for(&peers, &process(30, address), 60).await;
            assert_eq!(copy, Err(elsewhere("old")), "{address}");
        }
        assert_eq!(peers.address(2).as_deref(), Some("old"));
        assert_eq!(peers.is_node(2, &process(20, "old")).await, Ok(()));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_node_has_moved_once_nothing_answers_where_it_was() {
        let hosts = Hosts::default();
        let peers = hosts.peers();
        hosts.run("new", 2, 30);
        let moved = process(30, "new");
        let early = asked_for(&peers, &moved, 5).await;
        let address = "old".to_owned();
        assert_eq!(early, Err(OtherProcess::MayComeBack { node: 2, address }));
        assert_eq!(asked_for(&peers, &moved, 6).await, Ok(()));
        assert_eq!(peers.address(2).as_deref(), Some("new"));
        // The metadata lag; then they know.
        peers.set_address(2, "old".to_owned());
        assert_eq!(peers.address(2).as_deref(), Some("new"));
        // What comes back at the old address is the copy now.
        hosts.run("old", 2, 20);
        let back = peers.is_node(2, &process(20, "old")).await;
        assert_eq!(back, Err(elsewhere("new")));
    }

    /// Its original may be starting again.
    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_short_silence_lets_no_copy_in() {
        let hosts = Hosts::default();
        let peers = hosts.peers();
        hosts.run("new", 2, 30);
        let copy = process(30, "new");
        for _ in 0..5 {
            hosts.stop("old");
            assert!(asked_for(&peers, &copy, 8).await.is_err());
            hosts.run("old", 2, 20);
            assert_eq!(asked_for(&peers, &copy, 3).await, Err(elsewhere("old")));
        }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_node_of_another_cluster_is_not_the_node() {
        let hosts = Hosts::default();
        let peers = hosts.peers();
        hosts.run_in(8, "old", 2, 20);
        hosts.run("new", 2, 30);
        assert_eq!(asked_for(&peers, &process(30, "new"), 11).await, Ok(()));
        assert_eq!(peers.address(2).as_deref(), Some("new"));
    }
}
