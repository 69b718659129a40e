//! Nodes of the product on simulated disks, clocks and networks.
//!
//! Three to nine of them bootstrap the cluster; another may join, and one of the first may leave. The seed draws
//! the cluster's shape and settings, a subset of the features and a subset of the faults. After the faults, every group must
//! return to full replication with equal replicas, and the status must become healthy.

pub mod stalled_queue;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use hikyaku_chaos::history::{History, lines};
use hikyaku_cluster_tests::replay;
use hikyaku_metadata::Feature;
use hikyaku_storage::{Hang, SimDisk};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use turmoil::Sim;

use super::backlog;
use super::clients::{self, CLIENTS, DeadLetters};
use super::faults::{Fault, FaultPlan, Faults, Frequency, Victims};
use super::machine::Machine;
use super::one_of::one_of;
use super::options::client::Client;
use super::options::workload;
use super::place::{LONGEST_RUN, Place};
use super::ports::{MachineClocks, Slept};
use super::queues::{Dialer, Kind, Spread};
use super::random_shape;
use super::rare_paths;
use super::replicas;
use super::router_polls::RouterPolls;
use super::runner::{FIRED, Outcome};
use super::site::{Site, Topology, simulation};
use super::skipped_sleep::{SkippedSleep, Step};
use super::status::{Health, Monitor, Stalls};
use super::tenants::Load;
use super::variation;

/// When set, what the replicas applied is written to this file, a command a line.
const ENTRIES: &str = "HIKYAKU_ENTRIES";

const MESSAGES_PER_PRODUCER: usize = 1_000;
const PAUSE: Duration = Duration::from_millis(150);

/// With a router, producers send this percentage of their messages in the same time, which offsets the router's CPU time.
const ROUTED_LOAD_PERCENT: u32 = 80;

/// Of simulated time, after the clients' end: until the cluster is whole again.
const MENDED_WITHIN: Duration = Duration::from_secs(120);

/// The longest time for which the backlog's leader hangs: well beyond the limit of [`Stalls`]. The hang has to end,
/// because corruption that is found late can leave the leader without a successor.
const LEADER_HANG: Duration = Duration::from_secs(45);

/// Steps of a millisecond between two comparisons of all replicas, two requests for the status, and two checks of what
/// is awaited.
const COMPARISON_STEPS: u64 = 2_000;
const STATUS_STEPS: u64 = 500;
const WAIT_STEPS: u64 = 100;

/// The share of the runs without encryption that begin with a backlog.
const BACKLOG_SHARE: f64 = 0.4;

/// The probability of each fault that excludes others.
const EXCLUSIVE_FAULT_SHARE: f64 = 0.3;

/// Wall clocks of nodes differ by up to this much, but for the one that is wrong.
const MOST_SKEW_MS: i64 = 200;
pub const CLOCK_BOUND_MS: u64 = 2 * MOST_SKEW_MS.unsigned_abs();

/// Far enough from the epoch for clocks to jump back.
pub const WALL_START: Duration = Duration::from_hours(24);

/// Monotonic clocks run faster or slower by so much: less than what the checker allows to a timer.
const MONOTONIC_PPM: i64 = 150;

/// When faults begin. Elections take seconds here; the faults span several of them.
const BEGIN_MS: std::ops::Range<u64> = 1_000..16_000;

/// Each fault, and how often it happens in a run that has it. A fault precedes those that it excludes.
const FAULTS: &[Frequency] = &[
    often(Fault::MajorityDamage, 1..2, 300..1_500),
    often(Fault::BootClocks, 1..2, 2_000..8_000),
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
    often(Fault::HungDisk, 1..2, 33_000..36_000),
    often(Fault::OneWay, 1..2, 1_000..8_000),
    often(Fault::PartialConnectivity, 1..2, 1_000..8_000),
    often(Fault::LostWrites, 1..2, 200..3_000),
    often(Fault::AimedCrash, 3..9, 12_000..12_001),
    often(Fault::ZoneOutage, 1..2, 1_000..15_000),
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

/// What all seeds of a case have in common.
struct Setup {
    topology: Topology,
    kind: Kind,
    spread: Spread,
    dead_letters: Option<DeadLetters>,
    fewest_routers: u64,
}

/// The faults of a run, and the checks that are made between its steps.
struct Run<'a> {
    site: &'a Site,
    faults: Faults,
    place: Place,
    monitor: Monitor,
    stalls: Stalls,
    skipped_sleep: SkippedSleep,
    /// The latest status. It is read again until it is healthy.
    health: Health,
    steps: u64,
    /// How many replicas were compared with another.
    compared: usize,
}

