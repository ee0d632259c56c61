//! The settings that `contrib/helm/secrets.sh` uploads for the chart.

use std::fs;

use super::Site;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../contrib/helm/secrets.sh");

/// Stands in for `kubectl`, and keeps the ConfigMap's settings in the home `uploaded`.
const FAKE_KUBECTL: &str = r#"#!/bin/sh
[ "$1" != apply ] || cat >/dev/null
for word; do
    case $word in */evnode.yaml) mkdir -p uploaded/config && cp "$word" uploaded/config ;; esac
done
"#;

/// Runs the script for a new chain in the directory `chain`.
pub(super) fn upload(site: &Site, flags: &str) -> Result<String, String> {
    fs::create_dir_all(site.path("fake")).unwrap();
    fs::write(site.path("kubectl.sh"), FAKE_KUBECTL).unwrap();
    let line = format!(
        "install kubectl.sh fake/kubectl; PATH=$PWD/fake:$PATH sh '{SCRIPT}' space baton chain --insecure-fast-kdf \
         --chain_id one --da.namespace ns {flags}"
    );
    site.run("sh", &["-c", &line])
}

#[test]
fn the_config_map_lacks_the_key_of_the_da_address() {
    let site = Site::new();
    let address = format!("http://{}/5f1c9a77b3e04d21", site.1.local_addr().unwrap());
    upload(&site, &format!("--da.address {address}")).unwrap();
    assert_eq!(site.setting("chain", "da.address"), address);
    assert_eq!(["da.address", "da.namespace"].map(|key| site.setting("uploaded", key)), ["", "ns"]);
}

#[test]
fn no_config_map_is_made_of_settings_with_a_credential() {
    let site = Site::new();
    let forward = format!("http://{}/5f1c9a77b3e04d21", site.1.local_addr().unwrap());
    let refusal = upload(&site, &format!("--da.auth_token secret --eth.forward {forward}")).unwrap_err();
    assert!(refusal.contains("would show da.auth_token eth.forward:"), "{refusal}");
    assert!(!site.path("uploaded").exists());
}
