//! Counts the spans that wait for the collector, and those that are dropped.
//!
//! Clients decide which of their requests and messages are traced. So that one cannot crowd out the others, a tenant may
//! have only as many spans waiting as there is free room. Spans without a tenant count as those of one more tenant.
//! So do a publisher's deliveries to other tenants: the publisher samples them and the subscribers multiply them, so neither
//! may use up the other's room.

use hikyaku_cluster::trace::{SOURCE_TENANT, TENANT};
use hikyaku_prometheus::write_metrics;
use hikyaku_tasks::Mutex;
use opentelemetry::Context;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{Span, SpanData, SpanExporter, SpanProcessor};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The shortest time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Spans on their way to the collector.
#[derive(Debug)]
pub(super) struct Counts {
    most_waiting: usize,
    waiting: Mutex<Waiting>,
    dropped: AtomicU64,
    warned_at: Mutex<Option<Instant>>,
}

#[derive(Debug, Default)]
struct Waiting {
    total: usize,
    /// Has no zeros.
    by_account: BTreeMap<Account, usize>,
}

/// Whose room a span takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Account {
    WithoutTenant,
    Tenant(u64),
    /// The deliveries of this tenant's messages to other tenants.
    DeliveriesFrom(u64),
}

fn account_of(span: &SpanData) -> Account {
    let tenant_in = |key: &str| {
        let mut attributes = span.attributes.iter();
        let attribute = attributes.find(|attribute| attribute.key.as_str() == key)?;
        attribute.value.as_str().parse().ok()
    };
    match (tenant_in(TENANT), tenant_in(SOURCE_TENANT)) {
        (Some(tenant), Some(source)) if source != tenant => Account::DeliveriesFrom(source),
        (Some(tenant), _) => Account::Tenant(tenant),
        (None, _) => Account::WithoutTenant,
    }
}

impl Counts {
    pub(super) fn new(most_waiting: usize) -> Self {
        Self {
            most_waiting,
            waiting: Mutex::default(),
            dropped: AtomicU64::new(0),
            warned_at: Mutex::new(None),
        }
    }

    /// Counts a span as waiting, if there is room for it.
    fn admit(&self, account: Account) -> bool {
        let mut waiting = self.waiting.lock();
        let own = waiting.by_account.get(&account).copied().unwrap_or(0);
        if own >= self.most_waiting - waiting.total {
            return false;
        }
        waiting.by_account.insert(account, own + 1);
        waiting.total += 1;
        true
    }

    fn release(&self, accounts: &[Account]) {
        let mut waiting = self.waiting.lock();
        waiting.total -= accounts.len();
        for account in accounts {
            let own = waiting.by_account.get_mut(account);
            *own.expect("an exported span was admitted") -= 1;
        }
        waiting.by_account.retain(|_, own| *own > 0);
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
        if self.counts.admit(account_of(&span)) {
            self.queue.on_end(span);
        } else {
            self.counts
                .drop_spans(1, &"a tenant's share of the export queue is full");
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
        let accounts: Vec<_> = spans.iter().map(account_of).collect();
        let exported = self.exporter.export(spans).await;
        self.counts.release(&accounts);
        if let Err(error) = &exported {
            self.counts.drop_spans(accounts.len(), error);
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
    use opentelemetry::KeyValue;
    use opentelemetry::trace::{Span as _, Tracer, TracerProvider};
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

    /// The room for one tenant: half of the queue.
    const ROOM: usize = 4;

    /// A provider that exports only when it is flushed.
    fn provider() -> (SdkTracerProvider, Arc<Counts>) {
        let counts = Arc::new(Counts::new(2 * ROOM));
        let exporter = CountingExporter::new(Refusing, Arc::clone(&counts));
        let seldom = BatchConfigBuilder::default()
            .with_max_export_batch_size(4 * ROOM)
            .with_scheduled_delay(Duration::from_secs(3_600));
        let queue = BatchSpanProcessor::new(exporter, seldom.build());
        let provider = SdkTracerProvider::builder()
            .with_span_processor(CountingQueue::new(queue, Arc::clone(&counts)))
            .build();
        (provider, counts)
    }

    #[test]
    fn spans_that_are_refused_or_find_no_room_are_counted() {
        let (provider, counts) = provider();
        let tracer = provider.tracer("test");
        let dropped = || counts.dropped.load(Ordering::Relaxed);
        for _ in 0..ROOM + 3 {
            drop(tracer.start("span"));
        }
        assert_eq!(dropped(), 3);
        provider.force_flush().unwrap_err();
        assert_eq!(dropped(), ROOM as u64 + 3);
        assert!(counts.waiting.lock().by_account.is_empty());
        drop(tracer.start("there is room again"));
        assert_eq!(dropped(), ROOM as u64 + 3);
    }

    #[test]
    fn a_tenant_with_many_spans_leaves_room_for_the_others() {
        let (provider, counts) = provider();
        let tracer = provider.tracer("test");
        for tenant in ["000000000001", "000000000002", "000000000003"] {
            for _ in 0..10 * ROOM {
                tracer
                    .start("span")
                    .set_attribute(KeyValue::new(TENANT, tenant));
            }
        }
        let shares = BTreeMap::from([
            (Account::Tenant(1), ROOM),
            (Account::Tenant(2), ROOM / 2),
            (Account::Tenant(3), ROOM / 4),
        ]);
        assert_eq!(counts.waiting.lock().by_account, shares);
    }

    #[test]
    fn deliveries_to_another_tenant_leave_room_for_both_tenants() {
        let (provider, counts) = provider();
        let tracer = provider.tracer("test");
        for _ in 0..10 * ROOM {
            let mut delivery = tracer.start("deliver to queue");
            delivery.set_attribute(KeyValue::new(SOURCE_TENANT, "000000000001"));
            delivery.set_attribute(KeyValue::new(TENANT, "000000000002"));
        }
        let dropped = counts.dropped.load(Ordering::Relaxed);
        for tenant in ["000000000001", "000000000002"] {
            let mut request = tracer.start("SendMessage");
            request.set_attribute(KeyValue::new(TENANT, tenant));
        }
        assert_eq!(counts.dropped.load(Ordering::Relaxed), dropped);
    }
}
