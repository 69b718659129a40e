//! A run whose flags make sense together, and the streams and queues of its producers and consumers.

use hikyaku_client::{BATCH_SIZE_MAX, SQS_BATCH_SIZE, SqsConnector, profile};

use crate::attributes::{ATTRIBUTE_BYTES, ATTRIBUTES_LIMIT};
use crate::connector::connector;
use crate::options::{Options, Phase};
use crate::plan_error::PlanError;
use crate::stamp::{RUN_LIMIT, STAMP_BYTES, STREAM_LIMIT};

/// Message groups of a FIFO queue, if nothing else is said.
const DEFAULT_GROUPS: u32 = 100;

/// AWS's limit of a message, and of all bodies of a call, in bytes.
const CALL_BYTES_LIMIT: u32 = 1_048_576;

/// The same for a topic with the default `MaximumMessageSize`.
const PUBLISH_BYTES_LIMIT: u32 = 262_144;

/// Connections of one kind: what one process can reasonably drive.
const CONNECTIONS_LIMIT: u32 = 10_000;

/// A day: latencies and stamps have room for more.
const SECONDS_LIMIT: u64 = 86_400;

/// AWS's limit of a visibility timeout, in seconds.
const VISIBILITY_TIMEOUT_LIMIT: u64 = 43_200;

/// A run.
pub(crate) struct Plan {
    pub(crate) options: Options,
    pub(crate) run: u64,
    pub(crate) connector: SqsConnector,
    pub(crate) region: String,
    pub(crate) groups: u32,
    /// The queue of each stream. With a topic, the producers' streams are repeated for each queue.
    pub(crate) stream_queues: Vec<u32>,
    /// For each producer, the streams that are its own, by queue.
    pub(crate) producers: Vec<Vec<Share>>,
    /// For each consumer, the queues it receives from.
    pub(crate) consumers: Vec<Vec<u32>>,
}

/// One producer's part of one queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Share {
    pub(crate) queue: u32,
    /// On a FIFO queue, stream number modulo groups is the message group.
    pub(crate) streams: Vec<u32>,
}

impl Plan {
    /// Checks all flags. `random` makes the run's number.
    pub(crate) fn new(options: Options, random: u64) -> Result<Self, PlanError> {
        check_ranges(&options)?;
        check_body(&options)?;
        check_together(&options)?;
        let region = options.region.clone();
        let region = region.unwrap_or_else(profile::configured_region);
        let connector = connector(&options, &region)?;
        let groups = match options.fifo {
            true => options.groups.unwrap_or(DEFAULT_GROUPS),
            false => 0,
        };
        let (producers, stream_queues) = match options.topic {
            Some(_) => topic_shares(options.queues, options.producers, groups)?,
            None => shares(options.queues, options.producers, groups)?,
        };
        let consumers = (0..options.consumers)
            .map(|consumer| queues_of(consumer, options.consumers, options.queues).collect())
            .collect();
        Ok(Self {
            run: random % RUN_LIMIT,
            connector,
            region,
            groups,
            stream_queues,
            producers,
            consumers,
            options,
        })
    }

    /// The name of a queue.
    pub(crate) fn queue_name(&self, number: u32) -> String {
        self.name(&number.to_string())
    }

    pub(crate) fn topic_name(&self) -> String {
        self.name("topic")
    }

    fn name(&self, part: &str) -> String {
        let suffix = if self.options.fifo { ".fifo" } else { "" };
        format!("hikyaku-bench-{:012x}-{part}{suffix}", self.run)
    }

    /// How many messages the preload sends a call: as many as go.
    pub(crate) fn preload_batch(&self) -> usize {
        let message_bytes = self.options.body_bytes + self.options.attributes * ATTRIBUTE_BYTES;
        let fit = (call_bytes_limit(&self.options) / message_bytes) as usize;
        fit.clamp(1, SQS_BATCH_SIZE.max(self.options.batch as usize))
    }
}

fn call_bytes_limit(options: &Options) -> u32 {
    match options.topic {
        Some(_) => PUBLISH_BYTES_LIMIT,
        None => CALL_BYTES_LIMIT,
    }
}

fn check_ranges(options: &Options) -> Result<(), PlanError> {
    let batch_limit = match options.topic {
        Some(_) => SQS_BATCH_SIZE as u64,
        None => BATCH_SIZE_MAX as u64,
    };
    let groups = options.groups.map_or(1, u64::from);
    let ranges = [
        ("queues", options.queues.into(), 1, 10_000),
        ("groups", groups, 1, u64::from(STREAM_LIMIT)),
        ("batch", options.batch.into(), 1, batch_limit),
        (
            "body-bytes",
            options.body_bytes.into(),
            1,
            CALL_BYTES_LIMIT.into(),
        ),
        (
            "producers",
            options.producers.into(),
            1,
            CONNECTIONS_LIMIT.into(),
        ),
        (
            "consumers",
            options.consumers.into(),
            1,
            CONNECTIONS_LIMIT.into(),
        ),
        (
            "attributes",
            options.attributes.into(),
            0,
            ATTRIBUTES_LIMIT.into(),
        ),
        ("seconds", options.seconds, 1, SECONDS_LIMIT),
        ("warm-up", options.warm_up, 0, SECONDS_LIMIT),
        (
            "visibility-timeout",
            options.visibility_timeout,
            1,
            VISIBILITY_TIMEOUT_LIMIT,
        ),
        // Long polls last a second.
        ("timeout", options.timeout, 2, SECONDS_LIMIT),
    ];
    for (flag, given, least, most) in ranges {
        if !(least..=most).contains(&given) {
            return Err(PlanError::Range {
                flag,
                given,
                least,
                most,
            });
        }
    }
    match options.rate {
        Some(rate) if !rate.is_finite() || rate <= 0.0 => Err(PlanError::Rate(rate.to_string())),
        _ => Ok(()),
    }
}

