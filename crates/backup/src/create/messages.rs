//! The messages of a partition's state, in the form that a backup stores. They have no location yet.

use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::saved_message::Kind;
use hikyaku_queue::{
    Destination, ExportedMessage, Item, MessageState, Name, Partition, Priority, Purpose, QueueId,
    Timer,
};

pub(super) fn waiting(
    state: &Partition,
    queue: QueueId,
) -> impl Iterator<Item = wire::SavedMessage> {
    with_generations(state, queue).map(|(_, message)| message)
}

/// Like [`waiting`], each with its generation.
pub(super) fn with_generations(
    state: &Partition,
    queue: QueueId,
) -> impl Iterator<Item = (u64, wire::SavedMessage)> {
    let all = state.export(queue);
    all.map(move |message| (message.generation, saved_waiting(state, queue, message)))
}

/// The same for the messages that came from another queue, and whose bodies reached the partition after an index.
pub(super) fn moved_since(
    state: &Partition,
    queue: QueueId,
    index: u64,
) -> impl Iterator<Item = (u64, wire::SavedMessage)> {
    let all = state.export(queue);
    let moved = all.filter(move |message| message.has_moved && message.body.index > index);
    moved.map(move |message| (message.generation, saved_waiting(state, queue, message)))
}

fn saved_waiting(
    state: &Partition,
    queue: QueueId,
    message: ExportedMessage,
) -> wire::SavedMessage {
    let saved = wire::SavedState {
        sent_at_ms: message.sent_at_ms,
        ..saved_state(state, message.state, message.redriven)
    };
    saved_message(queue, message.body, Kind::Waiting(saved))
}

fn saved_state(
    partition: &Partition,
    state: MessageState,
    redriven: Option<Name>,
) -> wire::SavedState {
    wire::SavedState {
        priority: (state.priority != Priority::default()).then(|| state.priority.get().into()),
        due_at_ms: state.due_at_ms,
        is_scheduled: state.is_scheduled,
        expires_at_ms: state.expires_at_ms,
        receive_count: state.receive_count,
        first_received_at_ms: state.first_received_at_ms,
        dead_letter_source: state.dead_letter_source,
        is_expired: state.is_expired,
        sent_at_ms: None,
        redriven: redriven.map_or(0, packed),
        redriven_partition: redriven.map_or(0, |_| partition.id().0),
    }
}

pub(super) fn history(
    state: &Partition,
    queue: QueueId,
) -> impl Iterator<Item = wire::SavedMessage> {
    let all = state.export_history(queue);
    all.map(move |(name, at_ms)| saved_message(queue, name, Kind::HistoryAtMs(at_ms)))
}

/// The items of one outbox whose numbers are above `after`.
pub(super) fn items(
    state: &Partition,
    to: Destination,
    after: u64,
) -> impl Iterator<Item = wire::SavedMessage> {
    let items = state.outboxes().items_after(to, after);
    items.map(move |item| saved_item(state, to.queue, item))
}

/// A forwarded message is saved as if it had arrived.
pub(super) fn saved_item(state: &Partition, queue: QueueId, item: &Item) -> wire::SavedMessage {
    if let Some(forwarded) = state.outboxes().forwarded(item) {
        let saved = wire::SavedState {
            sent_at_ms: forwarded.past.sent_at_ms,
            ..saved_state(state, forwarded.past.state.clone(), forwarded.redriven)
        };
        return saved_message(queue, item.body(), Kind::Waiting(saved));
    }
    let purpose = match item.purpose {
        Purpose::Queue | Purpose::Forward => wire::SavedPurpose::Queue,
        Purpose::Buffer => wire::SavedPurpose::Buffer,
        Purpose::DeadLetter => wire::SavedPurpose::DeadLetter,
        Purpose::Replay => wire::SavedPurpose::Replay,
    };
    let saved = wire::SavedItem {
        number: item.number,
        sequence: state.sequence_of(item),
        subscription: item.subscription.0.to_vec().into(),
        format: item.format.into(),
        purpose: purpose.into(),
    };
    saved_message(queue, item.body(), Kind::Item(saved))
}

pub(super) fn saved_timer(state: &Partition, group: QueueId, timer: &Timer) -> wire::SavedMessage {
    let outage = state.held_outage();
    let outage = outage.filter(|outage| timer.version.index >= outage.first_index);
    let saved = wire::SavedTimer {
        key: timer.key.to_string(),
        is_enabled: timer.is_enabled,
        next_tick_ms: timer.next.map(|tick| tick.at_ms),
        due_at_ms: timer.next.map_or(0, |tick| tick.due_ms),
        last_tick_ms: timer.last_tick_ms,
        held_outage_ms: outage.map_or(0, |outage| outage.length_ms),
    };
    saved_message(group, timer.version, Kind::Timer(saved))
}

fn saved_message(queue: QueueId, body: Name, kind: Kind) -> wire::SavedMessage {
    wire::SavedMessage {
        queue: queue.0,
        location: None,
        name: packed(body),
        kind: Some(kind),
    }
}

pub(super) fn packed(name: Name) -> u64 {
    name.index << 16 | u64::from(name.ordinal)
}
