//! Nodes of the product on simulated disks, clocks and networks.
//!
//! Three or five of them bootstrap the cluster; another may join, and one of the first may leave. The seed
//! draws their settings, a subset of the features and a subset of the faults. At the end all faults are over, and
//! every replica of a group must have the same state.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use hikyaku_chaos::history::{History, Mark, lines};
use hikyaku_cluster_tests::forgotten_time::ForgottenTime;
use hikyaku_cluster_tests::replay;
use hikyaku_metadata::Feature;
use hikyaku_storage::{CrashKind, Operation, SimDisk};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use turmoil::Sim;

use super::clients::{self, DeadLetters, Spread};
use super::faults::{Change, Fault, FaultPlan, Faults, Frequency};
use super::machine::{Ended, Machine};
use super::options::client::Client;
use super::options::workload;
use super::ports::{MachineClocks, Slept};
use super::queues::{Dialer, Kind};
use super::runner::{FIRED, Outcome};
use super::site::{HOSTS, Site, Topology, host, simulation};
use super::tenants::Load;
use super::variation::{self, one_of};
use super::{bit_rot, rare_paths, replicas};

/// When set, what the replicas applied is written to this file, a command a line.
const ENTRIES: &str = "HIKYAKU_ENTRIES";

const MESSAGES_PER_PRODUCER: usize = 1_000;
const PAUSE: Duration = Duration::from_millis(150);

/// Of simulated time: a run that is not over by then has stopped.
const LONGEST_RUN: Duration = Duration::from_secs(300);

/// Of simulated time, after the clients' end: until the cluster is whole again.
const MENDED_WITHIN: Duration = Duration::from_secs(120);

/// Between two looks at all replicas.
const LOOK: Duration = Duration::from_secs(2);

/// How long a process that ended itself stays away.
const AWAY: Duration = Duration::from_secs(1);

/// Wall clocks of nodes differ by up to this much, but for the one that is wrong.
const MOST_SKEW_MS: i64 = 200;
pub const CLOCK_BOUND_MS: u64 = 2 * MOST_SKEW_MS.unsigned_abs();

/// Far enough from the epoch for clocks to jump back.
pub const WALL_START: Duration = Duration::from_hours(24);

/// How far the wrong one jumps, and how much faster or slower it runs, in parts per million.
const JUMP_MS: i64 = 3_600_000;
const WALL_PPM: i64 = 50_000;

/// Nodes cannot tell which of two clocks is wrong, and take a difference of up to this much for skew. A timer that spans
/// an outage may then expire so much earlier (`docs/formats.md`, "Time").
const ACCEPTED_SKEW_MS: u64 = 30_000;

/// How long the machines sleep at the most: the checker expects that uncertain calls take effect within a
/// minute.
const LONGEST_SLEEP_MS: u64 = 30_000;

/// Monotonic clocks run faster or slower by so much: less than what the checker allows to a timer.
const MONOTONIC_PPM: i64 = 150;

/// How long after its start a node may not know the cluster's time: faults separate it from a leader for
/// seconds, and elections take seconds more.
const HEARS_WITHIN: Duration = Duration::from_secs(12);

/// What a full disk has left, in bytes.
const LEFT_ON_A_FULL_DISK: u64 = 10_000;

/// The bandwidth of a slow link, in bytes per second: around what the clients need.
const SLOW_LINK: std::ops::Range<u64> = 20_000..200_000;

const LONGEST_FLUSH_MS: u64 = 2_000;

/// Which calls on a broken disk fail.
const BREAKING: [Operation; 5] = [
    Operation::Sync,
    Operation::Write,
    Operation::SyncDir,
    Operation::Rename,
    Operation::Create,
];

/// When faults begin. Elections take seconds here; the faults span several of them.
const BEGIN_MS: std::ops::Range<u64> = 1_000..16_000;

