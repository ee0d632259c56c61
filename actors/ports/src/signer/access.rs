//! Decides whether the owner and permissions of a secret file are acceptable, and suggests a fix if not.
//!
//! Normally the file belongs to the user that runs the node, and has mode 0600. systemd and Kubernetes impose
//! other permissions, which must be accepted too:
//!
//! - systemd provides credentials as root:root with mode 0440.
//! - Each time Kubernetes mounts a volume, it makes all files in it accessible to the group in the pod's
//!   `fsGroup` setting.
//! - Kubernetes mounts Secrets as files owned by root.

use std::fs::{File, Metadata, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::{StatFs, StatVfs, StatVfsMountFlags};
use rustix::process::{getegid, geteuid, getgroups};

/// The `statfs` file system type of tmpfs.
const TMPFS: i64 = 0x0102_1994;

/// The ownership, permissions and mount properties of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Facts {
    /// The permission bits.
    pub mode: u32,
    /// The owner's user id.
    pub owner: u32,
    /// The group id.
    pub group: u32,
    /// Whether the file is on a read-only mount, where its mode cannot be changed.
    pub read_only: bool,
    pub in_memory: bool,
}

impl Facts {
    /// Collects the properties of an open file.
    pub(super) fn of(file: &File, metadata: &Metadata) -> Self {
        Self::new(metadata, rustix::fs::fstatvfs(file).ok(), rustix::fs::fstatfs(file).ok())
    }

    /// Collects the properties by path, for a file that cannot be opened.
    pub(super) fn at(path: &Path, metadata: &Metadata) -> Self {
        Self::new(metadata, rustix::fs::statvfs(path).ok(), rustix::fs::statfs(path).ok())
    }

    fn new(metadata: &Metadata, mount: Option<StatVfs>, system: Option<StatFs>) -> Self {
        Self {
            mode: metadata.mode() & 0o7777,
            owner: metadata.uid(),
            group: metadata.gid(),
            read_only: mount.is_some_and(|mount| mount.f_flag.contains(StatVfsMountFlags::RDONLY)),
            in_memory: system.is_some_and(|system| system.f_type == TMPFS),
        }
    }
}

/// The user and groups of this process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Process {
    /// The effective user id.
    pub user: u32,
    /// The effective and supplementary group ids.
    pub groups: Vec<u32>,
}

impl Process {
    pub(super) fn this() -> Self {
        let others = getgroups().unwrap_or_default();
        let groups = std::iter::once(getegid()).chain(others).map(|group| group.as_raw()).collect();
        Self { user: geteuid().as_raw(), groups }
    }
}

/// The result of checking a secret file's permissions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The file is safe to read.
    Private,
    /// This user owns the file, but the file's group also has access. The caller should remove the group's
    /// access, then read the file.
    Narrow,
    /// Other users can read or write the file.
    Open,
    /// The file belongs to another user.
    Foreign,
}

/// Checks the owner and permissions of a secret file.
#[must_use]
pub(crate) fn judge(file: &Facts, process: &Process) -> Verdict {
    let Facts { mode, owner, group, .. } = *file;
    let is_own = owner == process.user;
    let is_member = process.groups.contains(&group);
    // If this process is in the file's group, the file was presumably shared with this process on purpose.
    // Root is an exception, because root can read any file without the group's help.
    let is_shared_with_us = is_member && process.user != 0;
    if is_mounted_secret(file) {
        return Verdict::Private;
    }
    if mode & 0o007 != 0 {
        return Verdict::Open;
    }
    if mode & 0o070 == 0 {
        // Root is an acceptable owner, because root can read the secret anyway.
        return if is_own || owner == 0 { Verdict::Private } else { Verdict::Foreign };
    }
    // systemd grants a service access to a credential through an ACL entry. In the file's mode, that entry
    // appears as read permission for the root group.
    let is_credential = owner == 0 && group == 0 && mode & 0o037 == 0;
    match (is_own, owner) {
        (true, _) if is_member => Verdict::Narrow,
        (true, _) => Verdict::Open,
        (false, _) if is_shared_with_us => Verdict::Private,
        (false, 0) if is_credential => Verdict::Private,
        (false, 0) => Verdict::Open,
        (false, _) => Verdict::Foreign,
    }
}

/// Returns whether the file is a secret that a container platform mounted for this container only.
///
/// Such a file belongs to root and is on a read-only tmpfs. Its default mode is 0644 in Kubernetes and 0444
/// in Docker.
const fn is_mounted_secret(file: &Facts) -> bool {
    file.owner == 0 && file.read_only && file.in_memory && file.mode & 0o022 == 0
}

/// Whether this process leaves the mode of secret files as it is.
static KEEPS_PERMISSIONS: AtomicBool = AtomicBool::new(false);

/// Stops this process from removing the group's access to the secrets that it reads. For commands that only inspect.
pub fn keep_permissions() {
    KEEPS_PERMISSIONS.store(true, Ordering::Relaxed);
}

/// Removes the group's access to a file. Returns whether the change succeeded.
pub(super) fn narrow(file: &File, facts: &Facts) -> bool {
    !KEEPS_PERMISSIONS.load(Ordering::Relaxed)
        && file.set_permissions(Permissions::from_mode(facts.mode & 0o700)).is_ok()
}

