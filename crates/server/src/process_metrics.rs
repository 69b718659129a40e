//! Metrics of the process itself.

use hikyaku_prometheus::{write_family, write_metrics};

use crate::process_resources::resident_bytes;

/// Writes them to the page `/metrics`. Only Linux has a sample of the memory.
pub fn write(page: &mut String) {
    write_metrics! { page;
        gauge hikyaku_build_info[version] "Always 1; the label is the version of this node or router." =>
            [(env!("CARGO_PKG_VERSION"), 1)];
    }
    // Prometheus's client libraries use this name, so general dashboards find it.
    let name = "process_resident_memory_bytes";
    let help = "Resident memory of this process, in bytes; only on Linux.";
    let sample = resident_bytes().map(|bytes| ("", bytes));
    write_family(page, ("gauge", name, help), sample);
}
