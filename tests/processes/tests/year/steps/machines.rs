//! Machines fail, and return or are replaced: `membership.md`.

use crate::hosts::{Host, Role};
use crate::year::Year;

pub async fn fail_over(year: &mut Year) {
    let leader = year.leader().await;
    year.wait(leader, "can-stop").await;
    year.kill(&[leader]).await;
    year.advance().await;
    year.start(&[leader]);
}

pub async fn power_cut(year: &mut Year) {
    year.kill(&year.hosts()).await;
    year.start(&year.hosts());
}

pub async fn rebuild_full_node(year: &mut Year) {
    let height = year.height(Host::FULL).await;
    year.destroy(&[Host::FULL]).await;
    year.deploy(Host::FULL).await;
    year.start(&[Host::FULL]);
    year.until_final(height).await;
}

pub async fn replace_any(year: &mut Year) {
    let old = year.any_voter();
    year.wait(old, "can-stop").await;
    replace(year, old).await;
}

/// Kills `old`, and gives its vote to a machine with a new name and address.
pub async fn replace(year: &mut Year, old: Host) {
    year.kill(&[old]).await;
    let new = Host { number: year.voters.last().expect("a voter").number + 1, role: old.role };
    year.voters = [year.voters_except(old), vec![new]].concat();
    year.plan().await;
    year.apply_roster(year.leader().await).await;
    year.deploy(new).await;
    let replace = format!("baton cluster replace {old} {new} --forward {}", year.at(year.leader().await));
    if year.skips("the start of the new machine") {
        year.sh.refused(&replace).await;
    }
    year.start(&[new]);
    year.wait(new, if new.role == Role::Witness { "caught-up" } else { "history" }).await;
    let dry_run = format!("{replace} --dry-run");
    year.until("the old machine to count as gone", async || year.sh.attempt(&dry_run).await.code == Some(0))
        .await;
    year.change(&replace).await;
    if year.skips("erasing the old disk, and updating the other hosts") {
        year.start_by_mistake(&[old]);
        year.check_refusal(&[old], &[super::REJECTED]).await;
    } else {
        year.roll(&[year.voters_except(new), vec![Host::FULL]].concat()).await;
    }
    year.destroy(&[old]).await;
    year.sh.run(&format!("rm -r cluster/hosts/{old}")).await;
    // `install.sh` restores a backup only on the host that made it.
    year.backups.retain(|backup| backup.host != old);
}
