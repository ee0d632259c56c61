//! Writes the directory of one host.

use std::path::Path;

use baton_base::exit::ExitError;
use baton_runtime::config::archive_url::ArchiveUrl;
use baton_runtime::config::template::template;
use baton_runtime::config::{Env, Flags, Settings, batching, table};
use baton_runtime::keys::layout;
use baton_runtime::profile::chain_file;

use super::chain::{ChainFiles, KeyFiles};
use super::file::Role;
use super::nodes::Node;
use super::{Change, names_in, update};

const UNIT: &str = include_str!("../../../../contrib/baton.service");
const INSTALL: &str = include_str!("../../../../contrib/install.sh");
pub(super) const ENVIRONMENT: &str = include_str!("../../../../contrib/environment.sh");

/// The first line of a derived file.
pub(super) const GENERATED: &str = "# Written by `baton cluster plan`. Change the plan, not this file.\n";

/// Refuses a host whose directory was written for another role. Its store would not fit the new one.
pub(super) fn check_role(node: &Node<'_>) -> Result<(), ExitError> {
    let Some(role) = earlier_role(node)?.filter(|role| *role != node.host.role) else { return Ok(()) };
    let now = node.host.role;
    Err(node
        .host
        .refused(&format!("had the role {role}, which cannot change to {now}: add a host with a new name")))
}

/// Returns the role that an earlier run has given a host.
pub(super) fn earlier_role(node: &Node<'_>) -> Result<Option<Role>, ExitError> {
    let path = node.config.files.config();
    if !path.exists() {
        return Ok(None);
    }
    let earlier = Settings::gather(Some(&path), &Flags::default(), &Env::default())?;
    Ok(Some(match (earlier.value(table::NODE_AGGREGATOR), earlier.value(table::RAFT_WITNESS)) {
        (false, _) => Role::Full,
        (true, true) => Role::Witness,
        (true, false) => Role::Member,
    }))
}

