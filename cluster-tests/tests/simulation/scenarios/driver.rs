//! A simulated cluster under the tenants' load, which a scenario drives step by step. All times are simulated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::{ConditionKind, Node};
use hikyaku_metadata::GroupKey;
use hikyaku_queue::PartitionId;
use hikyaku_storage::{CrashKind, SimDisk};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use turmoil::Sim;

use crate::machine::{Ended, Machine};
use crate::options::client::Client;
use crate::ports::{MachineClocks, Slept};
use crate::queues::Dialer;
use crate::replicas;
use crate::runner::Outcome;
use crate::site::PARTITIONS;
use crate::site::{Site, Topology, host, simulation};
use crate::tenants::{self, Load, PROBED, Queue, Tenants};

const LONGEST_RUN: Duration = Duration::from_secs(900);

/// The limit of a step whose duration is not what a scenario tests.
pub const EVENTUALLY: Duration = Duration::from_secs(120);

/// Between two checks of what is awaited.
const POLL: Duration = Duration::from_millis(200);

/// The product's default, which a request needs when every flush takes seconds.
const REQUEST_BUDGET: Duration = Duration::from_secs(20);

/// How often in a row progress has to be shown, so that one lucky moment does not pass.
const PROGRESS_ROUNDS: usize = 3;

/// Concurrent clients that fill or drain a queue.
const CLIENTS: usize = 5;

pub struct Driver {
    pub site: Arc<Site>,
    pub rng: StdRng,
    pub slept: Slept,
    sim: Sim<'static>,
    machines: BTreeMap<u64, Arc<Machine>>,
    running: BTreeSet<u64>,
}

impl Driver {
    /// Bootstraps a cluster with a router, and waits until all of it serves the tenants.
    pub fn new(seed: u64, topology: Topology) -> Self {
        let mut driver = Self::before_bootstrap(seed, topology);
        driver.begin_load();
        driver
    }

    /// The nodes start with the first step.
    pub fn before_bootstrap(seed: u64, topology: Topology) -> Self {
        let site = Arc::new(Site::new(Topology {
            request_budget: REQUEST_BUDGET,
            ..topology
        }));
        let mut rng = StdRng::seed_from_u64(seed);
        let mut sim = simulation(seed, LONGEST_RUN, Duration::ZERO);
        let slept = Slept::default();
        let machines = (1..=topology.router()).map(|number| {
            let clocks = MachineClocks::new(0, 0, slept.clone());
            (
                number,
                Machine::add(&mut sim, number, SimDisk::new(rng.random()), clocks, &site),
            )
        });
        let machines = machines.collect();
        let running = (1..=topology.founders).collect();
        Self {
            site,
            rng,
            sim,
            machines,
            running,
            slept,
        }
    }

    /// Starts the router and the tenants' load.
    pub fn begin_load(&mut self) {
        self.expect_replicated(EVENTUALLY);
        self.start(self.router());
        let partitions = self.call(1, async |node, _| {
            let mut partitions = BTreeSet::new();
            for queue in PROBED {
                let record = tenants::create(&node, queue, BTreeMap::new()).await?;
                partitions.insert(record.descriptor.spread[0]);
            }
            Some(partitions.len())
        });
        assert_eq!(partitions, PARTITIONS as usize, "every partition is probed");
        self.site.tenants.set_load(Load::SendAndReceive);
        self.wait("first requests", EVENTUALLY, |it| {
            it.site.tenants.progressed(&it.running(), Duration::ZERO)
        });
        let offset = Duration::from_millis(self.rng.random_range(0..1_000));
        self.run_for(offset);
    }

    pub fn machine(&self, number: u64) -> &Machine {
        &self.machines[&number]
    }

    pub fn machines(&self) -> Vec<Arc<Machine>> {
        self.machines.values().cloned().collect()
    }

    pub fn node(&self, number: u64) -> Arc<Node> {
        self.machine(number).node().expect("the node runs")
    }

    /// A client of a machine's gateway.
    pub fn client(&self, number: u64) -> Client {
        let (dialer, operator) = (Dialer::new(&[host(number)]), self.site.operator.clone());
        Client::new(dialer, self.slept.clone(), operator)
    }

    pub fn router(&self) -> u64 {
        self.site.topology.router()
    }

    /// The nodes that run, and the router.
    pub fn running(&self) -> Vec<u64> {
        self.running.iter().copied().collect()
    }

    pub fn random_group(&mut self) -> GroupKey {
        match self.rng.random_range(0..=PARTITIONS) {
            PARTITIONS => GroupKey::Metadata,
            partition => GroupKey::Partition(PartitionId(partition)),
        }
    }

