//! Applies random faults to the machines of a run, and records what the history checker must know of them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_chaos::history::{History, Mark};
use hikyaku_cluster_tests::forgotten_time::ForgottenTime;
use hikyaku_queue::PartitionId;
use hikyaku_storage::{CrashKind, Hang, Operation, SimDisk};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use turmoil::Sim;

use super::corrected_hold::{ProcessChange, READS_CLOCKS_WITHIN, SECOND_OUTAGE_ENDS_WITHIN};
use super::faults::{Change, Fault, Faults};
use super::machine::{Ended, Machine};
use super::one_of::one_of;
use super::ports::Slept;
use super::site::{HOSTS, Site, host};
use super::{bit_rot, clients, rare_paths, replicas};

/// Of simulated time: a run that is not over by then has stopped.
pub const LONGEST_RUN: Duration = Duration::from_secs(300);

/// How long a process that ended itself stays away.
const AWAY: Duration = Duration::from_secs(1);

/// How far the wrong clock jumps, and how much faster or slower it runs, in parts per million.
const JUMP_MS: i64 = 3_600_000;
const WALL_PPM: i64 = 50_000;

/// Nodes cannot tell which of two clocks is wrong, and take a difference of up to this much for skew. A timer that spans
/// an outage may then expire so much earlier (`docs/formats.md`, "Time").
const ACCEPTED_SKEW_MS: u64 = 30_000;

/// How long the machines sleep at the most: the checker expects that uncertain calls take effect within a
/// minute.
const LONGEST_SLEEP_MS: u64 = 30_000;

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

/// How far all clocks are ahead at a boot: from 20 minutes, which is a long outage, to beyond the retention of messages.
const BOOT_AHEAD_MS: [i64; 3] = [20 * 60_000, 9 * 3_600_000, 30 * 86_400_000];

/// How often `LostWrites` selects the newest segment in a run with a backlog. A random file is rarely that segment, and
/// most other files have no recent write to lose.
const SHORT_LOG_SHARE: f64 = 0.75;

/// The machines of a run, and what is known of them.
pub struct Place {
    machines: BTreeMap<&'static str, Arc<Machine>>,
    site: Arc<Site>,
    memory: ForgottenTime,
    slept: Slept,
    slot: clients::RecorderSlot,
    rng: StdRng,
    joined: bool,
    /// Whether the wrong clock may have been within the accepted skew.
    has_skewed_clock: bool,
    /// The servers that bootstrap the cluster and have never been ready.
    unready_founders: Vec<&'static str>,
    /// The partitions that have had a leader, until `has_every_partition_served`.
    served_partitions: BTreeSet<PartitionId>,
    /// A node can be ready before that, if the partition's first node stops early.
    has_every_partition_served: bool,
    /// Whether a clock went wrong while a group may not have had its first leader.
    has_wrong_clock_at_bootstrap: bool,
    /// The disk as it was when `LostWrites` began.
    before_loss: Option<SimDisk>,
    /// The disks as they were when `MajorityDamage` began, by server.
    before_damage: BTreeMap<&'static str, SimDisk>,
    /// How far `BootClocks` has set all clocks ahead.
    boot_ahead_ms: i64,
    /// When `BootClocks` has restarted all nodes.
    booted_at: Option<Duration>,
    /// Whether a group may have stopped again before its log had the correction of the clocks. Log time need not count that
    /// second outage. With fewer than three replicas, any later end of a process can cause it. With three, two ends during the hold can.
    may_skip_second_outage: bool,
    /// The nodes whose process has ended between that restart and the end of its hold.
    killed_during_hold: BTreeSet<&'static str>,
    /// Whether `MajorityDamage` has affected a majority since this was last asked.
    has_new_damage: bool,
    /// The disks that hang, by server.
    hangs: BTreeMap<&'static str, Hang>,
    failed_disks: BTreeSet<u64>,
    /// Each end of a process or of a network partition.
    gone: Vec<Mark>,
    /// The faults that the output and the history know of.
    recorded_faults: BTreeSet<Fault>,
}

