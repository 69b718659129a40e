//! Has no code. Its manifest gives all development builds the same library features, so that each library is compiled once.
//!
//! Cargo enables the features that the selected packages ask for. Without this package, `cargo run`, `cargo test --workspace`
//! and each `cargo test -p` would compile their own variants of tokio, and of everything above it. It is a default member and
//! a dev-dependency of every member that builds the product, so
//! `cargo install` and `cargo build --package hikyaku` do not see it.
//!
//! The test `builds::` names what the manifest lacks.
