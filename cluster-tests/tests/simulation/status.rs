//! Reads the cluster's status as an operator does, and checks that it is not healthy while a queue is stalled.
//!
//! The operator runs the command that the status names in two cases only: after damage on a majority, and if a clock was
//! wrong during the bootstrap.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use hikyaku_admin::status::problems;
use hikyaku_cluster::ConditionKind;
use hikyaku_proto::admin::{AcceptTimeRequest, RecoverRequest, SurveyRequest};
use tokio::time::timeout;
use turmoil::Sim;

use super::place::Place;
use super::runner::FIRED;
use super::site::Site;
use super::tenants::{PROBED, Queue};
use super::{admin_port, backlog};

/// A host that no fault affects. It runs only during a request.
const MONITOR: &str = "monitor";

/// Longer than a node waits for its peers.
const TIMEOUT: Duration = Duration::from_secs(10);

/// After this time, the operator interrupts a recovery and repeats it.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(20);

/// How a status advises a recovery without lost nodes.
const RECOVERY_ADVICE: &str = "too few intact replicas";

/// How a status reports that a group holds the time of day from before a failover or an outage.
const HELD_TIME: &str = "after an outage, the wall clocks are";

/// How the status describes a jump ahead that a leader holds.
const HELD_JUMP: &str = "s ahead; the cluster keeps its previous time";

/// The advice applies only to a problem that lasts, so the operator follows it after this many statuses in a row.
const ADVICES_NEEDED: u32 = 3;

/// A queue that has delivered nothing for this long must show in the status.
const STALL_LIMIT: Duration = Duration::from_secs(30);

/// How long deliveries may take to resume once the status is healthy. A probe's send and receive may each use up their
/// budget, and a lost receive hides its messages for a visibility timeout.
const RESUME_LIMIT: Duration = Duration::from_secs(15);

/// The problems that a status lists. A request that failed counts as a problem.
pub type Health = Result<(), String>;

/// Requests the status from the admin ports, one request at a time.
pub struct Monitor {
    request: Rc<Cell<Option<Request>>>,
    response: Rc<Cell<Option<Health>>>,
    recovery: Rc<Cell<Recovery>>,
    may_accept_jump: bool,
    requests: usize,
}

struct Request {
    server: &'static str,
    /// See [`Place::failed_disks`].
    failed_disks: BTreeSet<u64>,
    may_accept_time: bool,
    may_accept_jump: bool,
}

#[derive(Clone, Copy, Default)]
enum Recovery {
    #[default]
    Forbidden,
    /// So many statuses in a row have advised it.
    Allowed { advices: u32 },
    /// The command is repeated until it succeeds.
    Due,
}

/// Compares the deliveries of the probed queues and the backlog with the status.
#[derive(Default)]
pub struct Stalls {
    /// The queues that have something to deliver.
    queues: BTreeMap<Queue<'static>, Progress>,
    /// Since when every status has been healthy.
    healthy_since: Option<Duration>,
}

#[derive(Clone, Copy)]
struct Progress {
    deliveries: usize,
    at: Duration,
}

impl Monitor {
    pub fn add(sim: &mut Sim<'_>) -> Self {
        let monitor = Self {
            request: Rc::default(),
            response: Rc::default(),
            recovery: Rc::default(),
            may_accept_jump: false,
            requests: 0,
        };
        let request = Rc::clone(&monitor.request);
        let response = Rc::clone(&monitor.response);
        let recovery = Rc::clone(&monitor.recovery);
        sim.host(MONITOR, move || {
            let request = request.take();
            let response = Rc::clone(&response);
            let recovery = Rc::clone(&recovery);
            async move {
                if let Some(request) = request {
                    response.set(Some(operate(&request, &recovery).await));
                }
                Ok(())
            }
        });
        monitor
    }

    /// Sends a request to the next member, unless a request is in progress.
    pub fn request(&mut self, sim: &mut Sim<'_>, place: &Place) {
        if !sim.is_host_running(MONITOR) {
            self.requests += 1;
            let servers = place.members();
            self.request.set(Some(Request {
                server: servers[self.requests % servers.len()],
                failed_disks: place.failed_disks().clone(),
                may_accept_time: place.has_wrong_clock_at_bootstrap(),
                may_accept_jump: self.may_accept_jump,
            }));
            sim.bounce(MONITOR);
        }
    }

    pub fn allow_recovery(&self) {
        self.recovery.set(Recovery::Allowed { advices: 0 });
    }

    /// Sets whether the operator accepts a held jump ahead of the wall clocks.
    pub fn set_may_accept_jump(&mut self, may_accept: bool) {
        self.may_accept_jump = may_accept;
    }

