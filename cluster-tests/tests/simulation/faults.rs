//! Faults of servers and of the network, drawn from the seed before the run.
//!
//! A plan says which faults there are, how often each happens in a run and how long it lasts. Kills and
//! links are handled here; the caller applies the other faults to its machines.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use turmoil::Sim;

use super::clients::CLIENTS;

/// Restricts a seed's faults to those named: `PowerCut,Hold`. So one finds which of them a failure needs.
const ONLY: &str = "HIKYAKU_FAULTS";

/// What may happen in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// A server's process is killed; the machine goes on.
    ProcessDeath,
    /// A server's machine loses its power.
    PowerCut,
    /// A server stops in order and is started again.
    Restart,
    /// A server stands still: nothing that it sends arrives, nothing reaches it, its clocks do not move.
    Pause,
    /// Nothing arrives over a link; it is not lost either.
    Hold,
    /// All that is sent over a link is lost, answers to requests that took effect included.
    Cut,
    /// The wall clock of one server jumps by up to an hour, and runs at another rate. It is always the
    /// same server, because the majority of clocks is the reference.
    WallClock,
    /// All machines sleep for a while, that of the clients too: their clocks count it, and nothing else
    /// passes.
    Sleep,
    /// A server's disk takes nothing more.
    FullDisk,
    /// A call on a server's disk fails, and its process ends.
    BrokenDisk,
    /// A bit on a server's disk flips. It is always the same server: on a majority, it could destroy every copy
    /// of an entry.
    BitRot,
    /// Another server joins the cluster.
    Join,
    /// A founding server leaves the cluster for ever.
    Leave,
    /// An image of a server's disk is taken, and put back later. It is the same server as for `BitRot`.
    OldDisk,
    /// A server's links to the other servers have little bandwidth.
    SlowLinks,
    /// Each flush of a server's log takes up to two seconds.
    SlowDisk,
    /// A server accepts no connections from other servers, or cannot open any.
    OneWay,
    /// A random part of the connections to and from a server is blocked.
    PartialConnectivity,
    /// A server is killed, and one of its files loses what was written during the fault. It is the same server as for
    /// `BitRot`.
    LostWrites,
    /// The next server to reach a certain step of a checkpoint, a snapshot or the like crashes there.
    AimedCrash,
    /// All servers are killed, and most or all logs lose what was written during the fault, while `extent` keeps it. The
    /// servers are cut off from each other during the fault, so the lost writes hold no last copy of an acknowledged
    /// entry. The servers cannot know that, and the checker allows no loss.
    MajorityDamage,
    /// All servers are killed, and start with wall clocks that are far ahead until the fault ends.
    BootClocks,
    /// A server's reads, flushes or both hang for longer than every timeout, also across restarts. It is the same server
    /// as for `BitRot`.
    HungDisk,
    /// The nodes of one zone lose their power together.
    ZoneOutage,
}

impl Fault {
    /// Whether the guarantees hold under it only with at least three replicas: a majority must keep its data, or the time.
    pub fn needs_intact_majority(self) -> bool {
        self.harms_volume() || self == Self::WallClock
    }

    /// Whether a run with this fault omits the other, because the guarantees do not cover both together.
    pub fn excludes(self, other: Self) -> bool {
        match self {
            Self::MajorityDamage => {
                other.harms_volume() || matches!(other, Self::Join | Self::Leave | Self::WallClock)
            }
            Self::BootClocks => other == Self::WallClock,
            _ => false,
        }
    }

    /// Whether it can cut a process off from its peers, its disk or the cluster's time for as long as it lasts.
    pub fn cuts_off(self) -> bool {
        matches!(
            self,
            Self::Pause
                | Self::Hold
                | Self::Cut
                | Self::OneWay
                | Self::PartialConnectivity
                | Self::SlowLinks
                | Self::SlowDisk
                | Self::HungDisk
                | Self::FullDisk
                | Self::MajorityDamage
                | Self::BootClocks
        )
    }

    /// Whether it happens to all machines, whichever server was drawn.
    pub fn affects_all(self) -> bool {
        matches!(self, Self::Sleep | Self::MajorityDamage | Self::BootClocks)
    }

    /// Whether it happens to routers too. The other faults need a volume or a vote, or affect all machines.
    fn affects_routers(self) -> bool {
        matches!(
            self,
            Self::ProcessDeath
                | Self::Restart
                | Self::Pause
                | Self::Hold
                | Self::Cut
                | Self::SlowLinks
                | Self::OneWay
                | Self::PartialConnectivity
        )
    }

