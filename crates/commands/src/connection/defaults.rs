//! Environment variables and default values of the connection flags.

pub const ADMIN_ADDRESS: &str = "HIKYAKU_ADMIN_ADDRESS";
pub const ADMIN_CA_FILE: &str = "HIKYAKU_ADMIN_CA_FILE";
pub const ADMIN_TOKEN_FILE: &str = "HIKYAKU_ADMIN_TOKEN_FILE";
pub const CONTEXT: &str = "HIKYAKU_CONTEXT";

/// Where `hikyaku dev` and most nodes answer operators.
pub const DEFAULT_ADDRESS: &str = "127.0.0.1:9326";

/// The tenant of a cluster that has no others.
pub const DEFAULT_TENANT: &str = "000000000000";
