//! The metadata from outside: stories, a naive model, replays and pinned encodings.

#![expect(
    clippy::unwrap_used,
    reason = "these are tests; clippy sees only the functions marked so"
)]

mod attributes;
mod conditional;
mod deleted_roles;
mod encodings;
mod encryption;
mod events;
mod fixtures;
mod flow_control;
mod formats;
mod grants;
mod handovers;
mod harness;
mod identities;
mod model;
mod move_tasks;
mod moves;
mod nodes;
mod nodes_model;
mod options;
mod pausing;
mod pinned;
mod planner_property;
mod planner_stories;
mod planner_zones;
mod property;
mod recovery;
mod redrive;
mod redriving;
mod released;
mod respread;
mod restore;
mod rollback;
mod samples;
mod script;
mod shared_partitions;
mod spreads;
mod stories;
mod tenant_settings;
mod tenants;
mod tenants_model;
mod topics;
mod world;
