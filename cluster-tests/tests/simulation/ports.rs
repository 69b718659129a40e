//! The product's ports to network and time, over the simulation.

use std::cell::Cell;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use hikyaku_cluster::Clock;
use hikyaku_gateway::Listener;
use hikyaku_raft::{BoxedStream, Net};
use turmoil::net::{TcpListener, TcpStream};

use super::corrected_hold::CorrectedHold;
use super::links::Links;

/// The network between nodes, as one machine uses it.
pub struct SimulatedNet {
    pub machine: u64,
    pub links: Links,
}

/// The number of the machine with this host name or address.
fn machine_at(address: &str) -> io::Result<u64> {
    let number = address
        .split(['-', ':'])
        .nth(1)
        .and_then(|it| it.parse().ok());
    number.ok_or_else(|| io::ErrorKind::InvalidInput.into())
}

impl Net for SimulatedNet {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxedStream>> {
        let (client, links) = (self.machine, self.links.clone());
        Box::pin(async move {
            let server = machine_at(&address)?;
            links.unblocked(client, server).await;
            let stream = TcpStream::connect(address).await?;
            Ok(BoxedStream::new(links.shape(
                stream,
                client,
                (client, server),
            )))
        })
    }

    fn listen(
        &self,
        address: String,
    ) -> BoxFuture<'static, io::Result<BoxStream<'static, io::Result<BoxedStream>>>> {
        let (server, links) = (self.machine, self.links.clone());
        Box::pin(async move {
            let port = address
                .rsplit_once(':')
                .and_then(|(_, port)| port.parse::<u16>().ok());
            let port = port.ok_or_else(|| io::Error::from(io::ErrorKind::InvalidInput))?;
            let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await?;
            let accept =
                |listener: TcpListener| async move { Some((listener.accept().await, listener)) };
            let shaped = stream::unfold(listener, accept).map(move |accepted| {
                let (stream, peer) = accepted?;
                let client = machine_at(&turmoil::reverse_lookup(peer.ip()).unwrap_or_default())?;
                Ok(BoxedStream::new(links.shape(
                    stream,
                    server,
                    (client, server),
                )))
            });
            Ok(shaped.boxed())
        })
    }
}

/// Clients' connections to one node.
pub struct ClientListener(pub TcpListener);

impl Listener for ClientListener {
    type Io = TcpStream;

    async fn accept(&mut self) -> io::Result<(TcpStream, IpAddr)> {
        let (stream, peer) = self.0.accept().await?;
        Ok((stream, peer.ip()))
    }
}

/// How long all machines have slept, together. Their clocks count it; nothing else of the simulation does.
#[derive(Clone, Default)]
pub struct Slept {
    total: Arc<Mutex<Duration>>,
    counted_from: Arc<Mutex<Duration>>,
    needs_recovery_during_hold: Arc<Mutex<bool>>,
    may_have_interrupted_hold: Arc<AtomicBool>,
    has_wrong_boot_clocks: Arc<AtomicBool>,
    corrected_hold: Arc<Mutex<CorrectedHold>>,
}

impl Slept {
    /// All machines sleep for so long.
    pub fn add(&self, by: Duration) {
        *self.total.lock().unwrap_or_else(PoisonError::into_inner) += by;
    }

    /// Like [`Slept::add`]. A Raft group whose timers are paused `now` still has them paused after the sleep.
    pub fn add_during_faults(&self, now: Duration, by: Duration) {
        let paused_until = self.counted_from();
        if now < paused_until {
            self.set_apparent_outage(paused_until + by);
        }
        self.add(by);
    }

    /// Records that the machines seem to have been off for long. Log time does not count such an outage, so it may
    /// have stood still at any time before `until`.
    pub fn set_apparent_outage(&self, until: Duration) {
        *self
            .counted_from
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = until;
    }

    /// Records that a second outage has interrupted the hold of the apparent one, and lasts until an operator's recovery.
    pub fn set_needs_recovery_during_hold(&self) {
        *self
            .needs_recovery_during_hold
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = true;
    }

