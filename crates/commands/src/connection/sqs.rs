//! Actions of the SQS API for one tenant: on the admin port, or with access keys at any SQS endpoint.

use super::admin::{Connection, RefusedAction, Unsupported};
use super::endpoint::EndpointQueues;
use super::{DEFAULT_TENANT, TenantArgs, queue_owners};
use anyhow::{bail, ensure};
use hikyaku_admin_api::QueueStats;
use hikyaku_admin_api::operations::{ListQueueNumbers, QueueOperation, QueuePage};
use hikyaku_admin_api::v1::GetIdentity;
use serde_json::Value;

/// Runs actions for a tenant.
pub enum TenantQueues {
    /// As the root of the tenant, without its keys.
    Operator {
        /// To any node.
        connection: Box<Connection>,
        /// Its id or its name.
        tenant: String,
        /// Whether the error for a missing queue names the tenants that have one. Not if `--tenant` was given.
        suggests_tenants: bool,
    },
    /// As the owner of access keys.
    Endpoint(Box<EndpointQueues>),
}

impl TenantQueues {
    /// Connects as the flags, variables and the context say.
    pub async fn open(args: &TenantArgs) -> anyhow::Result<Self> {
        let chosen = args.chosen()?;
        if let Some(url) = &chosen.endpoint_url {
            ensure!(
                args.tenant.is_none(),
                "--tenant cannot be used with an SQS endpoint, where the access key determines the tenant"
            );
            let queues = EndpointQueues::open(url, &chosen)?;
            return Ok(Self::Endpoint(Box::new(queues)));
        }
        let mut connection = Box::new(Connection::open(&args.connection).await?);
        let tenant = match chosen.tenant {
            None if chosen.token_file.is_some() => tenant_of_token(&mut connection).await?,
            tenant => tenant,
        };
        Ok(Self::Operator {
            connection,
            tenant: tenant.unwrap_or_else(|| DEFAULT_TENANT.to_owned()),
            suggests_tenants: args.tenant.is_none(),
        })
    }

    /// Runs an admin operation. `QueueUrl` may be a queue's name.
    pub async fn operate<O: QueueOperation>(&mut self, request: &O) -> anyhow::Result<O::Response> {
        match self {
            Self::Operator {
                connection, tenant, ..
            } => match connection.operate(tenant, request).await {
                Ok(response) => Ok(response),
                Err(error) => {
                    let input = serde_json::to_value(request)?;
                    Err(self
                        .suggest_tenants(&input, explain_older_node(error))
                        .await)
                }
            },
            Self::Endpoint(_) => bail!(
                "{} is not part of the SQS API: use --admin to connect to a node's admin port",
                O::DECLARATION.name
            ),
        }
    }

    /// One page of queues with their statistics.
    pub async fn list(&mut self, request: &ListQueueNumbers) -> anyhow::Result<QueuePage> {
        match self {
            Self::Operator { .. } => self.operate(request).await,
            Self::Endpoint(queues) => queues.list(request).await,
        }
    }

    /// The statistics of one queue; `None` if it is not listed.
    pub async fn stats(&mut self, queue: &str) -> anyhow::Result<Option<QueueStats>> {
        let request = ListQueueNumbers {
            queue_name_prefix: queue.to_owned(),
            ..ListQueueNumbers::default()
        };
        let mut queues = self.list(&request).await?.queues.into_iter();
        Ok(queues.find(|it| it.name == queue))
    }

    /// Runs an SQS action. `QueueUrl` may be a queue's name. Returns the output, `null` if it has none.
    pub async fn run(&mut self, action: &str, input: &Value) -> anyhow::Result<Value> {
        match self.run_without_hint(action, input).await {
            Ok(output) => Ok(output),
            Err(error) => Err(self.suggest_tenants(input, error).await),
        }
    }

    /// The same for a caller that expects missing queues, and so saves the search of other tenants for each.
    pub async fn run_without_hint(&mut self, action: &str, input: &Value) -> anyhow::Result<Value> {
        match self {
            Self::Operator {
                connection, tenant, ..
            } => connection.sqs(tenant, action, input).await,
            Self::Endpoint(queues) => queues.run(action, input).await,
        }
    }

    async fn suggest_tenants(&mut self, input: &Value, error: anyhow::Error) -> anyhow::Error {
        match self {
            Self::Operator {
                connection,
                suggests_tenants: true,
                ..
            } => queue_owners::add_hint(connection, input, error).await,
            Self::Operator { .. } | Self::Endpoint(_) => error,
        }
    }
}

/// The tenant that the token is restricted to, if any.
async fn tenant_of_token(connection: &mut Connection) -> anyhow::Result<Option<String>> {
    match connection.request(&GetIdentity {}).await {
        Err(error) if error.is::<Unsupported>() => Ok(None),
        identity => Ok(identity?.tenant),
    }
}

/// A typed request is always well-formed, so a node that cannot parse it lacks the operation or one of its fields.
fn explain_older_node(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref::<RefusedAction>().map(|it| &*it.code) {
        Some("UnknownOperationException" | "SerializationException") => {
            error.context("the node runs an older release that does not support this command")
        }
        Some(_) | None => error,
    }
}

#[cfg(test)]
mod tests {
    use super::{RefusedAction, explain_older_node};

    #[test]
    fn only_an_unknown_operation_or_field_is_attributed_to_an_older_node() {
        for (code, is_older) in [
            ("UnknownOperationException", true),
            ("SerializationException", true),
            ("QueueDoesNotExist", false),
        ] {
            let (code, message) = (code.to_owned(), String::new());
            let error = explain_older_node(RefusedAction { code, message }.into());
            assert_eq!(error.to_string().contains("older release"), is_older);
            assert!(error.is::<RefusedAction>());
        }
    }
}
