//! The replies of the queue machine, as they are sent between nodes.

use hikyaku_queue::{Reply, encode_head};

use super::queue::{NOW, operations, with_options};
use crate::memory::Bound;
use crate::target::{Seen, Target};

pub const REPLIES: Target = Target {
    name: "queue_replies",
    seeds,
    words: &["g", "again"],
    // A rejected send is one byte, and 48 in memory. The judge holds two lists of them, which grow by doubling.
    memory: Bound {
        fixed: 8 << 10,
        per_byte: 256,
    },
    judge: || {
        Box::new(|input| match Reply::decode(input) {
            Ok(reply) => {
                assert_eq!(Reply::decode(&reply.encode()), Ok(reply));
                Seen::accepted(input[1])
            }
            Err(error) => Seen::refused(&error.to_string()),
        })
    },
};

fn seeds() -> Vec<Vec<u8>> {
    let mut partition = with_options();
    let index = partition.applied().index + 1;
    let commands = operations().pop().expect("there are some");
    let outcomes = partition.apply_entry(index, &encode_head(NOW + 1_000, &commands));
    let outcomes = outcomes.expect("an entry that was written is applied");
    let replies = outcomes.iter().map(|outcome| outcome.reply.encode());
    replies.collect()
}
