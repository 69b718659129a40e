//! The response of `/readyz`.
//!
//! A node without room for new messages is ready as well: consumers still have to reach it to delete messages.

use std::sync::atomic::Ordering;

use hikyaku_cluster::Node;

use super::Gateway;
use crate::http::connection::Response;
use crate::http::responses::text;

impl Gateway {
    /// `/readyz`: whether a load balancer should send clients here, and if not, why.
    pub(super) fn readiness(&self, stopping: bool) -> Response {
        match self.node() {
            _ if stopping || self.draining.load(Ordering::Relaxed) => {
                text(503, "not ready: stopping\n")
            }
            None => text(
                503,
                format!("not ready: {}\n", *self.startup_status.borrow()),
            ),
            Some(node) => match node.unready_reason() {
                None if !self.startup_gate.is_open() => text(503, "not ready: creating queues\n"),
                None => text(200, ready(node)),
                Some(reason) => text(503, format!("not ready: {reason}\n")),
            },
        }
    }
}

/// The text for a node that is ready, with a line for each resource that is used up.
fn ready(node: &Node) -> String {
    let space = node.disk_space().filter(|space| space.refuses_sends());
    let free_bytes = space.map(|space| space.free_bytes);
    answer(free_bytes, node.is_short_of_memory())
}

/// `free_on_full_disk` is the free space of a full disk in bytes; `None` while the disk has room.
fn answer(free_on_full_disk: Option<u64>, memory_is_used_up: bool) -> String {
    let mut answer = "ready\n".to_owned();
    if let Some(free) = free_on_full_disk {
        answer.push_str(&format!(
            "the disk is too full for new messages: {free} bytes are free\n"
        ));
    }
    if memory_is_used_up {
        answer.push_str("limits.memory_bytes is exhausted: sends are throttled\n");
    }
    answer
}

#[cfg(test)]
mod tests {
    use super::answer;

    #[test]
    fn a_node_that_is_ready_names_what_is_used_up() {
        assert_eq!(answer(None, false), "ready\n");
        let both = answer(Some(4096), true);
        let lines: Vec<&str> = both.lines().collect();
        assert_eq!(lines.len(), 3);
        assert!(lines[1].contains("disk") && lines[1].contains("4096"));
        assert!(lines[2].contains("limits.memory_bytes"));
    }
}
