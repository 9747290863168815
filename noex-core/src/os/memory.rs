//! The memory of this process, and of its container or machine, in bytes.
//!
//! The sizes come from `/proc` and `/sys`, so they are unknown on systems other than Linux.
//!
//! A process counts with its swap, and without the pages of mapped files, which the kernel can
//! drop. `/proc/self/status` stays open, so that it can be read while clients hold all file
//! descriptors. The total is the lowest limit of all visible cgroups, because a parent can have the
//! limit.

use std::fs::{self, File};
use std::io::{self, Seek};
use std::path::Path;

use parking_lot::Mutex;

/// `ENOMEM`, `ENFILE` and `EMFILE`. After these errors, a file may still exist and set a limit.
const TEMPORARY_ERRORS: [i32; 3] = [12, 23, 24];

/// The memory that this process uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Usage {
    /// The resident set, including the pages of mapped files.
    pub resident: usize,
    /// What the kernel can't drop and read again from a file. Swapped memory counts, because it
    /// would otherwise hide the growth of the process.
    pub unreclaimable: usize,
}

/// The memory that this process can get.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Total {
    /// The lowest of the machine's memory and the limits of the cgroups.
    pub bytes: usize,
    /// Whether no cgroup with a lower limit is visible. A container can hide such a cgroup.
    pub is_whole_machine: bool,
}

/// Measures this process. After its first success, this needs no free file descriptor.
#[must_use]
pub fn usage() -> Option<Usage> {
    static STATUS: Mutex<Option<File>> = Mutex::new(None);

    let mut kept = STATUS.lock();
    let mut file = match kept.take() {
        Some(file) => file,
        None => File::open("/proc/self/status").ok()?,
    };
    file.rewind().ok()?;
    let status = io::read_to_string(&file).ok()?;
    *kept = Some(file);
    usage_from(&status)
}

/// Reads the current total. Returns `None` if it is unknown, or can't be read now.
#[must_use]
pub fn total() -> Option<Total> {
    total_from(|path| fs::read_to_string(path))
}

fn usage_from(status: &str) -> Option<Usage> {
    let resident = kibibyte_field(status, "VmRSS:")?;
    // Old kernels and some sandboxes lack these two fields.
    let files = kibibyte_field(status, "RssFile:").unwrap_or(0);
    let swapped = kibibyte_field(status, "VmSwap:").unwrap_or(0);
    Some(Usage {
        resident,
        unreclaimable: resident.saturating_sub(files).saturating_add(swapped),
    })
}

/// Looks at the cgroups of the process and at their ancestors. In a container, the root is the
/// container's own cgroup, and only version 1 shows the limits above it, in `memory.stat`.
fn total_from(read: impl Fn(&Path) -> io::Result<String>) -> Option<Total> {
    let read = |path: &Path| match read(path) {
        Ok(text) => Some(text),
        Err(error) if TEMPORARY_ERRORS.contains(&error.raw_os_error().unwrap_or(0)) => None,
        Err(_) => Some(String::new()),
    };
    let machine = kibibyte_field(&read(Path::new("/proc/meminfo"))?, "MemTotal:");
    let groups = read(Path::new("/proc/self/cgroup"))?;

    let mut limits = Vec::from_iter(machine);
    for (controller, file, name) in [
        ("", "memory.max", ""),
        // Above this size, the kernel slows the process almost to a halt.
        ("", "memory.high", ""),
        ("memory", "memory.limit_in_bytes", ""),
        ("memory", "memory.stat", "hierarchical_memory_limit "),
    ] {
        let root = Path::new("/sys/fs/cgroup").join(controller);
        let own = own_group(&groups, controller).unwrap_or_default();
        for group in Path::new(own).ancestors() {
            // A missing file sets no limit, nor does one that says `max`.
            let limit = field(&read(&root.join(group).join(file))?, name);
            limits.extend(limit);
            // This value covers the ancestors, so skip their statistics, which are slow to read.
            if file == "memory.stat" && limit.is_some() {
                break;
            }
        }
    }

    let bytes = limits.into_iter().min()?;
    Some(Total {
        bytes,
        is_whole_machine: machine == Some(bytes),
    })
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
fn kibibyte_field(text: &str, name: &str) -> Option<usize> {
    Some(field(text, name)?.saturating_mul(1_024))
}

/// Returns the number in the first line that begins with `name`.
fn field(text: &str, name: &str) -> Option<usize> {
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    value.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: (&str, &str) = ("/proc/meminfo", "MemTotal: 16384 kB\nMemFree: 1 kB\n");
    const GROUPS: (&str, &str) = ("/proc/self/cgroup", "4:cpu,memory:/docker/a\n0::/pod/b\n");

    const LIMITED: Option<Total> = Some(Total {
        bytes: 512,
        is_whole_machine: false,
    });
    const UNLIMITED: Option<Total> = Some(Total {
        bytes: 16 << 20,
        is_whole_machine: true,
    });

    fn total(files: &[(&str, &str)]) -> Option<Total> {
        total_from(|path| {
            let file = files.iter().find(|(name, _)| Path::new(name) == path);
            let (_, text) = file.ok_or(io::ErrorKind::NotFound)?;
            Ok((*text).to_owned())
        })
    }

    #[test]
    fn the_total_is_the_lowest_limit_of_the_machine_and_the_cgroups() {
        for path in [
            "/sys/fs/cgroup/memory.max",
            "/sys/fs/cgroup/memory.high",
            "/sys/fs/cgroup/pod/b/memory.high",
            "/sys/fs/cgroup/pod/memory.max",
            "/sys/fs/cgroup/pod/b/memory.max",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes",
            "/sys/fs/cgroup/memory/docker/a/memory.limit_in_bytes",
        ] {
            assert_eq!(total(&[MACHINE, GROUPS, (path, "512\n")]), LIMITED);
            for unlimited in ["max\n", "9223372036854771712\n"] {
                assert_eq!(total(&[MACHINE, GROUPS, (path, unlimited)]), UNLIMITED);
            }
        }
        assert_eq!(total(&[("/sys/fs/cgroup/memory.max", "512\n")]), LIMITED);
        assert_eq!(total(&[]), None);
    }

    #[test]
    fn a_limit_above_the_root_of_the_container_counts() {
        let own = (
            "/sys/fs/cgroup/memory/memory.limit_in_bytes",
            "9223372036854771712\n",
        );
        let stat = "rss 7\nhierarchical_memory_limit 512\nhierarchical_memsw_limit 1024\n";
        let parent = ("/sys/fs/cgroup/memory/memory.stat", stat);
        assert_eq!(total(&[MACHINE, GROUPS, own, parent]), LIMITED);
    }

    #[test]
    fn a_lack_of_file_descriptors_does_not_lift_the_limit() {
        let total = total_from(|path| {
            if path == Path::new(MACHINE.0) {
                Ok(MACHINE.1.to_owned())
            } else {
                Err(io::Error::from_raw_os_error(24))
            }
        });
        assert_eq!(total, None);
    }

    #[test]
    fn the_pages_of_mapped_files_are_resident_but_reclaimable() {
        let status = "VmRSS:\t 304 kB\nRssAnon:\t 3 kB\nRssFile:\t 300 kB\nRssShmem:\t 1 kB\n\
                      VmSwap:\t 2 kB\n";
        let usage = usage_from(status).unwrap();
        assert_eq!((usage.resident, usage.unreclaimable), (304 << 10, 6 << 10));
        assert_eq!(usage_from("VmRSS: 3 kB\n").unwrap().unreclaimable, 3 << 10);
        assert_eq!(usage_from("Name: node\n"), None);
    }
}
