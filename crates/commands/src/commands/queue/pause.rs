//! `hikyaku queue pause` and `resume`.

use crate::commands::block_on;
use crate::connection::TenantArgs;
use crate::connection::sqs::TenantQueues;
use clap::Args;
use hikyaku_admin_api::QueueStats;
use hikyaku_admin_api::operations::{PauseTarget, QueueOperation};
use std::collections::BTreeSet;

#[derive(Debug, Args)]
pub struct Pause {
    /// The name of the queue.
    queue: String,

    /// Apply to this message group of a FIFO queue instead of the whole queue.
    #[arg(long, value_name = "ID")]
    group: Option<String>,
}

impl Pause {
    /// `operation` is `PauseQueue` or `ResumeQueue`.
    pub fn run<O: QueueOperation>(
        self,
        args: &TenantArgs,
        operation: fn(PauseTarget) -> O,
    ) -> anyhow::Result<()> {
        let request = operation(PauseTarget {
            queue_url: self.queue,
            message_group_id: self.group,
        });
        block_on(async {
            let mut queues = TenantQueues::open(args).await?;
            queues.operate(&request).await.map(drop)
        })
    }
}

/// The `PAUSED` column of a queue; empty if nothing is paused.
pub fn paused(queue: &QueueStats) -> String {
    let groups = queue
        .paused_message_groups
        .as_ref()
        .map_or(0, BTreeSet::len);
    match (queue.paused == Some(true), groups) {
        _ if queue.restoring_from.is_some() => "restoring".to_owned(),
        (true, _) => "yes".to_owned(),
        (false, 0) => String::new(),
        (false, 1) => "1 group".to_owned(),
        (false, groups) => format!("{groups} groups"),
    }
}
