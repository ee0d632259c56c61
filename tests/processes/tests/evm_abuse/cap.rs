//! Caps the memory of each member with a cgroup, where one can be created.
//!
//! The cgroups are children of the trial's own cgroup, so the limits on the trial still apply to the members.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

/// The limit of each member's memory.
pub const MEMORY_CAP_MIB: u64 = 2_048;

/// The files of cgroups v1 and v2 that limit memory and report its peak. Only those of one version exist.
const LIMIT_FILES: [&str; 2] = ["memory.limit_in_bytes", "memory.max"];
const PEAK_FILES: [&str; 2] = ["memory.max_usage_in_bytes", "memory.peak"];

/// Returns a memory statistic of a process, such as `VmHWM:`, in MiB. A process that has exited has none.
pub fn memory_mib(pid: u32, field: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let kib = status.lines().find_map(|line| line.strip_prefix(field))?;
    Some(kib.trim_end_matches("kB").trim().parse::<u64>().expect("a number") / 1024)
}

/// Returns the directory of the memory cgroup that the text of `/proc/PID/cgroup` names.
fn directory_of(cgroups: &str) -> Option<PathBuf> {
    let v1 = cgroups.lines().find_map(|line| line.split_once(":memory:/"));
    let v1 = v1.map(|(_, path)| Path::new("/sys/fs/cgroup/memory").join(path));
    v1.or_else(|| {
        Some(Path::new("/sys/fs/cgroup").join(cgroups.lines().find_map(|line| line.strip_prefix("0::/"))?))
    })
}

/// Returns the cgroup that `BATON_CGROUP` names, or else the trial's own.
fn parent() -> io::Result<PathBuf> {
    match std::env::var_os("BATON_CGROUP") {
        Some(path) => Ok(path.into()),
        None => directory_of(&fs::read_to_string("/proc/self/cgroup")?)
            .ok_or_else(|| io::Error::other("this process is in no cgroup")),
    }
}

/// One cgroup per member. Drop it after the members, because only an empty cgroup can be removed.
#[derive(Debug, Default)]
pub struct Caps {
    groups: Vec<PathBuf>,
}

impl Caps {
    /// Moves a process into a new cgroup, in which the kernel kills it at the cap.
    pub fn add(&mut self, pid: u32) -> io::Result<()> {
        let group = parent()?.join(format!("baton-member-{pid}"));
        fs::create_dir(&group)?;
        self.groups.push(group.clone());
        let limit = LIMIT_FILES.iter().map(|name| group.join(name)).find(|file| file.exists());
        let limit = limit.ok_or_else(|| io::Error::other("a new cgroup has no memory controller"))?;
        fs::write(group.join("cgroup.procs"), pid.to_string())?;
        // The memory that the process already holds stays charged to its previous cgroup.
        let held = memory_mib(pid, "VmRSS:").ok_or_else(|| io::Error::other("the member has exited"))?;
        let bytes = (MEMORY_CAP_MIB.saturating_sub(held) << 20).to_string();
        fs::write(limit, &bytes)?;
        // Swap must not extend the cap. The files exist only if the kernel accounts for swap.
        for (name, value) in [("memory.memsw.limit_in_bytes", bytes.as_str()), ("memory.swap.max", "0")] {
            if group.join(name).exists() {
                fs::write(group.join(name), value)?;
            }
        }
        Ok(())
    }

    /// Returns the highest peak among the cgroups, in MiB. It includes the page cache.
    pub fn peak_mib(&self) -> Option<u64> {
        let files = self.groups.iter().flat_map(|group| PEAK_FILES.map(|name| group.join(name)));
        files.filter_map(|file| Some(fs::read_to_string(file).ok()?.trim().parse::<u64>().ok()? >> 20)).max()
    }
}

impl Drop for Caps {
    fn drop(&mut self) {
        for group in &self.groups {
            // A killed member takes a moment to exit.
            let is_removed = (0..100).any(|_| {
                std::thread::sleep(Duration::from_millis(50));
                fs::remove_dir(group).is_ok()
            });
            if !is_removed {
                eprintln!("cannot remove the cgroup {}", group.display());
            }
        }
    }
}

#[test]
fn the_memory_cgroup_is_found_in_both_versions() {
    assert_eq!(directory_of("5:cpu:/\n4:memory:/a/b\n0::/c\n"), Some("/sys/fs/cgroup/memory/a/b".into()));
    assert_eq!(directory_of("0::/user.slice/c\n"), Some("/sys/fs/cgroup/user.slice/c".into()));
    assert_eq!(directory_of("5:cpu:/\n"), None);
}
