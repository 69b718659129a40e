//! Assertions about a recorded history.

use hikyaku_chaos::history::{History, lines};
use hikyaku_chaos::history_checker::{Rule, check};

/// Panics with the verdict when a promise is broken, and says where the history is kept.
pub fn assert_kept(history: &History) {
    let verdict = check(history);
    if verdict.violations.is_empty() {
        return;
    }
    let (summary, kept) = (history.summary(), lines::kept(history));
    panic!("{summary}; {kept}:\n{verdict}");
}

/// Panics when a history shows nothing about one of these rules.
pub fn assert_exercised(history: &History, rules: &[Rule]) {
    let mut missed = check(history).not_exercised();
    missed.retain(|rule| rules.contains(rule));
    assert!(missed.is_empty(), "{missed:?} not exercised");
}
