//! Finds the memory that this process may use: the lowest limit of its cgroup and that cgroup's ancestors (v1 or v2),
//! or the physical memory if that is less. Also finds whether it may use swap.

use std::path::Path;

use crate::cgroups::{own_cgroups, read_text};

/// The limit in bytes; `None` if the kernel's files cannot be read.
pub(crate) fn detect() -> Option<u64> {
    lowest_limit(&read_text)
}

/// Whether the machine has swap space, and no cgroup of this process forbids its use.
pub(crate) fn may_swap() -> bool {
    is_swap_allowed(&read_text)
}

fn is_swap_allowed(read: &dyn Fn(&Path) -> Option<String>) -> bool {
    let text = |path: &Path| read(path).unwrap_or_default();
    for cgroup in own_cgroups("memory", read) {
        if text(&cgroup.join("memory.swap.max")).trim() == "0" {
            return false;
        }
    }
    field(&text(Path::new("/proc/meminfo")), "SwapTotal:").is_some_and(|kib| kib > 0)
}

fn lowest_limit(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let text = |path: &Path| read(path).unwrap_or_default();
    let physical_kib = field(&text(Path::new("/proc/meminfo")), "MemTotal:");
    let mut limits = vec![physical_kib.map(|kib| kib.saturating_mul(1 << 10))];
    for cgroup in own_cgroups("memory", read) {
        let file = |name| text(&cgroup.join(name));
        // No limit is written as `max`. Above `memory.high` the kernel stalls the process.
        let names = ["memory.max", "memory.high", "memory.limit_in_bytes"];
        limits.extend(names.map(|name| file(name).trim().parse().ok()));
        // In v1 this covers ancestors that a container cannot see.
        limits.push(field(&file("memory.stat"), "hierarchical_memory_limit"));
    }
    limits.into_iter().flatten().min()
}

/// The number on the line that starts with `name`.
pub(crate) fn field(text: &str, name: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const V1: &str = r"40 36 0:36 /pod\134x2d1/c /cg rw shared:9 - cgroup cgroup rw,cpu,memory";
    const V2: &str = "46 36 0:42 / /cg rw - cgroup2 cgroup2 rw";
    const PHYSICAL: u64 = 8 << 10;

    fn limit(mounts: &str, memberships: &str, files: &[(&str, &str)]) -> Option<u64> {
        let proc = [
            ("/proc/self/mountinfo", mounts),
            ("/proc/self/cgroup", memberships),
            ("/proc/meminfo", "MemTotal:    8 kB\nMemFree: 1 kB\n"),
        ];
        lowest_limit(&|path| {
            let file = proc.iter().chain(files).find(|it| Path::new(it.0) == path);
            file.map(|it| it.1.to_owned())
        })
    }

    #[test]
    fn the_lowest_limit_of_nested_v2_cgroups_counts() {
        let files = [
            ("/cg/a/memory.max", "300\n"),
            ("/cg/a/b/memory.max", "max\n"),
            ("/cg/a/b/c/memory.max", "500\n"),
            ("/cg/a/other/memory.high", "100\n"),
        ];
        assert_eq!(limit(V2, "0::/a/b/c\n", &files), Some(300));
        assert_eq!(limit(V2, "0::/a/other\n", &files), Some(100));
        assert_eq!(limit(V2, "0::/\n", &[("/cg/memory.max", "7\n")]), Some(7));
    }

    #[test]
    fn a_v1_container_sees_its_own_limit_and_that_of_its_pod() {
        let own = "5:pids:/x\n4:cpu,memory:/pod\\x2d1/c\n0::/\n";
        let container = ("/cg/memory.limit_in_bytes", "500\n");
        let pod = ("/cg/memory.stat", "rss 1\nhierarchical_memory_limit 300\n");
        assert_eq!(limit(V1, own, &[container]), Some(500));
        assert_eq!(limit(V1, own, &[container, pod]), Some(300));
        let unlimited = ("/cg/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(limit(V1, own, &[unlimited]), Some(PHYSICAL));
    }

    #[test]
    fn swap_counts_if_it_exists_and_no_cgroup_forbids_it() {
        for (meminfo, swap_max, expected) in [
            ("SwapTotal: 8 kB\n", "max\n", true),
            ("SwapTotal: 8 kB\n", "0\n", false),
            ("SwapTotal: 0 kB\n", "max\n", false),
        ] {
            let files = [
                ("/proc/self/mountinfo", V2),
                ("/proc/self/cgroup", "0::/a/b\n"),
                ("/proc/meminfo", meminfo),
                ("/cg/a/memory.swap.max", swap_max),
            ];
            let is_allowed = is_swap_allowed(&|path| {
                let file = files.iter().find(|file| Path::new(file.0) == path);
                file.map(|file| file.1.to_owned())
            });
            assert_eq!(is_allowed, expected, "{meminfo} {swap_max}");
        }
    }

    #[test]
    fn malformed_files_invent_no_limit() {
        assert_eq!(lowest_limit(&|_| None), None);
        for line in [V1, V2, "0::/a", "4:memory:/a"] {
            for from in 0..line.len() {
                for to in from..=line.len() {
                    let broken = format!("{}é{}", &line[..from], &line[to..]);
                    let files = [("/cg/memory.max", &*broken)];
                    assert_eq!(limit(&broken, "0::/", &files), Some(PHYSICAL));
                    assert_eq!(limit(V2, &broken, &files), Some(PHYSICAL));
                }
            }
        }
    }
}
