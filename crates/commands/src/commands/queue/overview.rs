//! The queues that `queue list` and `top` show: those of one tenant, or of all.

use super::listing::Listing;
use crate::commands::all_tenants::connect;
use crate::connection::admin::Connection;
use crate::connection::sqs::TenantQueues;
use crate::connection::{DEFAULT_TENANT, TenantArgs, pages};
use crate::output::note;
use crate::output::table::{Cell, Table};
use hikyaku_admin_api::{QueueStats, v1};
use serde_json::{Value, json};

/// The source of the queues.
pub enum Overview {
    One(TenantQueues),
    All(Box<Connection>),
}

/// A queue, with its tenant if all tenants are shown.
#[derive(Clone, Debug)]
pub struct ListedQueue {
    pub owner: Option<Owner>,
    pub stats: QueueStats,
}

/// The tenant of a queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    id: String,
    name: Option<String>,
}

impl Overview {
    pub async fn open(args: &TenantArgs, all_tenants: bool) -> anyhow::Result<Self> {
        if !all_tenants {
            return Ok(Self::One(TenantQueues::open(args).await?));
        }
        Ok(Self::All(Box::new(connect(args).await?)))
    }

    /// Whether it reads an SQS endpoint instead of an admin port.
    pub fn is_endpoint(&self) -> bool {
        matches!(self, Self::One(TenantQueues::Endpoint(_)))
    }

    /// The queues whose names start with `prefix`, by tenant and name, and the listing to warn with.
    pub async fn read(&mut self, prefix: &str) -> anyhow::Result<(Vec<ListedQueue>, Listing)> {
        match self {
            Self::One(tenant) => {
                let listing = Listing::read(tenant, prefix).await?;
                let queues = listing.queues.iter().cloned();
                let queues = queues.map(|stats| ListedQueue { owner: None, stats });
                Ok((queues.collect(), listing))
            }
            Self::All(connection) => {
                let queues = pages::all(connection, request(prefix)).await?;
                let listing = Listing {
                    has_partial_counts: queues.iter().any(|it| !it.complete),
                    ..Listing::default()
                };
                Ok((queues.into_iter().map(ListedQueue::from).collect(), listing))
            }
        }
    }

    /// After an empty list of the default tenant, which the user did not name, points to the queues of other tenants.
    pub async fn suggest_all_tenants(&mut self, args: &TenantArgs, prefix: &str) {
        let Self::One(TenantQueues::Operator {
            connection, tenant, ..
        }) = self
        else {
            return;
        };
        if tenant != DEFAULT_TENANT || args.tenant.is_some() || !args.connection.output.is_text() {
            return;
        }
        let request = v1::ListQueues {
            limit: Some(1),
            ..request(prefix)
        };
        // The command has succeeded, even if an older node rejects this request.
        let page = connection.request(&request).await;
        if page.is_ok_and(|page| page.items.iter().any(|it| it.tenant != DEFAULT_TENANT)) {
            note("other tenants have queues: pass --all-tenants or --tenant to show them");
        }
    }

    /// A table with these columns, one of which is `QUEUE`, after those of [`ListedQueue::row`].
    pub fn table(&self, headings: &[&str]) -> Table {
        let owner: &[&str] = match self {
            Self::One(_) => &[],
            Self::All(_) => &["TENANT", "TENANT NAME"],
        };
        Table::new(&[owner, headings].concat()).named_by("QUEUE")
    }
}

impl ListedQueue {
    /// `None` unless all tenants are shown.
    pub fn tenant_id(&self) -> Option<&str> {
        self.owner.as_ref().map(|owner| owner.id.as_str())
    }

    /// The cells after those of its tenant.
    pub fn row(&self, cells: impl IntoIterator<Item = Cell>) -> Vec<Cell> {
        let owner = self.owner.iter();
        let owner = owner.flat_map(|it| [&it.id, it.name.as_deref().unwrap_or_default()]);
        owner.map(Cell::from).chain(cells).collect()
    }

    pub fn json(&self) -> Value {
        let mut json = json!(self.stats);
        if let Some(Owner { id, name }) = &self.owner {
            json["Tenant"] = json!(id);
            json["TenantName"] = json!(name);
        }
        json
    }
}

impl From<v1::Queue> for ListedQueue {
    fn from(queue: v1::Queue) -> Self {
        Self {
            owner: Some(Owner {
                id: queue.tenant,
                name: queue.tenant_name,
            }),
            stats: QueueStats {
                name: queue.name,
                fifo: queue.fifo,
                visible: queue.visible,
                held: Some(queue.held),
                in_flight: queue.in_flight,
                delayed: queue.delayed,
                oldest_seconds: queue.oldest_seconds,
                bytes: Some(queue.bytes),
                limit_used_percent: queue.limit_used_percent,
                sent_per_second: Some(queue.sent_per_second),
                deleted_per_second: Some(queue.deleted_per_second),
                growing: Some(queue.growing),
                dead_letter_queue: queue.dead_letter_queue,
                paused: Some(queue.paused),
                paused_message_groups: None,
                restoring_from: queue.restoring_from,
                partitions: None,
                handovers: None,
                keeps_width: None,
                encrypted: None,
                may_have_plaintext: None,
            },
        }
    }
}

fn request(prefix: &str) -> v1::ListQueues {
    v1::ListQueues {
        prefix: (!prefix.is_empty()).then(|| prefix.to_owned()),
        ..v1::ListQueues::default()
    }
}
