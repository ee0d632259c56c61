//! Finds the node's memory: the least of the machine's, the limits of its cgroups, and `node.memory`.

use std::path::Path;

use baton_storage::Budget;
use tracing::info;

use crate::config::{Settings, table};

/// Sizes the stores that this process opens from now on.
pub(super) fn install(settings: &Settings) {
    let memory_bytes = memory(Path::new("/"), settings.value(table::NODE_MEMORY));
    let budget = Budget::of(memory_bytes);
    budget.install();
    info!(
        memory_bytes,
        cache_bytes = budget.cache_bytes,
        write_buffer_bytes = budget.write_buffer_bytes,
        "sized the store"
    );
}

/// Returns the node's memory in bytes, or zero if it is unknown. `root` is the root of the file system.
fn memory(root: &Path, configured: u64) -> u64 {
    let mut limits = cgroup_limits(root);
    limits.extend(machine_memory(root));
    if configured > 0 {
        limits.push(configured);
    }
    limits.into_iter().min().unwrap_or(0)
}

fn machine_memory(root: &Path) -> Option<u64> {
    let text = std::fs::read_to_string(root.join("proc/meminfo")).ok()?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = total.split_whitespace().next()?.parse().ok()?;
    kib.checked_mul(1024)
}

/// Returns the limits of this process's cgroup and its ancestors, in both versions of cgroups.
///
/// In a container, the cgroup's path may not exist. Its limit is then at the top of the hierarchy.
fn cgroup_limits(root: &Path) -> Vec<u64> {
    let cgroups = std::fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let mut limits = vec![];
    for line in cgroups.lines() {
        let fields: Vec<&str> = line.splitn(3, ':').collect();
        let [_, controllers, path] = fields[..] else { continue };
        let (hierarchy, files) = if controllers.is_empty() {
            ("sys/fs/cgroup", &["memory.max", "memory.high"][..])
        } else if controllers.split(',').any(|controller| controller == "memory") {
            ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"][..])
        } else {
            continue;
        };
        for cgroup in Path::new(path.trim_start_matches('/')).ancestors() {
            let directory = root.join(hierarchy).join(cgroup);
            limits.extend(files.iter().filter_map(|file| read_limit(&directory.join(file))));
        }
    }
    limits
}

/// Returns `None` if the file is missing, or if it reads `max`.
fn read_limit(path: &Path) -> Option<u64> {
    std::fs::read_to_string(path).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: (&str, &str) = ("proc/meminfo", "MemTotal:       8 kB\nMemFree:        1 kB\n");
    const VERSION_1: (&str, &str) = ("proc/self/cgroup", "5:cpu:/other\n4:memory:/a/b\n0::/\n");
    const VERSION_2: (&str, &str) = ("proc/self/cgroup", "0::/a/b\n");

    fn memory_with(files: &[(&str, &str)], configured: u64) -> u64 {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        memory(root.path(), configured)
    }

    #[test]
    fn the_lowest_limit_of_any_enclosing_cgroup_counts() {
        for (cgroups, file, limit, expected) in [
            (VERSION_2, "a/b/memory.max", "max\n", 8_192),
            (VERSION_2, "a/b/memory.max", "1000\n", 1_000),
            (VERSION_2, "a/memory.high", "2000\n", 2_000),
            (VERSION_2, "memory.max", "3000\n", 3_000),
            (VERSION_2, "other/memory.max", "1000\n", 8_192),
            (VERSION_1, "memory/a/b/memory.limit_in_bytes", "9223372036854771712\n", 8_192),
            (VERSION_1, "memory/a/memory.limit_in_bytes", "1000\n", 1_000),
            (VERSION_1, "memory/memory.limit_in_bytes", "2000\n", 2_000),
            (VERSION_1, "memory/other/memory.limit_in_bytes", "1000\n", 8_192),
        ] {
            let path = format!("sys/fs/cgroup/{file}");
            assert_eq!(memory_with(&[MACHINE, cgroups, (path.as_str(), limit)], 0), expected, "{file}");
        }
    }

    #[test]
    fn the_setting_lowers_the_memory_but_never_raises_it() {
        assert_eq!([0, 100, 10_000].map(|set| memory_with(&[MACHINE], set)), [8_192, 100, 8_192]);
        assert_eq!([0, 100].map(|set| memory_with(&[], set)), [0, 100]);
    }
}
