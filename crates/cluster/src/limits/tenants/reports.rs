//! Carries reports to the metadata leader, and shares and totals back.
//!
//! A report is sent at most once. What a lost one admitted is not charged, so a node that regains a leader owes nothing.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_proto::node as wire;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::ledger::Ledger;
use super::limiter::TenantLimiter;
use super::rates::{Demand, REPORT_INTERVAL, Report, Share, Shares, TenantLoad};
use crate::limits::background::Findings;
use crate::metadata::cluster_view::ClusterView;

/// The least time between two reports of a node, which bounds the leader's work for early reports.
pub const REPORT_SPACING: Duration = Duration::from_millis(50);

/// How long the leader may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Upper bound of the encoded size of one tenant's report or shares.
const REPORT_BYTES: usize = 256;

/// Returns the number of a tenant's client connections to this node.
pub type ConnectionCounter = Box<dyn Fn(TenantId) -> usize + Send + Sync>;

/// Both ends of the reports: this node's limiter, and the ledger that it keeps while it leads the metadata.
pub struct DemandReports {
    view: Arc<ClusterView>,
    pub limiter: TenantLimiter,
    pub ledger: Ledger,
    /// Set by the listener for clients.
    pub connections: OnceLock<ConnectionCounter>,
}

impl DemandReports {
    pub fn new(view: Arc<ClusterView>) -> Self {
        Self {
            view,
            limiter: TenantLimiter::default(),
            ledger: Ledger::default(),
            connections: OnceLock::new(),
        }
    }

    pub fn connections_of(&self, tenant: TenantId) -> u64 {
        let counter = self.connections.get();
        counter.map_or(0, |count| count(tenant) as u64)
    }

    /// Reports while any tenant is active.
    pub async fn run(self: Arc<Self>) {
        let mut periodic_at = Instant::now();
        loop {
            if self.limiter.has_active_tenants() {
                timeout_at(periodic_at, self.limiter.woken()).await.ok();
            } else {
                self.limiter.woken().await;
            }
            let now = Instant::now();
            let is_periodic = now >= periodic_at;
            if is_periodic {
                periodic_at = now + REPORT_INTERVAL;
            }
            let connections = |tenant| self.connections_of(tenant);
            let reports = self.limiter.take_reports(is_periodic, connections, now);
            for page in reports.chunks(self.view.peers.message_bytes_max() / REPORT_BYTES) {
                let Some(shares) = self.send(page).await else {
                    break;
                };
                for (report, shares) in page.iter().zip(&shares) {
                    self.limiter
                        .set_shares(report.tenant, shares, Instant::now());
                }
            }
            sleep_until(now + REPORT_SPACING).await;
        }
    }

    /// Sends empty reports while background work or a full window needs to know the active and delayed tenants.
    pub async fn poll_activity(self: Arc<Self>) {
        loop {
            self.view.background.needs_activity.notified().await;
            self.send(&[]).await;
            sleep(REPORT_INTERVAL).await;
        }
    }

    async fn send(&self, reports: &[Report]) -> Option<Vec<Shares>> {
        let (node, leader) = (self.view.node, self.view.control.route().leader().node?);
        let findings = self.view.background.take_findings();
        if leader == node {
            let shares = self.record(node, reports)?;
            let active = self.ledger.active_tenants(Instant::now());
            self.view.background.inform(active);
            let findings = self.ledger.exchange(&findings, Instant::now());
            self.view.router.delays.learn(&findings);
            return Some(shares);
        }
        let tenants = reports.iter().map(report_to_wire).collect();
        let request = wire::DemandRequest {
            node,
            tenants,
            steady_tenants: format_tenants(&findings.steady),
            delayed_tenants: format_tenants(&findings.delayed),
            reports_delays: true,
        };
        let peers = &self.view.peers;
        let response = peers.report_demand(leader, request, RESPONSE_TIMEOUT).await;
        let response = response
            .inspect_err(|error| tracing::debug!(leader, %error, "failed to report demand"));
        let response = response.ok()?;
        self.view
            .background
            .inform(parse_tenants(&response.active_tenants));
        if response.reports_delays {
            self.view.router.delays.learn(&Findings {
                steady: parse_tenants(&response.steady_tenants),
                delayed: parse_tenants(&response.delayed_tenants),
            });
        } else {
            // A leader before 0.22.0 knows no delays, so background work may delay any active tenant.
            self.view.background.learn(&Findings {
                steady: Vec::new(),
                delayed: parse_tenants(&response.active_tenants),
            });
        }
        Some(response.tenants.iter().map(shares_from_wire).collect())
    }

    /// `None` unless this node leads the metadata.
    fn record(&self, node: u64, reports: &[Report]) -> Option<Vec<Shares>> {
        self.view.control.leads()?;
        let now = Instant::now();
        let record = |report: &Report| {
            let limits = self.view.catalogue.limits_of(report.tenant);
            self.ledger.record(node, report, &limits, now)
        };
        Some(reports.iter().map(record).collect())
    }