fn check_body(options: &Options) -> Result<(), PlanError> {
    let (batch, body_bytes) = (options.batch, options.body_bytes);
    if (body_bytes as usize) < STAMP_BYTES {
        return Err(PlanError::BodyTooShort { given: body_bytes });
    }
    // The ranges of the flags keep the attributes of a call below its limit.
    let limit = call_bytes_limit(options) - batch * options.attributes * ATTRIBUTE_BYTES;
    if u64::from(batch) * u64::from(body_bytes) > u64::from(limit) {
        return Err(PlanError::CallTooLong {
            batch,
            body_bytes,
            limit,
        });
    }
    Ok(())
}

fn check_together(options: &Options) -> Result<(), PlanError> {
    let receives = options.phase == Phase::Receives;
    let rules = [
        (
            !options.fifo && (options.groups.is_some() || options.high_throughput),
            "--groups and --high-throughput apply only to FIFO queues: add --fifo",
        ),
        (
            receives && options.preload == 0,
            "--phase receives needs messages to receive: add --preload",
        ),
        (
            receives && options.rate.is_some(),
            "--rate cannot be used with --phase receives, which sends no messages",
        ),
        (
            options.keep_depth && options.phase != Phase::Lives,
            "--keep-depth requires --phase lifecycle",
        ),
        (
            options.keep_depth && options.preload == 0,
            "--keep-depth requires a backlog: add --preload",
        ),
        (
            options.keep_depth && options.rate.is_some(),
            "--keep-depth cannot be used with --rate: it sends one message for each one deleted",
        ),
        (
            options.keep_depth && options.topic.is_some(),
            "--keep-depth cannot be used with --topic: each message is deleted from every queue",
        ),
    ];
    match rules.into_iter().find(|(broken, _)| *broken) {
        Some((_, words)) => Err(PlanError::Together(words)),
        None => Ok(()),
    }
}

/// The queues of one of so many clients: one of its own where there are enough clients, otherwise its
/// part of them.
fn queues_of(client: u32, clients: u32, queues: u32) -> impl Iterator<Item = u32> {
    let first = client % queues;
    let step = clients.min(queues);
    // Of more clients than queues, several have one; the step then leads out of the range.
    (first..queues).step_by(step as usize)
}

/// Each producer's shares, and each stream's queue. A standard queue has a stream for each of its
/// producers, a FIFO queue one for each group, dealt to its producers.
fn shares(
    queues: u32,
    producers: u32,
    groups: u32,
) -> Result<(Vec<Vec<Share>>, Vec<u32>), PlanError> {
    let all = u64::from(queues) * u64::from(groups);
    if all > u64::from(STREAM_LIMIT) {
        return Err(PlanError::TooManyStreams(all));
    }
    let producers_of_first = producers.div_ceil(queues);
    if groups > 0 && groups < producers_of_first {
        return Err(PlanError::TooFewGroups {
            groups,
            producers: producers_of_first,
        });
    }
    let mut stream_queues = Vec::new();
    let mut shares: Vec<Vec<Share>> = vec![Vec::new(); producers as usize];
    for queue in 0..queues {
        let its_producers: Vec<u32> = (0..producers)
            .filter(|producer| queues_of(*producer, producers, queues).any(|q| q == queue))
            .collect();
        let count = u32::try_from(its_producers.len()).expect("a part of a u32");
        let streams = if groups > 0 { groups } else { count };
        let first = u32::try_from(stream_queues.len()).expect("below the limit");
        for (place, producer) in (0..).zip(its_producers) {
            shares[producer as usize].push(Share {
                queue,
                streams: (first + place..first + streams)
                    .step_by(count as usize)
                    .collect(),
            });
        }
        stream_queues.extend((0..streams).map(|_| queue));
    }
    Ok((shares, stream_queues))
}

/// The same for a topic: producers share it as they would one queue, and each queue has a copy of every stream.
fn topic_shares(
    queues: u32,
    producers: u32,
    groups: u32,
) -> Result<(Vec<Vec<Share>>, Vec<u32>), PlanError> {
    let (shares, streams) = shares(1, producers, groups)?;
    let all = u64::from(queues) * streams.len() as u64;
    if all > u64::from(STREAM_LIMIT) {
        return Err(PlanError::TooManyStreams(all));
    }
    let copies = (0..queues).flat_map(|queue| std::iter::repeat_n(queue, streams.len()));
    Ok((shares, copies.collect()))
}

#[cfg(test)]
mod tests;
