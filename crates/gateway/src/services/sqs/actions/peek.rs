//! `ReceiveMessage` at LocalStack's path for peeks: returns a queue's messages, and changes nothing.
//!
//! The response has no pages, so it has either all matching messages or an error.

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::protocol::{Answer, Protocol};
use hikyaku_cluster::PeekedMessage;
use hikyaku_delivery::cpu_bound;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::WaitsFor;
use hikyaku_sqs::action::Action;
use hikyaku_sqs::actions::receive_message::{
    CheckedReceive, Delivery, ReceiveMessage, ReceiveMessageResponse,
};
use hikyaku_sqs::arn::QueueArn;
use hikyaku_sqs::error::{ErrorCode, SqsError};
use hikyaku_sqs::message::stored::{MessageId, StoredMessage};
use hikyaku_sqs::queue_name::QueueName;
use serde_json::{Map, Value, json};

use crate::http::peek::{PEEK_PATH, Peek};
use crate::services::sqs::call::Call;
use crate::services::sqs::errors;

/// The most messages, and bytes of them, that a queue may have. They bound the time and memory of one request.
const MESSAGES_MAX: usize = 10_000;
const BYTES_MAX: usize = 32 << 20;

/// The most messages, and bytes of them, that one partition sends at a time.
const PAGE_MESSAGES: usize = 1_000;
const PAGE_BYTES: usize = 2 << 20;

/// The most pages of one request, because a page may be empty although more follow.
const PAGES_MAX: usize = 256;

/// Clients expect a handle, but this one deletes nothing.
const RECEIPT_HANDLE: &str = "peeked";

pub(super) async fn run(
    request: ReceiveMessage<'_>,
    options: Peek,
    call: &Call<'_>,
) -> Result<Vec<u8>, SqsError> {
    if !call.imitates_emulators {
        return Err(unsupported(&format!(
            "Only `hikyaku dev` without access keys serves {PEEK_PATH}."
        )));
    }
    let queue = call.read_queue(&request.queue).await?;
    let mut peeked = read_all(&queue, call).await?;
    peeked.retain(|message| is_shown(message, options));
    let bytes = peeked.iter().map(|message| message.body.len()).sum();
    let permit = call.node.body_memory_of(queue.tenant).take(bytes);
    call.keep([permit.ok_or_else(SqsError::throttled)?]);
    let output = cpu_bound::run(bytes, || present(&peeked, &queue, call));
    Ok(match call.protocol {
        Protocol::QueryJson => cpu_bound::run(bytes, || with_xml_names(&output)),
        _ => output,
    })
}

async fn read_all(queue: &QueueRecord, call: &Call<'_>) -> Result<Vec<PeekedMessage>, SqsError> {
    let mut position = call.node.first_position(queue);
    let mut messages = Vec::new();
    for _ in 0..PAGES_MAX {
        let page = call
            .node
            .peek(queue, &position, None, PAGE_MESSAGES, PAGE_BYTES);
        let page = page.await.map_err(errors::of_call)?;
        messages.extend(page.messages);
        let bytes: usize = messages.iter().map(|message| message.body.len()).sum();
        if messages.len() > MESSAGES_MAX || bytes > BYTES_MAX {
            break;
        }
        if page.next.is_empty() {
            return Ok(messages);
        }
        position = page.next;
    }
    Err(unsupported(&format!(
        "{PEEK_PATH} reads queues of at most {MESSAGES_MAX} messages and {} MiB.",
        BYTES_MAX >> 20
    )))
}

fn unsupported(reason: &str) -> SqsError {
    let message = format!("{reason} Use `hikyaku peek QUEUE` or the console.");
    SqsError::new(ErrorCode::UnsupportedOperation, message)
}

fn is_shown(message: &PeekedMessage, options: Peek) -> bool {
    match message.waits_for {
        WaitsFor::Deletion | WaitsFor::Backoff => options.shows_invisible,
        WaitsFor::Delay => options.shows_delayed,
        WaitsFor::Receive | WaitsFor::Group | WaitsFor::Resume | WaitsFor::Limit(_) => true,
    }
}

/// Like a receive, it leaves out a message that cannot be decoded.
fn present(peeked: &[PeekedMessage], queue: &QueueRecord, call: &Call<'_>) -> Vec<u8> {
    let source_of = |message: &PeekedMessage| {
        let name = QueueName::try_new(message.dead_letter_source.as_deref()?)?;
        Some(QueueArn {
            name,
            ..call.arn_of(queue)
        })
    };
    let sources: Vec<_> = peeked.iter().map(source_of).collect();
    let receive = CheckedReceive::with_all_attributes();
    let messages = peeked.iter().zip(&sources).filter_map(|(message, source)| {
        let stored = StoredMessage::decode(&message.body).ok()?;
        Some(receive.present(Delivery {
            receipt_handle: RECEIPT_HANDLE.to_owned(),
            ..delivery_of(message, stored, source.as_ref())
        }))
    });
    call.answer(&ReceiveMessageResponse {
        messages: messages.collect(),
    })
}

/// A peeked message as a receive would hand it out, but without a receipt handle.
pub(crate) fn delivery_of<'m>(
    peeked: &PeekedMessage,
    mut stored: StoredMessage<'m>,
    dead_letter_source: Option<&'m QueueArn>,
) -> Delivery<'m> {
    if let Some(name) = peeked.redriven {
        let sent = hikyaku_queue::MessageId(stored.id.0);
        stored.id = MessageId(sent.redriven(peeked.partition, name).0);
    }
    Delivery {
        receipt_handle: String::new(),
        stored,
        sent_ms: peeked.sent_at_ms,
        receive_count: peeked.receive_count,
        first_received_ms: peeked.first_received_at_ms.unwrap_or(0),
        sequence_number: None,
        dead_letter_source,
        is_expired: peeked.is_expired,
    }
}

/// LocalStack's JSON names its lists as the XML does, `Message` and `Attribute`, unlike that of AWS.
fn with_xml_names(output: &[u8]) -> Vec<u8> {
    let mut result: Value = serde_json::from_slice(output).expect("it was written as JSON");
    let messages: Option<Vec<Map<String, Value>>> =
        serde_json::from_value(result["messages"].take()).expect("messages are objects");
    let rename = |(member, value): (String, Value)| {
        let name = Action::ReceiveMessage.query_name(&member).name;
        (name.to_owned(), value)
    };
    let messages: Vec<Map<String, Value>> = messages
        .into_iter()
        .flatten()
        .map(|message| message.into_iter().map(rename).collect())
        .collect();
    json!({ "Message": messages }).to_json()
}
