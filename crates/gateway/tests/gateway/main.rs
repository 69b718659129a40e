//! The gateway as its clients see it, over a node with a simulated disk and streams in memory.

#![expect(clippy::unwrap_used, reason = "a refused unwrap is how a test fails")]

mod access;
mod advice;
mod aws_responses;
mod contract;
mod event_buses;
mod expired_messages;
mod fair_shares;
mod firing;
mod flow_control;
mod guards;
mod harness;
mod large_batches;
mod limits;
mod limits_across_partitions;
mod memory_pressure;
mod message_metrics;
mod messages;
mod move_permissions;
mod option_tags;
mod permissions;
mod proxies;
mod query;
mod queues;
mod quotas;
mod real_clients;
mod regions;
mod replays;
mod robustness;
mod routing;
mod schedules;
mod serving;
mod signers;
mod slow_consumers;
mod stale_catalogues;
mod tenant_isolation;
mod tenant_limits;
mod tenants;
mod terraform;
mod tls;
mod topics;
mod unsigned;
mod usage;
mod web_identity;
mod webhooks;
