//! `baton resume --change FILE`: keeps the chain paused unless its next block begins with that change of state.

use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_tools::chain_tool::identify;
use baton_web::admin::protocol::{Answer, Command};
use clap::Args;

use super::cluster;
use super::running::{RunningNodeArgs, ask, unexpected_reply};

/// Arguments of `resume`.
#[derive(Clone, Debug, Args)]
pub(crate) struct ResumeArgs {
    /// The running node.
    #[command(flatten)]
    pub node: RunningNodeArgs,

    /// Stay paused unless the next block begins with this change of state.
    #[arg(long, value_name = "FILE")]
    pub change: Option<PathBuf>,
}

/// Runs `baton resume`.
///
/// # Errors
///
/// Returns an error if the next block would lack the named change, or if the cluster does not resume.
pub(super) async fn run(args: ResumeArgs) -> Result<(), ExitError> {
    if let Some(file) = &args.change {
        require_change(&args.node, file).await?;
    }
    cluster::resume(args.node).await
}

async fn require_change(node: &RunningNodeArgs, file: &Path) -> Result<(), ExitError> {
    let status = match ask(node, Command::Status).await? {
        Answer::Status(status) => status,
        other => return Err(unexpected_reply(&other)),
    };
    let settings = match ask(node, Command::Settings).await? {
        Answer::Settings(settings) => settings,
        other => return Err(unexpected_reply(&other)),
    };
    let of_leader = status.leader.as_ref().and_then(|leader| settings.get(&leader.name));
    let Some(of_leader) = of_leader else {
        return Err(ExitError::retry_later("no leader replies: try again in a moment"));
    };
    let tip = status.members.iter().filter_map(|line| line.height).max().unwrap_or(0);
    let (height, hash) = identify(file, tip.saturating_add(1))?;
    let is_loaded = of_leader.keys().any(|name| name.contains(&hash)) || is_amended(node, &hash).await?;
    check(height, tip, is_loaded).map_err(|reason| ExitError::usage(format!("not resumed: {reason}")))
}

/// Returns whether an amendment has the change of state with this hash.
async fn is_amended(node: &RunningNodeArgs, hash: &str) -> Result<bool, ExitError> {
    let node = RunningNodeArgs { forward: true, ..node.clone() };
    match ask(&node, Command::Amendments).await? {
        Answer::Amendments(all) => {
            Ok(all.list.iter().flat_map(|one| one.rules.keys()).any(|name| name.contains(hash)))
        }
        other => Err(unexpected_reply(&other)),
    }
}

/// Checks that the change for block `height` is due, or has run already.
fn check(height: u64, tip: u64, is_loaded: bool) -> Result<(), String> {
    let next = tip.saturating_add(1);
    if height > next || (height < next && !is_loaded) {
        return Err(format!(
            "the change is for block {height}, but the next block is {next}: correct its height, and accept it with --replace"
        ));
    }
    if !is_loaded {
        return Err("the cluster runs without this change: run `baton chain accept`".to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_change_must_be_loaded_and_due() {
        assert_eq!(check(302, 301, true), Ok(()));
        assert_eq!(check(302, 310, true), Ok(()), "a repeated command");
        assert!(check(302, 301, false).unwrap_err().contains("baton chain accept"));
        for (height, is_loaded) in [(3020, true), (3020, false), (301, false)] {
            assert!(check(height, 301, is_loaded).unwrap_err().contains("the next block is 302"));
        }
    }
}
