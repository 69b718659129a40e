//! Backups of a cluster.
