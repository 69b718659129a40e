//! Published messages and webhook requests as they are stored, and what subscribers get of them.

use hikyaku_aws::protocol::Input;
use hikyaku_aws::protocol::query::Form;
use hikyaku_sns::action::Action;
use hikyaku_sns::arn::{FIFO_SUFFIX, TopicArn};
use hikyaku_sns::endpoint::Protocol;
use hikyaku_sns::envelope::{Signature, Signer};
use hikyaku_sns::message::{Message, TopicFacts};
use hikyaku_sns::publication::{Format, Occasion, Publication, Recipient};
use hikyaku_sns::request::Request;
use hikyaku_sns::webhook::WebhookRequest;
use hikyaku_sqs::message::stored::{MessageId, StoredMessage};
use serde_json::Value;

use super::sns_corpus;
use crate::memory::Bound;
use crate::target::{Seen, Target, magnitude};

/// Each input is decoded as both formats.
pub const STORED: Target = Target {
    name: "sns_publications",
    seeds,
    words: &[
        "\"subject\":",
        "\"texts\":",
        "null",
        "\\u0000",
        "\u{ffff}",
        "Number",
        "1e99",
    ],
    // An envelope writes a control character as six bytes, and several copies of it exist at a time.
    memory: Bound {
        fixed: 64 << 10,
        per_byte: 128,
    },
    judge: || {
        Box::new(|input| {
            let publication = Publication::decode(input).map(|it| assert_sound(&it, None));
            let request = WebhookRequest::decode(input).map(|it| stored_request(&it).len());
            match (publication, request) {
                (None, None) => Seen::refused("neither format"),
                _ => Seen::accepted((publication.map(magnitude), request.map(magnitude))),
            }
        })
    },
};

const ID: MessageId = MessageId([7; 16]);

struct ConstantSigner;

impl Signer for ConstantSigner {
    fn sign(&self, _: &[u8]) -> Signature {
        Signature {
            uses_sha256: true,
            value: "AA==".to_owned(),
            certificate_url: "http://h/c.pem".to_owned(),
        }
    }
}

/// What a topic of this name requires.
pub fn facts(topic: &TopicArn) -> TopicFacts {
    TopicFacts {
        message_bytes_max: 1_024,
        is_fifo: topic.name.ends_with(FIFO_SUFFIX),
        deduplicates_by_content: true,
    }
}

pub fn signed<'a>(message: &'a Message<'a>) -> Publication<'a> {
    let occasion = Occasion {
        topic_arn: sns_corpus::TOPIC,
        base_url: "http://h",
        timestamp_ms: 1_700_000_000_000,
        trace_header: Some("Root=1"),
    };
    let mut publication = Publication::new(ID, message, occasion);
    publication.sign(Protocol::Sqs, &ConstantSigner);
    publication
}

/// A publication survives a round trip, and every subscriber can read what it gets: the text of
/// `published`, if that is known. Returns the stored size.
pub fn assert_sound(publication: &Publication<'_>, published: Option<&Message<'_>>) -> usize {
    let bytes = publication.encode();
    assert_eq!(Publication::decode(&bytes).as_ref(), Some(publication));
    for format in (0..).map_while(Format::from_byte) {
        let request = publication.for_webhook(recipient(format));
        stored_request(&request);
        let text = match format.is_raw {
            true => Value::from(&*request.body),
            false => {
                let envelope = serde_json::from_str::<Value>(&request.body);
                envelope.expect("an envelope is JSON")["Message"].take()
            }
        };
        assert!(published.is_none_or(|it| text == it.text(format.protocol)));
        if format.is_raw && published.is_some_and(|it| it.raw_fault(format.protocol).is_some()) {
            continue;
        }
        let message = publication.for_queue(recipient(format), ID, false);
        assert_eq!(StoredMessage::decode(&message.encode()), Ok(message));
    }
    bytes.len()
}

fn recipient(format: Format) -> Recipient {
    Recipient {
        subscription: [3; 16],
        format,
        sequence: u64::MAX,
        is_replayed: format.protocol == Protocol::Sqs,
    }
}

/// The bytes of a request, from which it is read unchanged.
fn stored_request(request: &WebhookRequest<'_>) -> Vec<u8> {
    let bytes = request.clone().into_stored().encode();
    assert_eq!(WebhookRequest::decode(&bytes).as_ref(), Some(request));
    request.with_dead_letter([0; 16], ID, 0, |message| {
        assert_eq!(
            StoredMessage::decode(&message.encode()).as_ref(),
            Ok(message)
        );
    });
    bytes
}

fn seeds() -> Vec<Vec<u8>> {
    let stored = sns_corpus::publishes().map(|body| {
        let form = Form::parse("", body.as_bytes()).expect("a form");
        let request = Request::parse(Action::Publish, Input::Query(&form), None);
        let Ok(Request::Publish { topic, message }) = request else {
            panic!("{body} is not a publish");
        };
        let message = Message::check(&message, facts(&topic)).expect("a valid message");
        let publication = signed(&message);
        let request = publication.for_webhook(recipient(Format {
            protocol: Protocol::Http,
            is_raw: message.subject.is_some(),
        }));
        [publication.encode(), stored_request(&request)]
    });
    stored.concat()
}
