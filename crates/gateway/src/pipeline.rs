//! The request pipeline, which is the same for every service.
//!
//! 1. **Authenticate.** The body is read only if the head has valid credentials, or may be that of a token exchange.
//! 2. **Limit** the tenant's request rate. This follows authentication, so that no client can use up another tenant's
//!    rate, and precedes parsing, so that malformed requests count too. Cluster-wide rate limits are charged to
//!    the resource's owner after authorisation, and actions check the quotas: see [`crate::limits`].
//! 3. **Select** the service, by `X-Amz-Target`, by the path, or by the parameters of the form.
//! 4. **Parse**, **authorise**, **audit** and **run** the request, through the [`Service`], in its tenant's [`Turn`]. A large request
//!    takes the turn earlier, before its body is hashed.
//! 5. **Meter** it: every outcome is counted, timed, logged and added to its span. Those that the service bills
//!    count towards a tenant's usage: see [`crate::metering`].
//!
//! The first stage that fails determines the error, so clients can observe this order.

mod authentication;
mod scheduling;

use std::future::Future;
use std::pin::pin;

use hikyaku_aws::action::{ActionTable, ApiAction};
use hikyaku_aws::arn::Regions;
use hikyaku_aws::error::{AwsError, CommonCode};
use hikyaku_aws::hex::HexText;
use hikyaku_aws::protocol::json::JSON_CONTENT_TYPE;
use hikyaku_aws::protocol::query::Form;
use hikyaku_aws::protocol::rest::RestRequest;
use hikyaku_aws::protocol::{self, Input, Protocol, Reply, ServiceError};
use hikyaku_cluster::RequestClass;
use hikyaku_cluster::{BYTES_PER_COST, BodyPermit, Entropy, SystemEntropy, Turn, draw_uuid};
use hikyaku_delivery::Delivery;
use hikyaku_delivery::cpu_bound;
use hikyaku_delivery::policy_work::charge_for_policies;
use hikyaku_metadata::TenantId;
use hikyaku_records::{RequestFailure, ServedRequest};
use hikyaku_tasks::Mutex;
use http::header::{CONTENT_TYPE, HOST, USER_AGENT};
use http::request::Parts;
use http_body_util::Full;
use opentelemetry::trace::FutureExt;
use smallvec::SmallVec;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::audit::{self, Audited};
use crate::auth::authenticate::Caller;
use crate::context::RequestContext;
use crate::gateway::{Gateway, NO_HOST};
use crate::http::action_output::ActionOutput;
use crate::http::client::Client;
use crate::http::connection::{RequestBody, Response};
use crate::http::detach::POLL_BODY_BYTES_MAX;
use crate::http::peek::{Peek, implied_form};
use crate::http::responses::{response_of, success};
use crate::http::route::Route;
use crate::http::timeouts::Phase;
use crate::http::unsupported::{self, UnsupportedApi};
use crate::limits::connections::CountedConnection;
use crate::limits::tenant_limits::{admit_request, charge_failure};
use crate::metering::Tally;
use crate::metrics::{SUCCESS, UNKNOWN_ACTION};
use crate::service::{Service, unknown_target};
use crate::services::{ActionId, AsyncVisitor, ServiceId, Visitor};
use crate::trace;

/// The names of the throttling error in all services.
const THROTTLING_ERRORS: [&str; 3] = ["RequestThrottled", "Throttled", "ThrottlingException"];

/// A larger response counts towards the memory for bodies until it is sent.
const UNCOUNTED_RESPONSE_BYTES: usize = 64 << 10;

/// One HTTP request on its way through the pipeline.
pub(crate) struct Pipeline<'a> {
    pub(crate) gateway: &'a Gateway,
    pub(crate) head: &'a Parts,
    pub(crate) client: Client<'a>,
    pub(crate) phase: &'a Phase,
    pub(crate) connection: &'a CountedConnection,
    pub(crate) turn: Turn,
    /// Becomes true when the server shuts down or the connection is evicted.
    pub(crate) stop: &'a watch::Receiver<bool>,
}

/// What is known so far about the request. It determines how an error is written and counted.
#[derive(Clone, Copy)]
struct Target {
    protocol: Protocol,
    service: ServiceId,
    /// JSON and REST requests name it in their head. That of a Query request is unknown until its form is parsed.
    action: Option<ActionId>,
    /// Whose traffic it is: the caller's once it is authenticated, and then that of its queue's owner.
    tenant: TenantId,
}

