//! Loses every voter, and restores the chain: `lost-cluster.md`.

use rustix::process::Signal;
use tokio::time::sleep;

use super::backup::{self, Backup};
use super::record::NO_VOTE;
use crate::hosts::{Host, POLL_INTERVAL};
use crate::install::{CHAIN, ETH_GENESIS, PASSPHRASE};
use crate::outage::Outage;
use crate::script::Feature;
use crate::settings::{ARCHIVE, EXECUTE_ALL, KEEP_ALL, flags, words};
use crate::year::Year;

pub async fn from_backup(year: &mut Year) {
    backup::provide(year).await;
    kill_all(year).await;
    rebuild(year).await;
}

pub async fn from_archive(year: &mut Year) {
    kill_all(year).await;
    rebuild_from_archive(year).await;
}

pub async fn from_full_node(year: &mut Year) {
    kill_all(year).await;
    rebuild_from_full_node(year).await;
}

/// One of two machines was only switched off. It returns after the restore, and finds the old vote record.
pub async fn and_other_returns(year: &mut Year) {
    backup::provide(year).await;
    let other = year.voters_except(year.backups.last().expect("a backup").host)[0];
    year.hand_off(other).await;
    kill_all(year).await;
    year.sh.run(&format!("mv {other} switched-off")).await;
    let host = restore_backups(year).await;
    take_over(year, host).await;
    year.sh.run(&format!("mv switched-off {other}")).await;
    year.start_by_mistake(&[other]);
    year.check_refusal(&[other], NO_VOTE).await;
    year.destroy(&[other]).await;
    form_cluster(year, host).await;
}

/// Kills all voters under load, at a moment when the full node has every block whose header is known.
///
/// The guide's only way past a header without its data is to sign that height twice.
pub async fn kill_all(year: &Year) {
    let is_frozen = async || {
        year.signal(&year.voters, Signal::STOP);
        sleep(POLL_INTERVAL).await;
        let known = year.scan_da().await.max(year.archive_head()["last"].as_u64().unwrap_or(0));
        let follow = &year.network.status(year.full()).await["follow"];
        let is_whole = follow["pending"] == 0
            && follow["executed"].as_u64() >= follow["highest"].as_u64().max(Some(known));
        if !is_whole {
            year.signal(&year.voters, Signal::CONT);
        }
        is_whole
    };
    year.until("the full node to have every published block", is_frozen).await;
    year.kill(&year.voters).await;
    year.outages.forget(&year.voters);
}

/// Empties all voters, and rebuilds them: from a backup if there is one, or else from the archive.
pub async fn rebuild(year: &mut Year) {
    if !year.backups.is_empty() {
        let host = restore_backups(year).await;
        take_over(year, host).await;
        form_cluster(year, host).await;
    } else if year.script.has(Feature::Archive) {
        rebuild_from_archive(year).await;
    } else {
        rebuild_from_full_node(year).await;
    }
}

async fn rebuild_from_archive(year: &mut Year) {
    year.destroy(&year.voters).await;
    let host = year.any_member();
    delete_record(year).await;
    if year.outages.lasting.get() == Some(Outage::Archive) {
        year.repair().await;
    }
    let mut restore = format!("{} --restore $PWD/{ARCHIVE}", Year::install_sh(host));
    if year.is_single() {
        let own = [year.shared_settings(), year.member_settings(), year.host_settings(host)].concat();
        let peers = year.peers_flag(&year.present_full_nodes()).await;
        restore = format!(
            "baton backup restore $PWD/{ARCHIVE} --home {host} --signer-from {CHAIN} {PASSPHRASE} {} {peers}",
            flags(&own)
        );
    }
    if year.skips("--others-are-gone") {
        year.sh.refused(&restore).await;
    }
    year.change_once(&format!("{restore} --others-are-gone"), &["a store already exists"]).await;
    take_over(year, host).await;
    form_cluster(year, host).await;
}

