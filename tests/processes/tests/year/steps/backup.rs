//! Takes and verifies backups: `backup.md`.

use rand::RngExt;

use crate::hosts::Host;
use crate::year::Year;

pub struct Backup {
    pub path: String,
    pub host: Host,
    /// The number of rotations before the backup.
    pub rotations: usize,
    pub needs_key_file: bool,
    pub has_key_file: bool,
}

/// Backs up any member, with or without its keys.
pub async fn take(year: &mut Year) {
    let host = year.any_member();
    let flags = if year.rng.random_bool(0.5) { format!("--with-key --home {host}") } else { year.at(host) };
    create(year, host, &flags).await;
}

/// Takes the new backup that a new key or rule calls for.
pub async fn refresh(year: &mut Year) {
    if !year.backups.is_empty() && !year.skips("the new backup") {
        take(year).await;
    }
}

/// Takes a backup unless there is one, and lets the chain grow beyond it.
pub async fn provide(year: &mut Year) {
    if year.backups.is_empty() {
        take(year).await;
        year.finalize().await;
    }
}

pub async fn create(year: &mut Year, host: Host, flags: &str) {
    let path = format!("backup-{}", year.step);
    year.change_once(&format!("baton backup create {path} {flags}"), &["is not empty"]).await;
    year.sh.run(&format!("baton backup verify {path}")).await;
    let needs_key_file = year.sh.run(&format!("baton keys list --home {host}")).await.contains("signer.json");
    let (rotations, has_key_file) = (year.rotations.len(), flags.contains("--with-key"));
    year.backups.push(Backup { path, host, rotations, needs_key_file, has_key_file });
}
