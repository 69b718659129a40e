//! The configuration of a node: one value per key, each with a unit, a default and a known origin.
//!
//! Each section has a file with its type and defaults, and `node_config` puts them together. Keys, their
//! texts and where they may come from are in `keys`; `load` reads and layers them; `rules` compares values
//! with each other.

mod admin;
mod auth;
mod clients;
mod cluster;
mod encryption;
mod keys;
mod limits;
mod load;
mod log;
mod metrics;
mod node_config;
mod resources;
mod rules;
mod service_links;
mod tls;
mod topics;
mod traces;
mod users;
mod value;

pub use admin::AdminConfig;
pub(crate) use auth::check_secret;
pub use auth::{AuthConfig, ConfiguredKey, SECRET_MIN_BYTES, Secret};
pub use clients::{PageOrigin, PublicUrl};
pub use cluster::{ClusterConfig, PeerAddress, PeerTlsConfig, Roles};
pub use encryption::{EncryptionConfig, TransitAddress, TransitConfig};
pub use keys::{KEYS, Key};
pub use limits::Limits;
pub use load::{ConfigError, Loaded, Origin, Preset};
pub use log::{LogFilter, LogFormat, LogOutput};
pub use metrics::MetricsConfig;
pub use node_config::Config;
pub use resources::Resources;
pub use tls::TlsConfig;
pub use topics::TopicsConfig;
pub use traces::{Collector, SampleRatio, TracesConfig};
pub use users::ConfiguredUser;
