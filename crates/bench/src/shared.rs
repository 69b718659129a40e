//! What all clients of a run have in common.

use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;
use hikyaku_client::SqsConnector;

use crate::attributes::Attributes;
use crate::check::Check;
use crate::filler::Encoding;
use crate::meter::{Clock, Meter, locked};
use crate::options::Options;
use crate::plan::Plan;
use crate::stamp::{Bodies, BodyFault, Stamp};
use crate::topic::Topic;
use crate::wire;

/// How long a receive waits for messages, in seconds: few calls while there are none, and an end in
/// time.
const WAIT_SECONDS: u32 = 1;

/// One run, for all of its clients.
pub(crate) struct Shared {
    pub(crate) options: Options,
    /// Message groups of each FIFO queue; 0 on standard queues.
    pub(crate) groups: u32,
    /// Messages of a preload's call.
    pub(crate) preload_batch: usize,
    pub(crate) clock: Clock,
    pub(crate) bodies: Bodies,
    pub(crate) attributes: Attributes,
    pub(crate) meter: Meter,
    pub(crate) queues: Vec<Queue>,
    pub(crate) topic: Option<Topic>,
    /// The queues that receive each message: all with a topic, otherwise one.
    pub(crate) copies: u32,
    /// The streams that producers send. The checker has `copies` times as many.
    streams: u32,
    pub(crate) connector: SqsConnector,
    check: Mutex<Check>,
}

/// A queue that was created.
#[derive(Clone, Debug)]
pub(crate) struct Queue {
    pub(crate) url: String,
    /// The same as JSON.
    pub(crate) url_json: String,
    /// `ReceiveMessage` that waits a while.
    pub(crate) patient_receive: Bytes,
    /// `ReceiveMessage` that does not.
    pub(crate) quick_receive: Bytes,
}

impl Queue {
    pub(crate) fn new(url: String, options: &Options) -> Self {
        Self {
            url_json: serde_json::Value::from(url.as_str()).to_string(),
            patient_receive: wire::receive(&url, options, WAIT_SECONDS).into(),
            quick_receive: wire::receive(&url, options, 0).into(),
            url,
        }
    }
}

impl Shared {
    pub(crate) fn new(plan: Plan, clock: Clock, queues: Vec<Queue>, topic: Option<Topic>) -> Self {
        let preload_batch = plan.preload_batch();
        let options = plan.options;
        let visibility_timeout = options.visibility_timeout * 1_000_000_000;
        let consumers = options.consumers as usize;
        let copies = if topic.is_some() { options.queues } else { 1 };
        let encoding = topic.as_ref().map_or(Encoding::Json, |_| Encoding::Form);
        let checked_streams = u32::try_from(plan.stream_queues.len()).expect("below the limit");
        let check = Check::new(
            plan.stream_queues,
            options.fifo,
            visibility_timeout,
            consumers,
        );
        Self {
            groups: plan.groups,
            preload_batch,
            clock,
            bodies: Bodies::new(
                plan.run,
                options.body_bytes as usize,
                options.body_format,
                encoding,
            ),
            attributes: Attributes::new(options.attributes),
            meter: Meter::new(),
            queues,
            topic,
            copies,
            streams: checked_streams / copies,
            connector: plan.connector,
            check: Mutex::new(check),
            options,
        }
    }

    /// The checker's streams for a stream that is sent, one for each queue that receives it.
    pub(crate) fn copies_of(&self, stream: u32) -> impl Iterator<Item = u32> {
        (0..self.copies).map(move |copy| copy * self.streams + stream)
    }

    /// Verifies a body received from a queue. The stamp has the checker's stream.
    pub(crate) fn read(&self, queue: u32, body: &str) -> Result<Stamp, BodyFault> {
        let Some(topic) = &self.topic else {
            return self.bodies.read(body.as_bytes());
        };
        let message = topic.message(body).ok_or(BodyFault::Envelope)?;
        let stamp = self.bodies.read(message.as_bytes())?;
        Ok(Stamp {
            stream: queue * self.streams + stamp.stream,
            ..stamp
        })
    }

    /// The checker. Its lock is never held while waiting.
    pub(crate) fn check(&self) -> MutexGuard<'_, Check> {
        locked(&self.check)
    }
}
