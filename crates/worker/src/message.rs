//! Received messages, and the order that they must keep.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Instant;

use serde::Deserialize;

/// A message in the response to `ReceiveMessage`, with what the worker knows about it.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Message {
    #[serde(rename = "MessageId")]
    pub(crate) id: String,
    pub(crate) receipt_handle: String,
    pub(crate) body: String,
    #[serde(rename = "MD5OfBody", default)]
    pub(crate) md5_of_body: String,
    #[serde(rename = "MD5OfMessageAttributes")]
    pub(crate) md5_of_message_attributes: Option<String>,
    #[serde(default)]
    pub(crate) attributes: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) message_attributes: BTreeMap<String, Attribute>,
    #[serde(skip, default = "Instant::now")]
    pub(crate) received_at: Instant,
    /// The length of its record in a Lambda event.
    #[serde(skip)]
    pub(crate) record_bytes: usize,
    /// The number of invocations that had begun when the handler first failed on it since this receive.
    #[serde(skip)]
    pub(crate) failed_after: Option<u64>,
    /// Set when an overloaded handler has rejected it since this receive.
    #[serde(skip)]
    pub(crate) rejection: Option<Rejection>,
}

/// The evidence that a handler rejects a message for its content, and not because of load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rejection {
    /// The number of invocations that had begun at its first rejection or its last strike.
    pub(crate) begun: u64,
    /// How often it was rejected as the only invocation, after a later invocation had a result.
    pub(crate) strikes: u32,
}

/// A message attribute.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Attribute {
    pub(crate) data_type: String,
    pub(crate) string_value: Option<String>,
    /// Base64.
    pub(crate) binary_value: Option<String>,
}

impl Message {
    /// A system attribute.
    pub(crate) fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.get(name).map(String::as_str)
    }

    pub(crate) fn receive_count(&self) -> u32 {
        let count = self.attribute("ApproximateReceiveCount");
        count.and_then(|it| it.parse().ok()).unwrap_or(1)
    }

    /// Whether the redrive policy moves it to the dead-letter queue if it returns.
    pub(crate) fn is_last_receive(&self, max_receive_count: Option<u32>) -> bool {
        max_receive_count.is_some_and(|max| self.receive_count() >= max)
    }

    /// The group whose order it must keep. Standard queues have groups too, but no order and no sequence numbers.
    fn ordered_group(&self) -> Option<&str> {
        self.attribute("SequenceNumber")?;
        self.attribute("MessageGroupId")
    }
}

/// Splits messages into independent chains: those of one FIFO group in order, and each other message by itself.
pub(crate) fn chains(messages: Vec<Message>) -> Vec<Vec<Message>> {
    let mut chains: Vec<Vec<Message>> = Vec::new();
    let mut index_by_group = HashMap::new();
    for message in messages {
        let new = chains.len();
        let group = message.ordered_group().map(str::to_owned);
        let index = group.map_or(new, |it| *index_by_group.entry(it).or_insert(new));
        match chains.get_mut(index) {
            Some(chain) => chain.push(message),
            None => chains.push(vec![message]),
        }
    }
    chains
}

/// Splits messages into those that pass and those that fail. A message behind a failed one in its FIFO group fails too.
pub(crate) fn split_failed(
    messages: Vec<Message>,
    has_failed: impl Fn(&Message) -> bool,
) -> (Vec<Message>, Vec<Message>) {
    let mut blocked = HashSet::new();
    messages.into_iter().partition(|message| {
        let group = message.ordered_group();
        let fails = has_failed(message) || group.is_some_and(|it| blocked.contains(it));
        if fails {
            blocked.extend(group.map(str::to_owned));
        }
        !fails
    })
}

#[cfg(test)]
impl Message {
    /// A message of a standard queue, or of this FIFO group.
    pub(crate) fn sample(id: &str, group: Option<&str>) -> Self {
        let mut json = serde_json::json!({ "MessageId": id, "ReceiptHandle": format!("handle-{id}"), "Body": "body" });
        if let Some(group) = group {
            json["Attributes"] =
                serde_json::json!({ "MessageGroupId": group, "SequenceNumber": "1" });
        }
        serde_json::from_value(json).expect("the sample has all required members")
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::{any, proptest};

    use super::{Message, chains, split_failed};

    fn numbered(groups: impl Iterator<Item = Option<u8>>) -> Vec<Message> {
        let sample = |(index, group): (usize, Option<u8>)| {
            Message::sample(
                &index.to_string(),
                group.map(|it| it.to_string()).as_deref(),
            )
        };
        groups.enumerate().map(sample).collect()
    }

    fn indices(messages: &[Message]) -> Vec<usize> {
        messages.iter().map(|it| it.id.parse().unwrap()).collect()
    }

    #[test]
    fn groups_of_a_standard_queue_have_no_order() {
        let mut messages = numbered([Some(1), Some(1)].into_iter());
        for message in &mut messages {
            message.attributes.remove("SequenceNumber");
        }
        assert_eq!(chains(messages.clone()).len(), 2);
        assert_eq!(indices(&split_failed(messages, |it| it.id == "0").0), [1]);
    }

    proptest! {
        #[test]
        fn a_message_passes_unless_it_or_an_earlier_one_of_its_group_failed(
            batch in vec((proptest::option::of(0..3_u8), any::<bool>()), 0..12),
        ) {
            let messages = numbered(batch.iter().map(|it| it.0));
            let (passed, failed) = split_failed(messages, |it| batch[it.id.parse::<usize>().unwrap()].1);
            let expected: (Vec<usize>, Vec<usize>) = (0..batch.len()).partition(|&index| {
                let (group, has_failed) = batch[index];
                !has_failed && (group.is_none() || !batch[..index].contains(&(group, true)))
            });
            assert_eq!((indices(&passed), indices(&failed)), expected);
        }

        #[test]
        fn a_chain_is_a_whole_group_in_order(groups in vec(proptest::option::of(0..3_u8), 0..12)) {
            let chains = chains(numbered(groups.iter().copied()));
            assert_eq!(chains.iter().map(Vec::len).sum::<usize>(), groups.len());
            for chain in chains.iter().map(|it| indices(it)) {
                let (head, group) = (chain[0], groups[chain[0]]);
                let members = (0..groups.len()).filter(|&it| it == head || (group.is_some() && groups[it] == group));
                assert_eq!(chain, members.collect::<Vec<_>>());
            }
        }
    }
}
