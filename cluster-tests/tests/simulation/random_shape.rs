//! Draws the shape of a cluster, and reports which shape a run had.
//!
//! Small shapes are the most likely, because a run's CPU time grows with its processes.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;

use rand::rngs::StdRng;

use super::backlog::FILL_PERCENTS;
use super::one_of::one_of;
use super::shape::Shape;
use super::site::Site;

/// Begins a line that says whether a run had a property: `shape nodes=9 1`. The long runs add these lines up.
const SHAPE: &str = "shape ";

/// A case with five replicas has at least five nodes.
const NODES: [u64; 10] = [3, 3, 3, 3, 3, 4, 5, 6, 6, 9];

/// With 0, the nodes name no zone. With two zones, one zone has the quorum of each group.
const ZONES: [u64; 6] = [0, 0, 2, 3, 3, 3];

/// The time that a packet takes from one zone to another. With 0, the zones are as close as the nodes of one zone.
const ZONE_DISTANCES_MS: [u64; 3] = [0, 0, 30];

const ROUTERS: [u64; 5] = [0, 0, 1, 1, 2];

/// The tenants that are active beside the default tenant.
const TENANTS: [usize; 4] = [2, 2, 3, 6];

/// The long polls that each process keeps on empty queues.
const IDLE_POLLS: [usize; 4] = [0, 8, 8, 200];

/// How long each flush of a log takes while its disk has no fault.
const FLUSH_TIMES_MS: [u64; 6] = [0, 0, 0, 3, 10, 40];

/// Draws the number of nodes that bootstrap a cluster.
pub fn draw_nodes(rng: &mut StdRng, at_least: u64) -> u64 {
    one_of(rng, NODES).max(at_least)
}

/// Draws a shape without tenants and idle polls.
pub fn draw(rng: &mut StdRng) -> Shape {
    let zones = one_of(rng, ZONES);
    let shape = Shape {
        routers: one_of(rng, ROUTERS),
        flush_time: Duration::from_millis(one_of(rng, FLUSH_TIMES_MS)),
        ..Shape::default()
    };
    if zones == 0 {
        return shape;
    }
    Shape {
        zones,
        has_leader_zone: one_of(rng, [false, true]),
        zone_distance: Duration::from_millis(one_of(rng, ZONE_DISTANCES_MS)),
        ..shape
    }
}

/// Adds tenants and their idle polls to a shape.
pub fn draw_tenants(shape: &mut Shape, rng: &mut StdRng) {
    shape.tenants = one_of(rng, TENANTS);
    shape.idle_polls = one_of(rng, IDLE_POLLS);
}

/// Prints a line for each value of each property, so that a value that no seed draws shows in the sums.
pub fn print(site: &Site) {
    let shape = site.shape;
    println!("settings {shape:?}");
    print_property("nodes", site.topology.founders, NODES);
    print_property("zones", shape.zones, ZONES);
    print_property("leader_zone", shape.has_leader_zone, [true]);
    let distance_ms = shape.zone_distance.as_millis() as u64;
    print_property("zone_distance_ms", distance_ms, ZONE_DISTANCES_MS);
    print_property("routers", shape.routers, ROUTERS);
    print_property("tenants", shape.tenants, TENANTS);
    print_property("idle_polls_per_process", shape.idle_polls, IDLE_POLLS);
    let flush_ms = shape.flush_time.as_millis() as u64;
    print_property("flush_ms", flush_ms, FLUSH_TIMES_MS);
    print_property("encryption", site.topology.encrypts, [true]);
    let fill_percent = site.backlog.fill_percent();
    print_property("disk_fill_percent", fill_percent, FILL_PERCENTS);
}

fn print_property<T: Copy + Display + Ord, const N: usize>(name: &str, drawn: T, values: [T; N]) {
    for value in BTreeSet::from(values) {
        println!("{SHAPE}{name}={value} {}", u8::from(value == drawn));
    }
}
