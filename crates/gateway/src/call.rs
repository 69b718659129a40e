//! The context of a request for its action: the cluster, the caller, and how the answer is written.

use std::future::Future;
use std::sync::{Arc, Mutex};

use hikyaku_aws::arn::{AccountId, Regions};
use hikyaku_aws::protocol::{Answer, Protocol};
use hikyaku_cluster::{BodyPermit, Node};
use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_sqs::action::Action;
use hikyaku_sqs::arn::QueueArn;
use hikyaku_sqs::error::{ErrorCode, SqsError};
use hikyaku_sqs::queue_name::QueueName;
use hikyaku_sqs::queue_url::{QueueRef, QueueUrl};
use tokio::sync::watch;

use crate::auth::authenticate::Access;
use crate::auth::policies::PolicyCache;
use crate::auth::tenant::Tenant;
use crate::config::GatewayLimits;
use crate::errors;
use crate::http::client::RequestSource;
use crate::metrics::Metrics;

/// A request under way.
pub(crate) struct Call<'a> {
    /// This node, through which the cluster is used.
    pub(crate) node: &'a Node,
    /// The action.
    pub(crate) action: Action,
    /// The protocol of the answer.
    pub(crate) protocol: Protocol,
    /// The caller.
    pub(crate) tenant: &'a Tenant,
    /// All users and access keys, for policies that name a user.
    pub(crate) access: &'a Access,
    /// The queue of another account that the request may use, and no other queue of that account.
    pub(crate) granted: Option<GrantedQueue>,
    /// The client's address, and whether its connection is encrypted.
    pub(crate) source: RequestSource,
    /// The `User-Agent` header, for conditions in policies.
    pub(crate) user_agent: Option<&'a str>,
    /// The id of the access key that signed the request, for operators.
    pub(crate) access_key: Option<&'a str>,
    /// The parsed policies of queues.
    pub(crate) policies: &'a PolicyCache,
    /// Limits of tenants.
    pub(crate) limits: &'a GatewayLimits,
    /// What queue URLs begin with for this client.
    pub(crate) base_url: &'a str,
    /// The regions that ARNs in the request may have; `None` accepts any.
    pub(crate) accepted_regions: Option<Regions<'a>>,
    /// The region of ARNs in the response.
    pub(crate) region: &'a str,
    /// Counters for messages and failed entries of batches.
    pub(crate) metrics: &'a Metrics,
    /// Becomes true when the server is to stop.
    pub(crate) stop: watch::Receiver<bool>,
    /// The memory for the message bodies in the answer, held until the answer is sent.
    pub(crate) permits: Mutex<Vec<BodyPermit>>,
}

/// A queue of another account that a request may use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GrantedQueue {
    /// The owner's id in the metadata.
    pub(crate) tenant: TenantId,
    /// The owner's account, as in URLs and ARNs.
    pub(crate) account: AccountId,
    /// The queue's name.
    pub(crate) name: QueueName,
}

/// The body of the answer of an action without output.
pub(crate) const NO_OUTPUT: Vec<u8> = Vec::new();

