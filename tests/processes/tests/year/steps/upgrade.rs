//! Upgrades from the last release, and finalizes that: `by-hand.md`.

use sim::process::baton;

use crate::year::{Year, install_program};

pub async fn from_last_release(year: &mut Year) {
    install_program(&year.sh, &baton()).await;
    year.plan().await;
    year.roll(&year.hosts()).await;
    for host in year.hosts() {
        year.insist(&format!("baton config check --home {host} {}", year.start_flags(host))).await;
    }
}

pub async fn finalize(year: &mut Year) {
    let member = year.any_unreserved(&year.members());
    year.change(&format!("baton cluster finalize {}", year.at(member))).await;
    year.advance().await;
    let leader = year.leader().await;
    let status = year.insist(&format!("baton cluster status {}", year.at(leader))).await;
    assert!(!status.text.contains("\nupgrade  "), "{}", status.text);
}
