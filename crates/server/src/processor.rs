//! The CPUs that this process may use, and how much of them it has used.

use std::path::Path;
use std::time::Duration;

use hikyaku_cluster::Processor;
use rustix::time::{ClockId, clock_gettime};

use crate::cgroups::{own_cgroups, read_text};

/// The CPUs of this process, with the limit that it had at its start.
pub(crate) struct SystemProcessor {
    cores: f64,
}

impl SystemProcessor {
    /// The limit is the lowest quota of the process's cgroups, or the number of its CPUs if that is less.
    pub(crate) fn detect() -> Self {
        let whole_cores = std::thread::available_parallelism().map_or(1, usize::from) as f64;
        // That count already respects a quota, but rounds it to a whole number.
        let quota = lowest_quota(&read_text).filter(|quota| *quota < whole_cores + 1.0);
        let status = read_text(Path::new("/proc/self/status")).unwrap_or_default();
        let allowed = allowed_cpus(&status).map_or(f64::INFINITY, f64::from);
        Self {
            cores: quota.unwrap_or(whole_cores).min(allowed),
        }
    }
}

impl Processor for SystemProcessor {
    fn time_used(&self) -> Duration {
        Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
    }

    fn cores(&self) -> f64 {
        self.cores
    }
}

/// The number of CPUs in the affinity mask of a process, from the text of its file `status`.
fn allowed_cpus(status: &str) -> Option<u32> {
    let mut lines = status.lines();
    let mask = lines.find_map(|line| line.strip_prefix("Cpus_allowed:"))?;
    let digits = mask.chars().filter_map(|digit| digit.to_digit(16));
    Some(digits.map(u32::count_ones).sum()).filter(|count| *count > 0)
}

/// In cores. A cgroup without a quota has `max` or `-1`, which is not a positive number.
fn lowest_quota(read: &dyn Fn(&Path) -> Option<String>) -> Option<f64> {
    let quotas = own_cgroups("cpu", read).into_iter().filter_map(|cgroup| {
        let file = |name: &str| read(&cgroup.join(name));
        let version_1 = || {
            Some(format!(
                "{} {}",
                file("cpu.cfs_quota_us")?,
                file("cpu.cfs_period_us")?
            ))
        };
        let text = file("cpu.max").or_else(version_1)?;
        let mut numbers = text
            .split_whitespace()
            .map(str::parse::<std::num::NonZeroU64>);
        let quota = numbers.next()?.ok()?;
        let period = numbers.next()?.ok()?;
        Some(quota.get() as f64 / period.get() as f64)
    });
    quotas.min_by(f64::total_cmp)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quota(mount: &str, membership: &str, files: &[(&str, &str)]) -> Option<f64> {
        let proc = [
            ("/proc/self/mountinfo", mount),
            ("/proc/self/cgroup", membership),
        ];
        lowest_quota(&|path| {
            let file = proc
                .iter()
                .chain(files)
                .find(|file| Path::new(file.0) == path);
            file.map(|file| file.1.to_owned())
        })
    }

    #[test]
    fn the_affinity_mask_gives_the_number_of_allowed_cpus() {
        let status = "Name:\thikyaku\nCpus_allowed:\t1,0000000c\nCpus_allowed_list:\t2-3,32\n";
        assert_eq!(allowed_cpus(status), Some(3));
        assert_eq!(allowed_cpus("Cpus_allowed:\t\n"), None);
    }

    #[test]
    fn the_lowest_quota_of_nested_cgroups_counts() {
        let mount = "46 36 0:42 / /cg rw - cgroup2 cgroup2 rw";
        let files = [
            ("/cg/a/cpu.max", "150000 100000\n"),
            ("/cg/a/b/cpu.max", "max 100000\n"),
            ("/cg/a/b/c/cpu.max", "200000 100000\n"),
            ("/cg/broken/cpu.max", "5 0\n"),
        ];
        assert_eq!(quota(mount, "0::/a/b/c\n", &files), Some(1.5));
        assert_eq!(quota(mount, "0::/broken\n", &files), None);
    }

    #[test]
    fn version_1_has_the_quota_and_its_period_in_two_files() {
        let mount = "40 36 0:36 / /cg rw - cgroup cgroup rw,cpu,cpuacct";
        let period = ("/cg/a/cpu.cfs_period_us", "25000\n");
        for (text, expected) in [("2000\n", Some(0.08)), ("-1\n", None)] {
            let files = [("/cg/a/cpu.cfs_quota_us", text), period];
            assert_eq!(quota(mount, "3:cpu,cpuacct:/a\n", &files), expected);
        }
    }
}
