//! Seeds for the metadata machine: the commands of a restore.

use hikyaku_metadata::{
    ClusterState, Command, FinishRestore, RestoreQueue, RestoreSubscription, RestoreTenant,
    TenantId, TenantRecord,
};

use super::metadata_topics::{subscription, topic};

/// One of each, for a state with a topic.
pub fn commands(state: &ClusterState) -> Vec<Command> {
    let topic = topic(state);
    let mut saved = state.queue(topic).expect("the topic exists").clone();
    saved.name.push('2');
    let id = TenantId::parse("000000000077").expect("it has 12 digits");
    vec![
        Command::RestoreTenant(RestoreTenant {
            record: Box::new(TenantRecord::new(id, "restored".to_owned(), 1)),
            merges: true,
            revives: true,
        }),
        Command::RestoreQueue(RestoreQueue::new(&saved, "backup".to_owned())),
        Command::RestoreSubscription(RestoreSubscription {
            record: subscription(topic, 6),
        }),
        Command::FinishRestore(FinishRestore {
            queue: topic,
            is_paused: true,
        }),
    ]
}