    /// All such faults of a run happen to the same server.
    fn harms_volume(self) -> bool {
        matches!(
            self,
            Self::BitRot | Self::OldDisk | Self::LostWrites | Self::HungDisk
        )
    }

    /// Whether it always happens to the same server within a run.
    fn has_one_victim(self) -> bool {
        self.harms_volume() || matches!(self, Self::WallClock | Self::Leave)
    }
}

/// How often a fault happens in a run, and for how long.
#[derive(Debug, Clone)]
pub struct Frequency {
    /// Which fault.
    pub fault: Fault,
    /// How many times.
    pub times: Range<u32>,
    /// How long each time.
    pub lasts_ms: Range<u64>,
}

/// Which faults a run may have.
#[derive(Debug, Clone)]
pub struct FaultPlan<'a> {
    /// Faults begin in this time, counted from the start.
    pub begin_ms: Range<u64>,
    /// Each fault with its frequency.
    pub faults: &'a [Frequency],
}

/// The servers of a run.
#[derive(Debug, Clone, Copy, Default)]
pub struct Victims<'a> {
    /// The nodes that bootstrap the cluster, which may have any fault.
    pub founders: &'a [&'static str],
    /// The nodes that may join later. They share only the faults of their zone and of all machines.
    pub spares: &'a [&'static str],
    pub routers: &'a [&'static str],
    /// The founders and spares of each zone.
    pub zones: &'a [Vec<&'static str>],
}

/// What happens to a server or its machine.
#[derive(Debug, Clone, Copy)]
pub enum Change {
    /// Its process has gone.
    Killed,
    /// It was started again.
    Started,
    /// A fault begins.
    Begins(Fault),
    /// A fault ends.
    Ends(Fault),
}

