//! Starts old or empty disks while DA holds later blocks, which `recovery.md` forbids.

use super::{REJECTED, SIGNED_BEYOND_TIP, machines, restore};
use crate::hosts::names;
use crate::install::CHAIN;
use crate::year::Year;

/// One member is restored from a disk snapshot, while the others run.
pub async fn on_one_member(year: &mut Year) {
    let host = year.any_member();
    year.stop_safely(host).await;
    year.sh.run(&format!("cp -a {host} snapshot")).await;
    year.start(&[host]);
    year.wait(host, "caught-up").await;
    year.check().await;
    year.stop_safely(host).await;
    year.sh.run(&format!("rm -r {host} && mv snapshot {host}")).await;
    year.start_by_mistake(&[host]);
    year.check_refusal(&[host], &[REJECTED]).await;
    machines::replace(year, host).await;
}

/// All voters, or the single node, are restored from disk snapshots of one moment.
pub async fn on_all_voters(year: &mut Year) {
    let homes = names(&year.voters);
    year.kill(&year.voters).await;
    year.sh.run(&format!("mkdir snapshots && cp -a {homes} snapshots")).await;
    year.start(&year.voters);
    year.advance().await;
    year.check().await;
    restore::kill_all(year).await;
    year.sh.run(&format!("rm -r {homes} && mv snapshots/* . && rmdir snapshots")).await;
    start_and_restore(year).await;
}

/// The provisioning script runs again on emptied hosts.
pub async fn new_chain_again(year: &mut Year) {
    restore::kill_all(year).await;
    year.destroy(&year.voters).await;
    for &host in &year.voters {
        let install = if year.is_single() {
            format!(
                "mkdir {host} && cp -a {CHAIN} {host}/ && rm {host}/config/evnode.yaml && {}",
                year.init(host)
            )
        } else {
            Year::install_sh(host)
        };
        year.sh.run(&format!("{install} --new-chain")).await;
    }
    start_and_restore(year).await;
}

async fn start_and_restore(year: &mut Year) {
    year.start_by_mistake(&year.voters);
    year.check_refusal(&year.members(), &[SIGNED_BEYOND_TIP, "the vote record is ahead"]).await;
    restore::rebuild(year).await;
}
