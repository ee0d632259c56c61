//! `baton chain accept`: read the change -> amend the genesis in memory -> check the height -> replace the file.

use std::io::Read;
use std::path::Path;

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_evm_engine::rules::amendment::{self, Amended};
use baton_evm_engine::rules::state_change::{self, StateChange};
use baton_evm_engine::state::records;
use baton_messages::text::decode;
use baton_ports::signer::files;
use baton_runtime::place::{StoppedNode, open_options};
use baton_storage::Store;
use baton_storage::rocks::{Rocks, retry_while_changing};

use super::genesis_file::{GenesisFile, Owner};
use super::{AcceptArgs, ChainArgs, public_keys};

/// Adds a change to the genesis of a home or a plan.
///
/// # Errors
///
/// Returns an error if the change is invalid, or too late. No file has changed then.
pub(super) fn run(chain: &ChainArgs, args: &AcceptArgs) -> Result<(), ExitError> {
    let change = read_change(&args.file, args.stdin)?;
    accept(args, &change, &Owner::of(chain, args.plan.as_deref(), args.out.as_deref())?)
}

/// Returns the height and the hash of the change in a file.
///
/// # Errors
///
/// Returns an error if the file is unreadable or invalid.
pub fn identify(file: &Path) -> Result<(u64, String), ExitError> {
    let change = read_change(file, false)?;
    Ok((change.height(), change.hash().to_string()))
}

fn read_change(file: &Path, is_stdin: bool) -> Result<StateChange, ExitError> {
    let refuse = |why: &dyn std::fmt::Display| ExitError::usage(format!("{}: {why}", file.display()));
    let (mut bytes, limit) = (vec![], state_change::MAX_FILE_BYTES as u64);
    if is_stdin {
        std::io::stdin().take(limit + 1).read_to_end(&mut bytes).map_err(|error| refuse(&error))?;
    } else {
        bytes = files::read_public(file, limit).map_err(ExitError::usage)?;
    }
    let text = decode(&bytes).map_err(|error| refuse(&error))?;
    StateChange::read(&text).map_err(|error| refuse(&error))
}

fn accept(args: &AcceptArgs, change: &StateChange, owner: &Owner) -> Result<(), ExitError> {
    let file = GenesisFile::open(&owner.genesis()?)?;
    let path = &file.path;
    let amended = amendment::amend(&file.text, change).map_err(|error| match error {
        amendment::Error::Genesis(_) => ExitError::config(format!("{}: {error}", path.display())),
        _ => ExitError::usage(format!("{}: {error}", args.file.display())),
    })?;
    if amended.text.is_some() && !args.fund_dev_accounts {
        public_keys::check_change(&file.text, change)?;
    }
    let height = change.height();
    if !amended.replaced.is_empty() && !args.replace {
        let heights: Vec<String> = amended.replaced.iter().map(u64::to_string).collect();
        return Err(ExitError::usage(format!(
            "{} has another change for block {}: choose a greater height, or add --replace to withdraw it",
            path.display(),
            heights.join(" and ")
        )));
    }
    let steps = judge_for(owner, &amended, height)?;
    let (effects, hash) = (change.summary().join("\n  "), change.hash());
    print(&format!("before the transactions of block {height}:\n  {effects}\nhash {hash}\n"))?;
    match &amended.text {
        _ if args.dry_run => return print("dry run: nothing was changed\n"),
        None => print(&format!("{} already has this change\n", path.display()))?,
        Some(text) => {
            file.replace(text)?;
            print(&format!("added the change to {}\n", path.display()))?;
        }
    }
    note(&steps);
    Ok(())
}

/// Refuses an amendment that is too late for block `height`, or returns the operator's next steps.
pub(super) fn judge_for(owner: &Owner, amended: &Amended, height: u64) -> Result<String, ExitError> {
    match owner {
        Owner::Home(node) => next_steps(node, amended, height),
        Owner::Plan(plan) => plan.next_steps(height, amended.text.is_some()),
    }
}

