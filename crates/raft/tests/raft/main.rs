//! Groups as the rest of the product sees them: one node, and three over a network that misbehaves.

mod bootstrap;
mod elections;
mod forwarding;
mod group;
mod large_states;
mod membership;
mod old_copies;
mod placement;
mod purges;
mod reachability;
mod repair;
mod replication;
mod slow_links;
mod snapshots;
mod stale_volumes;
mod support;
mod tls;
mod trailing;
mod two_voters;
mod voters;