/// Returns a warning if the members lack the batching of a new chain because `da.block_time` is that of a development
/// server. Fails if an earlier run has given it to them.
pub(super) fn check_batching(nodes: &[Node<'_>]) -> Result<Option<String>, ExitError> {
    let mut warning = None;
    for node in nodes.iter().filter(|node| node.host.role == Role::Member) {
        let (now, key) = (&node.config.settings, table::DA_BATCHING_STRATEGY);
        if batching::pays_for_da(now) || now.setting(key).is_set() {
            continue;
        }
        let lost = batching::NEW_CHAIN.map(|(key, value)| format!("`{key}: {value}`"));
        let text = format!(
            "da.block_time {} turns the recommended batching off, which multiplies the cost of DA: add {} to keep it, or \
             `{key}: {}`",
            now.setting(table::DA_BLOCK_TIME).shown(),
            lost.join(" and "),
            now.setting(key).shown()
        );
        let earlier = Settings::gather(Some(&node.config.files.config()), &Flags::default(), &Env::default());
        if earlier.is_ok_and(|earlier| earlier.setting(key).is_set()) {
            return Err(ExitError::config(text));
        }
        warning = Some(text);
    }
    Ok(warning)
}

/// Writes all files of a host but its own keys and certificates.
pub(super) fn write(node: &Node<'_>, chain: &ChainFiles, access_file: &str) -> Result<Change, ExitError> {
    let (home, directory, role) = (&node.config.files, &node.directory, node.host.role);
    let settings = |settings: &Settings| format!("{GENERATED}{}", template(settings));
    let (config, new_chain) = (settings(&node.config.settings), node.new_chain.as_ref().map(settings));
    let key = (role == Role::Member).then_some(&chain.key);
    let unit = unit(key.is_some_and(|key| key.passphrase.is_some()), &archive_access(node));
    let mut files = vec![
        (home.genesis(), &chain.genesis[..]),
        (directory.join("baton.service"), unit.as_bytes()),
        (directory.join("install.sh"), INSTALL.as_bytes()),
        (directory.join("environment.sh"), ENVIRONMENT.as_bytes()),
    ];
    if let Some((kind, bytes)) = chain_file(&node.config).zip(chain.engine_file.as_deref()) {
        files.push((kind.path(home, &node.config.settings), bytes));
        // A member needs them only after a restore from the archive.
        files.extend(chain.amendments.as_deref().map(|bytes| (home.amendments(), bytes)));
    }
    let mut change = Change::Unchanged;
    if let Some(KeyFiles { files: keys, passphrase, withdrawn }) = key {
        files.push((directory.join(super::secrets::WITHDRAWN), withdrawn.as_bytes()));
        let (place, passphrase_file) = (home.signer_directory(), directory.join("passphrase"));
        files.extend(keys.iter().map(|(name, bytes)| (place.join(name), &bytes[..])));
        files.extend(passphrase.iter().map(|bytes| (passphrase_file.clone(), &bytes[..])));
        // An earlier run may have copied keys that are retired or external by now.
        let mut earlier = vec![home.signer(), place.join(layout::PUBLIC_FILE), passphrase_file];
        for added in layout::added(home)?.into_iter().map(|address| layout::added_directory(home, address)) {
            earlier.extend(names_in(&added).iter().map(|name| added.join(name)));
            earlier.push(added);
        }
        for path in earlier
            .iter()
            .filter(|path| path.exists() && files.iter().all(|(kept, _)| !kept.starts_with(path)))
        {
            layout::remove(path)?;
            change = Change::Changed;
        }
    }
    if role != Role::Full {
        files.push((
            home.root().join(node.config.settings.value(table::CONTROL_ACCESS)),
            access_file.as_bytes(),
        ));
    }
    files.extend(new_chain.iter().map(|text| (directory.join("new-chain.yaml"), text.as_bytes())));
    for (path, bytes) in files {
        change = change.max(update(&path, bytes)?.min(Change::Changed));
    }
    Ok(change.max(update(&home.config(), config.as_bytes())?))
}

/// Returns the lines that open the unit's sandbox for an archive in a directory.
///
/// Unlike `ReadWritePaths`, a bind mount also works below `/home` and `/tmp`. The node starts without the directory too.
fn archive_access(node: &Node<'_>) -> String {
    let Some(ArchiveUrl::Directory(path)) = node.config.settings.archive_url() else { return String::new() };
    let path = path.to_string_lossy().replace('\\', r"\\").replace('"', "\\\"").replace('%', "%%");
    let key = if node.host.role == Role::Member { "BindPaths" } else { "BindReadOnlyPaths" };
    format!(
        "\n[Unit]\nAfter=remote-fs.target\n\n[Service]\nProtectHome=tmpfs\n{key}=\"-{}\"\n",
        path.replace(['\n', '\r'], " ")
    )
}

/// Returns `contrib/baton.service` without its instructions, and without the passphrase on a host that has no key file.
fn unit(has_key_file: bool, additions: &str) -> String {
    let (_, unit) = UNIT.split_once("[Unit]").expect("the file is a unit");
    let is_needed = |line: &&str| has_key_file || !line.contains("Credential=");
    let lines = unit.lines().filter(|line| !line.starts_with('#')).filter(is_needed).map(|line| {
        if has_key_file { line } else { line.trim_end_matches(" --signer.passphrase_file %d/passphrase") }
    });
    format!("{GENERATED}[Unit]{}\n{additions}", lines.collect::<Vec<_>>().join("\n"))
}

/// Returns the lines of `contrib/baton.service` that confine its process.
pub(super) fn sandbox() -> &'static str {
    let [start, end] =
        ["StateDirectory=", "[Install]"].map(|line| UNIT.find(line).expect("the unit has both lines"));
    &UNIT[start..end]
}

/// Returns the hosts that have a directory, but are not in the plan.
pub(super) fn unlisted(out: &Path, nodes: &[Node<'_>]) -> Vec<String> {
    let mut names = names_in(&out.join("hosts"));
    names.retain(|name| nodes.iter().all(|node| node.host.name != *name));
    names
}
