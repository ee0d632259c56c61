//! `baton chain protect`: find the missing rules -> amend the genesis in memory -> check the height -> replace the file.

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_evm_engine::rules::amendment;
use baton_evm_engine::rules::protections::{self, Protection};

use super::genesis_file::{GenesisFile, Owner};
use super::{ChainArgs, ProtectArgs, accept};

/// Schedules the protective rules that the genesis of a home or a plan lacks.
///
/// # Errors
///
/// Returns an error if the height is too low. No file has changed then.
pub(super) fn run(chain: &ChainArgs, args: &ProtectArgs) -> Result<(), ExitError> {
    let owner = Owner::of(chain, args.plan.as_deref(), args.out.as_deref())?;
    let file = GenesisFile::open(&owner.genesis()?)?;
    let (path, height) = (file.path.display(), args.height);
    let scheduled = protections::schedule(&file.text, height).map_err(|error| match error {
        amendment::Error::Genesis(_) => ExitError::config(format!("{path}: {error}")),
        amendment::Error::Change(_) => ExitError::usage(format!("--height: {error}")),
    })?;
    let Some((rules, amended)) = scheduled else {
        return print(&format!("{path} lacks no protective rule\n"));
    };
    let steps = accept::judge_for(&owner, &amended, height)?;
    print(&format!("from block {height}: {}\n", Protection::list(&rules)))?;
    if args.dry_run {
        return print("dry run: nothing was changed\n");
    }
    if let Some(text) = &amended.text {
        file.replace(text)?;
    }
    print(&format!("added the rules to {path}\n"))?;
    note(&steps);
    Ok(())
}
