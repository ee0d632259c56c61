//! Keeps the plan's own files in its directory, so that a copy of the directory can run every script.

use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_runtime::backup::failed;

use super::file::Plan;
use super::update;

/// The copy of the plan. A file that it refers to has the same name, with the key in front of the extension.
pub(super) const PLAN: &str = "stored-plan.yaml";
pub(super) const INCLUDE: &str = "stored-plan.include.yaml";
pub(super) const CERTIFICATE: &str = "stored-plan.certificate.pem";
pub(super) const ETH_GENESIS: &str = "stored-plan.eth_genesis.json";

/// Returns the path of a file that `plan` names. The stored plan uses the stored `copy`, wherever the original was.
pub(super) fn locate(plan: &Path, named: &Path, copy: &str) -> PathBuf {
    let copy = plan.with_file_name(copy);
    if plan.ends_with(PLAN) && copy.exists() { copy } else { plan.with_file_name("").join(named) }
}

/// Copies the plan at `path`, and the files that each later run reads.
pub(super) fn write(plan: &Plan, path: &Path, out: &Path) -> Result<(), ExitError> {
    let sources = [
        (INCLUDE, plan.include.as_deref()),
        (ETH_GENESIS, plan.chain.eth_genesis.as_deref()),
        (CERTIFICATE, plan.balancer.certificate.as_deref()),
        (PLAN, Some(path)),
    ];
    for (name, source) in sources {
        if let Some(source) = source {
            update(&out.join(name), &std::fs::read(source).map_err(failed("read", source))?)?;
        } else {
            baton_runtime::keys::layout::remove(&out.join(name))?;
        }
    }
    Ok(())
}
