//! `hikyaku publish`.

use crate::commands::block_on;
use crate::commands::message::send::{attribute, attributes, body_or_input};
use crate::connection::TenantArgs;
use crate::connection::sqs::TenantQueues;
use crate::definitions::topic_rules::topic_name;
use crate::output::table::Table;
use clap::Args;
use hikyaku_admin_api::topics;
use serde_json::{Value, json};

#[derive(Debug, Args)]
pub struct Publish {
    #[command(flatten)]
    args: TenantArgs,

    /// The name of the topic.
    #[arg(value_parser = topic_name)]
    topic: String,

    /// The message body. If omitted, it is read from standard input.
    body: Option<String>,

    /// The subject, which subscribers see unless their delivery is raw.
    #[arg(long, value_name = "TEXT")]
    subject: Option<String>,

    /// The message group id. Required for FIFO topics.
    #[arg(long, value_name = "ID")]
    group: Option<String>,

    /// The deduplication id, for FIFO topics.
    #[arg(long, value_name = "ID")]
    deduplication_id: Option<String>,

    /// A message attribute; repeatable. TYPE is `String` (the default), `String.Array`, `Number`, or `Binary` with a base64
    /// value.
    #[arg(short, long, value_name = "NAME[:TYPE]=VALUE", value_parser = attribute)]
    attribute: Vec<(String, Value)>,
}

impl Publish {
    pub fn run(self) -> anyhow::Result<()> {
        let (args, table) = (&self.args, |id: &str| Table::value("MESSAGE", id));
        let output = &args.connection.output;
        output.check_columns(&table(""))?;
        let request = topics::Publish {
            topic: self.topic,
            message_attributes: serde_json::from_value(attributes(self.attribute)?)?,
            message: body_or_input(self.body)?,
            subject: self.subject,
            message_group_id: self.group,
            message_deduplication_id: self.deduplication_id,
        };
        block_on(async {
            let published = TenantQueues::open(args).await?.operate(&request).await?;
            output.print(&table(&published.message_id), || json!(published))
        })
    }
}