async fn rebuild_from_full_node(year: &mut Year) {
    year.destroy(&year.voters).await;
    let host = year.any_member();
    delete_record(year).await;
    let mut own = vec!["node.catchup_timeout=2m".to_owned()];
    own.extend(year.rotations.last().map(|last| format!("signer.rotated_address={}", last.new)));
    if year.script.has(Feature::Archive) && !year.is_single() {
        // The node does without the archive. It keeps every block until the plan gives it the archive again.
        own.push("archive.url=".to_owned());
        own.extend(words(KEEP_ALL));
        own.push(EXECUTE_ALL.to_owned());
    }
    let (init, peers) = (year.init(host), year.peers_flag(&year.present_full_nodes()).await);
    let line = format!("{init} --genesis {CHAIN}/genesis.json --signer-from {CHAIN} {} {peers}", flags(&own));
    year.change_once(&line, &["a store already exists"]).await;
    copy_identity(year, host).await;
    take_over(year, host).await;
    form_cluster(year, host).await;
}

/// Restores every backup in turn, because each was called complete. Returns the host with the newest one.
async fn restore_backups(year: &mut Year) -> Host {
    let backups = std::mem::take(&mut year.backups);
    for backup in &backups {
        year.destroy(&year.voters).await;
        restore_backup(year, backup).await;
    }
    backups.last().expect("a backup").host
}

async fn restore_backup(year: &mut Year, backup: &Backup) {
    let Backup { path, host, needs_key_file, has_key_file, .. } = backup;
    let rotations = year.rotations[backup.rotations..].to_vec();
    let needs_offline_copy =
        *needs_key_file && !rotations.is_empty() && (!has_key_file || year.is_key_in_vault);
    let is_by_hand = year.is_single() || needs_offline_copy;
    let mut restore = format!("{} --restore {path}", Year::install_sh(*host));
    if is_by_hand {
        let peers = year.peers_flag(&year.present_full_nodes()).await;
        let da = flags(&[year.da_settings(), year.account_settings()].concat());
        restore = format!("baton backup restore {path} --home {host} {da} {peers}");
        if *needs_key_file {
            restore += &format!(" {PASSPHRASE}");
        }
        if *needs_key_file && !has_key_file {
            restore +=
                &format!(" --signer-from {}", rotations.first().map_or(CHAIN, |next| &next.offline_copy));
        }
    }
    if year.skips("--others-are-gone") {
        year.sh.refused(&restore).await;
    }
    let output =
        year.change_once(&format!("{restore} --others-are-gone"), &["a restore overwrites nothing"]).await;
    if output.code != Some(0) || output.text.contains("was not erased") {
        delete_record(year).await;
    }
    if is_by_hand {
        if let Some(last) = rotations.last() {
            year.change(&format!("baton keys add --home {host} {}", last.source)).await;
        }
        year.sh.run(&format!("cp {ETH_GENESIS} {host}/config/")).await;
        if year.sh.has(&format!("{CHAIN}/amendments.json")) {
            year.change(&format!("baton chain accept {CHAIN}/amendments.json --home {host}")).await;
        }
        copy_identity(year, *host).await;
    }
    if backup.moves < year.moves() {
        year.change(&year.move_command(*host)).await;
    }
    year.sh.run(&format!("baton config check --home {host} {}", year.start_flags(*host))).await;
}

/// Gives a home that was made without `install.sh` the plan's node key and Celestia account.
async fn copy_identity(year: &Year, host: Host) {
    let planned = format!("cluster/hosts/{host}/home");
    if !year.is_single() {
        year.sh.run(&format!("cp -p {planned}/config/node_key.json {host}/config/")).await;
    }
    if year.sh.has(&format!("{planned}/keys")) {
        year.sh.run(&format!("cp -a {planned}/keys {host}/")).await;
    }
}

async fn delete_record(year: &Year) {
    if let Some(etcd) = &year.etcd {
        year.sh.note("# delete the vote record");
        etcd.delete_record().await;
    }
}

/// Starts a restored home, and checks that it continues the chain with everything that the full node has.
async fn take_over(year: &mut Year, host: Host) {
    year.clients.stop().await;
    let promised = year.nonces(year.full(), "latest").await;
    if year.is_single() {
        year.deploy(host).await;
    }
    year.start(&[host]);
    year.check_loss(host, promised).await;
}

async fn form_cluster(year: &mut Year, host: Host) {
    year.retire_old_keys(host).await;
    if year.is_single() {
        return;
    }
    year.deploy(host).await;
    year.stop(host).await;
    year.start(&[host]);
    year.grow(host).await;
}