impl Call<'_> {
    /// Finds a queue in this node's copy of the metadata: for operations that the partition or the metadata leader
    /// checks again.
    pub(crate) async fn find_queue(&self, queue: &QueueRef) -> Result<Arc<QueueRecord>, SqsError> {
        let (tenant, name) = self.whose(queue)?;
        let found = self.node.find_queue(tenant, name.as_str()).await;
        found
            .map_err(errors::of_control)?
            .ok_or_else(SqsError::queue_does_not_exist)
    }

    /// Reads a queue's current record from the metadata leader, for operations that answer from it.
    pub(crate) async fn read_queue(&self, queue: &QueueRef) -> Result<Arc<QueueRecord>, SqsError> {
        let (tenant, name) = self.whose(queue)?;
        let found = self.node.read_queue(tenant, name.as_str()).await;
        found
            .map_err(errors::of_control)?
            .ok_or_else(SqsError::queue_does_not_exist)
    }

    /// Reads the current record of a queue that `parameter` names by its ARN.
    pub(crate) async fn read_resource(
        &self,
        parameter: &str,
        queue: &QueueRef,
    ) -> Result<Arc<QueueRecord>, SqsError> {
        let found = self.read_queue(queue).await;
        found.map_err(|error| of_resource(parameter, error))
    }

    /// The owner and the name of a queue. One of another account does not exist for this caller, unless this
    /// request may use it.
    fn whose<'q>(&self, queue: &'q QueueRef) -> Result<(TenantId, &'q QueueName), SqsError> {
        let name = &queue.name;
        let Some(account) = &queue.account else {
            return Ok((self.tenant.id, name));
        };
        match &self.granted {
            _ if *account == self.tenant.account => Ok((self.tenant.id, name)),
            Some(granted) if granted.account == *account && granted.name == *name => {
                Ok((granted.tenant, name))
            }
            Some(_) | None => Err(SqsError::queue_does_not_exist()),
        }
    }

    /// The refusal of a text that is no receipt handle of the request's queue. A handle of another queue of the
    /// tenant is refused as such; one of another tenant's queue is no handle for this caller; one of a deleted
    /// queue says that the queue is gone, even if a new queue has its name.
    pub(crate) fn invalid_handle(&self, handle: &str) -> SqsError {
        let catalogue = self.node.catalogue();
        let Some(opened) = catalogue.sealer().and_then(|it| it.open(handle).ok()) else {
            return SqsError::unknown_receipt_handle(handle);
        };
        match catalogue.get(opened.queue) {
            None => SqsError::queue_does_not_exist(),
            Some(queue) if queue.tenant == self.tenant.id => {
                SqsError::receipt_handle_of_another_queue(handle)
            }
            Some(_) => SqsError::unknown_receipt_handle(handle),
        }
    }

    /// Keeps permits until the answer is sent.
    pub(crate) fn keep(&self, permits: impl IntoIterator<Item = BodyPermit>) {
        let mut kept = self.permits.lock().expect("no panic under this lock");
        kept.extend(permits);
    }

    /// Writes the output of the action in the protocol of the request.
    pub(crate) fn answer(&self, answer: &impl Answer) -> Vec<u8> {
        self.protocol.answer(self.action, answer)
    }

    /// The URL of a queue of the caller's tenant.
    pub(crate) fn queue_url(&self, name: &QueueName) -> String {
        self.url_at(&self.tenant.account, name)
    }

    /// The URL of a queue of any tenant.
    pub(crate) fn url_of(&self, record: &QueueRecord) -> String {
        self.url_at(&account_of(record), &name_of(record))
    }

    fn url_at(&self, account: &AccountId, name: &QueueName) -> String {
        let url = QueueUrl {
            base: self.base_url,
            account,
            name,
        };
        url.to_string()
    }

    /// The ARN of a queue of any tenant.
    pub(crate) fn arn_of(&self, record: &QueueRecord) -> QueueArn {
        QueueArn {
            region: self.region.to_owned(),
            account: account_of(record),
            name: name_of(record),
        }
    }

    /// The ARN of a queue of the caller's tenant.
    pub(crate) fn arn(&self, name: &QueueName) -> QueueArn {
        QueueArn {
            region: self.region.to_owned(),
            account: self.tenant.account.clone(),
            name: name.clone(),
        }
    }

    /// Waits until the server is to stop.
    pub(crate) fn stopping(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut stop = self.stop.clone();
        async move {
            // An error means that the sender is gone, which is taken as a request to stop.
            stop.wait_for(|stop| *stop).await.ok();
        }
    }
}

/// The error for a queue that `parameter` names by its ARN: another one if the queue does not exist.
pub(crate) fn of_resource(parameter: &str, error: SqsError) -> SqsError {
    match error.code {
        ErrorCode::QueueDoesNotExist => SqsError::resource_does_not_exist(parameter),
        _ => error,
    }
}

/// The owner of a queue that exists.
pub(crate) fn account_of(record: &QueueRecord) -> AccountId {
    let account = AccountId::try_new(&record.tenant.to_string());
    account.expect("a tenant is written as twelve digits")
}

/// The name of a queue that exists.
pub(crate) fn name_of(record: &QueueRecord) -> QueueName {
    QueueName::try_new(&record.name).expect("a queue was created under a valid name")
}
