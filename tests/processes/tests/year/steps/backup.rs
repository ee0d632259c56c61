//! Takes and verifies backups: `backup.md`.

use rand::RngExt;

use crate::hosts::Host;
use crate::year::Year;

pub struct Backup {
    pub path: String,
    pub host: Host,
    /// The number of rotations before the backup.
    pub rotations: usize,
    /// The number of moves before the backup.
    pub moves: u8,
    pub needs_key_file: bool,
    pub has_key_file: bool,
}

/// Backs up any member.
pub async fn take(year: &mut Year) {
    let (host, path) = (year.any_member(), format!("backup-{}", year.step));
    let backup = create(year, host, path).await;
    year.backups.push(backup);
}

/// Takes the backup that the step with this number restores.
pub async fn take_early(year: &mut Year, step: usize) {
    let host = year.any_unreserved(&year.members());
    let backup = create(year, host, format!("backup-for-{step}")).await;
    year.early_backups.insert(step, backup);
}

/// Takes the new backup that a new key or rule calls for.
pub async fn refresh(year: &mut Year) {
    if !year.backups.is_empty() && !year.skips("the new backup") {
        take(year).await;
    }
}

/// Takes a backup unless there is one, and lets the chain grow beyond it.
pub async fn provide(year: &mut Year) {
    let early = year.early_backups.remove(&year.step).filter(|backup| year.voters.contains(&backup.host));
    if year.backups.is_empty() {
        year.backups.extend(early);
    }
    if year.backups.is_empty() {
        take(year).await;
        year.advance().await;
    }
}

/// Backs up a member, with or without its keys.
async fn create(year: &mut Year, host: Host, path: String) -> Backup {
    let has_key_file = year.rng.random_bool(0.5);
    let flags = if has_key_file { format!("--with-key --home {host}") } else { year.at(host) };
    year.change_once(&format!("baton backup create {path} {flags}"), &["is not empty"]).await;
    year.sh.run(&format!("baton backup verify {path}")).await;
    let needs_key_file = year.sh.run(&format!("baton keys list --home {host}")).await.contains("signer.json");
    Backup { path, host, rotations: year.rotations.len(), moves: year.moves(), needs_key_file, has_key_file }
}
