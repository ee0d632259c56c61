//! `baton da repost` posts blocks to DA again, and `baton da move` moves a chain to other DA namespaces.

use baton_storage::Namespaces;
use clap::Subcommand;
use futures::executor::block_on;

use crate::admin::protocol::{Answer, Command};
use crate::cli::place::NodeArgs;
use crate::cli::place::StoppedNode;
use crate::cli::running::{RunningNodeArgs, ask, unexpected_reply};
use crate::config::table;
use crate::exit::ExitError;
use crate::logging::{note, print};
use crate::namespaces::{configured, signpost};

/// Subcommands of `da`.
#[derive(Clone, Debug, Subcommand)]
pub enum DaCommand {
    /// Post blocks again that DA no longer holds. Run it on the leader, or with --forward.
    Repost {
        /// The first and the last height.
        #[arg(value_name = "FROM..TO", value_parser = heights)]
        blocks: (u64, u64),
        /// The running node.
        #[command(flatten)]
        node: RunningNodeArgs,
    },
    /// Continue a stopped node's chain in the namespaces of its settings.
    Move {
        /// Confirm the operation.
        #[arg(long)]
        yes: bool,
        /// The node's home directory and settings.
        #[command(flatten)]
        node: Box<NodeArgs>,
    },
}

fn heights(text: &str) -> Result<(u64, u64), String> {
    let (from, to) = text.split_once("..").unwrap_or((text, text));
    let number = |text: &str| text.trim_start_matches('=').parse::<u64>().ok().filter(|height| *height > 0);
    match (number(from), number(to)) {
        (Some(from), Some(to)) if from <= to => Ok((from, to)),
        _ => Err("must be the first and the last height, like 100..250".to_owned()),
    }
}

/// Runs `baton da repost`.
///
/// # Errors
///
/// Returns an error if the node is not the leader, or if the blocks have not been included on DA yet.
pub async fn repost((from, to): (u64, u64), node: RunningNodeArgs) -> Result<(), ExitError> {
    match ask(&node, Command::Repost { from, to }).await? {
        Answer::Reposting { from, to } => {
            print(&format!("posting blocks {from} to {to} to DA again, before later ones\n"))
        }
        other => Err(unexpected_reply(&other)),
    }
}

/// Runs `baton da move`.
///
/// # Errors
///
/// Returns an error if `--yes` is missing, or if the store cannot be opened or written.
pub fn move_chain(yes: bool, args: &NodeArgs) -> Result<(), ExitError> {
    let place = StoppedNode::to_write(args)?;
    let to = configured(&place.settings);
    let store = place.open_store(&place.genesis()?)?;
    let before = store.namespaces()?;
    if before.as_ref() == Some(&to) {
        store.close();
        return print("the chain is already in these namespaces\n");
    }
    if !yes {
        store.close();
        note(&format!(
            "The chain will continue in {}. Change the settings and run this command on every member and every full node. The \
             sequencer will post all blocks there again, from the first one, and pay for them.",
            describe_namespaces(&to)
        ));
        return Err(ExitError::usage("nothing was changed: run the command again with --yes"));
    }
    let is_member = place.settings.value(table::NODE_AGGREGATOR);
    let former = before.filter(|before| is_member && before.header != to.header);
    let planned = former.map_or(Ok(()), |former| signpost::plan(&place.files, &store, &former.header));
    let moved = planned.and_then(|()| Ok(block_on(store.use_namespaces(&to))?));
    store.close();
    moved?;
    print(&format!("the chain continues in {}\n", describe_namespaces(&to)))
}

fn describe_namespaces(namespaces: &Namespaces) -> String {
    let Namespaces { header, data, forced } = namespaces;
    let forced =
        forced.as_ref().map(|forced| format!(", forced transactions in {forced:?}")).unwrap_or_default();
    match header == data {
        true => format!("{header:?}{forced}"),
        false => format!("{header:?} and {data:?}{forced}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_names_its_first_and_last_height() {
        assert_eq!(heights("100..250"), Ok((100, 250)));
        assert_eq!(heights("7..=9"), Ok((7, 9)));
        assert_eq!(heights("7"), Ok((7, 7)));
        for bad in ["", "..", "0..3", "9..7", "a..b", "1.."] {
            assert!(heights(bad).is_err(), "{bad}");
        }
    }
}
