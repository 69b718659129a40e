//! Counts the spans that wait for the collector, and those that are dropped.

use hikyaku_prometheus::write_metrics;
use hikyaku_tasks::Mutex;
use opentelemetry::Context;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{Span, SpanData, SpanExporter, SpanProcessor};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// The shortest time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Spans on their way to the collector.
#[derive(Debug)]
pub(super) struct Counts {
    most_waiting: usize,
    waiting: AtomicUsize,
    dropped: AtomicU64,
    warned_at: Mutex<Option<Instant>>,
}

impl Counts {
    pub(super) fn new(most_waiting: usize) -> Self {
        Self {
            most_waiting,
            waiting: AtomicUsize::new(0),
            dropped: AtomicU64::new(0),
            warned_at: Mutex::new(None),
        }
    }

    fn drop_spans(&self, count: usize, reason: &dyn std::fmt::Display) {
        let dropped = self.dropped.fetch_add(count as u64, Ordering::Relaxed) + count as u64;
        let mut warned_at = self.warned_at.lock();
        if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned_at = Some(Instant::now());
            tracing::warn!(dropped, %reason, "failed to export spans to traces.endpoint; dropping them");
        }
    }

    /// Writes the metric of dropped spans.
    pub(super) fn write(&self, page: &mut String) {
        write_metrics! { page;
            counter hikyaku_trace_spans_dropped_total "Spans dropped without reaching the collector." =>
                self.dropped.load(Ordering::Relaxed);
        }
    }
}

/// A queue of spans that drops and counts those for which there is no room.
#[derive(Debug)]
pub(super) struct CountingQueue<Q> {
    queue: Q,
    counts: Arc<Counts>,
}

impl<Q> CountingQueue<Q> {
    pub(super) fn new(queue: Q, counts: Arc<Counts>) -> Self {
        Self { queue, counts }
    }
}

impl<Q: SpanProcessor> SpanProcessor for CountingQueue<Q> {
    fn on_start(&self, span: &mut Span, context: &Context) {
        self.queue.on_start(span, context);
    }

    fn on_end(&self, span: SpanData) {
        let waiting = self.counts.waiting.fetch_add(1, Ordering::Relaxed);
        if waiting < self.counts.most_waiting {
            self.queue.on_end(span);
        } else {
            self.counts.waiting.fetch_sub(1, Ordering::Relaxed);
            self.counts.drop_spans(1, &"the export queue is full");
        }
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.queue.force_flush()
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.queue.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.queue.set_resource(resource);
    }
}

/// An exporter that counts the spans that the collector does not take.
#[derive(Debug)]
pub(super) struct CountingExporter<E> {
    exporter: E,
    counts: Arc<Counts>,
}

impl<E> CountingExporter<E> {
    pub(super) fn new(exporter: E, counts: Arc<Counts>) -> Self {
        Self { exporter, counts }
    }
}

impl<E: SpanExporter> SpanExporter for CountingExporter<E> {
    async fn export(&self, spans: Vec<SpanData>) -> OTelSdkResult {
        let count = spans.len();
        let exported = self.exporter.export(spans).await;
        self.counts.waiting.fetch_sub(count, Ordering::Relaxed);
        if let Err(error) = &exported {
            self.counts.drop_spans(count, error);
        }
        exported
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.exporter.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.exporter.set_resource(resource);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use opentelemetry::trace::{Tracer, TracerProvider};
    use opentelemetry_sdk::error::OTelSdkError;
    use opentelemetry_sdk::trace::{BatchConfigBuilder, BatchSpanProcessor, SdkTracerProvider};

    /// A collector that takes nothing.
    #[derive(Debug)]
    struct Refusing;

    impl SpanExporter for Refusing {
        async fn export(&self, _: Vec<SpanData>) -> OTelSdkResult {
            Err(OTelSdkError::InternalFailure("refused".to_owned()))
        }
    }

    #[test]
    fn spans_that_are_refused_or_find_no_room_are_counted() {
        const ROOM: usize = 4;
        let counts = Arc::new(Counts::new(ROOM));
        let exporter = CountingExporter::new(Refusing, Arc::clone(&counts));
        let seldom = BatchConfigBuilder::default()
            .with_max_export_batch_size(2 * ROOM)
            .with_scheduled_delay(Duration::from_secs(3_600));
        let queue = BatchSpanProcessor::new(exporter, seldom.build());
        let provider = SdkTracerProvider::builder()
            .with_span_processor(CountingQueue::new(queue, Arc::clone(&counts)))
            .build();
        let tracer = provider.tracer("test");
        let dropped = || counts.dropped.load(Ordering::Relaxed);
        for _ in 0..ROOM + 3 {
            drop(tracer.start("span"));
        }
        assert_eq!(dropped(), 3);
        provider.force_flush().unwrap_err();
        assert_eq!(dropped(), ROOM as u64 + 3);
        drop(tracer.start("there is room again"));
        assert_eq!(dropped(), ROOM as u64 + 3);
    }
}
