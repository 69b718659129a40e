//! The SQS endpoint of one node: authenticates requests, runs their actions, and counts and logs the answers.

mod operating;
mod readiness;
mod serving;

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, RwLock};

use bytes::Bytes;
use hikyaku_aws::arn::Regions;
use hikyaku_aws::error::AwsError;
use hikyaku_aws::policy::Principal;
use hikyaku_aws::protocol::json::JSON_CONTENT_TYPE;
use hikyaku_aws::protocol::query::Form;
use hikyaku_aws::protocol::{self, Protocol, Reply};
use hikyaku_aws::sigv4::refusal::Refusal;
use hikyaku_cluster::{BodyMemory, BodyPermit, Entropy, Node, SystemEntropy};
use hikyaku_sqs::action::Action;
use hikyaku_sqs::error::{ErrorCode, SqsError};
use hikyaku_sqs::request::{Envelope, Request};
use hikyaku_sqs::sts;
use http::header::{CONNECTION, CONTENT_TYPE, HOST, HeaderMap, HeaderValue, USER_AGENT};
use http::request::Parts;
use http_body_util::Full;
use opentelemetry::trace::FutureExt;
use rustls::ServerConfig;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::actions;
use crate::auth::authenticate::{Access, Caller, Service};
use crate::auth::authorise::authorise;
use crate::auth::policies::PolicyCache;
use crate::auth::pre_auth_memory::PreAuthMemory;
use crate::auth::request_rates::{RequestRates, TooManyRequests};
use crate::call::Call;
use crate::config::GatewayConfig;
use crate::http::action_output::ActionOutput;
use crate::http::client::{Client, RequestSource};
use crate::http::connection::{BodyError, RequestBody, Response};
use crate::http::connection_limits::ConnectionLimits;
use crate::http::cors;
use crate::http::responses::{response_of, success, text};
use crate::http::route::Route;
use crate::ids::draw_uuid;
use crate::metrics::{Metrics, MetricsSource};
use crate::startup_gate::StartupGate;
use crate::trace;

/// The host in queue URLs for a request without a `Host` header.
const NO_HOST: &str = "localhost";

/// The SQS endpoint of one node.
pub struct Gateway {
    /// Set when the node is part of a cluster.
    node: OnceLock<Arc<Node>>,
    /// What the node waits for until then.
    startup_status: watch::Receiver<String>,
    startup_gate: StartupGate,
    config: GatewayConfig,
    access: RwLock<Arc<Access>>,
    metrics: Metrics,
    sources: RwLock<Vec<MetricsSource>>,
    /// The parsed policies of queues.
    policies: PolicyCache,
    /// The limit on each tenant's requests.
    request_rates: RequestRates,
    /// The configuration for TLS; without it connections are not encrypted.
    tls: Option<Arc<ServerConfig>>,
    connections: Arc<ConnectionLimits>,
    /// Memory for requests that are not authenticated yet.
    pre_auth_memory: PreAuthMemory,
    /// Memory for the bodies of requests and answers under way.
    bodies: BodyMemory,
    /// Whether load balancers are to send clients to other nodes. Requests are still answered.
    draining: AtomicBool,
}

impl Gateway {
    /// The endpoint of a node that is part of a cluster.
    pub fn new(node: Arc<Node>, config: GatewayConfig, access: Access) -> Self {
        let (_, startup_status) = watch::channel(String::new());
        let gateway = Self::without_node(startup_status, config, access);
        gateway.set_node(node);
        gateway
    }

