//! Tests each key, and compares its latency with the block time.

use std::path::Path;
use std::time::Duration;

use baton_actors::signing::signer::key_file::Passphrase;
use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_messages::control::Options;
use baton_ports::key::Key;
use baton_runtime::config::{Config, Source, table};
use baton_runtime::keys::{self, Entry, Keyring};
use baton_runtime::{da_account, this_thread};
use baton_web::admin::client;
use baton_web::admin::protocol::{Answer, Command};

use super::finding::Finding;

const CHECK: &str = "signer";
/// Number of timed signatures per key.
const SAMPLES: usize = 3;
const REMEDY: &str = "check the signer's address, credentials and permissions: docs/operate/signers.md";

pub(super) fn check(config: &Config) -> Vec<Finding> {
    let ring = match Keyring::of(&config.files, &config.settings) {
        Ok(ring) => ring,
        Err(error) if keys::is_external(&config.settings) => {
            return vec![Finding::failure(CHECK, error, REMEDY)];
        }
        Err(error) => return vec![wrong_key_file(&error)],
    };
    // Stdin can be read only once, so the DA account may need the same passphrase.
    let mut passphrase = None;
    let mut findings =
        if ring.needs_passphrase() { key_files(config, &ring, &mut passphrase) } else { vec![] };
    findings.extend(account_file(config, passphrase.as_ref()));
    findings.extend(ring.external().map(|entry| match entry.open(None) {
        Ok(key) => test(config, entry, &*key),
        Err(error) => Finding::failure(CHECK, error, REMEDY),
    }));
    let remedy = "delete the file and its copies once the node's signer works";
    findings.extend(ring.leftovers().iter().map(|leftover| Finding::warning(CHECK, leftover, remedy)));
    let exposed = ring.external().filter_map(Entry::exposed_token);
    findings.extend(exposed.map(|found| Finding::warning(CHECK, found, "run `chmod o-r` on the file")));
    findings.extend(missing_proposer(config, &ring));
    findings
}

/// Reports a home that lacks the key of the last block. This needs a running node.
fn missing_proposer(config: &Config, ring: &Keyring) -> Option<Finding> {
    let (files, runtime) = (&config.files, this_thread().ok()?);
    let answer =
        runtime.block_on(client::ask(files.root(), &files.admin_socket(), Command::Keys, Options::default()));
    let Ok(Answer::Keys(status)) = answer else { return None };
    let proposer = &status.signing.proposer.0;
    ring.entries().iter().all(|entry| *proposer != entry.address().0).then(|| {
        let found = format!("this home lacks the proposer's key {}", hex::encode(proposer));
        Finding::failure(CHECK, found, "add it with `baton keys add` before the node restarts")
    })
}

/// Tests the key files, and leaves their passphrase in `read`.
fn key_files(config: &Config, ring: &Keyring, read: &mut Option<Passphrase>) -> Vec<Finding> {
    let is_flag = matches!(config.settings.setting(table::SIGNER_PASSPHRASE_FILE).source, Source::Flag(_));
    let Some(file) = config.passphrase_file.as_deref().filter(|file| is_flag || *file != Path::new("-"))
    else {
        let remedy =
            "give the start --signer.passphrase_file; to check it here, pass the same flag, or `-` and stdin";
        return vec![Finding::warning("passphrase", "not checked: no passphrase file is set", remedy)];
    };
    let entries = ring.entries().iter().filter(|entry| entry.source == keys::Source::File);
    let tested = keys::read_passphrase(file).map_err(ExitError::from).and_then(|passphrase| {
        let passphrase = &*read.insert(passphrase);
        entries.map(|entry| Ok(test(config, entry, &*entry.open(Some(passphrase))?))).collect()
    });
    match tested {
        Ok(tested) => [vec![Finding::ok("passphrase", "it decrypts the sequencer's key")], tested].concat(),
        Err(error) => vec![wrong_key_file(&error)],
    }
}

/// Decrypts the DA account. `of_signer` is the content of `signer.passphrase_file`, if that has been read.
fn account_file(config: &Config, of_signer: Option<&Passphrase>) -> Option<Finding> {
    let settings = &config.settings;
    if !settings.value(table::DA_TX_SIGNER_ENABLED) {
        return None;
    }
    let root = config.files.root();
    let is_flag = [table::SIGNER_PASSPHRASE_FILE, table::DA_TX_SIGNER_PASSPHRASE_FILE]
        .into_iter()
        .any(|key| matches!(settings.setting(key).source, Source::Flag(_)));
    let source = da_account::passphrase_file(root, settings).ok();
    let opened = match (of_signer, &source) {
        (Some(passphrase), _) if source == config.passphrase_file => {
            da_account::decrypt(&da_account::file(root, settings), passphrase)
        }
        (_, Some(file)) if is_flag || file.as_path() != Path::new("-") => da_account::open(root, settings),
        _ => {
            let found = "the DA account is not checked: no passphrase file is set";
            return Some(Finding::warning(
                "passphrase",
                found,
                "pass --signer.passphrase_file, as for the start",
            ));
        }
    };
    Some(match opened {
        Ok(_) => Finding::ok("passphrase", "it decrypts the DA account"),
        Err(error) => {
            Finding::failure("passphrase", error, "use this member's account file and its passphrase")
        }
    })
}

fn wrong_key_file(error: &ExitError) -> Finding {
    Finding::failure("passphrase", error, "use the key and the passphrase of the chain's first node")
}

fn test(config: &Config, entry: &Entry, key: &dyn Key) -> Finding {
    let chain = genesis::load(&config.files.genesis()).ok().map(|genesis| genesis.chain_id);
    let probe = || chain.as_ref().map_or_else(|| keys::probe(key), |chain| keys::ring::probe_for(key, chain));
    // The first signature includes connecting and logging in.
    let times: Result<Vec<_>, _> = probe().and_then(|_| (0..SAMPLES).map(|_| probe()).collect());
    match times {
        Ok(mut times) => {
            times.sort();
            latency(&entry.to_string(), times[SAMPLES / 2], config.node.block_time)
        }
        Err(error) => Finding::failure(CHECK, error, REMEDY),
    }
}

fn latency(key: &str, median: Duration, block_time: Duration) -> Finding {
    let found = format!("{key} signs in {median:.1?}; the block time is {block_time:?}");
    let remedy = "headers are signed one at a time: use a closer signer, or raise node.block_time";
    if median >= block_time {
        Finding::failure(CHECK, found, remedy)
    } else if median > block_time / 2 {
        Finding::warning(CHECK, found, remedy)
    } else {
        Finding::ok(CHECK, found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::finding::Level;

    #[test]
    fn a_signer_must_be_faster_than_the_block_time() {
        let level = |ms| latency("k", Duration::from_millis(ms), Duration::from_millis(100)).level;
        assert_eq!([50, 51, 99, 100].map(level), [Level::Ok, Level::Warning, Level::Warning, Level::Failure]);
    }
}
