//! The tests that read only sources, manifests or the manual.

mod architecture;
mod builds;
mod citations;
mod generated;
mod import_circles;
mod pages;
mod version;