    /// An endpoint without a node yet: it answers requests with errors that SDKs retry, and `/readyz` with what the
    /// node waits for.
    pub fn without_node(
        startup_status: watch::Receiver<String>,
        config: GatewayConfig,
        access: Access,
    ) -> Self {
        Self {
            connections: Arc::new(ConnectionLimits::new(&config.limits)),
            pre_auth_memory: PreAuthMemory::new(config.limits.unproved_bytes),
            request_rates: RequestRates::new(config.limits.tenant_requests_per_second),
            bodies: BodyMemory::new(config.limits.bodies_bytes, config.limits.wire_bytes()),
            metrics: Metrics::showing(&config.shown_queues),
            node: OnceLock::new(),
            startup_status,
            startup_gate: StartupGate::default(),
            policies: PolicyCache::new(config.organisation_id.clone()),
            config,
            access: RwLock::new(Arc::new(access)),
            sources: RwLock::default(),
            tls: None,
            draining: AtomicBool::new(false),
        }
    }

    /// From now on requests are answered with this node.
    ///
    /// # Panics
    /// When there is a node already.
    pub fn set_node(&self, node: Arc<Node>) {
        node.share_body_memory(self.bodies.clone());
        let first = self.node.set(node).is_ok();
        assert!(first, "an endpoint has one node");
    }

    /// Replaces the access keys and users. Requests under way go on.
    pub fn set_access(&self, access: Access) {
        let mut current = self.access.write().expect("no panic under this lock");
        *current = Arc::new(access);
    }

    fn access(&self) -> Arc<Access> {
        Arc::clone(&self.access.read().expect("no panic under this lock"))
    }

    /// Adds metrics of another part of the server to `/metrics`.
    pub fn add_metrics(&self, source: MetricsSource) {
        let mut sources = self.sources.write().expect("no panic under this lock");
        sources.push(source);
    }

    /// Accepts TLS connections alone.
    #[must_use]
    pub fn with_tls(mut self, tls: Arc<ServerConfig>) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Holds requests, and reports not ready, until the gate opens.
    #[must_use]
    pub fn with_startup_gate(mut self, gate: StartupGate) -> Self {
        self.startup_gate = gate;
        self
    }

    /// The gate that requests wait for.
    pub fn startup_gate(&self) -> &StartupGate {
        &self.startup_gate
    }

    /// Whether the node is ready, regardless of the startup gate.
    pub fn is_node_ready(&self) -> bool {
        self.node
            .get()
            .is_some_and(|node| node.unready_reason().is_none())
    }

    /// Starts to send clients to other nodes: `/readyz` reports that the node is not ready, and each answer closes
    /// its connection, so that a load balancer can open the next one elsewhere. New connections are still served.
    pub fn drain(&self) {
        self.draining.store(true, Ordering::Relaxed);
    }

    /// Open connections of clients.
    pub fn connections(&self) -> usize {
        self.connections.count()
    }

    /// The number of long polls that were answered early because the server stops.
    pub fn ended_polls(&self) -> u64 {
        self.metrics.ended_polls()
    }

    /// Answers a request, with the headers for browsers and for a connection that is to close.
    async fn respond(
        &self,
        request: &Parts,
        body: RequestBody,
        direct: RequestSource,
        stop: watch::Receiver<bool>,
    ) -> Response {
        let origin = cors::allowed_origin(&self.config.cors_origins, &request.headers);
        let mut response = match origin {
            Some(_) if cors::is_preflight(request) => cors::preflight_response(request),
            Some(_) | None => {
                let client = Client::of(&request.headers, direct, &self.config.trusted_proxies);
                self.answer(request, body, client, stop).await
            }
        };
        if let Some(origin) = origin {
            cors::allow_reading(&mut response, origin.clone());
        }
        if self.draining.load(Ordering::Relaxed) {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(CONNECTION, close);
        }
        response
    }

