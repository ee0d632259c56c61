//! Resumes or deletes the chain that an earlier devnet has left in its directory.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;

use super::plan::{CHAIN_ID, EVM};
use super::{Args, directory, wish};

/// Returns the homes of the devnet's nodes, which are numbered from one.
fn node_homes(root: &Path) -> Vec<PathBuf> {
    (1..=7).map(|number| root.join(format!("node{number}"))).take_while(|home| home.is_dir()).collect()
}

/// Takes the number of nodes and the engine from an existing devnet, unless the flags give them.
///
/// # Errors
///
/// Returns an error if `--engine` contradicts the existing chain, and `--reset` is missing.
pub(super) fn adopt_shape(args: &mut Args) -> Result<(), ExitError> {
    let root = directory(args)?;
    let homes = node_homes(&root);
    let Some(first) = homes.first().filter(|_| !root.join(".node1.incomplete").exists()) else {
        return Ok(());
    };
    if args.nodes.is_none() && args.engine_options.is_empty() {
        args.nodes = u16::try_from(homes.len()).ok();
    }
    let is_ethereum = first.join("config/eth-genesis.json").exists();
    if is_ethereum && args.engine.is_none() {
        args.engine = Some(EVM.to_owned());
    }
    // Flags for the nodes can name a genesis elsewhere.
    if args.engine() == EVM && !is_ethereum && args.node_flags.is_empty() && !args.reset {
        return Err(ExitError::usage(format!(
            "{} has a chain of another engine: add --reset to delete it, or choose another --home",
            root.display()
        )));
    }
    Ok(())
}

/// Refuses `--amsterdam` for an existing chain without that fork.
pub(super) fn require_amsterdam(args: &Args) -> Result<(), ExitError> {
    let root = directory(args)?;
    let Ok(bytes) = fs::read(root.join("node1/config/eth-genesis.json")) else { return Ok(()) };
    let genesis: serde_json::Value = serde_json::from_slice(&bytes).unwrap_or_default();
    if genesis["config"]["amsterdamTime"].is_null() {
        return Err(ExitError::usage(format!(
            "{} has a chain without Amsterdam: add --reset to delete it, or choose another --home",
            root.display()
        )));
    }
    Ok(())
}

/// Deletes the nodes, the DA server's blocks and the certificates. Other files stay.
///
/// # Errors
///
/// Returns an error if a flag is invalid, if a node runs or belongs to another chain, or if a file cannot be removed.
pub(super) fn reset(args: &Args, engines: &[&str]) -> Result<(), ExitError> {
    let root = wish(args, engines)?.home;
    let mut parts = node_homes(&root);
    for home in &parts {
        let genesis = fs::read(home.join("config/genesis.json")).ok();
        let genesis = genesis.and_then(|bytes| serde_json::from_slice::<serde_json::Value>(&bytes).ok());
        if genesis.is_none_or(|genesis| genesis["chain_id"] != CHAIN_ID) {
            return Err(ExitError::usage(format!(
                "{} is not the home of a devnet's node: nothing was deleted",
                home.display()
            )));
        }
        let lock = File::open(home.join("config/guard.lock"));
        if lock.is_ok_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock))) {
            return Err(ExitError::retry_later(format!("a node runs in {}: stop it first", home.display())));
        }
    }
    if !parts.is_empty() {
        parts.extend(["da", "tls"].map(|name| root.join(name)));
    }
    // The first node goes last, so that the next attempt finds what an interruption has left.
    for part in parts.iter().rev().filter(|part| part.exists()) {
        fs::remove_dir_all(part)
            .map_err(|error| ExitError::other(format!("cannot remove {}: {error}", part.display())))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        args: Args,
    }

    /// Returns a directory with three nodes, and the arguments that name it.
    fn devnet(files: &[&str]) -> (tempfile::TempDir, Args) {
        let root = tempfile::tempdir().unwrap();
        for number in 1..=3 {
            let config = root.path().join(format!("node{number}/config"));
            fs::create_dir_all(&config).unwrap();
            for name in files {
                fs::write(config.join(name), format!(r#"{{"chain_id":"{CHAIN_ID}"}}"#)).unwrap();
            }
        }
        let args = Cli::parse_from(["devnet", "--home", root.path().to_str().unwrap()]).args;
        (root, args)
    }

    #[test]
    fn a_devnet_keeps_its_shape_unless_a_flag_changes_it() {
        let (_root, args) = devnet(&["eth-genesis.json"]);
        for (flag, nodes) in [(None, 3), (Some(1), 1)] {
            let mut args = Args { nodes: flag, ..args.clone() };
            adopt_shape(&mut args).unwrap();
            assert_eq!((args.nodes, args.engine()), (Some(nodes), EVM));
        }
        let (_root, args) = devnet(&[]);
        let mut args = Args { engine: Some(EVM.to_owned()), ..args };
        let refusal = adopt_shape(&mut args).unwrap_err();
        assert!(refusal.message.contains("--reset"), "{refusal}");
        args.reset = true;
        adopt_shape(&mut args).unwrap();
        assert_eq!((args.nodes, args.engine()), (Some(3), EVM));
    }

    #[test]
    fn the_flag_gives_no_existing_chain_amsterdam() {
        require_amsterdam(&devnet(&[]).1).unwrap();
        let (root, args) = devnet(&["eth-genesis.json"]);
        assert!(require_amsterdam(&args).unwrap_err().message.contains("--reset"));
        let genesis = root.path().join("node1/config/eth-genesis.json");
        fs::write(genesis, r#"{"config":{"amsterdamTime":0}}"#).unwrap();
        require_amsterdam(&args).unwrap();
    }

    #[test]
    fn a_reset_deletes_only_a_stopped_devnet() {
        let (root, args) = devnet(&["genesis.json", "guard.lock"]);
        fs::write(root.path().join("notes"), "mine").unwrap();
        let lock = File::open(root.path().join("node2/config/guard.lock")).unwrap();
        lock.lock().unwrap();
        assert!(reset(&args, &["kv"]).unwrap_err().message.contains("stop it first"));
        lock.unlock().unwrap();
        assert!(reset(&args, &["evm"]).is_err() && node_homes(root.path()).len() == 3, "an unknown engine");
        reset(&args, &["kv"]).unwrap();
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 1);

        let (root, args) = devnet(&["genesis.json"]);
        fs::write(root.path().join("node3/config/genesis.json"), r#"{"chain_id":"real"}"#).unwrap();
        assert!(reset(&args, &["kv"]).is_err() && node_homes(root.path()).len() == 3);
    }
}
