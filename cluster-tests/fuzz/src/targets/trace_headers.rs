//! The trace headers of requests and messages.

use hikyaku_trace_context::TraceContext;

use crate::memory::Bound;
use crate::target::{Seen, Target};

const SEEDS: [&str; 4] = [
    "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01",
    " 01-0123456789ABCDEF0123456789abcdef-0123456789abcdef-00-more",
    "Root=1-01234567-89abcdef0123456789abcdef;Parent=0123456789abcdef;Sampled=1",
    "Sampled=0; Parent=0123456789abcdef;Lineage=a:1;Root=1-01234567-89abcdef0123456789abcdef",
];

#[rustfmt::skip] // a table
const WORDS: &[&str] = &[
    "-", ";", "=", " ", "+", "\r\n", "\u{e9}", "00", "ff", "0000000000000000", "Root=1-", "Parent=", "Sampled=",
];

/// W3C Trace Context and AWS X-Ray. The ids that are passed on must come from the header.
pub const HEADERS: Target = Target {
    name: "trace_headers",
    seeds: || SEEDS.map(|seed| seed.as_bytes().to_vec()).to_vec(),
    words: WORDS,
    memory: Bound {
        fixed: 16 << 10,
        per_byte: 4,
    },
    judge: || Box::new(judge),
};

fn judge(input: &[u8]) -> Seen {
    let Ok(header) = std::str::from_utf8(input) else {
        return Seen::refused("not UTF-8");
    };
    let Some(context) = TraceContext::from_either(Some(header), Some(header)) else {
        return Seen::refused("no span");
    };
    let written = context.to_string();
    assert_eq!(TraceContext::from_traceparent(&written), Some(context));
    let digits = header.to_ascii_lowercase().replace('-', "");
    assert!(digits.contains(&format!("{:032x}", context.trace_id)));
    assert!(digits.contains(&format!("{:016x}", context.span_id)));
    Seen::accepted((
        context.is_sampled,
        TraceContext::from_xray(header).is_some(),
    ))
}
