//! Reads the span that a request or a message names, from the headers of W3C Trace Context and AWS X-Ray.
//!
//! Clients choose these texts. Reading one takes bounded time and no memory, and keeps only two ids and a flag.

use std::fmt;
use std::num::{NonZeroU64, NonZeroU128};

/// The name of the HTTP header of W3C Trace Context, and of the message attribute with the same value.
pub const TRACEPARENT: &str = "traceparent";

/// A longer header is ignored. A `traceparent` has 55 bytes, and an X-Ray header without custom fields 74.
const HEADER_BYTES_MAX: usize = 1_024;

/// A span of a trace. It is displayed as a `traceparent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceContext {
    /// The id of the trace.
    pub trace_id: NonZeroU128,
    /// The id of the span.
    pub span_id: NonZeroU64,
    /// Whether the trace is recorded.
    pub is_sampled: bool,
}

impl TraceContext {
    /// Reads `00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01`. Later versions may have more fields.
    pub fn from_traceparent(header: &str) -> Option<Self> {
        let mut fields = bounded(header)?.trim().split('-');
        let version = hexadecimal(fields.next()?, 2)?;
        let trace_id = hexadecimal(fields.next()?, 32)?;
        let span_id = hexadecimal(fields.next()?, 16)?;
        let flags = hexadecimal(fields.next()?, 2)?;
        if version == 0xff || (version == 0 && fields.next().is_some()) {
            return None;
        }
        Self::try_new(trace_id, span_id, flags & 1 == 1)
    }

    /// Reads `Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1`. Load balancers send the root
    /// alone, which names no span.
    pub fn from_xray(header: &str) -> Option<Self> {
        let header = bounded(header)?;
        let field = |name| {
            let mut fields = header.split(';').map(str::trim);
            fields.find_map(|field| field.strip_prefix(name))
        };
        let is_sampled = match field("Sampled=")? {
            "1" => true,
            "0" => false,
            _ => return None,
        };
        let (time, unique) = field("Root=1-")?.split_once('-')?;
        let trace_id = hexadecimal(time, 8)? << 96 | hexadecimal(unique, 24)?;
        Self::try_new(trace_id, hexadecimal(field("Parent=")?, 16)?, is_sampled)
    }

    /// Reads whichever header is valid. `traceparent` comes first, because Lambda and load balancers add X-Ray headers of
    /// their own, and because all messages of a batch share the X-Ray header of their request.
    pub fn from_either(traceparent: Option<&str>, xray: Option<&str>) -> Option<Self> {
        let standard = traceparent.and_then(Self::from_traceparent);
        standard.or_else(|| Self::from_xray(xray?))
    }

    fn try_new(trace_id: u128, span_id: u128, is_sampled: bool) -> Option<Self> {
        Some(Self {
            trace_id: NonZeroU128::new(trace_id)?,
            span_id: NonZeroU64::new(span_id.try_into().ok()?)?,
            is_sampled,
        })
    }
}

impl fmt::Display for TraceContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags = u8::from(self.is_sampled);
        write!(
            f,
            "00-{:032x}-{:016x}-{flags:02x}",
            self.trace_id, self.span_id
        )
    }
}

fn bounded(header: &str) -> Option<&str> {
    (header.len() <= HEADER_BYTES_MAX).then_some(header)
}

/// A number of exactly so many digits, without a sign.
fn hexadecimal(text: &str, digits: usize) -> Option<u128> {
    if text.len() != digits || !text.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }
    u128::from_str_radix(text, 16).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{ProptestConfig, any, proptest};

    use super::{HEADER_BYTES_MAX, TraceContext};

    const STANDARD: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    const XRAY: &str = "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1";
    const XRAY_AS_STANDARD: &str = "00-5759e988bd862e3fe1be46a994272793-53995c3f42cd8ad8-01";

    fn read(traceparent: &str, xray: &str) -> Option<String> {
        let context = TraceContext::from_either(Some(traceparent), Some(xray));
        context.map(|context| context.to_string())
    }

    #[test]
    fn a_valid_traceparent_comes_before_the_xray_header() {
        assert_eq!(read(STANDARD, XRAY).unwrap(), STANDARD);
        assert_eq!(read("00-1-2", XRAY).unwrap(), XRAY_AS_STANDARD);
        let unsampled = STANDARD.replace("-01", "-00");
        assert_eq!(read(&unsampled, XRAY).unwrap(), unsampled);
    }

    #[test]
    fn only_later_versions_may_have_more_fields() {
        let later = STANDARD.replacen("00", "01", 1) + "-more";
        assert_eq!(read(&later, "").unwrap(), STANDARD);
        assert_eq!(read(&format!("{STANDARD}-more"), ""), None);
    }

    #[test]
    fn what_names_no_span_is_ignored() {
        for (valid, invalid) in [
            ("00-", "ff-"),
            ("00-", "0x-"),
            ("4bf92f3577b34da6a3ce929d0e0e4736", &"0".repeat(32)),
            ("00f067aa0ba902b7", &"0".repeat(16)),
            ("4736", "473"),
            ("-4b", "-+b"),
            ("-01", "-x1"),
            ("-01", ""),
        ] {
            assert_eq!(
                read(&STANDARD.replace(valid, invalid), ""),
                None,
                "{invalid}"
            );
        }
        let long = format!("{};Sampled", "x".repeat(HEADER_BYTES_MAX));
        for (valid, invalid) in [
            ("Root=1", "Root=2"),
            (";Parent=53995c3f42cd8ad8", ""),
            (";Sampled=1", ""),
            ("Sampled=1", "Sampled=?"),
            ("Sampled", &format!(";{long}")),
        ] {
            assert_eq!(read("", &XRAY.replace(valid, invalid)), None, "{invalid}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn both_headers_read_back_as_written(trace_id in 1..=u128::MAX, span_id in 1..=u64::MAX, is_sampled in any::<bool>()) {
            let context = TraceContext::try_new(trace_id, span_id.into(), is_sampled);
            assert_eq!(TraceContext::from_traceparent(&context.unwrap().to_string()), context);
            let digits = format!("{trace_id:032x}");
            let (time, unique) = digits.split_at(8);
            let flag = u8::from(is_sampled);
            let xray = format!("Sampled={flag}; Parent={span_id:016x};Lineage=a:1;Root=1-{time}-{unique}");
            assert_eq!(TraceContext::from_xray(&xray), context);
        }

        #[test]
        fn nothing_but_ids_and_a_flag_is_kept_of_a_damaged_header(
            position in 0..STANDARD.len() - 2,
            removed in 0..3_usize,
            inserted in "[0aF;=+ \r\né😀-]{0,3}",
        ) {
            let damage = |header: &str| [&header[..position], &inserted, &header[position + removed..]].concat();
            for written in [read(&damage(STANDARD), ""), read("", &damage(XRAY))].into_iter().flatten() {
                assert_eq!(written.len(), STANDARD.len());
                assert!(written.bytes().all(|byte| b"0123456789abcdef-".contains(&byte)));
            }
        }
    }
}
