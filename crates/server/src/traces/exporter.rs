//! The exporter of spans: a queue in memory, and a thread that sends what is in it every second.
//!
//! A request never waits for it. Spans that find no room in the queue are dropped, and so are those that a collector does not
//! take.

use super::counts::{CountingExporter, CountingQueue, Counts};
use crate::config::Config;
use crate::error::RunError;
use crate::listeners::clients::ClientListener;
use hikyaku_cluster::trace;
use hikyaku_net::GrpcConnector;
use hikyaku_net::tls::system_roots;
use hikyaku_tasks::blocking;
use opentelemetry::{KeyValue, global};
use opentelemetry_otlp::{
    OTEL_EXPORTER_OTLP_TIMEOUT, OTEL_EXPORTER_OTLP_TIMEOUT_DEFAULT,
    OTEL_EXPORTER_OTLP_TRACES_TIMEOUT, SpanExporter, WithTonicConfig,
};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::resource::{EnvResourceDetector, ResourceDetector};
use opentelemetry_sdk::trace::{
    BatchConfigBuilder, BatchSpanProcessor, Sampler, SdkTracerProvider,
};
use std::env;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::{ClientTlsConfig, Endpoint};

/// The most spans that wait for the collector, with those that are on their way: about four megabytes. One tenant
/// gets at most half.
const QUEUE_SPANS: usize = 4_096;

/// The most spans in one request to the collector. So many are sent without waiting for the interval.
const BATCH_SPANS: usize = 512;

/// How often spans are sent.
const SEND_INTERVAL: Duration = Duration::from_secs(1);

/// How long a node that stops sends the spans that are left.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends spans while the node runs.
pub(crate) struct Exporter(Option<SdkTracerProvider>);

impl Exporter {
    /// Starts to send the spans of this process, if a collector is configured. Needs a runtime.
    pub(crate) fn start(
        config: &Config,
        node: u64,
        clients: &ClientListener,
    ) -> Result<Self, RunError> {
        let Some(collector) = &config.traces.endpoint else {
            return Ok(Self(None));
        };
        let exporter =
            span_exporter(&collector.0).map_err(|error| RunError::Traces(error.to_string()))?;
        let counts = Arc::new(Counts::new(QUEUE_SPANS));
        let batches = BatchConfigBuilder::default()
            .with_max_queue_size(QUEUE_SPANS)
            .with_max_export_batch_size(BATCH_SPANS)
            .with_scheduled_delay(SEND_INTERVAL);
        let exporter = CountingExporter::new(exporter, Arc::clone(&counts));
        let queue = BatchSpanProcessor::new(exporter, batches.build());
        let attributes = [
            KeyValue::new("service.instance.id", format!("{node:016x}")),
            KeyValue::new("service.version", config.release.clone()),
        ];
        let name = service_name(
            env::var("OTEL_SERVICE_NAME").ok(),
            &EnvResourceDetector::new().detect(),
        );
        let resource = Resource::builder()
            .with_service_name(name)
            .with_attributes(attributes);
        let provider = SdkTracerProvider::builder()
            .with_span_processor(CountingQueue::new(queue, Arc::clone(&counts)))
            // The gateway has decided it before there is a span.
            .with_sampler(Sampler::AlwaysOn)
            .with_resource(resource.build())
            .build();
        global::set_tracer_provider(provider.clone());
        trace::enable();
        clients
            .gateway
            .add_metrics(Arc::new(move |page| counts.write(page)));
        Ok(Self(Some(provider)))
    }

    /// Sends what is left, as far as the collector takes it in time.
    pub(crate) async fn stop(self) {
        if let Some(provider) = self.0 {
            let flushed = blocking(move || provider.shutdown_with_timeout(FLUSH_TIMEOUT)).await;
            if let Err(error) = flushed {
                tracing::warn!(%error, "failed to flush spans during shutdown");
            }
        }
    }
}

/// `variable` is `OTEL_SERVICE_NAME`, which overrides `attributes`, those of `OTEL_RESOURCE_ATTRIBUTES`.
fn service_name(variable: Option<String>, attributes: &Resource) -> String {
    let attribute = attributes.get(&"service.name".into());
    let mut names = variable
        .into_iter()
        .chain(attribute.map(|name| name.to_string()));
    names
        .find(|name| !name.is_empty())
        .unwrap_or_else(|| "hikyaku".to_owned())
}

/// Without CA certificates the exporter trusts no collector, so its spans are dropped and counted.
fn span_exporter(url: &str) -> Result<SpanExporter, Box<dyn Error>> {
    // The library applies these variables only to a channel of its own, which would wait for a silent address.
    let timeout = [
        OTEL_EXPORTER_OTLP_TRACES_TIMEOUT,
        OTEL_EXPORTER_OTLP_TIMEOUT,
    ]
    .into_iter()
    .find_map(|name| env::var(name).ok()?.parse().ok())
    .map_or(OTEL_EXPORTER_OTLP_TIMEOUT_DEFAULT, Duration::from_millis);
    let mut endpoint = Endpoint::from_shared(url.to_owned())?.timeout(timeout);
    if url.starts_with("https:") {
        let roots = system_roots().roots;
        if roots.is_empty() {
            tracing::error!(
                "no CA certificates for traces.endpoint, so all spans are dropped; install them or set SSL_CERT_FILE, then restart"
            );
        }
        endpoint = endpoint.tls_config(ClientTlsConfig::new().trust_anchors(roots))?;
    }
    let channel = endpoint.connect_with_connector_lazy(GrpcConnector(timeout));
    let exporter = SpanExporter::builder().with_tonic().with_channel(channel);
    Ok(exporter.build()?)
}

#[cfg(test)]
mod tests {
    use super::{Resource, service_name};

    #[test]
    fn the_environment_names_the_service() {
        let none = Resource::builder_empty().build();
        let named = Resource::builder_empty()
            .with_service_name("attribute")
            .build();
        assert_eq!(
            service_name(Some("variable".to_owned()), &named),
            "variable"
        );
        assert_eq!(service_name(Some(String::new()), &named), "attribute");
        assert_eq!(service_name(None, &named), "attribute");
        assert_eq!(service_name(None, &none), "hikyaku");
    }
}