    pub fn needs_recovery_during_hold(&self) -> bool {
        *self
            .needs_recovery_during_hold
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that a second outage may have interrupted the hold of the apparent one.
    pub fn set_may_have_interrupted_hold(&self) {
        self.may_have_interrupted_hold.store(true, Relaxed);
    }

    /// Whether that has happened, with or without a recovery.
    pub fn may_have_interrupted_hold(&self) -> bool {
        self.may_have_interrupted_hold.load(Relaxed) || self.needs_recovery_during_hold()
    }

    pub fn corrected_hold(&self) -> MutexGuard<'_, CorrectedHold> {
        self.corrected_hold
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Records whether the clocks still show the apparent outage.
    pub fn set_wrong_boot_clocks(&self, are_wrong: bool) {
        self.has_wrong_boot_clocks.store(are_wrong, Relaxed);
    }

    pub fn has_wrong_boot_clocks(&self) -> bool {
        self.has_wrong_boot_clocks.load(Relaxed)
    }

    /// From when timers certainly run. It is zero without an apparent outage.
    pub fn counted_from(&self) -> Duration {
        *self
            .counted_from
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// In all, since the beginning.
    pub fn total(&self) -> Duration {
        *self.total.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

thread_local! {
    /// The time of the simulation during [`read_clocks_at`]. Turmoil tells its time only to a host that is running.
    static TIME_BETWEEN_STEPS: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Lets `read` use the nodes' clocks between two steps of the simulation, whose time is `now`.
pub fn read_clocks_at<T>(now: Duration, read: impl FnOnce() -> T) -> T {
    TIME_BETWEEN_STEPS.set(now);
    let result = read();
    TIME_BETWEEN_STEPS.set(Duration::ZERO);
    result
}

/// A machine's clocks; they outlive its processes.
pub struct MachineClocks {
    state: Mutex<Showing>,
    slept: Slept,
    /// How much faster than time the monotonic clock runs, in parts per million.
    monotonic_ppm: i64,
}

#[derive(Clone, Copy)]
struct Showing {
    /// The wall clock is off by this much ...
    wall_off_ms: i64,
    /// ... and by so much more for each second since `since`, in microseconds.
    wall_ppm: i64,
    since: Duration,
    /// The clocks stand still.
    stopped_at: Option<Duration>,
}

impl MachineClocks {
    /// Clocks that run, a little off.
    pub fn new(wall_off_ms: i64, monotonic_ppm: i64, slept: Slept) -> Self {
        let showing = Showing {
            wall_off_ms,
            wall_ppm: 0,
            since: Duration::ZERO,
            stopped_at: None,
        };
        Self {
            state: Mutex::new(showing),
            slept,
            monotonic_ppm,
        }
    }

    /// Sets the wall clock off by this much more, and lets it run at another rate. Returns by how much it is off.
    pub fn jump(&self, now: Duration, by_ms: i64, wall_ppm: i64) -> i64 {
        let mut showing = self.lock();
        showing.wall_off_ms += by_ms;
        showing.wall_ppm = wall_ppm;
        showing.since = now;
        showing.wall_off_ms
    }

    /// How long this machine has slept, like all others.
    pub fn slept(&self) -> &Slept {
        &self.slept
    }

    /// Stops the clocks.
    pub fn stop(&self, now: Duration) {
        self.lock().stopped_at.get_or_insert(now);
    }

    /// Lets them go on, from what they would show if they had never stood still.
    pub fn go_on(&self) {
        self.lock().stopped_at = None;
    }

    /// The time of the simulation, as far as the clocks follow it.
    fn now(&self) -> Duration {
        let now = turmoil::sim_elapsed().unwrap_or_else(|| TIME_BETWEEN_STEPS.get());
        self.lock().stopped_at.map_or(now, |at| at.min(now))
    }

    fn lock(&self) -> MutexGuard<'_, Showing> {
        // Plain values, each set in one step.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A node's clocks, from the start of its process on.
pub struct NodeClock {
    clocks: Arc<MachineClocks>,
    start: Duration,
    /// What the machines had slept then.
    slept_before: Duration,
    /// Of the wall clock, at the simulation's beginning.
    epoch: Duration,
}

impl NodeClock {
    /// A process starts and looks at its machine's clocks.
    pub fn new(clocks: &Arc<MachineClocks>) -> Self {
        let passed = turmoil::sim_elapsed().unwrap_or_default();
        let since_epoch = turmoil::since_epoch().unwrap_or_default();
        Self {
            clocks: Arc::clone(clocks),
            start: clocks.now(),
            slept_before: clocks.slept.total(),
            epoch: since_epoch.saturating_sub(passed),
        }
    }
}

/// What a clock adds in this time that runs faster by so many parts per million, in microseconds.
fn gained_us(passed: Duration, ppm: i64) -> i64 {
    let passed_us = i64::try_from(passed.as_micros()).expect("a run is short");
    passed_us * ppm / 1_000_000
}

impl Clock for NodeClock {
    fn elapsed(&self) -> Duration {
        let passed = self.clocks.now().saturating_sub(self.start);
        let gained = gained_us(passed, self.clocks.monotonic_ppm);
        let awake =
            Duration::from_micros((passed.as_micros() as u64).saturating_add_signed(gained));
        awake + self.clocks.slept.total() - self.slept_before
    }

    fn wall_ms(&self) -> u64 {
        let now = self.clocks.now();
        let showing = *self.clocks.lock();
        let gained = gained_us(now.saturating_sub(showing.since), showing.wall_ppm);
        let off_ms = showing.wall_off_ms + gained / 1_000;
        let slept = self.clocks.slept.total();
        let right_ms = (self.epoch + now + slept).as_millis() as u64;
        let wall_ms = right_ms.checked_add_signed(off_ms);
        wall_ms.expect("the run begins far enough from the epoch for its clocks to be behind")
    }
}
