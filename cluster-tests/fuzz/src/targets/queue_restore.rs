//! Seeds for the queue machine: restored messages.

use hikyaku_queue::{
    MessageState, Operation, Priority, Restore, RestoredAs, RestoredMessage, SendMessage,
};

/// Restores a message in each way, at a time of day.
pub fn restore(message: &SendMessage, now_ms: u64) -> Operation {
    let delayed = MessageState {
        priority: Priority::MAX,
        due_at_ms: Some(now_ms + 5_000),
        expires_at_ms: Some(now_ms + 30_000),
        ..MessageState::default()
    };
    let scheduled = MessageState {
        is_scheduled: true,
        ..delayed.clone()
    };
    let dead_letter = MessageState {
        receive_count: 2,
        first_received_at_ms: Some(now_ms - 5_000),
        dead_letter_source: Some("q".to_owned()),
        ..MessageState::default()
    };
    let kinds = [
        RestoredAs::History { at_ms: now_ms },
        RestoredAs::Waiting(delayed),
        RestoredAs::Waiting(scheduled),
        RestoredAs::Waiting(dead_letter),
        RestoredAs::Delivery,
    ];
    let messages = kinds.map(|kind| RestoredMessage {
        message: message.clone(),
        kind,
    });
    Operation::Restore(Restore {
        messages: (1..).zip(messages).collect(),
    })
}
