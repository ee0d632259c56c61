//! Gives a new chain the protective rules that its own genesis omits, and reports those that a running chain lacks.

use std::path::Path;

use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_base::logging::note;
use baton_evm_engine::Chain;
use baton_evm_engine::rules::amendment::LiveChain;
use baton_evm_engine::rules::protections::{self, Protection};
use baton_messages::text::decode;
use baton_ports::signer::files::{Overwrite, write_private};
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tracing::warn;

use crate::app::{Opened, Register};
use crate::keys::KeysError;

baton_ports::metrics! {
    /// Metrics of the chain's rules.
    pub struct Metrics {
        prefix "eth" {
            missing: Gauge => "missing_protections", "Protective rules that the Ethereum genesis lacks";
        }
    }
}

/// Logs the rules that a running chain lacks, and adds their number to the app's metrics.
pub(super) fn report(chain: &LiveChain, app: Opened) -> Opened {
    let (missing, metrics) = (chain.get().missing_protections(), Metrics::default());
    if !missing.is_empty() {
        let rules = Protection::list(&missing);
        warn!(%rules, "the chain lacks protective rules: schedule them with `baton chain protect --height HEIGHT`");
    }
    let gauge = metrics.missing.clone();
    chain.observe(move |chain| {
        gauge.set(i64::try_from(chain.missing_protections().len()).unwrap_or(i64::MAX));
    });
    let others = app.register;
    let register: Register = Box::new(move |registry: &mut Registry| {
        metrics.register(registry);
        if let Some(others) = others {
            others(registry);
        }
    });
    Opened { register: Some(register), ..app }
}

/// Adds the unstated rules to the genesis of a new chain. Returns whether the file has changed.
///
/// A file outside the home is refused instead, because another chain or program may use it.
pub(super) fn complete(files: &Home, path: &Path, chain: &Chain) -> Result<bool, ExitError> {
    let refuse = |why: &dyn std::fmt::Display| ExitError::config(format!("{}: {why}", path.display()));
    let bytes = std::fs::read(path).map_err(|error| refuse(&error))?;
    let text = decode(&bytes).map_err(|error| refuse(&error))?;
    let rules = protections::unstated(&text, chain).map_err(|error| refuse(&error))?;
    if rules.is_empty() {
        return Ok(false);
    }
    let target = path.canonicalize().map_err(|error| refuse(&error))?;
    if !files.root().canonicalize().is_ok_and(|root| target.starts_with(root)) {
        return Err(refuse(&refusal(&rules)));
    }
    let completed = protections::add(&text, &rules).map_err(|error| refuse(&error))?;
    write_private(&target, completed.as_bytes(), Overwrite::Replace).map_err(KeysError::from)?;
    note(&format!(
        "added {} to config.evolve in {}: every other node needs this version of the file",
        Protection::list(&rules),
        path.display()
    ));
    Ok(true)
}

/// Returns whether `other` is what [`complete`] makes of the file at `path`. The first home of a chain then had the same
/// file, and has completed it.
pub(super) fn is_completed_in(path: &Path, chain: &Chain, other: &Path) -> bool {
    let compare = || {
        let bytes = std::fs::read(path).ok()?;
        let text = decode(&bytes).ok()?;
        let completed = protections::add(&text, &protections::unstated(&text, chain).ok()?).ok()?;
        Some(std::fs::read(other).ok()? == completed.as_bytes())
    };
    !chain.missing_protections().is_empty() && compare() == Some(true)
}

/// Refuses the genesis of a new chain if it leaves a rule unstated.
pub(super) fn check(text: &str, chain: &Chain) -> Result<(), String> {
    let rules = protections::unstated(text, chain).map_err(|error| error.to_string())?;
    if rules.is_empty() { Ok(()) } else { Err(refusal(&rules)) }
}

fn refusal(rules: &[Protection]) -> String {
    format!(
        "a new chain needs protective rules: add {} to config.evolve. If the chain has begun without them, write the \
         opposite values (docs/ethereum/extensions.md#protective-rules)",
        Protection::list(rules)
    )
}
