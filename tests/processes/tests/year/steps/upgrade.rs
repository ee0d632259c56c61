//! Upgrades from the last release: `by-hand.md`.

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