/// One run and what the clients saw of it.
///
/// # Panics
/// When clients cannot do their work, replicas differ, or the cluster does not become whole again.
pub fn run(
    seed: u64,
    topology: Topology,
    kind: Kind,
    spread: Spread,
    dead_letters: Option<DeadLetters>,
) -> Outcome {
    let setup = Setup {
        topology,
        kind,
        spread,
        dead_letters,
        fewest_routers: 0,
    };
    run_setup(seed, setup)
}

/// Like [`run`], with a router in every seed.
pub fn run_with_router(seed: u64, topology: Topology, kind: Kind) -> Outcome {
    let setup = Setup {
        topology,
        kind,
        spread: Spread::OfItsKind,
        dead_letters: None,
        fewest_routers: 1,
    };
    run_setup(seed, setup)
}

fn run_setup(seed: u64, setup: Setup) -> Outcome {
    let Setup {
        mut topology,
        kind,
        spread,
        dead_letters,
        fewest_routers,
    } = setup;
    // Cases with the same seed would otherwise have the same settings and faults.
    let case = format!("{topology:?} {kind:?} {spread:?} {dead_letters:?}");
    let seed = BuildHasherDefault::<DefaultHasher>::default().hash_one((seed, case));
    let mut rng = StdRng::seed_from_u64(!seed);
    if kind != Kind::Standard && spread == Spread::Changing {
        rare_paths::prefer_handovers();
    }
    let encrypts = rng.random_bool(0.2);
    if encrypts {
        // A larger batch of ciphertexts could exceed the simulated log's small entries.
        topology = Topology {
            encrypts,
            ..topology.with_small_messages()
        };
    }
    let mut site = variation::site(seed, topology);
    // Encrypting a backlog would take too long.
    let has_backlog = !encrypts && rng.random_bool(BACKLOG_SHARE);
    if has_backlog {
        variation::draw_backlog(&mut site, &mut rng);
    }
    random_shape::draw_tenants(&mut site.shape, &mut rng);
    site.shape.routers = site.shape.routers.max(fewest_routers);
    let has_router = site.shape.routers > 0;
    site.router_polls = has_router.then(RouterPolls::default);
    let load_percent = if has_router { ROUTED_LOAD_PERCENT } else { 100 };
    let site = Arc::new(site);
    let (has_topics, has_options) = (rng.random_bool(0.5), rng.random_bool(0.7));
    println!("features encryption: {encrypts}, topics: {has_topics}, options: {has_options}");
    site.tenants.set_load(Load::SendAndReceive);
    let work = clients::Work {
        kind,
        spread,
        dead_letters,
        has_topics,
        messages_per_producer: MESSAGES_PER_PRODUCER * load_percent as usize / 100,
        pause: PAUSE * 100 / load_percent,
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

/// Runs a new cluster until its clients have ended, its faults are over and it has healed.
pub fn under_faults(
    seed: u64,
    site: &Arc<Site>,
    wall_start: Duration,
    start_clients: impl FnOnce(&mut Sim<'_>, &'static [&'static str], Client) -> clients::RecorderSlot,
) -> History {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut sim = simulation(seed, LONGEST_RUN, wall_start);
    random_shape::print(site);
    let servers = site.servers();
    let slept = Slept::default();
    let mut machines = BTreeMap::new();
    for (server, number) in servers.iter().copied().zip(1..) {
        let off_ms = rng.random_range(-MOST_SKEW_MS..=MOST_SKEW_MS);
        let ppm = rng.random_range(-MONOTONIC_PPM..=MONOTONIC_PPM);
        let disk = SimDisk::new(rng.random());
        disk.set_capacity(Some(site.volume_bytes()));
        let clocks = MachineClocks::new(off_ms, ppm, slept.clone());
        let machine = Machine::add(&mut sim, number, disk, clocks, site);
        if machine.is_router() {
            machine.admit();
        }
        machines.insert(server, machine);
    }
    let client = Client::new(Dialer::new(servers), slept.clone(), site.operator.clone());
    let slot = start_clients(&mut sim, servers, client);
    send_backlog(&mut sim, site, servers);
    sim.set_max_message_latency(Duration::from_millis(one_of(&mut rng, [3, 15, 15, 30])));
    slow_commits_down(&sim, site, &machines);
    let (founders, others) = servers.split_at(site.topology.founders as usize);
    let (spares, routers) = others.split_at(1);
    let victims = Victims {
        founders,
        spares,
        routers,
        zones: &site.nodes_by_zone(),
    };
    let start_ms = sim.elapsed().as_millis() as u64;
    let plan = FaultPlan {
        begin_ms: start_ms + BEGIN_MS.start..start_ms + BEGIN_MS.end,
        faults: &draw_faults(&mut rng, site),
    };
    let faults = Faults::of(seed, &plan, victims);
    let place = Place::new(machines, Arc::clone(site), slept, Arc::clone(&slot), rng);
    let mut run = Run::new(&mut sim, site, faults, place);
    clients::drive(&mut sim, &slot, |sim| run.after_step(sim));
    println!("the clients have ended at {:?}", sim.elapsed());
    run.expect_healing(&mut sim);
    run.print_faults();
    run.place.history()
}

/// Runs until the backlog is stored, on a fast network. Other requests wait, because their commands would not fit into a
/// log entry beside a body of the backlog.
fn send_backlog(sim: &mut Sim<'_>, site: &Site, servers: &[&'static str]) {
    let load = site.tenants.load();
    site.tenants.set_load(Load::Idle);
    sim.set_max_message_latency(Duration::from_millis(1));
    for server in servers {
        sim.partition(CLIENTS, *server);
    }
    while site.backlog.is_being_sent() {
        sim.step().expect("no host fails");
    }
    for server in servers {
        sim.repair(CLIENTS, *server);
    }
    site.tenants.set_load(load);
    println!("the clients begin at {:?}", sim.elapsed());
}

/// Applies the flush time and the distance between zones. With either of them, a backlog would take minutes to send.
fn slow_commits_down(sim: &Sim<'_>, site: &Site, machines: &BTreeMap<&'static str, Arc<Machine>>) {
    let shape = site.shape;
    for (server, machine) in machines {
        machine.set_usual_flush_time(shape.flush_time);
        for (other_server, other) in machines {
            let is_distant = shape.zone_of(machine.number()) != shape.zone_of(other.number());
            if is_distant && !shape.zone_distance.is_zero() {
                sim.set_link_latency(*server, *other_server, shape.zone_distance);
            }
        }
    }
}

/// A subset of the faults. A small one lets the cluster get far between them, and a large one makes them overlap.
fn draw_faults(rng: &mut StdRng, site: &Site) -> Vec<Frequency> {
    let topology = site.topology;
    let share = one_of(rng, [0.25, 0.5, 0.75]);
    // With fewer replicas than nodes, replicas may move during the damage.
    let may_damage_majority = u64::from(topology.replication) == topology.founders;
    let mut drawn: Vec<Fault> = Vec::new();
    let mut faults = FAULTS.to_vec();
    for Frequency { fault, times, .. } in &mut faults {
        let probability = match *fault {
            Fault::MajorityDamage if !may_damage_majority => 0.0,
            Fault::ZoneOutage if site.shape.zones == 0 => 0.0,
            Fault::MajorityDamage | Fault::BootClocks => EXCLUSIVE_FAULT_SHARE,
            _ => share,
        };
        let is_survivable = topology.replication >= 3 || !fault.needs_intact_majority();
        let is_excluded = drawn.iter().any(|earlier| earlier.excludes(*fault));
        if rng.random_bool(probability) && is_survivable && !is_excluded {
            drawn.push(*fault);
        } else {
            *times = 0..1;
        }
    }
    faults
}

impl<'a> Run<'a> {
    fn new(sim: &mut Sim<'_>, site: &'a Site, faults: Faults, place: Place) -> Self {
        Self {
            site,
            faults,
            place,
            monitor: Monitor::add(sim),
            stalls: Stalls::default(),
            skipped_sleep: SkippedSleep::default(),
            health: Ok(()),
            steps: 0,
            compared: 0,
        }
    }

    /// Advances a run whose clients have ended by [`WAIT_STEPS`].
    fn advance(&mut self, sim: &mut Sim<'_>) {
        for _ in 0..WAIT_STEPS {
            sim.step().expect("no host fails");
            self.after_step(sim);
        }
    }

    /// Applies the faults and makes the checks that are due.
    fn after_step(&mut self, sim: &mut Sim<'_>) {
        let place = &mut self.place;
        self.faults
            .apply_due(sim, |sim, server, change| place.change(sim, server, change));
        place.watch(sim, &mut self.faults);
        self.skipped_sleep.observe(&Step {
            now: sim.elapsed(),
            slept: place.slept(),
            machines: &place.all(),
        });
        self.steps += 1;
        if self.steps.is_multiple_of(COMPARISON_STEPS) {
            self.compared += replicas::compare(&place.all());
        }
        if self.steps.is_multiple_of(STATUS_STEPS) {
            self.check_status(sim);
        }
    }

    fn check_status(&mut self, sim: &mut Sim<'_>) {
        let health = self.monitor.take_response();
        let is_stalled = self.stalls.check(sim.elapsed(), self.site, health.as_ref());
        if let Some(health) = health {
            self.health = health;
        }
        if self.place.take_new_damage() {
            self.monitor.allow_recovery();
            self.forget_health();
        }
        self.monitor
            .set_may_accept_jump(self.skipped_sleep.is_caused_by_late_heartbeat());
        if is_stalled || self.health.is_err() {
            self.monitor.request(sim, &self.place);
        }
    }

    fn forget_health(&mut self) {
        self.monitor.take_response();
        self.health = Err("no status was read".to_owned());
    }

    /// The backlog stays on the volumes until the status is healthy.
    fn expect_healing(&mut self, sim: &mut Sim<'_>) {
        self.site.tenants.set_load(Load::ReceiveOnly);
        self.wait(sim, "end of the faults", |run| {
            let are_over = run.faults.are_over();
            are_over
                .then_some(())
                .ok_or("a process keeps ending".to_owned())
        });
        self.site.backlog.pause();
        self.forget_health();
        self.wait(sim, "full replication", |run| run.place.missing());
        self.compared += replicas::compare(&self.place.all());
        self.forget_health();
        self.wait(sim, "healthy status", |run| run.health.clone());
        let machines = self.place.all().into_iter();
        let used: Vec<u64> = machines
            .map(|machine| machine.disk().used_bytes())
            .collect();
        println!(
            "volumes hold {used:?} of {} bytes",
            self.site.volume_bytes()
        );
        self.site.backlog.release();
        if self.site.topology.replication >= 3 {
            self.hang_backlog_leader(sim);
        }
        self.wait(sim, "delivery of the backlog", |run| {
            run.site.backlog.all_delivered()
        });
    }

    /// Blocks the reads of the backlog's leader, if there is one, while the backlog is consumed.
    ///
    /// `HungDisk` rarely affects that node, and other faults then replace the leader or make the status unhealthy. Here
    /// only the product's own reaction can satisfy [`Stalls`]. Flushes continue, so that they cause no lag in the status.
    fn hang_backlog_leader(&mut self, sim: &mut Sim<'_>) {
        let leads =
            |machine: &&Machine| machine.node().is_some_and(|node| backlog::is_led_by(&node));
        let Some(leader) = self.place.all().into_iter().find(leads) else {
            return;
        };
        println!(
            "the reads of node {} hang at {:?}",
            leader.number(),
            sim.elapsed()
        );
        let disk = leader.disk();
        if let Some(polls) = &self.site.router_polls {
            polls.path().begin_fault(leader.number());
        }
        disk.set_hang(Some(Hang::Reads));
        let until = sim.elapsed() + LEADER_HANG;
        while sim.elapsed() < until && self.site.backlog.all_delivered().is_err() {
            self.advance(sim);
        }
        disk.set_hang(None);
    }

    /// Runs until `check` passes.
    fn wait(&mut self, sim: &mut Sim<'_>, what: &str, check: impl Fn(&Self) -> Result<(), String>) {
        let until = sim.elapsed() + MENDED_WITHIN;
        while let Err(missing) = check(self) {
            assert!(
                sim.elapsed() <= until,
                "no {what} after {MENDED_WITHIN:?}: {missing}; the status is {:?}; {}",
                self.health,
                lines::kept(&self.place.history())
            );
            self.advance(sim);
        }
        println!("{what} at {:?}", sim.elapsed());
    }

    fn print_faults(&self) {
        for (fault, times) in self.faults.fired() {
            println!("{FIRED}{fault:?} {times}");
            assert!(
                *times == 0 || self.place.has_recorded(*fault),
                "{fault:?} was injected without a record, so the checker cannot allow for it"
            );
        }
        println!("{FIRED}ReplicasCompared {}", self.compared);
        println!("{FIRED}SpreadChanges {}", self.site.spread_changes.count());
        if self.site.shape.idle_polls > 0 {
            println!("{FIRED}IdlePollsEnded {}", self.site.idle_polls.ended());
        }
        if self.site.shape.tenants > 2 {
            let deliveries = self.site.tenants.further_deliveries();
            println!("{FIRED}FurtherTenantDeliveries {deliveries}");
        }
        if let Some(polls) = &self.site.router_polls {
            println!("{FIRED}CancelledReceivesChecked {}", polls.checked());
        }
        if !self.site.topology.encrypts {
            println!(
                "{FIRED}Finalize {}",
                u8::from(self.site.finalize_at.is_some())
            );
        }
    }
}
