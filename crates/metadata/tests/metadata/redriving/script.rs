//! What happens to the cluster, in terms that stay meaningful when a script is shortened.

use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, prop_oneof};
use proptest::sample::select;

/// The queues, by their places in a script: two standard ones, with a third for what moves elsewhere,
/// and two FIFO ones.
pub const NAMES: [&str; 5] = ["orders", "dead", "other", "orders.fifo", "dead.fifo"];

/// Which queue sends its dead letters where.
pub const POLICIES: [(usize, usize); 2] = [(0, 1), (3, 4)];

/// After so many receives.
pub const MAX_RECEIVE_COUNT: u32 = 1;

/// One step. Places are taken among what there is.
#[derive(Debug, Clone)]
pub enum Step {
    Send {
        queue: usize,
        count: u8,
    },
    Receive {
        queue: usize,
        partition: usize,
        max: u16,
        timeout_s: u64,
    },
    Delete(usize),
    Change {
        delivery: usize,
        timeout_s: u64,
    },
    Housekeep(usize),
    /// One of the commands on their way arrives.
    Carry(usize),
    /// One that arrived arrives again.
    Repeat(usize),
    /// One is lost.
    Lose(usize),
    Purge(usize),
    DeleteQueue(usize),
    CreateQueue(usize),
    /// The owner of a source takes its policy away, or gives it back.
    Policy {
        source: usize,
        there: bool,
    },
    Spread {
        queue: usize,
        width: u32,
    },
    /// A partition hears of a descriptor; whether the metadata hear of that.
    Deliver {
        pending: usize,
        told: bool,
    },
    ReleaseDrained(usize),
    StartTask {
        queue: usize,
        destination: Option<usize>,
    },
    CancelTask(usize),
    /// A step of the active task is sent on its way.
    Move {
        queue: usize,
        partition: usize,
        max: u8,
    },
    /// What partitions said of tasks arrives.
    Report,
    Advance(u64),
    Checkpoint(usize),
    Crash(usize),
    CrashMetadata,
}

fn queue() -> impl Strategy<Value = usize> {
    select(vec![0, 0, 0, 1, 2, 3, 3, 4])
}

fn dead() -> impl Strategy<Value = usize> {
    select(vec![1, 1, 4])
}

fn step() -> impl Strategy<Value = Step> {
    let place = || 0_usize..24;
    let timeout = || select(vec![0, 0, 0, 20, 600]);
    prop_oneof![
        8 => (queue(), 1_u8..5).prop_map(|(queue, count)| Step::Send { queue, count }),
        16 => (queue(), place(), 1_u16..=10, timeout()).prop_map(
            |(queue, partition, max, timeout_s)| Step::Receive { queue, partition, max, timeout_s }
        ),
        3 => place().prop_map(Step::Delete),
        3 => (place(), timeout())
            .prop_map(|(delivery, timeout_s)| Step::Change { delivery, timeout_s }),
        1 => place().prop_map(Step::Housekeep),
        24 => place().prop_map(Step::Carry),
        3 => place().prop_map(Step::Repeat),
        2 => place().prop_map(Step::Lose),
        1 => queue().prop_map(Step::Purge),
        1 => queue().prop_map(Step::DeleteQueue),
        2 => queue().prop_map(Step::CreateQueue),
        1 => (0_usize..2, proptest::bool::weighted(0.7))
            .prop_map(|(source, there)| Step::Policy { source, there }),
        3 => (0_usize..3, 1_u32..4).prop_map(|(queue, width)| Step::Spread { queue, width }),
        8 => (place(), proptest::bool::weighted(0.8))
            .prop_map(|(pending, told)| Step::Deliver { pending, told }),
        2 => place().prop_map(Step::ReleaseDrained),
        4 => (dead(), proptest::option::weighted(0.3, select(vec![0, 2, 3])))
            .prop_map(|(queue, destination)| Step::StartTask { queue, destination }),
        1 => dead().prop_map(Step::CancelTask),
        10 => (dead(), place(), select(vec![1, 2, 100]))
            .prop_map(|(queue, partition, max)| Step::Move { queue, partition, max }),
        4 => Just(Step::Report),
        4 => select(vec![1, 1_000, 21_000, 61_000, 700_000]).prop_map(Step::Advance),
        2 => place().prop_map(Step::Checkpoint),
        3 => place().prop_map(Step::Crash),
        1 => Just(Step::CrashMetadata),
    ]
}

pub fn steps() -> impl Strategy<Value = Vec<Step>> {
    vec(step(), 1..160)
}
