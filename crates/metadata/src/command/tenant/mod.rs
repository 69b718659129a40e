//! Commands about tenants and their access keys.

pub(crate) mod change;
pub(crate) mod change_access_key;
pub(crate) mod conditional;
pub(crate) mod create_access_key;
pub(crate) mod create_tenant;
pub(crate) mod erase_labels;
pub(crate) mod restrict_access_key;
pub(crate) mod set_plan;
pub(crate) mod set_tenant_state;
pub(crate) mod tokens;
pub(crate) mod update_tenant;