/// A request that is authenticated and within its rate limit, and whose service is selected.
struct Admitted<'a> {
    target: Target,
    delivery: &'a Delivery,
    caller: &'a Caller,
    input: Input<'a>,
    /// The size of its body and query string.
    bytes: u64,
    /// The memory that is reserved for its body.
    memory: Mutex<Option<BodyPermit>>,
}

/// The response to a request, and what is recorded about it.
struct Outcome {
    response: Response,
    request_id: HexText,
    action: Option<ActionId>,
    /// The name of the error, if the request failed.
    error: Option<&'static str>,
    tenant: TenantId,
    /// See [`Tally::messages`].
    messages: [u32; 3],
}

/// Runs a request in the service that was selected for it.
struct Serve<'a> {
    pipeline: &'a Pipeline<'a>,
    request: &'a Admitted<'a>,
}

impl AsyncVisitor for Serve<'_> {
    type Output = Outcome;

    fn visit<S: Audited>(self) -> impl Future<Output = Outcome> {
        self.pipeline.serve::<S>(self.request)
    }
}

/// Writes a common error as a service's own.
struct Reject<'a> {
    pipeline: &'a Pipeline<'a>,
    target: Target,
    error: AwsError,
}

impl Visitor for Reject<'_> {
    type Output = Outcome;

    fn visit<S: Service>(self) -> Outcome {
        self.pipeline.failed::<S>(self.target, &self.error.into())
    }
}

impl Outcome {
    fn failure(&self) -> Option<RequestFailure> {
        Some(if THROTTLING_ERRORS.contains(&self.error?) {
            RequestFailure::Throttled
        } else if self.response.status().is_server_error() {
            RequestFailure::Server
        } else {
            RequestFailure::Client
        })
    }
}

impl Target {
    fn new(protocol: Protocol, action: Option<ActionId>) -> Self {
        let service = action.map_or(ServiceId::DEFAULT, |action| action.service);
        Self {
            protocol,
            service,
            action,
            tenant: TenantId::NONE,
        }
    }
}