    /// Responds to the reports of another node.
    pub fn respond(&self, request: &wire::DemandRequest) -> wire::DemandResponse {
        let reports: Option<Vec<Report>> = request.tenants.iter().map(report_from_wire).collect();
        let shares = reports.and_then(|reports| self.record(request.node, &reports));
        let active = self.ledger.active_tenants(Instant::now());
        // A node before 0.22.0 measures no delays, so any of its tenants may be delayed.
        let delayed = match request.reports_delays {
            true => parse_tenants(&request.delayed_tenants),
            false => parse_tenants(request.tenants.iter().map(|demand| &demand.tenant)),
        };
        let steady = parse_tenants(&request.steady_tenants);
        let findings = self
            .ledger
            .exchange(&Findings { steady, delayed }, Instant::now());
        wire::DemandResponse {
            steady_tenants: format_tenants(&findings.steady),
            delayed_tenants: format_tenants(&findings.delayed),
            reports_delays: true,
            active_tenants: format_tenants(&active),
            tenants: shares.iter().flatten().map(shares_to_wire).collect(),
        }
    }

    /// The loads of tenants across the cluster, in their order; `None` if the leader does not respond. One before 0.14.0
    /// returns only the first.
    pub async fn loads(&self, tenants: &[TenantId]) -> Option<Vec<TenantLoad>> {
        let leader = self.view.control.route().leader().node?;
        if leader == self.view.node {
            return tenants
                .iter()
                .map(|tenant| self.load_here(*tenant))
                .collect();
        }
        let (first, others) = tenants.split_first()?;
        let request = wire::TenantLoadRequest {
            tenant: first.to_string(),
            others: others.iter().map(ToString::to_string).collect(),
        };
        let peers = &self.view.peers;
        let response = peers.tenant_load(leader, request, RESPONSE_TIMEOUT).await;
        let response = response.ok()?;
        let loads = std::iter::once(&response)
            .chain(&response.others)
            .map(|load| {
                load.is_leader.then_some(TenantLoad {
                    requests_per_second: load.requests_per_second,
                    bytes_per_second: load.bytes_per_second,
                    connections: load.connections,
                })
            });
        loads.collect()
    }

    fn load_here(&self, tenant: TenantId) -> Option<TenantLoad> {
        self.view.control.leads()?;
        Some(self.ledger.load(tenant, Instant::now()))
    }

    /// Responds to another node's request for the loads of tenants.
    pub fn respond_with_load(&self, request: &wire::TenantLoadRequest) -> wire::TenantLoadResponse {
        let others = request
            .others
            .iter()
            .map(|tenant| self.load_response(tenant));
        wire::TenantLoadResponse {
            others: others.collect(),
            ..self.load_response(&request.tenant)
        }
    }

    fn load_response(&self, tenant: &str) -> wire::TenantLoadResponse {
        let tenant = TenantId::parse(tenant).ok();
        let load = tenant.and_then(|tenant| self.load_here(tenant));
        load.map_or_else(Default::default, |load| wire::TenantLoadResponse {
            is_leader: true,
            others: Vec::new(),
            requests_per_second: load.requests_per_second,
            bytes_per_second: load.bytes_per_second,
            connections: load.connections,
        })
    }
}

fn parse_tenants<'a>(ids: impl IntoIterator<Item = &'a String>) -> Vec<TenantId> {
    ids.into_iter()
        .filter_map(|id| TenantId::parse(id).ok())
        .collect()
}

fn format_tenants(tenants: &[TenantId]) -> Vec<String> {
    tenants.iter().map(ToString::to_string).collect()
}

fn report_to_wire(report: &Report) -> wire::TenantDemand {
    let rates = report.rates.iter().map(|demand| wire::RateDemand {
        limit: demand.limit.unwrap_or(0),
        admitted: demand.admitted,
        offered_per_second: demand.offered_per_second,
        admitted_per_second: demand.admitted_per_second,
    });
    wire::TenantDemand {
        tenant: report.tenant.to_string(),
        window_us: report.window.as_micros().try_into().unwrap_or(u64::MAX),
        connections: report.connections,
        rates: rates.collect(),
    }
}

fn report_from_wire(report: &wire::TenantDemand) -> Option<Report> {
    let demand = |demand: &wire::RateDemand| Demand {
        limit: (demand.limit > 0).then_some(demand.limit),
        admitted: demand.admitted,
        offered_per_second: demand.offered_per_second,
        admitted_per_second: demand.admitted_per_second,
    };
    Some(Report {
        tenant: TenantId::parse(&report.tenant).ok()?,
        window: Duration::from_micros(report.window_us),
        connections: report.connections,
        rates: std::array::from_fn(|rate| report.rates.get(rate).map(demand).unwrap_or_default()),
    })
}

fn shares_to_wire(shares: &Shares) -> wire::TenantShares {
    let share = |share: Share| wire::RateShare {
        limit: share.limit,
        per_second: share.per_second,
        tokens: share.tokens,
        contended: share.is_contended,
    };
    let rates = shares.rates.map(|it| it.map(share).unwrap_or_default());
    wire::TenantShares {
        connections_elsewhere: shares.connections_elsewhere,
        rates: rates.into(),
    }
}

fn shares_from_wire(shares: &wire::TenantShares) -> Shares {
    let share = |rate: usize| {
        let share = shares.rates.get(rate).filter(|it| it.limit > 0)?;
        Some(Share {
            limit: share.limit,
            per_second: share.per_second,
            tokens: share.tokens,
            is_contended: share.contended,
        })
    };
    Shares {
        connections_elsewhere: shares.connections_elsewhere,
        rates: std::array::from_fn(share),
    }
}
