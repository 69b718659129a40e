//! Tenants with small limits, whose topics, webhooks and replays continue through a failover. Three rules hold:
//!
//! - [`charges`]: every stored byte is charged to one existing tenant, who can see where it is and can free it.
//! - [`consumption`]: a tenant that consumes its messages gets below its limit again.
//! - [`shares`]: background work, and the resources that it holds, have a budget and a fair share.
//!
//! [`random`] checks the first two after random operations, and [`ticks`] the schedules of an active and a suspended tenant.
//! [`rates`] checks the limits on requests and connections, and [`throughput`] what a nearly idle tenant costs a busy one.
//! [`steady`] checks the protection of a steady tenant.
//! [`webhooks`] checks the throughput and the attempts of an HTTP subscription.

pub mod charges;
pub mod consumption;
mod fixture;
mod ledger;
pub mod random;
pub mod rates;
pub mod shares;
pub mod steady;
mod tenant;
pub mod throughput;
pub mod ticks;
pub mod webhooks;
