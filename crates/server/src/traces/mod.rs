//! Sends the spans of traced requests to a collector.

mod counts;
mod exporter;

pub(crate) use exporter::Exporter;
