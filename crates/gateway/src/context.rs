//! The context of a request: who sent it, from where, and the parts of the node that its action may use.

use std::future::Future;
use std::sync::Arc;

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::arn::Regions;
use hikyaku_aws::protocol::{Answer, Protocol};
use hikyaku_cluster::{BodyPermit, Node, Turn};
use hikyaku_delivery::Delivery;
use hikyaku_delivery::policies::PolicyCache;
use hikyaku_records::Records;
use hikyaku_tasks::Mutex;
use tokio::sync::watch;

use crate::auth::authenticate::Access;
use crate::auth::tenant::Tenant;
use crate::config::GatewayLimits;
use crate::http::client::RequestSource;
use crate::http::peek::Peek;
use crate::http::timeouts::Phase;
use crate::limits::Limiter;
use crate::limits::connections::CountedConnection;
use crate::metering::Tally;
use crate::metrics::Metrics;
use crate::policy_mistakes::PolicyMistakes;

/// An authenticated request to a service with the actions `A` and the grants `G`.
pub(crate) struct RequestContext<'a, A, G> {
    /// This node, through which the cluster is used.
    pub(crate) node: &'a Node,
    /// The action.
    pub(crate) action: A,
    /// The protocol of the response.
    pub(crate) protocol: Protocol,
    /// The caller.
    pub(crate) tenant: &'a Tenant,
    /// All users and access keys, for policies that name a user.
    pub(crate) access: &'a Access,
    /// What the request may use, such as a resource of another account. Set by authorisation.
    pub(crate) granted: Option<G>,
    /// The client's address, and whether its connection is encrypted.
    pub(crate) source: RequestSource,
    /// The path of the request's URL.
    pub(crate) path: &'a str,
    /// Present if that is the path for peeks.
    pub(crate) peek: Option<Peek>,
    /// The `X-Amzn-Trace-Id` header.
    pub(crate) trace_header: Option<&'a str>,
    /// The `User-Agent` header, for conditions in policies.
    pub(crate) user_agent: Option<&'a str>,
    /// The id of the access key that signed the request, for operators.
    pub(crate) access_key: Option<&'a str>,
    /// Parsed resource policies.
    pub(crate) policies: &'a PolicyCache,
    /// The mistakes in stored policies, for advice.
    pub(crate) policy_mistakes: &'a PolicyMistakes,
    /// What publishes and subscriptions need.
    pub(crate) delivery: &'a Delivery,
    /// Limits of tenants.
    pub(crate) limits: &'a GatewayLimits,
    /// The rates on this node; `None` for an operator, to whom no rate limit applies.
    pub(crate) limiter: Option<&'a Limiter>,
    /// The base of resource URLs for this client.
    pub(crate) base_url: &'a str,
    /// The regions that ARNs in the request may have; `None` accepts any.
    pub(crate) accepted_regions: Option<Regions<'a>>,
    /// Whether requests that only emulators of AWS accept are served.
    pub(crate) imitates_emulators: bool,
    /// Whether a queue that the request names is created if it does not exist.
    pub(crate) creates_queues: bool,
    /// The region of ARNs in the response.
    pub(crate) region: &'a str,
    /// Counters for messages and failed entries of batches.
    pub(crate) metrics: &'a Metrics,
    /// What the request is billed for.
    pub(crate) tally: &'a Tally,
    /// Its turn among the requests of all tenants.
    pub(crate) turn: &'a Turn,
    /// The connection of the request; an admin operation has none.
    pub(crate) connection: Option<&'a CountedConnection>,
    /// The phase of that connection.
    pub(crate) phase: Option<&'a Phase>,
    /// Becomes true when the server shuts down or the connection is evicted.
    pub(crate) stop: &'a watch::Receiver<bool>,
    /// The memory for the message bodies in the response, held until the response is sent.
    pub(crate) permits: Mutex<Vec<BodyPermit>>,
}

impl<'a> RequestContext<'a, (), ()> {
    /// The context for an action that was not known when it was made.
    pub(crate) fn for_action<A, G>(&self, action: A) -> RequestContext<'a, A, G> {
        RequestContext {
            action,
            granted: None,
            node: self.node,
            protocol: self.protocol,
            tenant: self.tenant,
            access: self.access,
            source: self.source,
            path: self.path,
            peek: self.peek,
            trace_header: self.trace_header,
            user_agent: self.user_agent,
            access_key: self.access_key,
            policies: self.policies,
            policy_mistakes: self.policy_mistakes,
            delivery: self.delivery,
            limits: self.limits,
            limiter: self.limiter,
            base_url: self.base_url,
            accepted_regions: self.accepted_regions,
            imitates_emulators: self.imitates_emulators,
            creates_queues: self.creates_queues,
            region: self.region,
            metrics: self.metrics,
            tally: self.tally,
            turn: self.turn,
            connection: self.connection,
            phase: self.phase,
            stop: self.stop,
            permits: Mutex::default(),
        }
    }
}

impl<'a, A, G> RequestContext<'a, A, G> {
    /// The usage and the audit log.
    pub(crate) fn records(&self) -> &'a Arc<Records> {
        self.delivery.records()
    }

    /// Runs one of several jobs of the request that evaluate policies. Expensive ones leave the runtime's threads.
    pub(crate) async fn decide<T>(&self, job: impl FnMut() -> T) -> T {
        self.tally
            .decisions
            .run_once(self.delivery, self.tenant.id, job)
            .await
    }

    /// Like [`Self::decide`], for each of many items.
    pub(crate) async fn decide_each<Item, T>(
        &self,
        items: &[Item],
        job: impl FnMut(&Item) -> T,
    ) -> Vec<T> {
        self.tally
            .decisions
            .map(self.delivery, self.tenant.id, items, job)
            .await
    }
}

impl<A: ApiAction, G> RequestContext<'_, A, G> {
    /// Keeps permits until the response is sent.
    pub(crate) fn keep(&self, permits: impl IntoIterator<Item = BodyPermit>) {
        let mut kept = self.permits.lock();
        kept.extend(permits);
    }

    /// Writes the output of the action in the protocol of the request.
    pub(crate) fn answer(&self, answer: &impl Answer) -> Vec<u8> {
        self.protocol.answer(self.action, answer)
    }

    /// Waits until the server shuts down or the connection is evicted.
    pub(crate) fn stopping(&self) -> impl Future<Output = ()> + Send + use<A, G> {
        let mut stop = self.stop.clone();
        async move {
            // An error means that the sender is gone, which is taken as a request to stop.
            stop.wait_for(|stop| *stop).await.ok();
        }
    }
}
