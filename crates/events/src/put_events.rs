//! The entries of `PutEvents`. A broken constraint fails the request; an invalid event fails only its entry.

use std::ops::Range;

use hikyaku_aws::arn::Regions;
use hikyaku_aws::constraint::Member;
use hikyaku_aws::protocol::members::Entries;
use serde::{Deserialize, Serialize};

use crate::arn::BusRef;
use crate::error::EventsError;
use crate::event::Event;
use crate::json::is_json;

/// The most entries of a request, and their total size.
const ENTRIES_MAX: usize = 10;
const TOTAL_BYTES_MAX: usize = 1 << 20;

/// What a `Time` adds to the size of its entry.
const TIME_BYTES: usize = 14;

/// The longest resource and trace header, in characters.
const RESOURCE_MAX: usize = 2048;
const TRACE_HEADER_MAX: usize = 500;

/// The years 1 to 9999, which RFC 3339 can express, in seconds since the epoch.
const TIME_RANGE: Range<i64> = -62_135_596_800..253_402_300_800;

/// An entry of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its bus.
    pub bus: BusRef,
    /// Its X-Ray trace header.
    pub trace_header: Option<String>,
    /// Its size, as AWS computes it.
    pub bytes: usize,
    /// Its event, or why that is invalid.
    pub event: Result<Event, EntryError>,
}

/// Why an entry failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct EntryError {
    /// AWS's code.
    pub error_code: &'static str,
    /// The message for the client.
    pub error_message: String,
}

/// The response, which has status 200 even if every entry failed.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct PutEventsResponse {
    failed_entry_count: usize,
    entries: Vec<EntryResult>,
}

#[derive(Debug, Serialize)]
#[serde(untagged, rename_all_fields = "PascalCase")]
enum EntryResult {
    Accepted { event_id: String },
    Failed(EntryError),
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct WireEntry {
    source: Option<String>,
    detail_type: Option<String>,
    detail: Option<String>,
    time: Option<f64>,
    resources: Option<Vec<String>>,
    event_bus_name: Option<String>,
    trace_header: Option<String>,
}

impl PutEventsResponse {
    /// The response with each entry's event id or error, in the order of the request.
    #[must_use]
    pub fn of(results: Vec<Result<String, EntryError>>) -> Self {
        let failed_entry_count = results.iter().filter(|result| result.is_err()).count();
        let entries = results.into_iter().map(|result| match result {
            Ok(event_id) => EntryResult::Accepted { event_id },
            Err(error) => EntryResult::Failed(error),
        });
        Self {
            failed_entry_count,
            entries: entries.collect(),
        }
    }
}

impl EntryError {
    /// An error with this code and message.
    pub fn new(error_code: &'static str, message: impl Into<String>) -> Self {
        Self {
            error_code,
            error_message: message.into(),
        }
    }

    fn invalid_argument(name: &str, reason: &str) -> Self {
        let message = format!("Parameter {name} is not valid. Reason: {name} is {reason}.");
        Self::new("InvalidArgument", message)
    }
}

pub(crate) fn parse(
    entries: Option<Entries<WireEntry>>,
    regions: Option<Regions<'_>>,
) -> Result<Vec<Entry>, EventsError> {
    let entries = Member("entries").required(entries)?.0;
    Member("entries").count(entries.len(), 1, ENTRIES_MAX)?;
    if entries.iter().map(WireEntry::bytes).sum::<usize>() > TOTAL_BYTES_MAX {
        let message = "Total size of the entries in the request is over the limit.";
        return Err(EventsError::validation(message));
    }
    (1..)
        .zip(entries)
        .map(|(position, entry)| entry.parse(position, regions))
        .collect()
}

impl WireEntry {
    fn bytes(&self) -> usize {
        let texts = [&self.source, &self.detail_type, &self.detail]
            .into_iter()
            .flatten();
        let texts = texts.chain(self.resources.iter().flatten());
        texts.map(String::len).sum::<usize>() + self.time.map_or(0, |_| TIME_BYTES)
    }

    fn parse(
        mut self,
        position: usize,
        regions: Option<Regions<'_>>,
    ) -> Result<Entry, EventsError> {
        for resource in self.resources.iter().flatten() {
            Member(format_args!("entries.{position}.member.resources")).length(
                resource,
                0,
                RESOURCE_MAX,
            )?;
        }
        Member(format_args!("entries.{position}.member.traceHeader")).optional_length(
            self.trace_header.as_deref(),
            1,
            TRACE_HEADER_MAX,
        )?;
        let bus = BusRef::parse(
            &Member(format_args!("entries.{position}.member.eventBusName")),
            self.event_bus_name.as_deref(),
            regions,
        )?;
        Ok(Entry {
            bus,
            trace_header: self.trace_header.take(),
            bytes: self.bytes(),
            event: self.into_event(),
        })
    }

    fn into_event(self) -> Result<Event, EntryError> {
        let required = |name: &str, text: Option<String>| {
            let text = text.filter(|text| !text.is_empty());
            text.ok_or_else(|| EntryError::invalid_argument(name, "a required argument"))
        };
        let source = required("Source", self.source)?;
        let detail_type = required("DetailType", self.detail_type)?;
        let detail = required("Detail", self.detail)?;
        if !detail.trim_start().starts_with('{') || !is_json(&detail) {
            return Err(EntryError::new("MalformedDetail", "Detail is malformed."));
        }
        if source.starts_with("aws.") {
            return Err(EntryError::new(
                "NotAuthorizedForSourceException",
                "Not authorized for the source.",
            ));
        }
        let time_seconds = self.time.map(|seconds| seconds.floor() as i64);
        if time_seconds.is_some_and(|seconds| !TIME_RANGE.contains(&seconds)) {
            return Err(EntryError::invalid_argument("Time", "out of range"));
        }
        Ok(Event {
            source,
            detail_type,
            detail: hikyaku_pattern::compact(&detail),
            resources: self.resources.unwrap_or_default(),
            time_seconds,
        })
    }
}
