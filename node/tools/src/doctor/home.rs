//! Checks the files that a start reads: secrets, certificate, guard, and the settings as a whole.

use std::path::{Path, PathBuf};

use baton_actors::signing::signer::guard::{Guard, Progress};
use baton_base::exit::ExitError;
use baton_messages::genesis::Genesis;
use baton_messages::types::Height;
use baton_ports::signer::FileGuard;
use baton_ports::signer::files::read_private;
use baton_ports::signer::slot::{ChainId, Slots};
use baton_runtime::config::Config;
use baton_runtime::keys;
use baton_runtime::profile::Role;
use baton_runtime::run::rehearsal::Rehearsed;
use baton_transport::cluster::tls::{self, Files};
use baton_transport::validity;

use super::finding::{Finding, Level};
use super::{clock, signers};
use crate::check;

/// Remaining validity of a certificate, in days, below which the check warns.
const RENEW_DAYS: i64 = 30;
/// Lifetime below which a program must be renewing the certificate. Its deadline shows whether it does.
const SHORT_LIVED_SECS: i64 = 2 * 24 * 3600;
/// Maximum size of a file with a secret, in bytes.
const MAX_SECRET_BYTES: u64 = 1 << 20;

pub(super) fn check(config: &Config) -> Vec<Finding> {
    let mut findings = permissions(config);
    let has_key = Role::of(config) == Role::Member;
    if let (Some(_), Ok(Some(files))) = (&config.raft.cluster, config.raft.tls.files()) {
        findings.push(certificate(&files, &config.raft.node_id));
    }
    if has_key {
        findings.extend(signers::check(config));
    }
    let earlier_guard = FileGuard::peek(&config.files.guard()).unwrap_or(Slots::Missing);
    // The check of the signers has used the passphrase, which may come from a pipe.
    match check::rehearse(&Config { passphrase_file: Some("-".into()), ..config.clone() }) {
        Ok(Rehearsed { genesis, progress, .. }) => {
            let valid = format!("{} is valid for chain {}", config.files.root().display(), genesis.chain_id);
            findings.insert(0, Finding::ok("settings", valid));
            findings.extend(has_key.then(|| guard(config, &genesis, &earlier_guard, progress)));
        }
        Err(error) => {
            findings.push(Finding::failure("settings", error, "correct this, or the node does not start"))
        }
    }
    skip_repeats(findings)
}

/// Marks a failure as skipped if an earlier check has failed on the same file for the same reason.
fn skip_repeats(mut findings: Vec<Finding>) -> Vec<Finding> {
    for index in 0..findings.len() {
        let Finding { check, level, found, .. } = &findings[index];
        let same =
            findings[..index].iter().find(|it| it.level == Level::Failure && found.contains(&it.found));
        if let Some(earlier) = same.filter(|_| *level == Level::Failure) {
            findings[index] =
                Finding::skipped(check, format!("depends on the failed check: {}", earlier.check));
        }
    }
    findings
}

/// Checks the owner and mode of each secret that the node reads.
fn permissions(config: &Config) -> Vec<Finding> {
    let files = &config.files;
    let has_key = Role::of(config) == Role::Member;
    let key_files = if has_key { keys::layout::key_files(files, &config.settings) } else { vec![] };
    let others = [
        config.passphrase_file.clone().filter(|file| !key_files.is_empty() && file != Path::new("-")),
        config.raft.tls.key.clone().filter(|_| config.raft.cluster.is_some()),
        Some(files.node_key()).filter(|file| !config.p2p.listen_address.is_empty() && file.exists()),
    ];
    let secrets: Vec<PathBuf> = key_files.into_iter().chain(others.into_iter().flatten()).collect();
    // A pipe can be read only once, and the check of the passphrase needs it.
    let files = secrets.iter().filter(|path| path.is_file() || !path.exists());
    let errors = files.filter_map(|path| read_private(path, MAX_SECRET_BYTES).err());
    let remedy = "provide the file, owned by the node's user and with mode 0600";
    let failures: Vec<_> = errors.map(|error| Finding::failure("permissions", error, remedy)).collect();
    if failures.is_empty() {
        vec![Finding::ok("permissions", "the node accepts the owner and mode of its secrets")]
    } else {
        failures
    }
}

/// Applies the signer's rules to the guard. `earlier` was read before the store that `progress` describes.
fn guard(config: &Config, genesis: &Genesis, earlier: &Slots, progress: Progress) -> Finding {
    let path = config.files.guard();
    let chain = ChainId { name: genesis.chain_id.clone(), genesis: genesis.hash() };
    let judge = || -> Result<Guard, Box<dyn std::error::Error>> {
        // A running node signs meanwhile, so only the later guard can be too old, and only the earlier one too new.
        let later = Guard::open(&FileGuard::peek(&path)?, &chain)?.ok_or("it is missing")?;
        later.check(&Progress { last_block: Height(u64::MAX), ..progress })?;
        if let Some(earlier) = Guard::open(earlier, &chain)? {
            earlier.check(&Progress { last_signed: None, ..progress })?;
        }
        Ok(later)
    };
    match judge().map(|guard| guard.guarded()) {
        Ok(Some((height, _))) => Finding::ok("guard", format!("at height {height}")),
        Ok(None) => Finding::ok("guard", "nothing was signed yet"),
        Err(error) => Finding::failure(
            "guard",
            format!("{}: {error}", path.display()),
            "read \"The guard refuses\" in docs/operate/failures.md before you change anything",
        ),
    }
}

fn certificate(files: &Files, node: &str) -> Finding {
    let world = clock::world();
    let chain = tls::check(files, node, &world).and_then(|()| validity::of_file(&files.cert, None));
    match chain {
        Ok(chain) if chain.iter().any(|period| period.end - period.start < SHORT_LIVED_SECS) => {
            Finding::ok("certificate", format!("valid for {node}, and needs automatic renewal"))
        }
        Ok(chain) => {
            let now = i64::try_from(world.now().0 / 1_000_000_000).unwrap_or(i64::MAX);
            let ends = chain.iter().map(|period| period.end).min().unwrap_or(now);
            expiry(node, ends - now)
        }
        Err(error) => Finding::failure("certificate", ExitError::from(error), renewal(node)),
    }
}

fn renewal(node: &str) -> String {
    format!(
        "issue a certificate with `baton tls node {node}` from the cluster's authority, and install its three files"
    )
}

fn expiry(node: &str, seconds_left: i64) -> Finding {
    let left = baton_web::units::time_left(seconds_left.try_into().unwrap_or(0));
    let found = format!("valid for {node}, expires in {left}");
    if seconds_left < RENEW_DAYS * 24 * 3600 {
        Finding::warning("certificate", found, renewal(node))
    } else {
        Finding::ok("certificate", found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_due_a_month_before_it_expires() {
        assert_eq!(
            [0, 29, 30].map(|days| expiry("n", days * 24 * 3600).level),
            [Level::Warning, Level::Warning, Level::Ok]
        );
    }
}