impl Place {
    pub fn new(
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
            unready_founders: founders.to_vec(),
            served_partitions: BTreeSet::new(),
            has_every_partition_served: false,
            has_wrong_clock_at_bootstrap: false,
            before_loss: None,
            before_damage: BTreeMap::new(),
            boot_ahead_ms: 0,
            booted_at: None,
            may_skip_second_outage: false,
            killed_during_hold: BTreeSet::new(),
            has_new_damage: false,
            hangs: BTreeMap::new(),
            failed_disks: BTreeSet::new(),
            gone: Vec::new(),
            recorded_faults: BTreeSet::new(),
        }
    }

    /// The machines with a volume.
    pub fn all(&self) -> Vec<&Machine> {
        let machines = self.machines.values().map(|machine| &**machine);
        machines.filter(|machine| !machine.is_router()).collect()
    }

    /// How long all machines have slept, in total.
    pub fn slept(&self) -> Duration {
        self.slept.total()
    }

    /// Now, on the clock of the history.
    fn now(&self, sim: &Sim<'_>) -> Duration {
        sim.elapsed() + self.slept.total()
    }

    fn leaver(&self) -> Option<u64> {
        self.site.leaver.get().copied()
    }

    /// The servers that belong to the cluster and are to stay in it.
    pub fn members(&self) -> Vec<&'static str> {
        let numbers = 1..=self.site.topology.founders + u64::from(self.joined);
        numbers
            .filter(|number| Some(*number) != self.leaver())
            .map(host)
            .collect()
    }

    /// Returns `true` once after `MajorityDamage` has affected a majority.
    pub fn take_new_damage(&mut self) -> bool {
        std::mem::take(&mut self.has_new_damage)
    }

    /// The nodes whose disks may have returned an error or wrong bytes. A full or hung disk does not count.
    pub fn failed_disks(&self) -> &BTreeSet<u64> {
        &self.failed_disks
    }

    pub fn has_recorded(&self, fault: Fault) -> bool {
        self.recorded_faults.contains(&fault)
    }

    /// What the clients have seen, with the marks of the faults.
    pub fn history(&self) -> History {
        let mut history = clients::history(&self.slot);
        // The clients' host starts with the simulation, and its recorder with it.
        history.marks.extend(self.memory.marks());
        history.marks.extend(self.gone.iter().cloned());
        if self.has_skewed_clock {
            history.clock_bound_ms += ACCEPTED_SKEW_MS;
        }
        history
    }

    /// Checks that the cluster is finalized and fully replicated, and has delivered the probes' messages.
    pub fn missing(&self) -> Result<(), String> {
        let members = self.members().into_iter();
        let here: Vec<&Machine> = members.map(|server| &*self.machines[server]).collect();
        if self.site.finalize_at.is_some() && self.site.finalized.get().is_none() {
            return Err("the cluster is not finalized".to_owned());
        }
        replicas::missing(&here, &self.site)?;
        self.site.tenants.all_delivered()
    }

    /// Whether a group may have taken its first time of day from the wrong clock.
    pub fn has_wrong_clock_at_bootstrap(&self) -> bool {
        self.has_wrong_clock_at_bootstrap
    }

    /// Something happens to a server; whether it does.
    pub fn change(&mut self, sim: &Sim<'_>, server: &'static str, change: Change) -> bool {
        let now = self.now(sim);
        let machine = Arc::clone(&self.machines[server]);
        let disk = machine.disk();
        println!("fault {now:?} {server} {change:?}");
        self.note_disruption(sim, server, change);
        if self.may_skip_second_outage {
            // This change may be the one that ends the outage.
            let until = self
                .slept
                .counted_from()
                .max(now + SECOND_OUTAGE_ENDS_WITHIN);
            self.slept.set_apparent_outage(until);
        }
        if let Change::Begins(fault) = change {
            self.recorded_faults.insert(fault);
        }
        let may_have_blocked_undo = match change {
            Change::Ends(Fault::Cut | Fault::Hold | Fault::OneWay | Fault::PartialConnectivity) => {
                true
            }
            // No other replica can commit for a leader whose disk is late.
            Change::Ends(Fault::SlowDisk | Fault::HungDisk) => {
                self.site.config.cluster.replication == 1
            }
            _ => false,
        };
        if may_have_blocked_undo {
            let at_us = now.as_micros() as u64;
            self.gone.push(Mark::NodeGone { at_us });
        }
        if let Change::Begins(Fault::BrokenDisk | Fault::BitRot | Fault::LostWrites) = change {
            self.failed_disks.insert(machine.number());
        }
        match change {
            Change::Begins(Fault::PowerCut) => machine.died(CrashKind::PowerCut),
            Change::Begins(Fault::Restart) => {
                if !machine.is_router() {
                    self.memory.killed(server, now);
                }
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
                self.has_wrong_clock_at_bootstrap |=
                    !self.unready_founders.is_empty() || !self.has_every_partition_served;
            }
            Change::Begins(Fault::Sleep) => {
                let Some(recorder) = self.slot.get() else {
                    return false;
                };
                let by = Duration::from_millis(self.rng.random_range(0..LONGEST_SLEEP_MS));
                self.slept.add_during_faults(now, by);
                recorder.sleep(by);
            }
            Change::Begins(Fault::FullDisk) => {
                let left = self.rng.random_range(0..LEFT_ON_A_FULL_DISK);
                let capacity = self.site.volume_bytes().min(disk.used_bytes() + left);
                disk.set_capacity(Some(capacity));
            }
            Change::Ends(Fault::FullDisk) => disk.set_capacity(Some(self.site.volume_bytes())),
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
            Change::Ends(Fault::OldDisk) => {
                machine.put_back_image();
                machine.disk().set_capacity(Some(self.site.volume_bytes()));
            }
            Change::Begins(Fault::MajorityDamage) => return self.take_images_of_majority(),
            Change::Ends(Fault::MajorityDamage) => self.damage_majority(now),
            Change::Begins(Fault::BootClocks) => {
                if !replicas::holds_outages(&self.all(), &self.site) {
                    return false;
                }
                self.booted_at = Some(now);
                self.boot_ahead_ms = one_of(&mut self.rng, BOOT_AHEAD_MS);
                self.jump_all_clocks(sim, self.boot_ahead_ms);
                self.slept.set_wrong_boot_clocks(true);
                // Its end is not known yet.
                self.slept.set_apparent_outage(now + LONGEST_RUN);
            }
            Change::Ends(Fault::BootClocks) if self.boot_ahead_ms != 0 => {
                self.jump_all_clocks(sim, -self.boot_ahead_ms);
                self.slept.set_wrong_boot_clocks(false);
                let booted_at = self.booted_at.expect("the fault has begun");
                self.slept.corrected_hold().set_wrong_clocks(booted_at..now);
                if !self.slept.needs_recovery_during_hold() {
                    self.slept.set_apparent_outage(now + READS_CLOCKS_WITHIN);
                }
            }
            Change::Begins(Fault::LostWrites) => self.before_loss = Some(disk.image()),
            // After a power cut, the loss of the last second may be undetectable.
            Change::Ends(Fault::LostWrites) if machine.node().is_some() => {
                machine.died(CrashKind::ProcessDeath);
                let lost = self.lose_writes(&machine.disk());
                println!("fault {now:?} {server} {lost:?}");
            }
            Change::Begins(Fault::SlowDisk) => {
                let flush_ms = self.rng.random_range(1..=LONGEST_FLUSH_MS);
                disk.set_flush_time(Duration::from_millis(flush_ms));
            }
            Change::Ends(Fault::SlowDisk) => machine.restore_flush_time(),
            Change::Begins(Fault::HungDisk) => {
                let hang = one_of(
                    &mut self.rng,
                    [Hang::Reads, Hang::Flushes, Hang::ReadsAndFlushes],
                );
                println!("fault {now:?} {server} {hang:?}");
                self.hangs.insert(server, hang);
                disk.set_hang(Some(hang));
            }
            Change::Ends(Fault::HungDisk) => {
                self.hangs.remove(server);
                disk.set_hang(None);
            }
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
            // A machine that has not joined has no process.
            Change::Killed | Change::Started
                if !self.joined && machine.number() == self.site.topology.spare() => {}
            Change::Killed => self.killed(server, CrashKind::ProcessDeath, now),
            Change::Started if machine.is_router() => {}
            Change::Started => {
                self.memory.started(server, now);
                self.record_process(server, false, now);
                disk.set_hang(self.hangs.get(server).copied());
            }
            Change::Begins(_) | Change::Ends(_) => {}
        }
        true
    }

    /// Tells the router's consumers about a change that may keep a cancelled receive from returning its message.
    fn note_disruption(&self, sim: &Sim<'_>, server: &str, change: Change) {
        let Some(polls) = &self.site.router_polls else {
            return;
        };
        let machine = match change {
            // The router is on every path.
            Change::Begins(fault) | Change::Ends(fault) if fault.affects_all() => {
                self.site.topology.router()
            }
            _ => self.machines[server].number(),
        };
        let mut path = polls.path();
        match change {
            Change::Begins(fault) if fault.cuts_off() => path.begin_fault(machine),
            Change::Ends(fault) if fault.cuts_off() => path.end_fault(machine, sim.elapsed()),
            Change::Begins(Fault::BitRot) => path.note_corruption(machine, sim.elapsed()),
            Change::Killed
            | Change::Started
            | Change::Begins(Fault::Sleep | Fault::Restart | Fault::WallClock) => {
                path.note_fault(machine, sim.elapsed());
            }
            Change::Begins(_) | Change::Ends(_) => {}
        }
    }

    /// Takes from one file what was written during `LostWrites`. Describes the loss; `None` if there is no file yet.
    fn lose_writes(&mut self, disk: &SimDisk) -> Option<String> {
        let image = self.before_loss.take().expect("the fault has begun");
        let path = if self.site.backlog.exists() && self.rng.random_bool(SHORT_LOG_SHARE) {
            bit_rot::newest_segment(disk)?
        } else {
            bit_rot::choose_file(disk, &mut self.rng)?
        };
        let loss = one_of(&mut self.rng, bit_rot::Loss::ALL);
        loss.apply(disk, &path, &image.content(&path).unwrap_or_default());
        Some(format!("{path} is {loss:?}"))
    }

    fn jump_all_clocks(&self, sim: &Sim<'_>, by_ms: i64) {
        println!("fault {:?} all clocks jump by {by_ms} ms", self.now(sim));
        for machine in self.machines.values() {
            machine.clocks().jump(sim.elapsed(), by_ms, 0);
        }
    }

    /// Returns whether it did.
    fn take_images_of_majority(&mut self) -> bool {
        if !replicas::is_established(&self.all(), &self.site) {
            return false;
        }
        let mut servers = self.members();
        servers.shuffle(&mut self.rng);
        let count = self.rng.random_range(servers.len() / 2 + 1..=servers.len());
        for server in servers.into_iter().take(count) {
            self.before_damage
                .insert(server, self.machines[server].disk().image());
        }
        true
    }

    fn damage_majority(&mut self, now: Duration) {
        let mut damaged = 0;
        for (server, image) in std::mem::take(&mut self.before_damage) {
            let machine = &self.machines[server];
            if bit_rot::copy_extent(&machine.disk(), &image) {
                println!("fault {now:?} {server} loses the end of its log");
                image.set_capacity(Some(self.site.volume_bytes()));
                machine.replace_disk(image);
                damaged += 1;
            }
        }
        // A server that wrote nothing loses nothing, and a minority has to heal without an operator.
        self.has_new_damage = 2 * damaged > self.site.topology.founders;
        let is_held = now < self.slept.counted_from();
        self.may_skip_second_outage |= is_held;
        if is_held && self.has_new_damage {
            self.slept.set_needs_recovery_during_hold();
            self.slept.set_apparent_outage(now + LONGEST_RUN);
        }
    }

    fn set_bandwidth(&self, machine: u64, bytes_per_second: Option<u64>) {
        for other in 1..=self.machines.len() as u64 {
            self.site
                .links
                .set_bandwidth(machine, other, bytes_per_second);
        }
    }

    /// `blocks` decides for each other machine whether connections from it, and to it, are blocked.
    fn set_blocked(&mut self, machine: u64, blocks: impl Fn(&mut StdRng) -> (bool, bool)) {
        for other in (1..=self.machines.len() as u64).filter(|it| *it != machine) {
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
        // A router does not keep the cluster's time.
        if !self.machines[server].is_router() {
            self.memory.killed(server, now);
            self.record_process(server, true, now);
            if self.booted_at.is_some_and(|booted_at| booted_at < now) {
                if now < self.slept.counted_from() {
                    self.killed_during_hold.insert(server);
                }
                if self.killed_during_hold.len() > 1 {
                    self.slept.set_may_have_interrupted_hold();
                    self.may_skip_second_outage = true;
                }
                self.may_skip_second_outage |= self.site.topology.replication < 3;
            }
        }
        let at_us = now.as_micros() as u64;
        self.gone.push(Mark::NodeGone { at_us });
        self.machines[server].died(crash);
    }

    fn record_process(&self, server: &'static str, is_stopped: bool, now: Duration) {
        self.slept.corrected_hold().record(ProcessChange {
            server,
            is_stopped,
            now,
            replication: self.site.topology.replication,
        });
    }

    fn note_served_partitions(&mut self) {
        for node in self.machines.values().filter_map(|machine| machine.node()) {
            let replicas = node.partitions().into_iter();
            let serving = replicas.filter(|replica| replica.leadership().serving);
            self.served_partitions
                .extend(serving.map(|replica| replica.partition()));
            if let Some(cluster) = node.catalogue().cluster() {
                self.has_every_partition_served |=
                    self.served_partitions.len() >= cluster.partitions as usize;
            }
        }
    }

    /// Looks for processes that ended, or that a disk has ended.
    pub fn watch(&mut self, sim: &mut Sim<'_>, faults: &mut Faults) {
        let now = self.now(sim);
        self.unready_founders.retain(|server| {
            let node = self.machines[server].node();
            !node.is_some_and(|node| node.is_ready())
        });
        if !self.has_every_partition_served {
            self.note_served_partitions();
        }
        for server in HOSTS.iter().copied().take(self.machines.len()) {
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
            self.note_disruption(sim, server, Change::Killed);
            self.killed(server, crash, now);
            if ended == Some(Ended::Left) {
                // No group needs this node.
                self.record_process(server, false, now);
            } else {
                faults.start_again(server, sim.elapsed() + AWAY);
            }
        }
    }
}
