//! Upgrades from the last release: `upgrade.md`.

use sim::process::baton;

use super::backup;
use crate::year::{Year, install_program};

/// The settings that the upgrade notes tell an operator to add afterwards.
const SET_TO_WAIT: &[(&str, &str)] = &[("node", "confirm_tip"), ("da", "forced_omission")];

pub async fn from_last_release(year: &mut Year) {
    // The new release must restore the old one's backup.
    let member = year.any_member();
    backup::create(year, member, &format!("--with-key --home {member}")).await;
    install_program(&year.sh, &baton()).await;
    year.plan().await;
    year.roll(&year.hosts()).await;
    if !year.is_single() {
        year.apply_roster(member).await;
        year.added_settings.extend(SET_TO_WAIT.iter().map(|(section, key)| format!("{section}.{key}=wait")));
        year.plan().await;
        year.roll(&year.hosts()).await;
    }
    for host in year.hosts() {
        let advice =
            year.insist(&format!("baton config check --home {host} {}", year.start_flags(host))).await.text;
        for (section, key) in SET_TO_WAIT.iter().filter(|(_, key)| advice.contains(key)) {
            assert!(year.is_single(), "the plan lacks a recommended setting: {advice}");
            year.sh
                .run(&format!(r"sed -i 's/^{section}:/&\n  {key}: wait/' {host}/config/evnode.yaml"))
                .await;
            year.restart(host).await;
        }
    }
}