/// Each fault, and how often it happens in a run that has it.
const FAULTS: &[Frequency] = &[
    often(Fault::ProcessDeath, 1..3, 100..5_000),
    often(Fault::PowerCut, 1..3, 100..5_000),
    often(Fault::Restart, 1..2, 4_000..9_000),
    often(Fault::Pause, 1..2, 500..6_000),
    often(Fault::Hold, 1..4, 50..4_000),
    often(Fault::Cut, 1..4, 50..4_000),
    often(Fault::WallClock, 1..4, 1_000..5_000),
    often(Fault::Sleep, 1..2, 1..2),
    often(Fault::FullDisk, 1..2, 500..5_000),
    often(Fault::BrokenDisk, 1..2, 100..3_000),
    often(Fault::BitRot, 2..5, 1..2),
    often(Fault::Join, 1..2, 1..2),
    often(Fault::Leave, 1..2, 1..2),
    often(Fault::OldDisk, 1..2, 7_000..16_000),
    often(Fault::SlowLinks, 1..2, 2_000..8_000),
    often(Fault::SlowDisk, 1..3, 2_000..8_000),
    often(Fault::OneWay, 1..2, 1_000..8_000),
    often(Fault::PartialConnectivity, 1..2, 1_000..8_000),
    often(Fault::LostWrites, 1..2, 200..3_000),
    often(Fault::AimedCrash, 3..9, 12_000..12_001),
];

const fn often(
    fault: Fault,
    times: std::ops::Range<u32>,
    lasts_ms: std::ops::Range<u64>,
) -> Frequency {
    Frequency {
        fault,
        times,
        lasts_ms,
    }
}

/// The machines of a run, and what is known of them.
struct Place {
    machines: BTreeMap<&'static str, Arc<Machine>>,
    site: Arc<Site>,
    memory: ForgottenTime,
    slept: Slept,
    slot: clients::RecorderSlot,
    rng: StdRng,
    joined: bool,
    /// Whether the wrong clock may have been within the accepted skew.
    has_skewed_clock: bool,
    /// The disk as it was when `LostWrites` began.
    before_loss: Option<SimDisk>,
    /// Each end of a process or of a network partition.
    gone: Vec<Mark>,
    /// The faults that the output and the history know of.
    recorded_faults: BTreeSet<Fault>,
}

/// One run and what the clients saw of it.
///
/// # Panics
/// When clients cannot do their work, replicas differ, or the cluster does not become whole again.
pub fn run(
    seed: u64,
    mut topology: Topology,
    kind: Kind,
    spread: Spread,
    dead_letters: Option<DeadLetters>,
) -> Outcome {
    // Cases with the same seed would otherwise have the same settings and faults.
    let case = format!("{topology:?} {kind:?} {spread:?} {dead_letters:?}");
    let seed = BuildHasherDefault::<DefaultHasher>::default().hash_one((seed, case));
    let mut rng = StdRng::seed_from_u64(!seed);
    let encrypts = rng.random_bool(0.2);
    if encrypts {
        // A larger batch of ciphertexts could exceed the simulated log's small entries.
        topology = Topology {
            encrypts,
            ..topology.with_small_messages()
        };
    }
    let site = Arc::new(variation::site(seed, topology));
    let (has_topics, has_options) = (rng.random_bool(0.5), rng.random_bool(0.7));
    println!("features encryption: {encrypts}, topics: {has_topics}, options: {has_options}");
    site.tenants.set_load(Load::SendAndReceive);
    let work = clients::Work {
        kind,
        spread,
        dead_letters,
        has_topics,
        messages_per_producer: MESSAGES_PER_PRODUCER,
        pause: PAUSE,
    };
    let history = under_faults(seed, &site, WALL_START, |sim, servers, client| {
        let site = Arc::clone(&site);
        let options = async move {
            // It checks guarantees that earlier levels do not give.
            site.wait_for(Feature::ExactLimits).await;
            workload::run(client, seed, &site).await
        };
        let options = has_options.then(|| options.boxed_local());
        clients::start(sim, servers, work, CLOCK_BOUND_MS, options)
    });
    if let Some(file) = std::env::var_os(ENTRIES) {
        std::fs::write(file, site.applied.text()).expect("the file can be written");
    }
    if let Err(wrong) = replay::check(&site.applied, &history) {
        panic!("{wrong:#?}; {}", lines::kept(&history));
    }
    Outcome::History(history)
}

