//! The settings of a restored home: those of the backup under the column `restore` of the settings table, then the
//! environment and the flags.

use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_runtime::config::settings::{Setting, Source};
use baton_runtime::config::table::Restore;
use baton_runtime::config::{Config, Env, Flags, Settings, table};
use baton_runtime::start;

use super::verify::Contents;

/// The `node.catchup_timeout` of a restored sequencer, unless it is set.
pub(super) const CATCHUP_TIMEOUT: &str = "2m";

/// Builds the configuration of the home `root`. Also returns a note for each service that it turns off.
pub(super) fn configure(
    root: &Path,
    mut flags: Flags,
    env: &Env,
    contents: &Contents,
) -> Result<(Config, Vec<String>), ExitError> {
    let file = contents.files.config();
    let given = Settings::gather(Some(&file), &flags, env)?;
    flags.0.extend(adjustments(&given).0);
    // The key may come from a home that has only the later proposer's.
    let (proposer, rotated) = (contents.next_proposer()?, table::SIGNER_ROTATED_ADDRESS);
    if proposer != contents.genesis.proposer_address && given.non_empty(rotated).is_none() {
        flags.0.insert(rotated.name, hex::encode(proposer));
    }
    let load = |flags: &Flags| Ok::<_, ExitError>(Config::load_file(&file, root, flags, env)?.0);
    let mut disabled = vec![];
    for (setting, _) in from_backup(&given).filter(|(_, rule)| *rule == Restore::KeepIfUsable) {
        let (name, mut kept) = (setting.key.name, flags.clone());
        kept.0.remove(name);
        match load(&kept).and_then(|config| start::check_services(&config)) {
            Ok(()) => flags = kept,
            Err(error) => disabled.push(format!(
                "a restore turns the control API off until its certificates and access file are installed. A plan's \
                 install.sh turns it on again; without a plan, set {name} to {} (for now, {error})",
                setting.shown()
            )),
        }
    }
    let config = load(&flags)?;
    if !config.node.aggregator && contents.store.reader().follow().is_none() {
        return Err(ExitError::usage(
            "the backup is a sequencer's, so node.aggregator must be true: start a full node from a snapshot instead",
        ));
    }
    // The keys are not in the home yet. Opening them reports a missing passphrase.
    Config { passphrase_file: Some(PathBuf::new()), ..config.clone() }.check_start()?;
    Ok((config, disabled))
}

/// Returns the settings that have a rule, and that the backup changes from their defaults.
fn from_backup(given: &Settings) -> impl Iterator<Item = (&Setting, Restore)> {
    let ruled = table::RESTORE.iter().map(|(name, rule)| (given.get(name), *rule));
    ruled.filter(|(one, _)| matches!(one.source, Source::File { .. }) && one.value != one.key.default_value())
}

fn adjustments(given: &Settings) -> Flags {
    let mut flags =
        Flags(from_backup(given).map(|(one, _)| (one.key.name, one.key.default.to_owned())).collect());
    if given.value(table::NODE_AGGREGATOR) && given.value(table::NODE_CATCHUP_TIMEOUT).is_zero() {
        flags.0.insert(table::NODE_CATCHUP_TIMEOUT.name, CATCHUP_TIMEOUT.to_owned());
    }
    flags
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_restored_home_drops_the_old_paths_and_cluster() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("evnode.yaml");
        let old =
            "db_path: /old\nnode:\n  aggregator: true\nsigner:\n  signer_path: /old\nraft:\n  enable: true\n";
        fs::write(&file, old).unwrap();
        let flags = Flags([("db_path", "/new".to_owned())].into());
        let given = Settings::gather(Some(&file), &flags, &Env::default()).unwrap();
        let expected =
            [("node.catchup_timeout", "2m"), ("raft.enable", "false"), ("signer.signer_path", "config")];
        assert_eq!(adjustments(&given), Flags(expected.map(|(key, value)| (key, value.to_owned())).into()));
    }
}