#[derive(Debug, Clone, Copy)]
enum Event {
    Begin(Fault, &'static str),
    End(Fault, &'static str),
    Hold(&'static str, &'static str),
    Release(&'static str, &'static str),
    Cut(&'static str, &'static str),
    Mend(&'static str, &'static str),
    Start(&'static str),
}

/// How many faults hold or cut one link now.
#[derive(Debug, Default)]
struct Link {
    holds: u32,
    cuts: u32,
}

/// The faults of one run that are still to come.
#[derive(Debug)]
pub struct Faults {
    /// All hosts of the network: the servers and the clients.
    hosts: Vec<&'static str>,
    zones: Vec<Vec<&'static str>>,
    /// In the order of time, the next one last.
    events: Vec<(Duration, Event)>,
    links: BTreeMap<(&'static str, &'static str), Link>,
    fired: BTreeMap<Fault, u32>,
    /// Servers that are stopping.
    stopping: BTreeSet<&'static str>,
}

impl Faults {
    /// Draws the faults of a seed for these servers and their links.
    pub fn of(seed: u64, plan: &FaultPlan<'_>, victims: Victims<'_>) -> Self {
        let founders_and_routers = [victims.founders, victims.routers].concat();
        let mut rng = StdRng::seed_from_u64(seed);
        let only = std::env::var(ONLY).ok();
        let planned = plan
            .faults
            .iter()
            .map(|frequency| format!("{:?}", frequency.fault));
        let planned: Vec<String> = planned.collect();
        for name in only.iter().flat_map(|only| only.split_terminator(',')) {
            assert!(
                planned.iter().any(|fault| fault == name),
                "{ONLY} names {name:?}, but the faults of this case are {planned:?}"
            );
        }
        let happens = |fault: Fault| {
            let name = format!("{fault:?}");
            only.as_ref()
                .is_none_or(|only| only.split(',').any(|it| it == name))
        };
        let mut events = Vec::new();
        let mut fired = BTreeMap::new();
        let mut loses_records = None;
        for Frequency {
            fault,
            times,
            lasts_ms,
        } in plan.faults
        {
            fired.insert(*fault, 0);
            let servers = match fault.affects_routers() {
                true => &founders_and_routers,
                false => victims.founders,
            };
            let mut victim = servers[rng.random_range(0..servers.len())];
            if fault.harms_volume() {
                victim = *loses_records.get_or_insert(victim);
            }
            for _ in 0..rng.random_range(times.clone()) {
                let from = rng.random_range(plan.begin_ms.clone());
                let until = from + rng.random_range(lasts_ms.clone());
                let server = match fault.has_one_victim() {
                    true => victim,
                    false => servers[rng.random_range(0..servers.len())],
                };
                let (begin, end) = match fault {
                    Fault::Hold => {
                        let (one, other) = link(&mut rng, servers);
                        (Event::Hold(one, other), Event::Release(one, other))
                    }
                    Fault::Cut => {
                        let (one, other) = link(&mut rng, servers);
                        (Event::Cut(one, other), Event::Mend(one, other))
                    }
                    _ => (Event::Begin(*fault, server), Event::End(*fault, server)),
                };
                if happens(*fault) {
                    events.push((Duration::from_millis(from), begin));
                    events.push((Duration::from_millis(until), end));
                }
            }
        }
        events.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
        Self {
            hosts: [&founders_and_routers, victims.spares, &[CLIENTS]].concat(),
            zones: victims.zones.to_vec(),
            events,
            links: BTreeMap::new(),
            fired,
            stopping: BTreeSet::new(),
        }
    }

    /// How often each fault of the plan has happened so far.
    pub fn fired(&self) -> &BTreeMap<Fault, u32> {
        &self.fired
    }

    /// Whether no fault is left.
    pub fn are_over(&self) -> bool {
        self.events.is_empty()
    }

    /// A server's process has ended without being killed: it is started again after a while.
    pub fn start_again(&mut self, server: &'static str, at: Duration) {
        self.stopping.remove(server);
        let place = self.events.partition_point(|(other, _)| *other > at);
        self.events.insert(place, (at, Event::Start(server)));
    }

    /// Applies every event that is due. `changed` is called for each change of a server and returns whether
    /// the change took effect.
    pub fn apply_due(
        &mut self,
        sim: &mut Sim<'_>,
        mut changed: impl FnMut(&mut Sim<'_>, &'static str, Change) -> bool,
    ) {
        while self
            .events
            .last()
            .is_some_and(|(at, _)| *at <= sim.elapsed())
        {
            let Some((_, event)) = self.events.pop() else {
                return;
            };
            let mut report_link = |sim: &mut Sim<'_>, hosts: [&'static str; 2], change| {
                for server in hosts.into_iter().filter(|host| *host != CLIENTS) {
                    changed(sim, server, change);
                }
            };
            match event {
                Event::Begin(fault, server) => self.begin(sim, fault, server, &mut changed),
                Event::End(fault, server) => self.end(sim, fault, server, &mut changed),
                Event::Start(server) => start(sim, server, &mut changed),
                Event::Hold(one, other) => {
                    self.note(Fault::Hold, true);
                    self.link(sim, one, other, |link| link.holds += 1);
                    report_link(sim, [one, other], Change::Begins(Fault::Hold));
                }
                Event::Release(one, other) => {
                    self.link(sim, one, other, |link| link.holds -= 1);
                    report_link(sim, [one, other], Change::Ends(Fault::Hold));
                }
                Event::Cut(one, other) => {
                    self.note(Fault::Cut, true);
                    self.link(sim, one, other, |link| link.cuts += 1);
                    report_link(sim, [one, other], Change::Begins(Fault::Cut));
                }
                Event::Mend(one, other) => {
                    self.link(sim, one, other, |link| link.cuts -= 1);
                    report_link(sim, [one, other], Change::Ends(Fault::Cut));
                }
            }
        }
    }

    fn begin(
        &mut self,
        sim: &mut Sim<'_>,
        fault: Fault,
        server: &'static str,
        changed: &mut impl FnMut(&mut Sim<'_>, &'static str, Change) -> bool,
    ) {
        let runs = sim.is_host_running(server);
        let fires = match fault {
            Fault::ProcessDeath | Fault::PowerCut if runs => {
                self.stopping.remove(server);
                sim.crash(server);
                changed(sim, server, Change::Begins(fault));
                changed(sim, server, Change::Killed)
            }
            Fault::ProcessDeath | Fault::PowerCut => false,
            Fault::Restart if runs && self.stopping.insert(server) => {
                changed(sim, server, Change::Begins(fault))
            }
            Fault::Restart => false,
            Fault::Pause => {
                self.all_links(sim, server, |link| link.holds += 1);
                changed(sim, server, Change::Begins(fault)) && runs
            }
            _ => changed(sim, server, Change::Begins(fault)),
        };
        match fault {
            Fault::MajorityDamage if fires => self.peer_links(sim, |link| link.cuts += 1),
            Fault::BootClocks if fires => self.restart_all(sim, changed),
            Fault::ZoneOutage => {
                for node in self.zone_of(server) {
                    self.begin(sim, Fault::PowerCut, node, changed);
                }
            }
            _ => {}
        }
        self.note(fault, fires);
    }

    fn end(
        &mut self,
        sim: &mut Sim<'_>,
        fault: Fault,
        server: &'static str,
        changed: &mut impl FnMut(&mut Sim<'_>, &'static str, Change) -> bool,
    ) {
        changed(sim, server, Change::Ends(fault));
        match fault {
            Fault::ProcessDeath | Fault::PowerCut => start(sim, server, changed),
            // It had this long to stop in order.
            Fault::Restart if self.stopping.remove(server) => {
                sim.crash(server);
                changed(sim, server, Change::Killed);
                start(sim, server, changed);
            }
            Fault::ZoneOutage => {
                for node in self.zone_of(server) {
                    self.end(sim, Fault::PowerCut, node, changed);
                }
            }
            Fault::Pause => self.all_links(sim, server, |link| link.holds -= 1),
            Fault::OldDisk | Fault::LostWrites => self.restart(sim, server, changed),
            Fault::MajorityDamage if self.fired[&fault] > 0 => {
                self.restart_all(sim, changed);
                self.peer_links(sim, |link| link.cuts -= 1);
            }
            _ => {}
        }
    }

    /// Kills a server and starts it at once. A server that is down already is started by the fault that stopped it.
    fn restart(
        &mut self,
        sim: &mut Sim<'_>,
        server: &'static str,
        changed: &mut impl FnMut(&mut Sim<'_>, &'static str, Change) -> bool,
    ) {
        if sim.is_host_running(server) {
            self.stopping.remove(server);
            sim.crash(server);
            changed(sim, server, Change::Killed);
            start(sim, server, changed);
        }
    }

    fn restart_all(
        &mut self,
        sim: &mut Sim<'_>,
        changed: &mut impl FnMut(&mut Sim<'_>, &'static str, Change) -> bool,
    ) {
        for server in self.servers() {
            self.restart(sim, server, changed);
        }
    }

    fn zone_of(&self, founder: &'static str) -> Vec<&'static str> {
        let zone = self.zones.iter().find(|zone| zone.contains(&founder));
        zone.expect("the cluster has zones").clone()
    }

    fn servers(&self) -> Vec<&'static str> {
        let hosts = self.hosts.iter().copied();
        hosts.filter(|host| *host != CLIENTS).collect()
    }

    fn peer_links(&mut self, sim: &Sim<'_>, change: impl Fn(&mut Link)) {
        let mut servers = self.servers();
        while let Some(one) = servers.pop() {
            for other in &servers {
                self.link(sim, one, other, &change);
            }
        }
    }

    fn note(&mut self, fault: Fault, fires: bool) {
        *self.fired.entry(fault).or_default() += u32::from(fires);
    }

    fn all_links(&mut self, sim: &Sim<'_>, server: &'static str, change: impl Fn(&mut Link)) {
        let others = self.hosts.iter().copied();
        let others: Vec<&'static str> = others.filter(|other| *other != server).collect();
        for other in others {
            self.link(sim, server, other, &change);
        }
    }

    fn link(
        &mut self,
        sim: &Sim<'_>,
        one: &'static str,
        other: &'static str,
        change: impl Fn(&mut Link),
    ) {
        let link = self.links.entry((one.min(other), one.max(other)));
        let link = link.or_default();
        change(link);
        match link {
            Link { holds: 0, cuts: 0 } => sim.release(one, other),
            Link { cuts: 0, .. } => sim.hold(one, other),
            Link { .. } => sim.partition(one, other),
        }
    }
}

fn start(
    sim: &mut Sim<'_>,
    server: &'static str,
    changed: &mut impl FnMut(&mut Sim<'_>, &'static str, Change) -> bool,
) {
    if !sim.is_host_running(server) {
        changed(sim, server, Change::Started);
        sim.bounce(server);
    }
}

/// Two different hosts, at least one of them a server.
fn link(rng: &mut StdRng, servers: &[&'static str]) -> (&'static str, &'static str) {
    let one = rng.random_range(0..servers.len());
    let other = (one + rng.random_range(1..=servers.len())) % (servers.len() + 1);
    (servers[one], servers.get(other).copied().unwrap_or(CLIENTS))
}
