//! The records that the metadata keep: each with its limits and its stored form.

pub(crate) mod attributes;
pub(crate) mod certificate;
pub(crate) mod cluster;
pub(crate) mod event_source;
pub(crate) mod fingerprint;
pub(crate) mod flow_control;
pub(crate) mod hidden;
pub(crate) mod iam_role;
pub(crate) mod issuer;
pub(crate) mod key_ring;
pub(crate) mod limits;
pub(crate) mod move_task;
pub(crate) mod node;
pub(crate) mod plan;
pub(crate) mod provenance;
pub(crate) mod queue;
pub(crate) mod redrive_permission;
pub(crate) mod replicas;
pub(crate) mod restore_origin;
pub(crate) mod rule;
pub(crate) mod sealed_secret;
pub(crate) mod subscription;
pub(crate) mod tenant;
pub(crate) mod tenant_id;
pub(crate) mod tenant_settings;
pub(crate) mod token;
mod version;
