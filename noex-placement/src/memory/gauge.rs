//! `MemoryGauge`: how much memory the process has, and how much it may have.

use std::fs::read_to_string;
use std::path::Path;

/// Measures memory, in bytes. Tests give their nodes a simulated one.
pub trait MemoryGauge: Send + Sync {
    /// Returns the memory of the process, or `None` if it can't be measured now.
    fn used(&self) -> Option<usize>;

    /// Returns the memory of its container, or else of its machine.
    fn total(&self) -> usize;
}

/// The gauge of Linux, which reads the files in `/proc` and `/sys`.
pub(super) struct SystemGauge {
    total: usize,
}

impl SystemGauge {
    /// Returns `None` on a system without these files.
    pub(super) fn new() -> Option<Self> {
        let total = total_from(|path| read_to_string(path).ok())?;
        let gauge = Self { total };
        gauge.used()?;
        Some(gauge)
    }
}

impl MemoryGauge for SystemGauge {
    fn used(&self) -> Option<usize> {
        used_from(&read_to_string("/proc/self/status").ok()?)
    }

    fn total(&self) -> usize {
        self.total
    }
}

/// Swapped memory counts, because the resident size alone would hide the growth of the process.
fn used_from(status: &str) -> Option<usize> {
    let resident = field(status, "VmRSS:")?;
    Some(resident.saturating_add(field(status, "VmSwap:").unwrap_or(0)))
}

/// Returns the lowest limit of the machine, the cgroups of the process, and their ancestors. In a
/// container, the root is the container's own cgroup.
fn total_from(read: impl Fn(&Path) -> Option<String>) -> Option<usize> {
    let mut total = field(&read(Path::new("/proc/meminfo"))?, "MemTotal:")?;
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    for (controller, root, file) in [
        ("", "/sys/fs/cgroup", "memory.max"),
        ("memory", "/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
    ] {
        let own = own_group(&groups, controller).unwrap_or_default();
        for group in Path::new(own).ancestors() {
            // A file that can't be read sets no limit, nor does one that says `max`.
            if let Some(text) = read(&Path::new(root).join(group).join(file))
                && let Ok(limit) = text.trim().parse()
            {
                total = total.min(limit);
            }
        }
    }
    Some(total)
}

/// Returns the relative path of the cgroup for `controller`, which is empty for version 2.
fn own_group<'a>(groups: &'a str, controller: &str) -> Option<&'a str> {
    groups.lines().find_map(|line| {
        let (_number, rest) = line.split_once(':')?;
        let (controllers, path) = rest.split_once(":/")?;
        if controllers.split(',').any(|name| name == controller) {
            Some(path)
        } else {
            None
        }
    })
}

/// Returns the bytes of a line such as `VmRSS: 1024 kB`.
fn field(text: &str, name: &str) -> Option<usize> {
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    let kibibytes: usize = value.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes.saturating_mul(1_024))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: (&str, &str) = ("/proc/meminfo", "MemTotal: 16384 kB\nMemFree: 1 kB\n");

    fn total(files: &[(&str, &str)]) -> Option<usize> {
        total_from(|path| {
            let (_, text) = files.iter().find(|(name, _)| Path::new(name) == path)?;
            Some((*text).to_owned())
        })
    }

    #[test]
    fn the_total_is_the_lowest_limit_of_the_machine_and_the_cgroups() {
        let groups = ("/proc/self/cgroup", "4:cpu,memory:/docker/a\n0::/pod/b\n");
        for path in [
            "/sys/fs/cgroup/memory.max",
            "/sys/fs/cgroup/pod/memory.max",
            "/sys/fs/cgroup/pod/b/memory.max",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes",
            "/sys/fs/cgroup/memory/docker/a/memory.limit_in_bytes",
        ] {
            assert_eq!(total(&[MACHINE, groups, (path, "512\n")]), Some(512));
            for unlimited in ["max\n", "9223372036854771712\n"] {
                assert_eq!(total(&[MACHINE, groups, (path, unlimited)]), Some(16 << 20));
            }
        }
        let root = ("/sys/fs/cgroup/memory.max", "512\n");
        assert_eq!(total(&[MACHINE, root]), Some(512));
        assert_eq!(total(&[]), None);
    }

    #[test]
    fn the_used_memory_is_resident_or_swapped() {
        let status = "VmHWM:\t 9 kB\nVmRSS:\t 3 kB\nVmSwap:\t 2 kB\n";
        assert_eq!(used_from(status), Some(5 << 10));
        assert_eq!(used_from("Name: node\n"), None);
    }
}