    async fn answer(
        &self,
        request: &Parts,
        body: RequestBody,
        client: Client<'_>,
        stop: watch::Receiver<bool>,
    ) -> Response {
        match Route::of(request) {
            Route::Live => text(200, "alive\n"),
            Route::Ready => self.readiness(*stop.borrow()),
            Route::Metrics => self.metrics_response(),
            Route::Health => {
                // If the wait fails, the response gives the reason.
                self.startup_gate.wait().await.ok();
                self.readiness(*stop.borrow())
            }
            Route::Json(action) => {
                let target = (Protocol::Json, Some(action));
                self.answer_action(target, request, body, client, stop)
                    .await
            }
            Route::Query(protocol) => {
                let target = (protocol, None);
                self.answer_action(target, request, body, client, stop)
                    .await
            }
            Route::UnknownTarget(target) => {
                let begun = Instant::now();
                let error = match self.authenticate(request, client, body).await {
                    Ok(_) => unknown_target(&target),
                    Err(error) => error,
                };
                self.finish(Protocol::Json, None, begun, Err(error))
            }
            Route::Unknown => {
                self.metrics.count(None, Some(ErrorCode::UnknownOperation));
                let request_id = self.request_id();
                let content = text_header(&request.headers, CONTENT_TYPE.as_str());
                let none = SqsError::new(ErrorCode::UnknownOperation, "");
                response_of(match content {
                    Some(JSON_CONTENT_TYPE) => Reply::json_error(&request_id, &none),
                    Some(_) | None => Reply::unknown_operation(&request_id),
                })
            }
        }
    }

    /// `/readyz`: whether a load balancer should send clients here, and if not, why.
    fn readiness(&self, stopping: bool) -> Response {
        match self.node.get() {
            _ if stopping || self.draining.load(Ordering::Relaxed) => {
                text(503, "not ready: stopping\n")
            }
            None => text(
                503,
                format!("not ready: {}\n", *self.startup_status.borrow()),
            ),
            Some(node) => match node.unready_reason() {
                None if !self.startup_gate.is_open() => text(503, "not ready: creating queues\n"),
                None => text(200, readiness::ready(node)),
                Some(reason) => text(503, format!("not ready: {reason}\n")),
            },
        }
    }

    /// `/metrics` on the client port.
    fn metrics_response(&self) -> Response {
        match self.node.get() {
            _ if !self.config.serves_metrics => text(404, "metrics are on the admin port\n"),
            Some(node) => text(200, self.metrics_page(node)),
            None => text(503, "no metrics before the node is part of a cluster\n"),
        }
    }

    /// The metrics of this process, in Prometheus's text format.
    pub fn metrics_page(&self, node: &Node) -> String {
        let is_ready = node.unready_reason().is_none() && !self.draining.load(Ordering::Relaxed);
        let connections = self.connections.count();
        let sources = self.sources.read().expect("no panic under this lock");
        self.metrics.page(node, is_ready, connections, &sources)
    }

    /// Answers a request for an action, in a span of its own if it is traced. In the Query protocol the action is
    /// `None` here: the body names it.
    async fn answer_action(
        &self,
        (mut protocol, mut action): (Protocol, Option<Action>),
        request: &Parts,
        body: RequestBody,
        client: Client<'_>,
        stop: watch::Receiver<bool>,
    ) -> Response {
        let begun = Instant::now();
        let traced = self.config.traced_ratio;
        let span = traced.and_then(|ratio| trace::begin(&request.headers, ratio, self.entropy()));
        let target = (&mut protocol, &mut action);
        let running = self.run(target, request, body, client, stop);
        let outcome = match &span {
            None => running.await,
            // Boxed, so that requests without a span take no memory for it.
            Some(span) => Box::pin(running.with_context(span.clone())).await,
        };
        let refusal = outcome.as_ref().err().map(|error| error.code);
        let response = self.finish(protocol, action, begun, outcome);
        if let Some(span) = span {
            trace::finish(&span, action, refusal, &response);
        }
        response
    }