/// Returns advice for making the file private to this user: a shell command, or a volume setting if the mount
/// is read-only.
pub(super) fn remedy(path: &Path, file: &Facts, process: &Process) -> String {
    let (path, user) = (path.display(), process.user);
    if file.read_only && file.mode & 0o077 == 0 {
        "its mount is read-only: give this user read access in the volume's source (in Kubernetes: `fsGroup` in \
             the pod's securityContext)"
                .to_owned()
    } else if file.read_only {
        "its mount is read-only: set mode 0400 in the volume's source (in Kubernetes: \
                                `defaultMode: 0400` on the volume, and `fsGroup` in the pod's securityContext)"
            .to_owned()
    } else if file.owner == user {
        format!("run: chmod 600 '{path}'")
    } else if user == 0 {
        // A service may run as the owner, and could no longer read a file of root.
        format!(
            "run this command as its owner (`sudo -u '#{}' baton …`), or give root a copy with mode 0600",
            file.owner
        )
    } else {
        format!("run as root: chown {user} '{path}' && chmod 600 '{path}'")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(mode: u32, owner: u32, group: u32) -> Facts {
        Facts { mode, owner, group, read_only: false, in_memory: false }
    }

    fn process(user: u32, groups: &[u32]) -> Process {
        Process { user, groups: groups.to_vec() }
    }

    #[test]
    fn an_ordinary_file_must_be_private_to_this_user_or_root() {
        let user = process(1000, &[1000, 27]);
        for (mode, owner, group, verdict) in [
            (0o600, 1000, 1000, Verdict::Private),
            (0o400, 0, 0, Verdict::Private),
            (0o604, 1000, 1000, Verdict::Open),
            (0o644, 1000, 1000, Verdict::Open),
            (0o640, 1000, 33, Verdict::Open),
            (0o644, 0, 0, Verdict::Open),
            (0o600, 1001, 1001, Verdict::Foreign),
            (0o640, 1001, 1001, Verdict::Foreign),
        ] {
            assert_eq!(judge(&file(mode, owner, group), &user), verdict, "{mode:o} {owner}:{group}");
        }
        assert_eq!(
            judge(&file(0o600, 1000, 1000), &process(0, &[0])),
            Verdict::Foreign,
            "of a user, for root"
        );
        assert_eq!(
            judge(&file(0o660, 1000, 0), &process(0, &[0])),
            Verdict::Foreign,
            "root is a member everywhere"
        );
    }

    #[test]
    fn a_systemd_credential_counts_as_private() {
        let user = process(1000, &[1000]);
        assert_eq!(judge(&file(0o440, 0, 0), &user), Verdict::Private);
        for (mode, group) in [(0o460, 0), (0o444, 0), (0o440, 5)] {
            assert_eq!(judge(&file(mode, 0, group), &user), Verdict::Open, "{mode:o} root:{group}");
        }
    }

    #[test]
    fn files_on_an_fs_group_volume_are_accepted_or_made_private() {
        let pod = process(1000, &[1000, 2000]);
        assert_eq!(judge(&file(0o660, 1000, 2000), &pod), Verdict::Narrow, "written by this pod before");
        assert_eq!(judge(&file(0o660, 1000, 1000), &pod), Verdict::Narrow, "runAsGroup is the fsGroup");
        assert_eq!(
            judge(&file(0o660, 1001, 2000), &pod),
            Verdict::Private,
            "written under another runAsUser"
        );
        assert_eq!(judge(&file(0o660, 0, 2000), &pod), Verdict::Private, "written by an init container");
        assert_eq!(judge(&file(0o660, 0, 0), &process(0, &[0])), Verdict::Narrow, "a pod that runs as root");
        assert_eq!(judge(&file(0o440, 0, 2000), &pod), Verdict::Private, "a Secret with a mode");
    }

    #[test]
    fn a_platform_mounted_secret_may_keep_its_default_mode() {
        let pod = process(1000, &[1000, 2000]);
        let mounted = |mode, group| Facts { read_only: true, in_memory: true, ..file(mode, 0, group) };
        for (mode, group) in [(0o644, 0), (0o644, 2000), (0o444, 0)] {
            assert_eq!(judge(&mounted(mode, group), &pod), Verdict::Private, "{mode:o} root:{group}");
        }
        assert_eq!(judge(&mounted(0o666, 0), &pod), Verdict::Open);
        for other in [
            Facts { read_only: false, ..mounted(0o644, 0) },
            Facts { in_memory: false, ..mounted(0o644, 0) },
            Facts { owner: 1000, ..mounted(0o644, 0) },
        ] {
            assert_eq!(judge(&other, &pod), Verdict::Open, "{other:?}");
        }
    }

    #[test]
    fn the_suggested_fix_depends_on_the_owner_and_the_mount() {
        let user = process(1000, &[1000]);
        assert_eq!(remedy(Path::new("/k"), &file(0o644, 1000, 1000), &user), "run: chmod 600 '/k'");
        let of_root = remedy(Path::new("/k"), &file(0o644, 0, 0), &user);
        assert_eq!(of_root, "run as root: chown 1000 '/k' && chmod 600 '/k'");
        let to_root = remedy(Path::new("/k"), &file(0o600, 1000, 1000), &process(0, &[0]));
        assert!(to_root.contains("sudo -u '#1000'") && !to_root.contains("chown"), "{to_root}");
        let mounted = Facts { read_only: true, ..file(0o644, 0, 0) };
        let advice = remedy(Path::new("/k"), &mounted, &user);
        assert!(!advice.contains("chmod") && advice.contains("defaultMode"), "{advice}");
    }
}