    /// The leader of a group, and its followers in random order.
    pub fn roles(&mut self, group: GroupKey) -> (u64, Vec<u64>) {
        let status = self.call(self.running()[0], async |node, _| {
            node.cluster_status().await
        });
        let (leader, _) = status.leader(group).expect("the group has a leader");
        let members = status.groups[&group].members.values().map(|it| it.node);
        let mut followers: Vec<u64> = members.filter(|it| *it != leader).collect();
        followers.shuffle(&mut self.rng);
        self.note(&format!(
            "{group} is led by {leader}, followed by {followers:?}"
        ));
        (leader, followers)
    }

    /// Cuts the power of a machine.
    pub fn kill(&mut self, number: u64) {
        self.note(&format!("{number} goes down"));
        self.running.remove(&number);
        self.sim.crash(host(number));
        self.machine(number).died(CrashKind::PowerCut);
    }

    /// Waits until a process exits by itself.
    pub fn expect_exit(&mut self, number: u64) -> Ended {
        self.running.remove(&number);
        let ended = self.wait("exit", EVENTUALLY, |cluster| {
            cluster
                .machine(number)
                .take_end()
                .ok_or("it runs".to_owned())
        });
        self.kill(number);
        ended
    }

    /// Stops a machine's clocks and holds all its traffic, or lets both continue.
    pub fn set_frozen(&mut self, number: u64, is_frozen: bool) {
        self.note(&format!("{number} is frozen: {is_frozen}"));
        for other in self.machines.keys().filter(|it| **it != number) {
            match is_frozen {
                true => self.sim.hold(host(number), host(*other)),
                false => self.sim.release(host(number), host(*other)),
            }
        }
        let clocks = self.machine(number).clocks();
        match is_frozen {
            true => clocks.stop(self.sim.elapsed()),
            false => clocks.go_on(),
        }
    }

    /// Delays what two machines send each other.
    pub fn set_latency(&self, one: u64, other: u64, each_way: Duration) {
        self.sim.set_link_latency(host(one), host(other), each_way);
    }

    /// Moves a machine's wall clock.
    pub fn jump_clock(&self, number: u64, by_ms: i64) {
        self.note(&format!("the clock of {number} jumps by {by_ms} ms"));
        self.machine(number)
            .clocks()
            .jump(self.sim.elapsed(), by_ms, 0);
    }

    /// Waits until one of these nodes reports a condition.
    #[track_caller]
    pub fn expect_condition(&mut self, nodes: &[u64], kind: ConditionKind, limit: Duration) {
        self.wait(kind.name(), limit, |cluster| {
            let mut details = nodes
                .iter()
                .map(|number| cluster.node(*number).conditions().detail(kind));
            details
                .find_map(|detail| detail)
                .ok_or("no node reports it".to_owned())
        });
    }

    /// Advances the clocks of all machines at once.
    pub fn sleep(&self, duration: Duration) {
        self.slept.add(duration);
    }

    pub fn start(&mut self, number: u64) {
        self.running.insert(number);
        self.machine(number).admit();
        self.sim.bounce(host(number));
        self.wait(&format!("start of {number}"), EVENTUALLY, |it| {
            it.machine(number)
                .node()
                .map(drop)
                .ok_or("not running".to_owned())
        });
    }

    pub fn run_for(&mut self, duration: Duration) {
        let until = self.sim.elapsed() + duration;
        while self.sim.elapsed() < until {
            self.sim.step().expect("no host fails");
        }
        for number in self.running() {
            let machine = self.machine(number);
            if !machine.is_stopping()
                && let Some(ended) = machine.take_end()
            {
                assert_eq!(ended, Ended::Left, "process {number} exited");
                self.kill(number);
            }
        }
    }

    /// Runs until `check` passes.
    #[track_caller]
    pub fn wait<T>(
        &mut self,
        what: &str,
        limit: Duration,
        check: impl Fn(&Self) -> Result<T, String>,
    ) -> T {
        let began = self.sim.elapsed();
        loop {
            let waited = self.sim.elapsed() - began;
            match check(self) {
                Ok(value) => {
                    self.note(&format!("{what} after {waited:?}"));
                    return value;
                }
                Err(why) => assert!(waited < limit, "no {what} within {limit:?}: {why}"),
            }
            self.run_for(POLL);
        }
    }