    /// Authenticates a request. Its body is read only if its head is valid and there is memory for it.
    async fn authenticate(
        &self,
        request: &Parts,
        client: Client<'_>,
        body: RequestBody,
    ) -> Result<AuthenticatedRequest, SqsError> {
        let check_head = || {
            let node = self.node.get().map(|node| &**node);
            self.access().check_head(request, client.outer_host, node)
        };
        // Stored access keys are unknown during startup. Other requests wait after their body is read, when no read timeout runs.
        if !self.startup_gate.is_open()
            && check_head().is_err_and(|it| it.code == ErrorCode::ServiceUnavailable)
        {
            self.startup_gate.wait().await?;
        }
        let admitted = check_head()?;
        let (origins, headers) = (&self.config.cors_origins, &request.headers);
        let is_signed = admitted.is_signed() || cors::has_signature_header(headers);
        if !is_signed && cors::is_from_foreign_page(origins, headers, client.outer_host) {
            return Err(cross_site_request());
        }
        let room = self.bodies.take(body.most_bytes());
        let room = room.ok_or_else(SqsError::throttled)?;
        let phase = body.phase();
        let body = body.read().await.map_err(body_error)?;
        // A body without a `Content-Length` was counted as the longest.
        let room = if body.len() < room.bytes() {
            self.bodies.count(body.len())
        } else {
            room
        };
        let caller = admitted.verify(&body)?;
        if caller.is_known() {
            phase.authenticated();
        }
        // Counted only after authentication, so that no client uses up another tenant's requests.
        let counted = self.request_rates.count(caller.tenant_id(), Instant::now());
        counted.map_err(|TooManyRequests| SqsError::throttled())?;
        Ok(AuthenticatedRequest {
            caller,
            body,
            _room: room,
        })
    }

    async fn run(
        &self,
        (protocol, action): (&mut Protocol, &mut Option<Action>),
        request: &Parts,
        body: RequestBody,
        client: Client<'_>,
        stop: watch::Receiver<bool>,
    ) -> Result<Success, SqsError> {
        let AuthenticatedRequest {
            caller,
            body,
            _room,
        } = self.authenticate(request, client, body).await?;
        self.startup_gate.wait().await?;
        let node = self.node.get().ok_or_else(SqsError::service_unavailable)?;
        if action.is_some()
            && let Some(query) = Route::protocol_of_form(request, &body)
        {
            (*protocol, *action) = (query, None);
        }
        let regions = Regions {
            configured: &self.config.region,
            signed: caller.signed_region(request),
        };
        let envelope = Envelope {
            path: request.uri.path(),
            trace_header: text_header(&request.headers, "x-amzn-trace-id"),
            region: Some(regions),
        };
        let form;
        let (tenant, action, parsed) = match *action {
            Some(action) => {
                let tenant = caller.tenant_at(Service::Sqs)?;
                let parsed = Request::from_json(action, &body, envelope)?;
                (tenant, action, parsed)
            }
            None => {
                form = Form::parse(request.uri.query().unwrap_or_default(), &body)?;
                if form.action_name() == Some(sts::GET_CALLER_IDENTITY) {
                    let tenant = caller.tenant_at(Service::Sts)?;
                    if !caller.is_known() {
                        return Err(Refusal::NoCredentials.to_error().into());
                    }
                    return Ok(Success::Caller(tenant.principal.clone()));
                }
                let tenant = caller.tenant_at(Service::Sqs)?;
                let named = form.action(envelope.path)?;
                *action = Some(named);
                (tenant, named, Request::from_query(named, &form, envelope)?)
            }
        };
        let access = self.access();
        let signed_region = regions.signed.filter(|_| access.uses_signed_region());
        // A policy that denies a user agent must also see one that is not ASCII.
        let user_agent = request.headers.get(USER_AGENT);
        let user_agent = user_agent.map(|it| String::from_utf8_lossy(it.as_bytes()));
        let mut call = Call {
            node,
            access: &access,
            action,
            protocol: *protocol,
            tenant,
            granted: None,
            source: client.source,
            user_agent: user_agent.as_deref(),
            access_key: caller.access_key_id(),
            policies: &self.policies,
            limits: &self.config.limits,
            base_url: &self.base_url(request, client),
            accepted_regions: Some(regions),
            region: signed_region.unwrap_or(regions.configured),
            metrics: &self.metrics,
            stop,
            permits: Mutex::default(),
        };
        trace::describe(&parsed, tenant);
        call.granted = authorise(&parsed, &call).await?;
        let body = actions::run(parsed, &call).await?;
        let permits = call.permits.into_inner();
        let permits = permits.expect("no panic under this lock");
        Ok(Success::Action(ActionOutput { body, permits }))
    }

