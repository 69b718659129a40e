//! Seeds for the queue machine: a FIFO queue that changes its spread.

use hikyaku_queue::{
    Deliver, Descriptor, GroupFilter, HandoverQuery, MessageState, Operation, PartitionId, Past,
    Remainder, SendMessage, Split,
};

const OTHER: PartitionId = PartitionId(4);

/// Widens and narrows the queue of `first`, and delivers these messages to it in between. Each operation comes with its
/// version of the descriptor.
pub fn changes(first: Descriptor, messages: [SendMessage; 2]) -> Vec<(u64, Operation)> {
    let here = first.spread[0];
    let respread = |before: &Descriptor, spread: Vec<PartitionId>| {
        let mut after = before.clone();
        after.begin_generation(&spread);
        Descriptor {
            version: before.version + 1,
            spread,
            ..after
        }
    };
    let wide = respread(&first, vec![here, OTHER]);
    let mut narrow = respread(&wide, vec![here]);
    let mut formers = narrow.former_spreads();
    formers[1].remainder = Remainder {
        groups: GroupFilter::Listed(vec![5, 9]),
        group_count: 2,
        has_ids: false,
    };
    narrow.set_former_spreads(formers);
    let past = Past {
        purge_epoch: 0,
        sent_at_ms: Some(1_700_000_000_000),
        state: MessageState {
            receive_count: 2,
            dead_letter_source: Some("q".to_owned()),
            ..MessageState::default()
        },
    };
    let deliver = Operation::Deliver(Deliver {
        source: OTHER,
        messages: (7..).zip(messages.clone()).collect(),
        capacity: None,
        after: None,
        split: Some(Split {
            address: here,
            floor: 6,
        }),
        pasts: [(8, past)].into(),
    });
    let queries = [
        HandoverQuery::Ids(vec![("g".to_owned(), "d1".to_owned())]),
        HandoverQuery::Remainders { salt: 1 },
        HandoverQuery::Marks {
            source: OTHER,
            address: here,
        },
    ];
    let mut operations = vec![
        (wide.version, Operation::PutDescriptor(wide.clone())),
        (
            first.version,
            Operation::Send {
                messages: messages.into(),
            },
        ),
        (wide.version, deliver),
        (narrow.version, Operation::PutDescriptor(narrow.clone())),
    ];
    operations.extend(queries.map(|query| (narrow.version, Operation::QueryHandover(query))));
    operations
}
