//! Machines fail, and return or are replaced: `by-hand.md`.

use rustix::process::Signal;

use crate::hosts::{Host, Role};
use crate::settings::flags;
use crate::year::Year;

pub async fn fail_over(year: &mut Year) {
    let leader = leader_to_kill(year).await;
    year.kill(&[leader]).await;
    year.advance().await;
    year.start(&[leader]);
}

/// The leader and another of five members fail at once.
pub async fn lose_two(year: &mut Year) {
    let leader = leader_to_kill(year).await;
    let hosts = [leader, year.any_unreserved(&year.voters_except(leader))];
    year.kill(&hosts).await;
    year.finalize().await;
    year.start(&hosts);
}

/// The leader is suspended with its connections open, until its successor has made a block.
pub async fn freeze(year: &mut Year) {
    let leader = year.leader().await;
    year.wait(leader, "can-stop").await;
    year.sh.note(&format!("# freeze {leader}"));
    year.signal(&[leader], Signal::STOP);
    year.outages.away.borrow_mut().insert(leader);
    year.advance().await;
    year.outages.forget(&[leader]);
    year.signal(&[leader], Signal::CONT);
}

/// Returns a leader that is not spared, once the cluster can lose it.
async fn leader_to_kill(year: &mut Year) -> Host {
    let mut leader = year.leader().await;
    if year.spared.contains(&leader) {
        leader = year.any_unreserved(&year.members());
        year.hand_off(leader).await;
    }
    year.wait(leader, "can-stop").await;
    leader
}

pub async fn power_cut(year: &mut Year) {
    year.kill(&year.hosts()).await;
    year.start(&year.hosts());
}

/// Replaces the voter that is away or has a full disk, or else any voter.
pub async fn replace_any(year: &mut Year) {
    let old = match year.outages.impaired_voter() {
        Some(impaired) => impaired,
        None => {
            let voters = year.voters.clone();
            let old = year.any_unreserved(&voters);
            year.wait(old, "can-stop").await;
            old
        }
    };
    replace(year, old, None).await;
}

/// Replaces a member by one that starts from a copied snapshot: `snapshots.md`, "Start from a copy".
pub async fn replace_from_snapshot(year: &mut Year) {
    let (old, copy) = (year.any_unreserved(&year.members()), format!("snapshot-{}", year.step));
    let folder = year.insist(&format!("baton snapshot create --home {old}")).await.stdout;
    year.sh.run(&format!("cp -r '{folder}' {copy}")).await;
    year.wait(old, "can-stop").await;
    replace(year, old, Some(&copy)).await;
}

/// Substitutes `old`, erases its disk, and updates the other hosts.
pub async fn replace(year: &mut Year, old: Host, snapshot: Option<&str>) {
    let new = substitute(year, old, snapshot).await;
    if year.skips("erasing the old disk, and updating the other hosts") {
        year.start_by_mistake(&[old]);
        year.check_refusal(&[old], &[super::REJECTED]).await;
    } else {
        let others: Vec<_> = year.hosts().into_iter().filter(|host| *host != new).collect();
        year.roll(&others).await;
    }
    year.destroy(&[old]).await;
    year.sh.run(&format!("rm -r cluster/hosts/{old}")).await;
    // `install.sh` restores a backup only on the host that made it.
    year.backups.retain(|backup| backup.host != old);
}

/// Kills `old`, and gives its vote to a machine with a new name and address. Returns that machine.
pub async fn substitute(year: &mut Year, old: Host, snapshot: Option<&str>) -> Host {
    year.kill(&[old]).await;
    year.outages.forget(&[old]);
    let new = Host { number: year.voters.last().expect("a voter").number + 1, role: old.role };
    year.voters = [year.voters_except(old), vec![new]].concat();
    year.plan().await;
    year.apply_roster(year.leader().await).await;
    year.deploy(new).await;
    if let Some(snapshot) = snapshot {
        let trusted = flags(&year.trusted_proposer());
        year.insist(&format!("baton snapshot restore {snapshot} --home {new} {trusted}")).await;
    }
    let replace = format!("baton cluster replace {old} {new} --forward {}", year.at(year.leader().await));
    if year.skips("the start of the new machine") {
        year.sh.refused(&replace).await;
    }
    year.start(&[new]);
    year.wait(new, if new.role == Role::Witness { "caught-up" } else { "history" }).await;
    year.until_accepted(&format!("{replace} --dry-run")).await;
    year.change(&replace).await;
    new
}
