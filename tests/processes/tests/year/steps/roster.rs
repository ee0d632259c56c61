//! Self-repair, a preferred leader and a revocation: `roster.md`.

use crate::hosts::{Host, Role};
use crate::year::Year;

/// A member loses its disk, and then its machine. After the preparation, only the unit's commands run.
pub async fn self_repair(year: &mut Year) {
    let lost = year.any_unreserved(&year.members());
    let spare = Host { number: year.voters.last().expect("a voter").number + 1, role: Role::Member };
    year.voters.push(spare);
    year.spares.push(spare);
    year.plan().await;
    year.apply_roster(lost).await;

    year.wait(lost, "can-stop").await;
    year.destroy(&[lost]).await;
    year.sh.run(&format!("{} --if-empty", Year::install_sh(lost))).await;
    year.start(&[lost]);
    let audit = format!("grep -r --include 'audit-events*' 'remove the lost disk of {lost} ' .");
    year.until("the new disk to vote", async || year.sh.attempt(&audit).await.code == Some(0)).await;

    year.deploy(spare).await;
    year.start(&[spare]);
    year.wait(spare, "history").await;
    year.wait(lost, "can-stop").await;
    year.destroy(&[lost]).await;
    year.voters = year.voters_except(lost);
    year.until("the preferred spare to lead", async || year.leader().await == spare).await;

    year.spares.clear();
    year.sh.run(&format!("rm -r cluster/hosts/{lost}")).await;
    year.plan().await;
    year.apply_roster(spare).await;
    year.change(&format!("baton cluster remove {lost} --forward {}", year.at(spare))).await;
    year.roll(&[year.voters_except(spare), year.present_full_nodes()].concat()).await;
    year.backups.retain(|backup| backup.host != lost);
}

/// A revocation reaches every voter, and outlasts the restore of a later backup.
pub async fn revoke(year: &mut Year) {
    let host = year.any_member();
    year.change(&format!("baton cluster roster revoke bob {}", year.at(host))).await;
    check_revoked(year).await;
    year.backups.clear();
    super::restore(year).await;
    check_revoked(year).await;
}

async fn check_revoked(year: &Year) {
    for host in &year.voters {
        let show = format!("baton cluster roster --home {host}");
        year.until("the revocation", async || year.sh.attempt(&show).await.stdout.contains("revoke bob"))
            .await;
    }
}