/// The progress of a node, as its store has it.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    is_member: bool,
    /// Whether the record of the cluster's settings has the change.
    is_recorded: bool,
    /// The height of a change in the genesis file that the cluster has passed without it.
    missed: Option<u64>,
    tip: u64,
    executed: u64,
    /// The oldest block to which the engine can roll back.
    oldest: u64,
}

/// Reads the store without a lock, because the node may run.
fn progress(node: &StoppedNode, amended: &Amended) -> Result<Progress, ExitError> {
    let store = Store::rehearse_open(open_options(&node.files, &node.genesis()?))?;
    let reader = store.reader();
    let (record, tip) = (reader.settings(), reader.tip().height.0);
    let has = |name: &String| record.as_ref().map(|record| record.settings.rules.forks.contains_key(name));
    let missed = amended.earlier.iter().find(|(height, name)| *height <= tip && has(name) == Some(false));
    let progress = records::head(store.backend().as_ref()).map(|head| Progress {
        is_member: reader.follow().is_none(),
        is_recorded: has(&amended.recorded_name) == Some(true),
        missed: missed.map(|(height, _)| *height),
        tip,
        executed: head.as_ref().map_or(0, |head| head.number),
        oldest: head.as_ref().map_or(0, |head| head.oldest),
    });
    store.close();
    Ok(progress?)
}

fn next_steps(node: &StoppedNode, amended: &Amended, height: u64) -> Result<String, ExitError> {
    let store = node.files.store();
    if !Rocks::exists(&store) {
        return Ok("next: start the node".to_owned());
    }
    let progress = retry_while_changing(&store, || progress(node, amended))?;
    if amended.text.is_none() && progress.missed.is_none() {
        return Ok("next: restart the node, unless it has started with this file".to_owned());
    }
    judge(progress, height).map_err(ExitError::usage)
}

/// Returns the next steps for a node that lacks the change for block `height`, or the reason why it is too late.
fn judge(node: Progress, height: u64) -> Result<String, String> {
    if let Some(missed) = node.missed {
        return Err(format!(
            "the chain has made block {missed} without the change that this node has accepted for it, so the node would \
             not start again: delete that change from config.evolve.stateChanges in the Ethereum genesis of every node. \
             Then run `baton pause`, and choose a height above the last block"
        ));
    }
    let before = height.saturating_sub(1);
    let is_undecided = node.is_member && !node.is_recorded;
    if is_undecided && node.tip >= height {
        return Err(format!(
            "the chain has made block {height} without this change: run `baton pause`, and choose a height above \
             the last block, now {}",
            node.tip
        ));
    }
    if is_undecided {
        return Ok(format!(
            "next: run this command on every member and full node, and restart each. The members must restart before \
             block {height}, so keep the chain paused until then if that is near: its last block is {}",
            node.tip
        ));
    }
    if node.executed < height {
        return Ok("next: restart the node".to_owned());
    }
    if node.oldest > before {
        return Err(format!(
            "this node has executed block {height} without the change, and cannot roll back below block {}: if the \
             change is the chain's, set the node up anew",
            node.oldest
        ));
    }
    Ok(format!(
        "this node has executed block {height} without the change\nnext: stop the node, run `baton rollback --height \
         {before}`, and start it"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_passed_height_is_refused_unless_the_node_can_catch_up() {
        let full = Progress { tip: 10, executed: 10, ..Progress::default() };
        let member = Progress { is_member: true, ..full };
        for (node, height, expected) in [
            (member, 11, Ok("every member")),
            (member, 10, Err("has made block 10")),
            (Progress { executed: 9, ..member }, 10, Err("has made block 10")),
            (Progress { executed: 9, is_recorded: true, ..member }, 10, Ok("restart the node")),
            (Progress { missed: Some(5), ..member }, 11, Err("has made block 5 without")),
            (full, 11, Ok("restart the node")),
            (Progress { oldest: 9, ..full }, 10, Ok("rollback --height 9")),
            (Progress { oldest: 10, ..full }, 10, Err("cannot roll back")),
        ] {
            match (judge(node, height), expected) {
                (Ok(text), Ok(part)) | (Err(text), Err(part)) => assert!(text.contains(part), "{text}"),
                (found, _) => panic!("{node:?}, {height}: {found:?}"),
            }
        }
    }
}