    /// Makes requests in the process of a machine. They have to succeed.
    #[track_caller]
    pub fn call<T: Send + 'static>(
        &mut self,
        number: u64,
        requests: impl AsyncFnOnce(Arc<Node>, Tenants) -> Option<T> + Send + 'static,
    ) -> T {
        let result = self.begin_call(number, requests);
        let result = self.wait(&format!("response from {number}"), EVENTUALLY, |_| {
            result.try_recv().map_err(|error| error.to_string())
        });
        result.expect("the requests succeed")
    }

    /// Starts requests in the process of a machine, and returns the channel of their result.
    pub fn begin_call<T: Send + 'static>(
        &self,
        number: u64,
        requests: impl AsyncFnOnce(Arc<Node>, Tenants) -> T + Send + 'static,
    ) -> mpsc::Receiver<T> {
        let (sender, result) = mpsc::channel();
        let tenants = self.site.tenants.clone();
        self.machine(number).submit(Box::new(move |node| {
            Box::pin(async move { drop(sender.send(requests(node, tenants).await)) })
        }));
        result
    }

    /// Runs a client of a machine's gateway in the process of that machine.
    #[track_caller]
    pub fn with_client<T: Send + 'static>(
        &mut self,
        number: u64,
        requests: impl AsyncFnOnce(Client) -> T + Send + 'static,
    ) -> T {
        let client = self.client(number);
        self.call(number, async move |_, _| Some(requests(client).await))
    }

    /// The same on the router.
    #[track_caller]
    pub fn through_router<T: Send + 'static>(
        &mut self,
        requests: impl AsyncFnOnce(Client) -> T + Send + 'static,
    ) -> T {
        self.with_client(self.router(), requests)
    }

    /// Creates a queue and sends it batches of `batch` messages.
    pub fn fill(
        &mut self,
        through: u64,
        queue: Queue<'static>,
        (batches, batch): (usize, usize),
        body_bytes: usize,
    ) {
        self.call(through, async move |node, tenants| {
            tenants::create(&node, queue, BTreeMap::new()).await?;
            for _ in 0..batches {
                tenants.send(&node, queue, batch, body_bytes).await?;
            }
            Some(())
        });
    }

    /// Receives until every acknowledged message of the tenants is delivered.
    pub fn drain(&mut self, through: u64, queue: Queue<'static>) {
        self.site.tenants.set_load(Load::ReceiveOnly);
        self.call(through, async move |node, tenants| {
            while tenants.all_delivered().is_err() {
                join_all((0..CLIENTS).map(|_| tenants.receive(&node, queue))).await;
                tokio::time::sleep(POLL).await;
            }
            Some(())
        });
    }

    /// Every queue has to be served through each of these machines, repeatedly and each time within `limit`.
    #[track_caller]
    pub fn expect_progress(&mut self, machines: &[u64], limit: Duration) {
        self.site.tenants.set_load(Load::SendAndReceive);
        for _ in 0..PROGRESS_ROUNDS {
            let since = self.sim.elapsed();
            self.wait("progress", limit, |it| {
                it.site.tenants.progressed(machines, since)
            });
        }
    }

    /// Stops sends. Every group then has to get all its replicas, with equal state.
    #[track_caller]
    pub fn expect_replicated(&mut self, limit: Duration) {
        self.site.tenants.set_load(Load::ReceiveOnly);
        self.wait("full replication", limit, |it| {
            replicas::missing(&it.storage_nodes(), &it.site)
        });
        replicas::compare(&self.storage_nodes());
    }

    /// Two nodes have to store the same bodies, at least `messages` of them. Receives read only the leader's.
    #[track_caller]
    pub fn expect_equal_bodies(&mut self, one: u64, other: u64, messages: usize) {
        let [ours, theirs] = [one, other]
            .map(|number| self.call(number, async |node, _| Some(replicas::bodies(&node).await)));
        let mut compared = 0;
        for (name, body) in ours.iter().filter(|(name, _)| theirs.contains_key(name)) {
            assert!(
                *body == theirs[name],
                "body {name:?} differs on {one} and {other}"
            );
            compared += 1;
        }
        assert!(
            compared >= messages,
            "only {compared} bodies are on both nodes"
        );
    }

    /// The final checks: every process serves, no acknowledged message is lost, replicas and catalogues agree, and
    /// health conditions have cleared.
    pub fn finish(mut self) -> Outcome {
        self.expect_progress(&self.running(), EVENTUALLY);
        self.expect_replicated(EVENTUALLY);
        self.wait("delivery", EVENTUALLY, |it| it.site.tenants.all_delivered());
        self.wait("agreement of catalogues", EVENTUALLY, |it| {
            let queues = |number| it.node(number).catalogue().all();
            match it
                .running()
                .windows(2)
                .find(|pair| queues(pair[0]) != queues(pair[1]))
            {
                Some(pair) => Err(format!("those of {pair:?} differ")),
                None => Ok(()),
            }
        });
        self.wait("health", EVENTUALLY, Self::check_conditions);
        Outcome::Checked {
            digest: self.site.tenants.digest(),
        }
    }

    pub fn note(&self, event: &str) {
        println!("{:?} {event}", self.sim.elapsed());
    }

    fn check_conditions(&self) -> Result<(), String> {
        // Orphaned messages wait for an operator.
        let kinds = ConditionKind::ALL.into_iter();
        for kind in kinds.filter(|it| *it != ConditionKind::OrphanedMessages) {
            for number in self.running() {
                if let Some(detail) = self.node(number).conditions().detail(kind) {
                    return Err(format!("{number} reports {kind:?}: {detail}"));
                }
            }
        }
        Ok(())
    }

    fn storage_nodes(&self) -> Vec<&Machine> {
        let nodes = self.running.iter().filter(|it| **it != self.router());
        nodes.map(|number| self.machine(*number)).collect()
    }
}
