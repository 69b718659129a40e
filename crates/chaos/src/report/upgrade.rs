//! How far the upgrade of a run came.

use serde::Serialize;

use super::gaps::FaultRecord;
use crate::upgrade::{Upgrade, VERSION};

/// The result of `--upgrade-from`. The steps themselves are among the report's faults.
#[derive(Clone, Debug, Serialize)]
pub struct UpgradeSummary {
    /// The version of the old binary.
    pub old_version: String,
    /// The version of the binary that ran the test.
    pub new_version: &'static str,
    /// The format level after the bootstrap.
    pub format_level_before: u32,
    /// The format level after the finalization; `None` without one.
    pub format_level_after: Option<u32>,
    /// The steps of a complete upgrade.
    pub steps_planned: usize,
    /// The steps that were completed.
    pub steps_completed: usize,
    /// The faults that took effect while both binaries ran.
    pub mixed_version_faults: usize,
}

impl UpgradeSummary {
    pub(crate) fn new(
        upgrade: &Upgrade,
        format_level_before: u32,
        format_level_after: Option<u32>,
        records: &[FaultRecord],
    ) -> Self {
        let (mut steps_completed, mut mixed_version_faults, mut is_mixed) = (0, 0, false);
        for record in records.iter().filter(|record| record.took_effect) {
            if record.fault.is_step() {
                is_mixed = upgrade.steps[steps_completed].leaves_mixed;
                steps_completed += 1;
            } else if is_mixed {
                mixed_version_faults += 1;
            }
        }
        Self {
            old_version: upgrade.old_version.clone(),
            new_version: VERSION,
            format_level_before,
            format_level_after,
            steps_planned: upgrade.steps.len(),
            steps_completed,
            mixed_version_faults,
        }
    }

    /// Why the run does not prove the upgrade.
    pub(crate) fn doubt(&self, has_faults: bool) -> Option<String> {
        let (completed, planned) = (self.steps_completed, self.steps_planned);
        if completed < planned {
            return Some(format!(
                "the upgrade ended after {completed} of {planned} steps"
            ));
        }
        (has_faults && self.mixed_version_faults == 0)
            .then(|| "no fault took effect on a mixed-version cluster".to_owned())
    }

    /// All of it in one line.
    pub fn describe(&self) -> String {
        let after = match self.format_level_after {
            Some(level) => format!(" to {level}"),
            None => ", not finalized".to_owned(),
        };
        let faults = self.mixed_version_faults;
        format!(
            "{} to {}, format level {}{after}; {} of {} steps; {faults} fault{} on mixed versions",
            self.old_version,
            self.new_version,
            self.format_level_before,
            self.steps_completed,
            self.steps_planned,
            if faults == 1 { "" } else { "s" }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Fault;
    use crate::upgrade::steps;

    /// The doubt about the upgrade of a single node. `s` is the next step and `f` a fault; in capitals they had no effect.
    fn doubt(events: &str, has_faults: bool) -> Option<String> {
        let upgrade = Upgrade {
            old_program: "old".into(),
            old_version: VERSION.to_owned(),
            steps: steps(1),
        };
        let mut planned = upgrade.steps.iter();
        let records = events.chars().map(|event| FaultRecord {
            fault: match event {
                's' | 'S' => Fault::Step(planned.next().unwrap().kind),
                _ => Fault::Kill,
            },
            victims: String::new(),
            began_ms: 0,
            ended_ms: 0,
            took_effect: event.is_lowercase(),
            gap_ms: 0,
        });
        let records: Vec<_> = records.collect();
        UpgradeSummary::new(&upgrade, 1, None, &records).doubt(has_faults)
    }

    #[test]
    fn an_upgrade_needs_all_its_steps_and_a_fault_on_mixed_versions() {
        assert_eq!(doubt("sFssfssFssf", true), None);
        assert_eq!(doubt("sssssss", false), None);
        assert_eq!(
            doubt("sfssfssfsS", true).unwrap(),
            "the upgrade ended after 6 of 7 steps"
        );
        assert_eq!(
            doubt("fsFsfsFssFssf", true).unwrap(),
            "no fault took effect on a mixed-version cluster"
        );
    }
}
