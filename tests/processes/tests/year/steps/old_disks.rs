//! Starts old or empty disks while DA holds later blocks, which `recovery.md` forbids.

use super::record::NO_VOTE;
use super::{REJECTED, SIGNED_BEYOND_TIP, machines, outages, restore};
use crate::hosts::{Host, names};
use crate::install::CHAIN;
use crate::year::Year;

/// A disk snapshot of a member.
pub struct OldDisk {
    pub host: Host,
    height: u64,
    /// The number of restores and recoveries before the snapshot.
    losses: usize,
}

/// Copies the disk that the step with this number starts.
pub async fn copy_early(year: &mut Year, step: usize) {
    let host = year.any_unreserved(&year.fit_members());
    year.stop_safely(host).await;
    let height = year.height(year.leader().await).await;
    year.sh.run(&format!("rm -rf disk-for-{step} && cp -a {host} disk-for-{step}")).await;
    year.start(&[host]);
    year.wait(host, "caught-up").await;
    year.old_disks.insert(step, OldDisk { host, height, losses: year.losses });
}

/// One member is restored from a disk snapshot whose next blocks are pruned, while the others run.
pub async fn on_one_member(year: &mut Year) {
    let step = year.step;
    if year.old_disks.get(&step).is_none_or(|disk| !year.voters.contains(&disk.host)) {
        copy_early(year, step).await;
    }
    let OldDisk { host, height, losses } = year.old_disks.remove(&step).expect("a disk was copied");
    outages::outlast_pruning(year, height).await;
    if !year.outages.is_away(host) {
        year.stop_safely(host).await;
    }
    year.destroy(&[host]).await;
    year.sh.run(&format!("mv disk-for-{step} {host}")).await;
    year.start_by_mistake(&[host]);
    let mut reasons = vec![REJECTED];
    if losses < year.losses {
        // The members of a later cluster do not know this disk, so it has to find out by itself.
        reasons.push(SIGNED_BEYOND_TIP);
        reasons.extend(NO_VOTE);
    }
    year.check_refusal(&[host], &reasons).await;
    machines::replace(year, host, None).await;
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
