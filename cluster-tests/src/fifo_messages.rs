//! Numbered FIFO messages, for tests in which each must be received exactly once.

use std::time::Duration;

use anyhow::ensure;
use hikyaku_chaos::client::{Connection, Outgoing, Wanted};
use hikyaku_chaos::recorder::Target;
use tokio::time::{Instant, sleep};

const GROUPS: usize = 3;

/// For everything to be received on a slow machine.
pub const DRAIN_DEADLINE: Duration = Duration::from_secs(120);

/// A message of some message group, which nothing else is like.
pub fn message(number: usize) -> Outgoing {
    Outgoing {
        body: number.to_string(),
        message_group: Some(format!("group-{}", number % GROUPS)),
        deduplication_id: Some(number.to_string()),
        delay_seconds: None,
    }
}

/// Receives up to ten messages and deletes them; how many.
pub async fn take(connection: &mut Connection, target: &Target) -> anyhow::Result<usize> {
    let wanted = Wanted {
        max: 10,
        ..Wanted::default()
    };
    let messages = target.receive(connection, wanted).await?;
    for message in &messages {
        assert_eq!(message.receive_count, 1, "{} came twice", message.body);
    }
    if !messages.is_empty() {
        for deleted in target.delete(connection, &messages).await? {
            ensure!(deleted.is_ok(), "not deleted: {deleted:?}");
        }
    }
    Ok(messages.len())
}

/// Receives and deletes so many messages.
pub async fn take_rest(
    connection: &mut Connection,
    target: &Target,
    messages: usize,
) -> anyhow::Result<()> {
    let deadline = Instant::now() + DRAIN_DEADLINE;
    let mut left = messages;
    while left > 0 {
        ensure!(Instant::now() < deadline, "{left} of {messages} are left");
        let taken = take(connection, target).await?;
        if taken == 0 {
            sleep(Duration::from_millis(50)).await;
        }
        left -= taken;
    }
    Ok(())
}
