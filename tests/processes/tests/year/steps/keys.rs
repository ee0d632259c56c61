//! Rotates the sequencer key: `by-hand.md`.

use super::backup;
use crate::hosts::Port;
use crate::install::{CHAIN, PASSPHRASE};
use crate::script::Feature;
use crate::settings::{FIRST_VAULT_KEY, flags};
use crate::year::Year;

#[derive(Clone)]
pub struct Rotation {
    pub old: String,
    pub new: String,
    /// The flags of `baton keys add` for the new key.
    pub source: String,
    /// A directory with the old key.
    pub offline_copy: String,
}

/// Returns the flags of `baton keys add` for each retired key that the members can load.
pub fn retired_sources(year: &Year) -> Vec<String> {
    let Some(first) = year.rotations.first() else { return vec![] };
    let mut sources = vec![if year.script.has(Feature::Vault) {
        flags(&year.vault_settings(FIRST_VAULT_KEY))
    } else {
        format!("--signer-from {} {PASSPHRASE}", first.offline_copy)
    }];
    sources.extend(year.rotations.iter().map(|rotation| rotation.source.clone()));
    sources.pop();
    // Members whose key has moved to Vault have no passphrase for a key file.
    sources.retain(|source| !year.is_key_in_vault || !source.starts_with("--signer-from"));
    sources
}

pub async fn rotate_to_vault(year: &mut Year) {
    year.is_key_in_vault = true;
    rotate(year).await;
}

pub async fn rotate(year: &mut Year) {
    let (members, first) = (year.members(), year.any_member());
    let status = year.insist(&format!("baton keys status {}", year.at(first))).await.stdout;
    let old = status.split_whitespace().nth(1).expect("the proposer's address").to_owned();

    let source = if year.is_key_in_vault {
        let name = format!("key-{}", year.step);
        year.vault.as_ref().expect("Vault runs").create_key(&name);
        flags(&year.vault_settings(&name))
    } else {
        let new = year
            .sh
            .run(&format!("baton keys add --home {first} --generate --insecure-fast-kdf {PASSPHRASE}"))
            .await;
        year.sh.run(&format!("cp -a {first}/config/keys/{new} key-{}", year.step)).await;
        format!("--signer-from key-{} {PASSPHRASE}", year.step)
    };
    let mut new = String::new();
    for host in &members {
        new = year.change(&format!("baton keys add --home {host} {source}")).await.stdout;
    }
    let url = year.network.address(first, Port::Eth);
    let mut rotate =
        format!("baton keys rotate {new} --key-file admin.key --rpc-url http://{url} {}", year.at(first));
    if year.outages.lasting.get().is_some() {
        rotate += " --timeout 15s";
    }
    if year.skips("the restarts, and then the rotation") {
        year.sh.refused(&rotate).await;
        year.sh.refused(&format!("baton keys retire {old} --home {first}")).await;
    }
    for &host in &members {
        year.restart(host).await;
    }
    backup::refresh(year).await;
    year.until_accepted(&format!("baton keys rotate {new} --check {}", year.at(first))).await;
    year.change(&rotate).await;

    for &host in &members {
        let status = format!("baton keys status {}", year.at(host));
        let is_unneeded = async || year.insist(&status).await.stdout.contains(&format!("{old}: not needed"));
        year.until("the old key to be not needed", is_unneeded).await;
        year.change_once(&format!("baton keys retire {old} --home {host}"), &["has no key"]).await;
        year.restart(host).await;
    }
    let offline_copy = format!("keys-before-{}", year.step);
    year.sh.run(&format!("cp -a {CHAIN} {offline_copy}")).await;
    year.change(&format!("baton keys add --home cluster/chain {source}")).await;
    year.change_once(&format!("baton keys retire {old} --home cluster/chain"), &["has no key"]).await;
    year.rotations.push(Rotation { old, new, source, offline_copy });
    year.plan().await;
}
