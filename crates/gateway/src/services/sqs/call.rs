//! What SQS actions do with the context of their request: find queues, and write their URLs and ARNs.

use std::sync::Arc;

use hikyaku_aws::arn::AccountId;
use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_sqs::action::Action;
use hikyaku_sqs::arn::QueueArn;
use hikyaku_sqs::batch::BatchFailure;
use hikyaku_sqs::error::{ErrorCode, SqsError};
use hikyaku_sqs::queue_name::QueueName;
use hikyaku_sqs::queue_url::{QueueRef, QueueUrl};

use crate::context::RequestContext;
use crate::services::sqs::errors;

/// The context of an SQS request.
pub(crate) type Call<'a> = RequestContext<'a, Action, GrantedQueue>;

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

    /// Counts the failed entries of a batch in the metrics.
    pub(crate) fn count_failed_entries(&self, failed: &[BatchFailure<'_>]) {
        for failure in failed {
            self.metrics
                .requests
                .count_failed_entry(self.action.name(), failure.code);
        }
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
