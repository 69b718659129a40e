//! Injects nothing, and records each interruption of the service as an external fault.

use std::time::Duration;

use tokio::time::sleep;

use crate::plan::Fault;
use crate::report::{FaultLog, FaultRecord};
use crate::session::{OUTAGE_LIMIT, Session, millis};

/// Interruptions that are closer together count as one.
const WINDOW: Duration = Duration::from_secs(1);

/// Runs until the time is up and the service works, or until the run is stopped.
pub async fn run(session: &Session<'_>) -> FaultLog {
    let mut log = FaultLog::default();
    let mut current: Option<FaultRecord> = None;
    // The longest wait of a window in normal operation, smoothed; a distant endpoint is always slow.
    let mut usual = None;
    while let Some(()) = session.unless_stopped(sleep(WINDOW)).await {
        let (window, now_ms) = (session.meter.take_window(), session.now_ms());
        let wait = window.longest_wait;
        let normal: &mut Duration = usual.get_or_insert(wait.min(WINDOW / 2));
        if window.shows_fault(*normal) {
            let record = current.get_or_insert_with(|| FaultRecord {
                fault: Fault::External,
                victims: "sends were interrupted".to_owned(),
                began_ms: now_ms.saturating_sub(millis(wait.max(WINDOW))),
                ended_ms: now_ms,
                took_effect: true,
                gap_ms: 0,
            });
            (record.ended_ms, record.gap_ms) = (now_ms, record.gap_ms.max(millis(wait)));
        } else {
            *normal = (*normal * 7 + wait) / 8;
            log.longest_other_wait_ms = log.longest_other_wait_ms.max(millis(wait));
            if let Some(record) = current.take() {
                session.note(&format!("sends were interrupted; gap {} ms", record.gap_ms));
                log.records.push(record);
            }
        }
        let stall = session.meter.stall();
        if stall >= OUTAGE_LIMIT {
            let (seconds, cause) = (stall.as_secs(), session.meter.last_error());
            log.unrecovered = Some(format!(
                "a send was not acknowledged within {seconds} s: {cause}"
            ));
            break;
        }
        if stall < WINDOW
            && session
                .plan
                .duration
                .is_some_and(|it| session.epoch.elapsed() >= it)
        {
            break;
        }
    }
    log.records.extend(current);
    log
}