impl Pipeline<'_> {
    /// Handles an API request, in a span of its own if it is traced.
    pub(crate) async fn handle(
        &self,
        protocol: Protocol,
        action: Option<ActionId>,
        body: RequestBody,
    ) -> Response {
        let begun = Instant::now();
        let traced = self.gateway.config.traced_ratio;
        let span = traced.and_then(|ratio| trace::begin(&self.head.headers, ratio, self.entropy()));
        let mut target = Target::new(protocol, action);
        let running = self.admit_and_serve(&mut target, body);
        let served = match &span {
            None => running.await,
            // Boxed, so that requests without a span take no memory for it.
            Some(span) => Box::pin(running.with_context(span.clone())).await,
        };
        let outcome = served.unwrap_or_else(|error| self.reject(target, error));
        self.meter(&outcome, begun);
        if let Some(span) = span {
            let action = outcome.action.map(ActionId::traced);
            trace::finish(&span, action, outcome.error, &outcome.response);
        }
        self.end_turn(outcome.error).await;
        outcome.response
    }

    /// Rejects an `X-Amz-Target` that no service has. Authentication and the rate limit still come first.
    pub(crate) async fn reject_target(&self, name: &str, body: RequestBody) -> Response {
        let begun = Instant::now();
        let service = ServiceId::of_target(name);
        let mut target = Target {
            protocol: service.json_protocol(),
            service,
            action: None,
            tenant: TenantId::NONE,
        };
        let authenticated = self.authenticate(&mut target, body).await;
        let error =
            match authenticated.and_then(|(caller, ..)| self.limit(&caller).map(|()| caller)) {
                Ok(caller) => self.charge_failure(&caller, unknown_target(name)),
                Err(error) => error,
            };
        let outcome = self.reject(target, error);
        self.meter(&outcome, begun);
        self.end_turn(outcome.error).await;
        outcome.response
    }

    /// Rejects a request that is in neither protocol, without reading it.
    pub(crate) fn reject_route(&self) -> Response {
        let protocol = match self.header(CONTENT_TYPE.as_str()) {
            Some(JSON_CONTENT_TYPE) => Protocol::Json,
            Some(_) | None => Protocol::Query,
        };
        let error = AwsError::new(CommonCode::UnknownOperation, "");
        let outcome = self.reject(Target::new(protocol, None), error);
        self.gateway.metrics.requests.count(None, outcome.error);
        outcome.response
    }

    /// Rejects a request to an API that is not served, without reading it.
    pub(crate) fn reject_api(&self, api: UnsupportedApi) -> Response {
        let requests = &self.gateway.metrics.requests;
        requests.count(None, Some(unsupported::ERROR_NAME));
        response_of(api.reply(&self.request_id()))
    }

    /// Runs the stages up to the selection of the service, and then the service. Updates `target` on the way.
    async fn admit_and_serve(
        &self,
        target: &mut Target,
        body: RequestBody,
    ) -> Result<Outcome, AwsError> {
        let (caller, body, memory) = self.authenticate(target, body).await?;
        target.tenant = caller.tenant().id;
        trace::name_tenant(target.tenant);
        if target.action.is_none() && !caller.is_exchange() {
            // Until the form is parsed, errors are those of the service that the request is signed for.
            target.service = ServiceId::signed_as(caller.signed_service());
        }
        self.limit(&caller)?;
        self.gateway.startup_gate.wait().await?;
        let delivery = self
            .gateway
            .delivery
            .get()
            .ok_or_else(AwsError::service_unavailable)?;
        caller.record_use(delivery.node());
        if target.action.is_some()
            && let Some(query) = Route::protocol_of_form(self.head, &body)
        {
            *target = Target {
                tenant: target.tenant,
                ..Target::new(query, None)
            };
        }
        let query = self.head.uri.query().unwrap_or_default();
        let (form, rest);
        let input = if target.protocol == Protocol::RestJson {
            rest = RestRequest {
                path: self.head.uri.path(),
                query,
                body: &body,
            };
            Input::Rest(&rest)
        } else if target.action.is_some() {
            Input::Json(&body)
        } else {
            let body = implied_form(self.head).unwrap_or(&body);
            form = Form::parse(query, body).map_err(|error| self.charge_failure(&caller, error))?;
            target.service = ServiceId::of_form(&form);
            if form.get("ContentType") == Some("JSON") {
                target.protocol = Protocol::QueryJson;
            }
            Input::Query(&form)
        };
        // The other services route messages by the policies of other tenants.
        if target.service != ServiceId::Sqs && !delivery.node().catalogue().is_confirmed() {
            return Err(AwsError::service_unavailable());
        }
        let request = Admitted {
            target: *target,
            delivery,
            caller: &caller,
            input,
            bytes: (query.len() + body.len()) as u64,
            memory: Mutex::new(memory),
        };
        let serve = Serve {
            pipeline: self,
            request: &request,
        };
        Ok(target.service.visit_async(serve).await)
    }

    fn limit(&self, caller: &Caller) -> Result<(), AwsError> {
        if caller.is_exchange() {
            return Ok(());
        }
        self.gateway.limiter.admit_request(caller.tenant().id)
    }

    /// Counts an invalid or unauthorised request towards its caller's rate limit, and returns the error to respond with.
    fn charge_failure<E: From<AwsError>>(&self, caller: &Caller, error: E) -> E {
        match self.gateway.node() {
            Some(node) => charge_failure(node, caller.tenant().id, error),
            None => error,
        }
    }

    /// Runs a request of the service `S`, and writes its response.
    async fn serve<S: Audited>(&self, request: &Admitted<'_>) -> Outcome {
        let mut target = request.target;
        let action = match self.action::<S>(request) {
            Ok(action) => action,
            Err(error) => return self.reject(target, self.charge_failure(request.caller, error)),
        };
        target.action = Some(ActionId {
            service: target.service,
            index: action.index(),
        });
        if let Err(error) = self.schedule(request.caller, S::work(action)).await {
            return self.reject(target, error);
        }
        let tally = Tally::default();
        let result = {
            let executing = pin!(self.execute::<S>(action, request, &tally));
            let charge = |cost| self.turn.charge(cost);
            let executing = pin!(charge_for_policies(executing, charge));
            let executing = pin!(cpu_bound::drive(request.bytes as usize, executing));
            self.turn.run(executing).await
        };
        let response_bytes = result.as_ref().map_or(0, |output| output.body.len());
        self.turn
            .end(response_bytes + tally.extra_cost() * BYTES_PER_COST);
        target.tenant = tally.owner().unwrap_or(target.tenant);
        let messages = tally.messages();
        if S::is_billed(result.as_ref().err())
            && let Some(charge) = tally.into_charge(request.caller.tenant().id, S::label(action))
        {
            request.delivery.records().meter().record(&charge);
        }
        match result {
            Ok(output) => self.succeeded::<S>(target, action, output, messages),
            Err(error) => self.failed::<S>(target, &error),
        }
    }

    /// The action of a request, if the request is signed for its service.
    fn action<S: Service>(&self, request: &Admitted<'_>) -> Result<S::Action, AwsError> {
        request.caller.check_scope(S::Action::SERVICE)?;
        match request.input {
            Input::Query(form) => form.action(self.head.uri.path()),
            Input::Json(_) | Input::Rest(_) => {
                let action = request.target.action;
                Ok(action
                    .expect("the head of a JSON or REST request names its action")
                    .of::<S>())
            }
        }
    }

    /// Parses, authorises and runs a request.
    async fn execute<S: Audited>(
        &self,
        action: S::Action,
        request: &Admitted<'_>,
        tally: &Tally,
    ) -> Result<ActionOutput, S::Error> {
        let (gateway, caller) = (self.gateway, request.caller);
        let access = gateway.access();
        let regions = Regions {
            configured: &gateway.config.region,
            signed: caller.signed_region(self.head),
            any: gateway.config.imitates_emulators,
        };
        let signed_region = regions.signed.filter(|_| access.uses_signed_region());
        // A policy that denies a user agent must also see one that is not ASCII.
        let user_agent = self.head.headers.get(USER_AGENT);
        let user_agent = user_agent.map(|it| String::from_utf8_lossy(it.as_bytes()));
        let base_url = self.base_url();
        let mut context = RequestContext {
            node: request.delivery.node(),
            access: &access,
            action,
            protocol: request.target.protocol,
            tenant: caller.tenant(),
            granted: None,
            source: self.client.source,
            path: self.head.uri.path(),
            peek: Peek::of(self.head, request.input),
            trace_header: self.header("x-amzn-trace-id"),
            user_agent: user_agent.as_deref(),
            access_key: caller.access_key_id(),
            policies: &gateway.policies,
            policy_mistakes: &gateway.policy_mistakes,
            delivery: request.delivery,
            limits: &gateway.config.limits,
            limiter: Some(&gateway.limiter),
            base_url: str::from_utf8(&base_url).expect("it consists of texts"),
            accepted_regions: Some(regions),
            imitates_emulators: gateway.config.imitates_emulators,
            creates_queues: gateway.config.creates_queues,
            region: signed_region.unwrap_or(regions.configured),
            metrics: &gateway.metrics,
            tally,
            turn: &self.turn,
            connection: Some(self.connection),
            phase: Some(self.phase),
            stop: self.stop,
            permits: Mutex::default(),
        };
        let failed = |error| self.charge_failure(caller, error);
        let parsed = S::parse(request.input, &context)
            .inspect_err(|error| audit::malformed::<S>(&context, error));
        let parsed = parsed.map_err(failed)?;
        trace::name_destination(S::destination(&parsed));
        let audit_rule = S::audit_rule(action);
        context.granted = match S::authorise(&parsed, &context).await {
            Ok(granted) => granted,
            Err(error) => {
                if audit_rule.is_some() {
                    let (parsed, context, outcome) = (&parsed, &context, error.shape().name);
                    // Boxed, so that other requests take no memory for the record.
                    Box::pin(async move {
                        audit::described::<S>(parsed, context).finish(outcome).await
                    })
                    .await;
                }
                return Err(failed(error));
            }
        };
        let (owner, class) = (S::owner(&context), S::request_class(action));
        admit_request(request.delivery.node(), owner, class, request.bytes)?;
        // A cancelled receive returns its messages. Any other cancelled action could take effect without being billed.
        if class != RequestClass::Receive {
            self.phase.require_finish();
        } else if request.bytes <= POLL_BODY_BYTES_MAX as u64 {
            // Waiting polls must not fill the memory for bodies. The limit on connections bounds such small bodies.
            *request.memory.lock() = None;
        }
        let body = match audit_rule {
            Some(rule) => Box::pin(audit::run::<S>(parsed, &context, rule)).await?,
            None => S::run(parsed, &context).await?,
        };
        let mut permits = context.permits.into_inner();
        // Only reads have such responses, so a rejection loses nothing. A slow client would otherwise hold them for free.
        if class == RequestClass::Other && body.len() > UNCOUNTED_RESPONSE_BYTES {
            let permit = request
                .delivery
                .node()
                .body_memory_of(owner)
                .take(body.len());
            permits.push(permit.ok_or_else(AwsError::throttled)?);
        }
        Ok(ActionOutput { body, permits })
    }

    fn succeeded<S: Service>(
        &self,
        target: Target,
        action: S::Action,
        output: ActionOutput,
        messages: [u32; 3],
    ) -> Outcome {
        let request_id = self.request_id();
        let response = if target.protocol == Protocol::Json {
            success(&request_id, output.into_bytes())
        } else {
            let mut reply = S::reply(target.protocol, &request_id, action, output.body);
            let body = std::mem::take(&mut reply.body);
            let output = ActionOutput {
                body,
                permits: output.permits,
            };
            let mut response = response_of(reply);
            *response.body_mut() = Full::new(output.into_bytes());
            response
        };
        Outcome {
            response,
            request_id,
            action: target.action,
            error: None,
            tenant: target.tenant,
            messages,
        }
    }

    /// Writes an error of the service `S`.
    fn failed<S: Service>(&self, target: Target, error: &S::Error) -> Outcome {
        let request_id = self.request_id();
        if let Some(detail) = error.detail() {
            tracing::info!(request_id = request_id.as_str(), %error, detail, "request rejected");
        }
        Outcome {
            response: response_of(Reply::error(target.protocol, &request_id, error)),
            request_id,
            action: target.action,
            error: Some(error.shape().name),
            tenant: target.tenant,
            messages: [0; 3],
        }
    }

    fn reject(&self, target: Target, error: AwsError) -> Outcome {
        target.service.visit(Reject {
            pipeline: self,
            target,
            error,
        })
    }

    /// Counts, times and logs a request.
    fn meter(&self, outcome: &Outcome, begun: Instant) {
        let took = begun.elapsed();
        let action = outcome.action.map(ActionId::label);
        self.gateway.metrics.requests.count(action, outcome.error);
        if let Some(action) = action {
            self.gateway.metrics.requests.time(action, took);
        }
        if let Some(delivery) = self.gateway.delivery.get() {
            let may_wait = action.is_some_and(|action| action.operation_type == Some("receive"));
            delivery.records().time_series().count(&ServedRequest {
                tenant: outcome.tenant,
                failure: outcome.failure(),
                latency: (!may_wait).then_some(took),
                messages: outcome.messages,
            });
        }
        tracing::debug!(
            action = action.map_or(UNKNOWN_ACTION, |it| it.name),
            code = outcome.error.unwrap_or(SUCCESS),
            request_id = outcome.request_id.as_str(),
            ms = took.as_millis(),
            "request"
        );
    }

    fn request_id(&self) -> HexText {
        protocol::request_id(draw_uuid(self.entropy()))
    }

    fn entropy(&self) -> &dyn Entropy {
        let entropy = self.gateway.node().map(|node| node.entropy());
        entropy.unwrap_or(&SystemEntropy)
    }

    /// The text of the base URL. Every request has one, so a usual length takes no allocation.
    fn base_url(&self) -> SmallVec<u8, 64> {
        if let Some(url) = &self.gateway.config.public_url {
            return url.as_bytes().into();
        }
        let host = self
            .client
            .outer_host
            .or_else(|| self.header(HOST.as_str()));
        let host = host.or_else(|| {
            self.head
                .uri
                .authority()
                .map(|authority| authority.as_str())
        });
        let scheme = if self.client.source.encrypted {
            "https"
        } else {
            "http"
        };
        let mut url = SmallVec::new();
        for part in [scheme, "://", host.unwrap_or(NO_HOST)] {
            url.extend(part.as_bytes());
        }
        url
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.head.headers.get(name)?.to_str().ok()
    }
}
