//! The messages of a partition's state, in the form that a backup stores. They have no location yet.

use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::saved_message::Kind;
use hikyaku_queue::{Destination, Item, Name, Partition, Priority, Purpose, QueueId, Timer};

pub(super) fn waiting(
    state: &Partition,
    queue: QueueId,
) -> impl Iterator<Item = wire::SavedMessage> {
    state.export(queue).map(move |message| {
        let it = message.state;
        let saved = wire::SavedState {
            priority: (it.priority != Priority::default()).then(|| it.priority.get().into()),
            due_at_ms: it.due_at_ms,
            is_scheduled: it.is_scheduled,
            expires_at_ms: it.expires_at_ms,
            receive_count: it.receive_count,
            first_received_at_ms: it.first_received_at_ms,
            dead_letter_source: it.dead_letter_source,
            is_expired: it.is_expired,
            sent_at_ms: message.sent_at_ms,
            redriven: message.redriven.map_or(0, packed),
            redriven_partition: message.redriven.map_or(0, |_| state.id().0),
        };
        saved_message(queue, message.body, Kind::Waiting(saved))
    })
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

pub(super) fn saved_item(state: &Partition, queue: QueueId, item: &Item) -> wire::SavedMessage {
    let purpose = match item.purpose {
        Purpose::Queue => wire::SavedPurpose::Queue,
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
