//! `hikyaku bus`: the event buses of a tenant, with their rules and targets.

mod view;

use super::deliveries::check_destinations;
use super::input;
use super::queue::pair;
use super::{all_tenants, block_on};
use crate::connection::TenantArgs;
use crate::connection::sqs::TenantQueues;
use crate::definitions::event_rules::given_attributes;
use crate::output::table::Table;
use crate::output::{OutputArgs, confirm};
use anyhow::ensure;
use clap::{Args, Subcommand};
use hikyaku_admin_api::attribute_table::AttributeTable;
use hikyaku_admin_api::buses::{
    CreateBus, DeleteBus, DeleteRule, DescribeBus, EventEntry, ListBuses, PutEvent, PutRule,
    TestEvent, UpdateBus,
};
use hikyaku_events::arn::DEFAULT_BUS;
use serde_json::json;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// List buses with their rule counts.
    List {
        /// List only buses whose names start with this prefix.
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,

        /// List the buses of all tenants.
        #[arg(long)]
        all_tenants: bool,
    },
    /// Create a bus and show it. Also succeeds if the bus already exists with the same attributes.
    Create {
        /// The name of the bus.
        bus: String,

        /// Attributes, such as `Description=Orders`.
        #[arg(value_name = "NAME=VALUE", value_parser = pair)]
        attributes: Vec<(String, String)>,
    },
    /// Show a bus, and for each rule and target the matched, delivered and failed counts and the last error.
    Show {
        /// The name of the bus.
        bus: String,

        /// Show only this rule, with its attributes and those of its targets.
        rule: Option<String>,
    },
    /// Set attributes of a bus.
    Set {
        /// The name of the bus.
        bus: String,

        /// Attributes, such as `Description=Orders`. An empty value restores the default.
        #[arg(value_name = "NAME=VALUE", value_parser = pair, required = true)]
        attributes: Vec<(String, String)>,
    },
    /// Create a rule, or set attributes of one.
    PutRule {
        #[command(flatten)]
        rule: RuleName,

        /// Attributes, such as `EventPattern=JSON` or `State=DISABLED`. An empty value restores the default.
        #[arg(value_name = "NAME=VALUE", value_parser = pair, required = true)]
        attributes: Vec<(String, String)>,
    },
    /// Add a target to a rule, or set attributes of one.
    PutTarget {
        #[command(flatten)]
        rule: RuleName,

        /// The id of the target. Unless `Target` is set, it is also the name of the queue.
        id: String,

        /// Attributes, such as `Target=topic:news` or `InputPath=$.detail`. An empty value restores the default.
        #[arg(value_name = "NAME=VALUE", value_parser = pair)]
        attributes: Vec<(String, String)>,
    },
    /// Show which rules match an event and what their targets would get. Nothing is sent.
    Test(EventArgs),
    /// Send an event to a bus and print its id.
    Send(EventArgs),
    /// Remove a target from a rule.
    DeleteTarget {
        #[command(flatten)]
        rule: RuleName,

        /// The id of the target.
        id: String,

        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Delete a rule and its targets.
    DeleteRule {
        #[command(flatten)]
        rule: RuleName,

        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Delete a bus and its rules.
    Delete {
        /// The name of the bus.
        bus: String,

        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub struct RuleName {
    /// The name of the bus.
    bus: String,

    /// The name of the rule.
    rule: String,
}

#[derive(Debug, Args)]
pub struct EventArgs {
    /// The name of the bus.
    bus: String,

    /// The event's detail, a JSON object. If omitted, it is read from standard input.
    detail: Option<String>,

    /// The event's source.
    #[arg(long, value_name = "TEXT")]
    source: String,

    /// The event's detail type.
    #[arg(long, value_name = "TEXT")]
    detail_type: String,

    /// A resource that the event concerns; repeatable.
    #[arg(long, value_name = "ARN")]
    resource: Vec<String>,
}

impl Command {
    pub fn run(self, args: &TenantArgs) -> anyhow::Result<()> {
        if let Self::List {
            prefix,
            all_tenants: true,
        } = &self
        {
            return block_on(all_tenants::buses(args, prefix));
        }
        block_on(async {
            let tenant = &mut TenantQueues::open(args).await?;
            self.run_for(&args.connection.output, tenant).await
        })
    }

    async fn run_for(self, output: &OutputArgs, tenant: &mut TenantQueues) -> anyhow::Result<()> {
        match self {
            Self::List { prefix, .. } => {
                view::list(output, &tenant.operate(&ListBuses { prefix }).await?.buses)
            }
            Self::Create { bus, attributes } => {
                let attributes = given_attributes(AttributeTable::BUS, attributes)?;
                let name = bus.clone();
                tenant.operate(&CreateBus { name, attributes }).await?;
                view::bus(
                    output,
                    tenant.operate(&DescribeBus { name: bus }).await?,
                    None,
                )
            }
            Self::Show { bus: name, rule } => view::bus(
                output,
                tenant.operate(&DescribeBus { name }).await?,
                rule.as_deref(),
            ),
            Self::Set {
                bus: name,
                attributes,
            } => {
                let attributes = given_attributes(AttributeTable::BUS, attributes)?;
                tenant.operate(&UpdateBus { name, attributes }).await
            }
            Self::PutRule { rule, attributes } => {
                let mut request = rule.request();
                request.attributes = given_attributes(AttributeTable::RULE, attributes)?;
                tenant.operate(&request).await
            }
            Self::PutTarget {
                rule,
                id,
                attributes,
            } => put_target(tenant, rule, &id, attributes).await,
            Self::Test(event) => {
                let (name, event) = event.read()?;
                view::test(
                    output,
                    &tenant.operate(&TestEvent { name, event }).await?.rules,
                )
            }
            Self::Send(event) => {
                output.check_columns(&Table::value("EVENT", ""))?;
                let (name, event) = event.read()?;
                let accepted = tenant.operate(&PutEvent { name, event }).await?;
                output.print(&Table::value("EVENT", &accepted.event_id), || {
                    json!(accepted)
                })
            }
            Self::DeleteTarget { rule, id, yes } => {
                confirm(&format!("remove target {id} from rule {}", rule.rule), yes)?;
                let mut request = rule.request();
                request.remove_targets.push(id);
                tenant.operate(&request).await
            }
            Self::DeleteRule { rule, yes } => {
                let RuleName { bus, rule: name } = rule;
                confirm(&format!("delete rule {name} and its targets"), yes)?;
                tenant.operate(&DeleteRule { bus, name }).await
            }
            Self::Delete { bus, yes } => delete(tenant, bus, yes).await,
        }
    }
}

impl RuleName {
    /// A request that changes nothing yet.
    fn request(self) -> PutRule {
        PutRule {
            bus: self.bus,
            name: self.rule,
            ..PutRule::default()
        }
    }
}

impl EventArgs {
    /// The name of the bus, and the event.
    fn read(self) -> anyhow::Result<(String, EventEntry)> {
        let event = EventEntry {
            source: self.source,
            detail_type: self.detail_type,
            detail: match self.detail {
                Some(detail) => detail,
                None => input::read("event's detail", "-".as_ref())?.to_string(),
            },
            resources: self.resource,
        };
        Ok((self.bus, event))
    }
}

async fn put_target(
    tenant: &mut TenantQueues,
    rule: RuleName,
    id: &str,
    attributes: Vec<(String, String)>,
) -> anyhow::Result<()> {
    let mut request = rule.request();
    let attributes = given_attributes(AttributeTable::TARGET, attributes)?;
    request.targets.insert(id.to_owned(), attributes);
    tenant.operate(&request).await?;
    let bus = tenant.operate(&DescribeBus { name: request.bus }).await?;
    let rule = bus.rules.iter().find(|rule| rule.name == request.name);
    if let Some(target) = rule.and_then(|rule| rule.targets.iter().find(|target| target.id == id)) {
        check_destinations(tenant, &target.attributes).await;
    }
    Ok(())
}

async fn delete(tenant: &mut TenantQueues, name: String, yes: bool) -> anyhow::Result<()> {
    let bus = tenant.operate(&DescribeBus { name }).await?;
    let (name, count) = (bus.name, bus.rules.len());
    // The server would reject it only after its rules are gone.
    ensure!(name != DEFAULT_BUS, "the default bus cannot be deleted");
    confirm(&format!("delete bus {name} and its rules ({count})"), yes)?;
    for rule in bus.rules {
        let (bus, name) = (name.clone(), rule.name);
        tenant.operate(&DeleteRule { bus, name }).await?;
    }
    tenant.operate(&DeleteBus { name }).await
}