    /// Counts and logs the outcome of a request, and makes the answer.
    fn finish(
        &self,
        protocol: Protocol,
        action: Option<Action>,
        begun: Instant,
        outcome: Result<Success, SqsError>,
    ) -> Response {
        let request_id = self.request_id();
        let refusal = outcome.as_ref().err().map(|error| error.code);
        let took = begun.elapsed();
        self.metrics.count(action, refusal);
        if let Some(action) = action {
            self.metrics.time(action, took);
        }
        tracing::debug!(
            action = action.map_or("unknown", Action::name),
            code = refusal.map_or("OK", |code| code.shape().name),
            request_id,
            ms = took.as_millis(),
            "request"
        );
        if let Err(error) = &outcome
            && let Some(detail) = &error.detail
        {
            tracing::info!(request_id, %error, detail, "request refused");
        }
        match outcome {
            Ok(Success::Caller(caller)) => response_of(sts::caller_identity(&request_id, &caller)),
            Ok(Success::Action(output)) if protocol == Protocol::Json => {
                success(&request_id, output.into_bytes(&self.bodies))
            }
            Ok(Success::Action(ActionOutput { body, permits })) => {
                let action = action.expect("an action that succeeded is known");
                let mut reply = Reply::success(protocol, &request_id, action, body);
                let body = std::mem::take(&mut reply.body);
                let output = ActionOutput { body, permits };
                let mut response = response_of(reply);
                *response.body_mut() = Full::new(output.into_bytes(&self.bodies));
                response
            }
            Err(error) => response_of(Reply::error(protocol, &request_id, &error)),
        }
    }

    fn request_id(&self) -> String {
        protocol::request_id(draw_uuid(self.entropy()))
    }

    fn entropy(&self) -> &dyn Entropy {
        let entropy = self.node.get().map(|node| node.entropy());
        entropy.unwrap_or(&SystemEntropy)
    }

    fn base_url(&self, request: &Parts, client: Client<'_>) -> Cow<'_, str> {
        if let Some(url) = &self.config.public_url {
            return Cow::Borrowed(url);
        }
        let host = client.outer_host;
        let host = host.or_else(|| text_header(&request.headers, HOST.as_str()));
        let host = host.or_else(|| request.uri.authority().map(|authority| authority.as_str()));
        let scheme = if client.source.encrypted {
            "https"
        } else {
            "http"
        };
        Cow::Owned(format!("{scheme}://{}", host.unwrap_or(NO_HOST)))
    }
}

/// An authenticated request with its body, and the memory that the body takes.
struct AuthenticatedRequest {
    caller: Caller,
    body: Bytes,
    _room: BodyPermit,
}

/// The result of a request that succeeded.
enum Success {
    /// The output of an SQS action.
    Action(ActionOutput),
    /// The answer to `GetCallerIdentity`.
    Caller(Principal),
}

fn unknown_target(target: &str) -> SqsError {
    let message = format!("The target {target} is none of this service.");
    SqsError::new(ErrorCode::UnknownOperation, message)
}

fn cross_site_request() -> SqsError {
    let message =
        "Unsigned cross-site requests are rejected. Add the origin of the page to cors_origins.";
    SqsError::new(ErrorCode::AccessDenied, message)
}

fn body_error(error: BodyError) -> SqsError {
    match error {
        BodyError::TooLong { limit_bytes } => AwsError::request_too_large(limit_bytes).into(),
        BodyError::OutOfPreAuthMemory => SqsError::throttled(),
        // The connection is closed, so no client reads this answer.
        BodyError::Broken => SqsError::new(ErrorCode::Serialization, "the request ended early"),
    }
}

fn text_header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
