//! Rejects requests that the sender's release is too old for.
//!
//! Routers do not count for the format level, and a node of any release may try to join. So forwarded commands
//! carry the sender's level.

use std::time::Duration;

use hikyaku_metadata::{
    self as metadata, CreateQueueWithin, Envelope, FormatLevel, JoinNodeError, Metadata, Reply,
    SetAttributes,
};
use hikyaku_proto::node as wire;
use hikyaku_queue::{Command, Descriptor, Feature};

use crate::digest_prefix;
use crate::encryption::cipher::is_ciphertext;
use crate::metadata::cluster_view::ClusterView;
use crate::metadata::control_plane::{ControlUnavailable, Description};
use crate::partition::{Delivered, PartitionHandle};

/// Delays the rejection of a 0.1.0 node, which retries at once. Shorter than its timeout.
const REJECTION_DELAY: Duration = Duration::from_secs(3);

/// Begins the name of every queue option.
const OPTION_PREFIX: &str = "Hikyaku.";

/// The level in a request. Version 0.1.0 sends none.
fn sender_level(known_formats: u32) -> FormatLevel {
    FormatLevel(known_formats).max(FormatLevel::LAST_AUTOMATIC)
}

/// Whether the router that forwarded a command knows all fields of the queue. Its catalogue lacks the others, so
/// it would ignore what they require.
pub async fn router_supports_queue(
    view: &ClusterView,
    partition: &PartitionHandle,
    command: &Command,
    known_formats: u32,
) -> Result<bool, ControlUnavailable> {
    let level = sender_level(known_formats);
    if level >= FormatLevel::LATEST {
        return Ok(true);
    }
    let queue = command.queue;
    // It would store plaintext, and skip the ciphertext that it receives.
    if !supports_encryption(known_formats)
        && view
            .catalogue
            .get(queue)
            .is_some_and(|it| view.catalogue.encrypts(it.tenant))
    {
        return Ok(false);
    }
    let supports = |it: &Descriptor| it.is_routable_at(level);
    let if_current =
        |it: &Descriptor| (it.version >= command.descriptor_version).then(|| supports(it));
    let local = partition
        .group()
        .with_machine(|machine| if_current(machine.0.descriptor(queue)?))
        .or_else(|| if_current(&view.catalogue.get(queue)?.descriptor));
    if let Some(supported) = local {
        return Ok(supported);
    }
    // Boxed, so that this rare path does not enlarge the future of every forwarded command.
    Ok(match Box::pin(view.control.describe(queue)).await? {
        Description::Known(descriptor) => supports(&descriptor),
        Description::Forgotten | Description::Unassigned => true,
    })
}

/// Whether the sender can read all of these bodies.
pub fn can_read<'a>(known_formats: u32, mut bodies: impl Iterator<Item = &'a [u8]>) -> bool {
    supports_encryption(known_formats) || !bodies.any(is_ciphertext)
}

fn supports_encryption(known_formats: u32) -> bool {
    sender_level(known_formats).supports(Feature::Encryption)
}

/// Removes from a delivery what its router cannot decode. A dead-letter queue needs no options to get expired messages.
pub fn downgrade_delivery(delivered: &mut Delivered, known_formats: u32) {
    if !sender_level(known_formats).supports(Feature::StoredDigests) {
        digest_prefix::take(&mut delivered.body);
    }
    if let Some(origin) = &mut delivered.delivery.origin {
        origin.is_expired &= sender_level(known_formats).supports(Feature::QueueOptions);
    }
}

/// Removes from a new route the fields that its router cannot decode. [`router_supports_queue`] has found that it needs none of them.
pub fn downgrade_route(reply: &mut hikyaku_queue::Reply, known_formats: u32) {
    if let hikyaku_queue::Reply::StaleRoute(descriptor) = reply {
        descriptor.extensions.downgrade(sender_level(known_formats));
    }
}

/// The response to a node that tries to join below the cluster's level; `None` for every other command.
pub async fn reject_join(
    view: &ClusterView,
    envelope: &Envelope,
    known_formats: u32,
) -> Option<wire::ControlAnswer> {
    let metadata::Command::JoinNode(join) = &envelope.command else {
        return None;
    };
    let level = view.catalogue.formats();
    if sender_level(known_formats) >= level {
        return None;
    }
    tracing::warn!(
        node = format_args!("{:016x}", join.node),
        address = join.address,
        required_version = level.first_version(),
        "rejected a node that does not support the cluster's format level; upgrade it"
    );
    let reply = if known_formats == 0 {
        // Version 0.1.0 has no error for this. Given the level as the reply's version byte, it logs the
        // cause: "format version 5 is unknown".
        tokio::time::sleep(REJECTION_DELAY).await;
        vec![u8::try_from(level.0).unwrap_or(u8::MAX)]
    } else {
        Reply::NodeJoined(Err(JoinNodeError::ReleaseTooOld(level.0))).encode()
    };
    Some(wire::ControlAnswer {
        reply: reply.into(),
        index: 0,
    })
}

/// The response to a router that would let an option differ from its tag; `None` for every other command.
pub fn reject_option_tags(
    view: &ClusterView,
    envelope: &Envelope,
    known_formats: u32,
) -> Option<wire::ControlAnswer> {
    if sender_level(known_formats).supports(Feature::OptionTags) {
        return None;
    }
    let is_rejected = view.control.with_metadata(|state| {
        state.formats().supports(Feature::OptionTags)
            && concerns_option_tag(state, &envelope.command)
    })?;
    if !is_rejected {
        return None;
    }
    tracing::warn!(
        required_version = Feature::OptionTags.level().first_version(),
        "rejected a request from a router that does not support options as tags; upgrade it"
    );
    // The router has no error for this. It reports this reply as unavailable, so a retry can reach a newer router.
    Some(wire::ControlAnswer {
        reply: Reply::Late.encode().into(),
        index: 0,
    })
}

fn concerns_option_tag(state: &Metadata, command: &metadata::Command) -> bool {
    let is_option = |key: &String| key.starts_with(OPTION_PREFIX);
    let sqs_queue = |id| state.queue(id).filter(|record| !record.role().is_hidden());
    match command {
        metadata::Command::CreateQueue(create)
        | metadata::Command::CreateQueueWithin(CreateQueueWithin { create, .. }) => {
            create.tags.keys().any(is_option)
        }
        metadata::Command::TagQueue(tag) => {
            sqs_queue(tag.queue).is_some() && tag.tags.keys().any(is_option)
        }
        metadata::Command::UntagQueue(untag) => {
            sqs_queue(untag.queue).is_some() && untag.keys.iter().any(is_option)
        }
        metadata::Command::SetAttributes(SetAttributes { queue, attributes }) => {
            (attributes.spread_width.is_some() || !attributes.tagged.is_empty())
                && sqs_queue(*queue).is_some_and(|record| record.tags.keys().any(is_option))
        }
        _ => false,
    }
}