/// Runs a new cluster until its clients have ended, its faults are over and its replicas agree.
pub fn under_faults(
    seed: u64,
    site: &Arc<Site>,
    wall_start: Duration,
    start_clients: impl FnOnce(&mut Sim<'_>, &'static [&'static str], Client) -> clients::RecorderSlot,
) -> History {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut sim = simulation(seed, LONGEST_RUN, wall_start);
    sim.set_max_message_latency(Duration::from_millis(one_of(&mut rng, [3, 15, 15, 30])));
    let topology = site.topology;
    let servers = &HOSTS[..topology.spare() as usize];
    let slept = Slept::default();
    let mut machines = BTreeMap::new();
    for (server, number) in servers.iter().copied().zip(1..) {
        let off_ms = rng.random_range(-MOST_SKEW_MS..=MOST_SKEW_MS);
        let ppm = rng.random_range(-MONOTONIC_PPM..=MONOTONIC_PPM);
        let disk = SimDisk::new(rng.random());
        let clocks = MachineClocks::new(off_ms, ppm, slept.clone());
        machines.insert(server, Machine::add(&mut sim, number, disk, clocks, site));
    }
    let client = Client::new(Dialer::new(servers), slept.clone(), site.operator.clone());
    let slot = start_clients(&mut sim, servers, client);
    let (founders, others) = servers.split_at(topology.founders as usize);
    let plan = FaultPlan {
        begin_ms: BEGIN_MS,
        faults: &draw_faults(&mut rng, topology),
    };
    let mut faults = Faults::of(seed, &plan, founders, others);
    let place = RefCell::new(Place::new(
        machines,
        Arc::clone(site),
        slept,
        Arc::clone(&slot),
        rng,
    ));
    let mut next_look = LOOK;
    let mut compared = 0;
    let mut pass = |sim: &mut Sim<'_>| {
        let mut place = place.borrow_mut();
        faults.apply_due(sim, |sim, server, change| place.change(sim, server, change));
        place.watch(sim, &mut faults);
        if sim.elapsed() >= next_look {
            next_look = sim.elapsed() + LOOK;
            compared += replicas::compare(&place.all());
        }
        faults.are_over()
    };
    clients::drive(&mut sim, &slot, |sim| {
        pass(sim);
    });
    site.tenants.set_load(Load::ReceiveOnly);
    let until = sim.elapsed() + MENDED_WITHIN;
    loop {
        let calm = pass(&mut sim);
        let missing = place.borrow().missing();
        match missing {
            Ok(()) if calm => break,
            Err(missing) if sim.elapsed() > until => {
                let history = lines::kept(&clients::history(&slot));
                panic!("not whole after {MENDED_WITHIN:?}: {missing}; {history}");
            }
            Ok(()) | Err(_) => {}
        }
        for _ in 0..100 {
            sim.step().expect("the clients have ended");
            pass(&mut sim);
        }
    }
    let place = place.into_inner();
    compared += replicas::compare(&place.all());
    for (fault, times) in faults.fired() {
        println!("{FIRED}{fault:?} {times}");
        assert!(
            *times == 0 || place.recorded_faults.contains(fault),
            "{fault:?} was injected without a record, so the checker cannot allow for it"
        );
    }
    println!("{FIRED}ReplicasCompared {compared}");
    if !topology.encrypts {
        println!("{FIRED}Finalize {}", u8::from(site.finalize_at.is_some()));
    }
    let mut history = clients::history(&slot);
    // The clients' host starts with the simulation, and its recorder with it.
    history.marks.extend(place.memory.marks());
    history.marks.extend(place.gone);
    if place.has_skewed_clock {
        history.clock_bound_ms += ACCEPTED_SKEW_MS;
    }
    history
}

/// A subset of the faults. A small one lets the cluster get far between them, and a large one makes them overlap.
fn draw_faults(rng: &mut StdRng, topology: Topology) -> Vec<Frequency> {
    let share = one_of(rng, [0.25, 0.5, 0.75]);
    let mut faults = FAULTS.to_vec();
    for Frequency { fault, times, .. } in &mut faults {
        let is_survivable = topology.replication >= 3 || !fault.needs_intact_majority();
        if !rng.random_bool(share) || !is_survivable {
            *times = 0..1;
        }
    }
    faults
}

impl Place {
    fn new(
        machines: BTreeMap<&'static str, Arc<Machine>>,
        site: Arc<Site>,
        slept: Slept,
        slot: clients::RecorderSlot,
        rng: StdRng,
    ) -> Self {
        let founders = &HOSTS[..site.topology.founders as usize];
        let replication = site.topology.replication.into();
        Self {
            machines,
            memory: ForgottenTime::new(founders, HEARS_WITHIN).with_replication(replication),
            site,
            slept,
            slot,
            rng,
            joined: false,
            has_skewed_clock: false,
            before_loss: None,
            gone: Vec::new(),
            recorded_faults: BTreeSet::new(),
        }
    }

    fn all(&self) -> Vec<&Machine> {
        self.machines.values().map(|machine| &**machine).collect()
    }

    /// Now, on the clock of the history.
    fn now(&self, sim: &Sim<'_>) -> Duration {
        sim.elapsed() + self.slept.total()
    }

    fn leaver(&self) -> Option<u64> {
        self.site.leaver.get().copied()
    }

    fn missing(&self) -> Result<(), String> {
        let machines = self.machines.values();
        let here = machines.filter(|it| self.joined || it.number() <= self.site.topology.founders);
        let here: Vec<&Machine> = here.map(|machine| &**machine).collect();
        if self.site.finalize_at.is_some() && self.site.finalized.get().is_none() {
            return Err("the cluster is not finalized".to_owned());
        }
        replicas::missing(&here, &self.site)?;
        self.site.tenants.all_delivered()
    }

    /// Something happens to a server; whether it does.
    fn change(&mut self, sim: &Sim<'_>, server: &'static str, change: Change) -> bool {
        let now = self.now(sim);
        let machine = Arc::clone(&self.machines[server]);
        let disk = machine.disk();
        println!("fault {now:?} {server} {change:?}");
        if let Change::Begins(fault) = change {
            self.recorded_faults.insert(fault);
        }
        if let Change::Ends(Fault::Cut | Fault::Hold | Fault::OneWay | Fault::PartialConnectivity) =
            change
        {
            let at_us = now.as_micros() as u64;
            self.gone.push(Mark::NodeGone { at_us });
        }
        match change {
            Change::Begins(Fault::PowerCut) => machine.died(CrashKind::PowerCut),
            Change::Begins(Fault::Restart) => {
                self.memory.killed(server, now);
                machine.tell_to_stop();
            }
            Change::Begins(Fault::Pause) => machine.clocks().stop(sim.elapsed()),
            Change::Ends(Fault::Pause) => machine.clocks().go_on(),
            Change::Begins(Fault::WallClock) => {
                let by_ms = self.rng.random_range(-JUMP_MS..=JUMP_MS);
                let ppm = self.rng.random_range(-WALL_PPM..=WALL_PPM);
                let off_ms = machine.clocks().jump(sim.elapsed(), by_ms, ppm);
                let drift_ms = LONGEST_RUN.as_secs() * ppm.unsigned_abs() / 1_000;
                self.has_skewed_clock |= off_ms.unsigned_abs() <= ACCEPTED_SKEW_MS + drift_ms;
            }
            Change::Begins(Fault::Sleep) => {
                let Some(recorder) = self.slot.get() else {
                    return false;
                };
                let by = Duration::from_millis(self.rng.random_range(0..LONGEST_SLEEP_MS));
                self.slept.add(by);
                recorder.sleep(by);
            }
            Change::Begins(Fault::FullDisk) => {
                let left = self.rng.random_range(0..LEFT_ON_A_FULL_DISK);
                disk.set_capacity(Some(disk.used_bytes() + left));
            }
            Change::Ends(Fault::FullDisk) => disk.set_capacity(None),
            Change::Begins(Fault::BrokenDisk) => disk.inject(hikyaku_storage::Fault {
                operation: BREAKING[self.rng.random_range(0..BREAKING.len())],
                after: self.rng.random_range(0..10),
                error: io::ErrorKind::Other,
            }),
            Change::Begins(Fault::BitRot) => {
                let Some(flipped) = bit_rot::flip(&disk, &mut self.rng) else {
                    return false;
                };
                println!("fault {now:?} {server} {flipped}");
            }
            Change::Begins(Fault::OldDisk) => machine.take_image(),
            Change::Ends(Fault::OldDisk) => machine.put_back_image(),
            Change::Begins(Fault::LostWrites) => self.before_loss = Some(disk.image()),
            // After a power cut, the loss of the last second may be undetectable.
            Change::Ends(Fault::LostWrites) if machine.node().is_some() => {
                machine.died(CrashKind::ProcessDeath);
                let image = self.before_loss.take().expect("the fault has begun");
                let lost = bit_rot::lose_writes(&machine.disk(), &image, &mut self.rng);
                println!("fault {now:?} {server} {lost:?}");
            }
            Change::Begins(Fault::SlowDisk) => {
                let flush_ms = self.rng.random_range(1..=LONGEST_FLUSH_MS);
                disk.set_flush_time(Duration::from_millis(flush_ms));
            }
            Change::Ends(Fault::SlowDisk) => disk.set_flush_time(Duration::ZERO),
            Change::Begins(Fault::SlowLinks) => {
                let bytes_per_second = self.rng.random_range(SLOW_LINK);
                self.set_bandwidth(machine.number(), Some(bytes_per_second));
            }
            Change::Ends(Fault::SlowLinks) => self.set_bandwidth(machine.number(), None),
            Change::Begins(Fault::OneWay) => {
                let inbound: bool = self.rng.random();
                self.set_blocked(machine.number(), |_| (inbound, !inbound));
            }
            Change::Begins(Fault::PartialConnectivity) => {
                self.set_blocked(machine.number(), |rng| rng.random())
            }
            Change::Ends(Fault::OneWay | Fault::PartialConnectivity) => {
                self.set_blocked(machine.number(), |_| (false, false))
            }
            Change::Begins(Fault::AimedCrash) => {
                println!("fault {now:?} at {}", rare_paths::aim_crash(&mut self.rng));
            }
            Change::Ends(Fault::AimedCrash) => rare_paths::end_oldest_aim(),
            Change::Begins(Fault::Join) => return self.join(now),
            Change::Begins(Fault::Leave) if self.leaver().is_none() => {
                // Enough nodes for all replicas must be left.
                self.join(now);
                self.memory.killed(server, now);
                self.site.leaver.get_or_init(|| machine.number());
            }
            Change::Killed => self.killed(server, CrashKind::ProcessDeath, now),
            Change::Started => self.memory.started(server, now),
            Change::Begins(_) | Change::Ends(_) => {}
        }
        true
    }

    fn set_bandwidth(&self, machine: u64, bytes_per_second: Option<u64>) {
        for other in 1..=self.site.topology.spare() {
            self.site
                .links
                .set_bandwidth(machine, other, bytes_per_second);
        }
    }

    /// `blocks` decides for each other machine whether connections from it, and to it, are blocked.
    fn set_blocked(&mut self, machine: u64, blocks: impl Fn(&mut StdRng) -> (bool, bool)) {
        for other in (1..=self.site.topology.spare()).filter(|it| *it != machine) {
            let (inbound, outbound) = blocks(&mut self.rng);
            self.site.links.set_blocked(other, machine, inbound);
            self.site.links.set_blocked(machine, other, outbound);
        }
    }

    fn join(&mut self, now: Duration) -> bool {
        let joins = !self.joined;
        if joins {
            self.joined = true;
            let spare = host(self.site.topology.spare());
            self.memory.joined(spare, now);
            self.machines[spare].admit();
        }
        joins
    }

    fn killed(&mut self, server: &'static str, crash: CrashKind, now: Duration) {
        self.memory.killed(server, now);
        let at_us = now.as_micros() as u64;
        self.gone.push(Mark::NodeGone { at_us });
        self.machines[server].died(crash);
    }

    /// Looks for processes that ended, or that a disk has ended.
    fn watch(&mut self, sim: &mut Sim<'_>, faults: &mut Faults) {
        let now = self.now(sim);
        let servers: Vec<&'static str> = self.machines.keys().copied().collect();
        for server in servers {
            let machine = Arc::clone(&self.machines[server]);
            let aborted = machine.disk().aborted();
            let ended = machine.take_end();
            if aborted.is_none() && ended.is_none() {
                continue;
            }
            let crash = if aborted.is_some() && self.rng.random_bool(0.5) {
                CrashKind::PowerCut
            } else {
                CrashKind::ProcessDeath
            };
            println!("fault {now:?} {server} ended: {aborted:?} {ended:?} {crash:?}");
            sim.crash(server);
            self.killed(server, crash, now);
            if ended != Some(Ended::Left) {
                faults.start_again(server, sim.elapsed() + AWAY);
            }
        }
    }
}
