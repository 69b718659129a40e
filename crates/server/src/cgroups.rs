//! Finds the cgroups of this process, in hierarchies of version 1 and 2.

use std::path::{Path, PathBuf};

/// The text of a file of the kernel.
pub(crate) fn read_text(path: &Path) -> Option<String> {
    // The name of an unrelated mount need not be UTF-8.
    let bytes = std::fs::read(path).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// The directories of this process's cgroup and of its visible ancestors, in every hierarchy that may have the controller.
pub(crate) fn own_cgroups(
    controller: &'static str,
    read: &dyn Fn(&Path) -> Option<String>,
) -> Vec<PathBuf> {
    let text = |path: &str| read(Path::new(path)).unwrap_or_default();
    let memberships = text("/proc/self/cgroup");
    let mut directories = Vec::new();
    for line in text("/proc/self/mountinfo").lines() {
        if let Some(mount) = CgroupMount::parse(line, controller)
            && let Some(own) = mount.own_cgroup(&memberships)
        {
            directories.extend(own.ancestors().map(|cgroup| mount.point.join(cgroup)));
        }
    }
    directories
}

/// A mounted cgroup hierarchy.
struct CgroupMount {
    /// The cgroup that is mounted. In a container it is not the top of the hierarchy.
    root: PathBuf,
    point: PathBuf,
    /// As `/proc/self/cgroup` names it. It is empty in v2.
    controller: &'static str,
}

impl CgroupMount {
    /// Parses a line of `/proc/self/mountinfo`; `None` for a mount that cannot have the controller.
    fn parse(line: &str, controller: &'static str) -> Option<Self> {
        let (mount, file_system) = line.split_once(" - ")?;
        let mut words = file_system.split([' ', ',']);
        let controller = match words.next()? {
            "cgroup2" => "",
            "cgroup" if words.any(|option| option == controller) => controller,
            _ => return None,
        };
        let unescape = |path: &str| path.replace("\\040", " ").replace("\\134", "\\").into();
        let mut paths = mount.split(' ').skip(3).map(unescape);
        Some(Self {
            root: paths.next()?,
            point: paths.next()?,
            controller,
        })
    }

    /// The cgroup of this process, relative to the mount point.
    fn own_cgroup<'m>(&self, memberships: &'m str) -> Option<&'m Path> {
        memberships.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            controllers
                .split(',')
                .find(|name| *name == self.controller)?;
            Path::new(path).strip_prefix(&self.root).ok()
        })
    }
}
