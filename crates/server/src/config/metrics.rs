//! The queues that have metrics of their own.
//!
//! A queue is written `TENANT/NAME`. `/metrics` needs no credentials, so it shows only the names of configured queues.

use super::value::Value;
use hikyaku_gateway::ShownQueue;
use hikyaku_metadata::TenantId;
use hikyaku_sqs::queue_name::QueueName;

/// The highest number of queues with metrics of their own. Each has 15 series.
pub(super) const QUEUES_MAX: usize = 100;

/// The configuration of metrics.
#[derive(Clone, Debug)]
pub struct MetricsConfig {
    /// Queues with metrics of their own; all others are counted together.
    pub queues: Vec<ShownQueue>,
    /// Whether the client port serves `/metrics`. The admin port always does.
    pub on_client_port: bool,
}

impl Default for MetricsConfig {
    fn default() -> Self {
        Self {
            queues: Vec::new(),
            on_client_port: true,
        }
    }
}

impl Value for ShownQueue {
    fn parse(text: &str) -> Result<Self, String> {
        let (tenant, name) = text.split_once('/').ok_or("expected TENANT/NAME")?;
        let tenant = TenantId::parse(tenant).map_err(|error| error.to_string())?;
        let name = QueueName::try_new(name)
            .ok_or_else(|| format!("{name:?} is not a valid queue name"))?;
        let name = name.as_str().to_owned();
        Ok(Self { tenant, name })
    }

    fn show(&self) -> String {
        format!("{}/{}", self.tenant, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::{ShownQueue, Value};

    #[test]
    fn queues_read_back_as_shown() {
        let text = "000000000000/orders,123456789012/pay.fifo";
        let queues = Vec::<ShownQueue>::parse(text).unwrap();
        assert_eq!(queues.len(), 2);
        assert_eq!(queues.show(), text);
    }

    #[test]
    fn what_names_no_queue_is_refused() {
        for text in ["orders", "1/orders", "000000000000/", "000000000000/a b"] {
            assert!(Vec::<ShownQueue>::parse(text).is_err(), "{text}");
        }
    }
}
