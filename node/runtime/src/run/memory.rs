//! Finds the node's memory: the least of the machine's, the limits of its cgroups, and `node.memory`.

use std::path::Path;

use baton_storage::Budget;
use procfs::{Current, FromRead, Meminfo, ProcessCGroups};
use tracing::info;

use crate::config::{Settings, table};

/// Sizes the stores that this process opens from now on.
pub(super) fn install(settings: &Settings) {
    let memory_bytes = memory(Path::new("/"), machine_memory(), settings.value(table::NODE_MEMORY));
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
fn memory(root: &Path, machine: Option<u64>, configured: u64) -> u64 {
    let mut limits = cgroup_limits(root);
    limits.extend(machine);
    if configured > 0 {
        limits.push(configured);
    }
    limits.into_iter().min().unwrap_or(0)
}

fn machine_memory() -> Option<u64> {
    Some(Meminfo::current().ok()?.mem_total)
}

/// Returns the limits of this process's cgroup and its ancestors, in both versions of cgroups.
///
/// In a container, the cgroup's path may not exist. Its limit is then at the top of the hierarchy.
fn cgroup_limits(root: &Path) -> Vec<u64> {
    let Ok(cgroups) = ProcessCGroups::from_file(root.join("proc/self/cgroup")) else { return vec![] };
    let mut limits = vec![];
    for cgroup in cgroups {
        let (hierarchy, files) = if cgroup.controllers.is_empty() {
            ("sys/fs/cgroup", &["memory.max", "memory.high"][..])
        } else if cgroup.controllers.iter().any(|controller| controller == "memory") {
            ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"][..])
        } else {
            continue;
        };
        for ancestor in Path::new(cgroup.pathname.trim_start_matches('/')).ancestors() {
            let directory = root.join(hierarchy).join(ancestor);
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

    const MACHINE: Option<u64> = Some(8_192);
    const VERSION_1: (&str, &str) = ("proc/self/cgroup", "5:cpu:/other\n4:memory:/a/b\n0::/\n");
    const VERSION_2: (&str, &str) = ("proc/self/cgroup", "0::/a/b\n");

    fn memory_with(machine: Option<u64>, files: &[(&str, &str)], configured: u64) -> u64 {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        memory(root.path(), machine, configured)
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
            assert_eq!(memory_with(MACHINE, &[cgroups, (path.as_str(), limit)], 0), expected, "{file}");
        }
    }

    #[test]
    fn the_memory_of_the_machine_is_in_bytes() {
        assert!(machine_memory().unwrap() > 256 << 20);
    }

    #[test]
    fn the_setting_lowers_the_memory_but_never_raises_it() {
        assert_eq!([0, 100, 10_000].map(|set| memory_with(MACHINE, &[], set)), [8_192, 100, 8_192]);
        assert_eq!([0, 100].map(|set| memory_with(None, &[], set)), [0, 100]);
    }
}