    /// Returns each response once.
    pub fn take_response(&self) -> Option<Health> {
        self.response.take()
    }
}

/// Runs a recovery if one is due, and reads the status.
async fn operate(request: &Request, recovery: &Cell<Recovery>) -> Health {
    if matches!(recovery.get(), Recovery::Due) {
        recover(request.server).await?;
        recovery.set(Recovery::Allowed { advices: 0 });
    }
    let health = health(request).await;
    let reports = |problem| health.as_ref().is_err_and(|text| text.contains(problem));
    if (request.may_accept_time && reports(HELD_TIME))
        || (request.may_accept_jump && reports(HELD_JUMP))
    {
        accept_time(request.server).await;
    }
    if let Recovery::Allowed { advices } = recovery.get() {
        let is_advised = health
            .as_ref()
            .is_err_and(|text| text.contains(RECOVERY_ADVICE));
        let advices = if is_advised { advices + 1 } else { 0 };
        recovery.set(match advices {
            ADVICES_NEEDED => Recovery::Due,
            advices => Recovery::Allowed { advices },
        });
    }
    health
}

/// After a failure, the next status shows the hold again.
async fn accept_time(server: &'static str) {
    let mut client = admin_port::client(server);
    let response = timeout(TIMEOUT, client.accept_time(AcceptTimeRequest {})).await;
    if matches!(response, Ok(Ok(_))) {
        println!("{FIRED}TimeAccepted 1");
    }
}

async fn recover(server: &'static str) -> Result<(), String> {
    let mut client = admin_port::client(server);
    let response = timeout(RECOVERY_TIMEOUT, client.recover(RecoverRequest::default())).await;
    let failure = match response {
        Ok(Ok(_)) => {
            println!("{FIRED}Recovery 1");
            return Ok(());
        }
        Ok(Err(status)) => status.message().to_owned(),
        Err(elapsed) => elapsed.to_string(),
    };
    let now = turmoil::sim_elapsed().unwrap_or_default();
    println!("recovery {now:?} {server} fails: {failure}");
    Err(format!("the recovery fails: {failure}"))
}

async fn health(request: &Request) -> Health {
    let server = request.server;
    let mut client = admin_port::client(server);
    let response = timeout(TIMEOUT, client.survey(SurveyRequest {})).await;
    let response = response.map_err(|_| format!("{server} does not respond"))?;
    let response = response.map_err(|status| format!("{server} fails: {status}"))?;
    let mut survey = response.into_inner();
    // A Raft core restarts after an I/O error, and its node rightly reports that for ten minutes.
    survey.conditions.retain(|condition| {
        condition.kind != ConditionKind::TaskRestarted.name()
            || !request.failed_disks.contains(&condition.node)
    });
    let problems = problems(&survey);
    if problems.is_empty() {
        return Ok(());
    }
    Err(format!("{server} reports {problems:?}"))
}

impl Stalls {
    /// Takes the current deliveries and a new status, if there is one. Returns whether further statuses are needed.
    ///
    /// # Panics
    /// When a queue is stalled although the status is healthy.
    pub fn check(&mut self, now: Duration, site: &Site, health: Option<&Health>) -> bool {
        for queue in PROBED {
            self.note(now, queue, site.tenants.deliveries_while_busy(queue));
        }
        self.note(now, backlog::QUEUE, site.backlog.deliveries_while_busy());
        let stalls = self.queues.iter();
        let longest = stalls.map(|(queue, last)| (now - last.at, *queue)).max();
        let suspect = longest.filter(|(stall, _)| *stall + RESUME_LIMIT >= STALL_LIMIT);
        let Some((stall, queue)) = suspect else {
            self.healthy_since = None;
            return false;
        };
        match health {
            Some(Ok(())) => {
                let healthy_for = now - *self.healthy_since.get_or_insert(now);
                assert!(
                    healthy_for < RESUME_LIMIT || stall < STALL_LIMIT,
                    "{queue:?} has delivered nothing for {stall:?}, but the status has been healthy for {healthy_for:?}"
                );
            }
            Some(Err(_)) => self.healthy_since = None,
            None => {}
        }
        true
    }

    fn note(&mut self, now: Duration, queue: Queue<'static>, deliveries: Option<usize>) {
        let Some(deliveries) = deliveries else {
            self.queues.remove(&queue);
            return;
        };
        let current = Progress {
            deliveries,
            at: now,
        };
        let last = self.queues.entry(queue).or_insert(current);
        if last.deliveries != deliveries {
            *last = current;
        }
    }
}
