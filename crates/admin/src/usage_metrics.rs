//! Counters of each tenant's billed usage on this process, for `/metrics/tenants`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use hikyaku_metadata::TenantId;
use hikyaku_prometheus::write_family;
use hikyaku_records::UsageTotals;

/// A family of series: the middle of its name, its help, and its value.
type Family = (&'static str, &'static str, fn(&UsageTotals) -> u64);

const FAMILIES: [Family; 10] = [
    ("requests", "Billed requests.", |it| it.requests),
    (
        "standard_units",
        "Request units of 64 KiB on standard queues or without a queue.",
        |it| it.quantities.standard_units,
    ),
    (
        "fifo_units",
        "Request units of 64 KiB on FIFO queues.",
        |it| it.quantities.fifo_units,
    ),
    ("messages_sent", "Messages accepted.", |it| {
        it.quantities.messages_sent
    }),
    ("messages_received", "Messages delivered.", |it| {
        it.quantities.messages_received
    }),
    ("messages_deleted", "Successful message deletions.", |it| {
        it.quantities.messages_deleted
    }),
    (
        "sent_bytes",
        "Size of the bodies and attributes of accepted messages, in bytes.",
        |it| it.quantities.bytes_in,
    ),
    (
        "received_bytes",
        "Size of the bodies and attributes of delivered messages, in bytes.",
        |it| it.quantities.bytes_out,
    ),
    (
        "deliveries",
        "Copies delivered by topics and replays.",
        |totals| totals.quantities.deliveries,
    ),
    (
        "delivery_bytes",
        "Size of the copies delivered by topics and replays, in bytes.",
        |totals| totals.quantities.delivery_bytes,
    ),
];

/// Writes the `top` tenants of each counter, and the sum of the rest as `other`. Each counter is ranked by itself, so
/// that the sum never decreases when the ranking changes.
pub(crate) fn counters(
    totals: &BTreeMap<TenantId, UsageTotals>,
    top: usize,
    other: &str,
) -> String {
    let mut page = String::new();
    for (name, help, value) in FAMILIES {
        let name = format!("hikyaku_tenant_{name}_total");
        let mut rows: Vec<_> = totals.iter().map(|(id, it)| (*id, value(it))).collect();
        rows.sort_by_key(|(tenant, count)| (*tenant == TenantId::NONE, Reverse(*count)));
        let (mut series, mut rest) = (Vec::new(), None);
        for (rank, (tenant, count)) in rows.into_iter().enumerate() {
            if rank < top && tenant != TenantId::NONE {
                series.push((format!("tenant=\"{tenant}\""), count));
            } else {
                *rest.get_or_insert(0) += count;
            }
        }
        series.extend(rest.map(|count| (format!("tenant=\"{other}\""), count)));
        write_family(&mut page, ("counter", &name, help), series);
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_busiest_tenants_have_series_of_their_own() {
        let totals = [(1, 5), (2, 30), (3, 7)].map(|(id, requests)| {
            let totals = UsageTotals {
                requests,
                ..UsageTotals::default()
            };
            (TenantId::parse(&format!("{id:012}")).unwrap(), totals)
        });

        let mut totals = BTreeMap::from(totals);
        totals.entry(TenantId::NONE).or_default().requests = 100;

        let page = counters(&totals, 1, "_other");

        let lines = page.lines();
        let lines = lines.filter(|it| it.starts_with("hikyaku_tenant_requests_total"));
        let expected = [
            "hikyaku_tenant_requests_total{tenant=\"000000000002\"} 30",
            "hikyaku_tenant_requests_total{tenant=\"_other\"} 112",
        ];
        assert_eq!(lines.collect::<Vec<_>>(), expected);
    }
}
