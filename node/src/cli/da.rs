//! `baton da repost` posts blocks to DA again, and `baton da move` moves a chain to other namespaces or another network.

use baton_actors::availability::da::celestia::{self, Celestia};
use baton_actors::availability::da_network;
use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::da::{DaError, Namespace};
use baton_messages::da_network::{DaNetworkSeen, Standing, is_far_below};
use baton_messages::types::DaHeight;
use baton_runtime::config::table;
use baton_runtime::namespaces::{configured, signpost};
use baton_runtime::place::{NodeArgs, StoppedNode};
use baton_runtime::run::takeover;
use baton_runtime::this_thread;
use baton_storage::{Namespaces, Reader, Store};
use baton_web::admin::protocol::{Answer, Command};
use clap::Subcommand;
use futures::executor::block_on;

use crate::cli::da_account::AccountCommand;
use crate::cli::running::{RunningNodeArgs, ask, unexpected_reply};

/// Subcommands of `da`.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum DaCommand {
    /// Post blocks again that DA no longer holds. Run it on the leader, or with --forward.
    Repost {
        /// The first and the last height.
        #[arg(value_name = "FROM..TO", value_parser = heights)]
        blocks: (u64, u64),
        /// The running node.
        #[command(flatten)]
        node: RunningNodeArgs,
    },
    /// Continue a stopped node's chain in the namespaces and on the DA network of its settings.
    Move {
        /// Confirm the operation.
        #[arg(long)]
        yes: bool,
        /// The node's home directory and settings.
        #[command(flatten)]
        node: Box<NodeArgs>,
    },
    /// Create, import, show or export the Celestia account with which this node signs.
    #[command(subcommand)]
    Account(AccountCommand),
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
pub(crate) async fn repost((from, to): (u64, u64), node: RunningNodeArgs) -> Result<(), ExitError> {
    match ask(&node, Command::Repost { from, to }).await? {
        Answer::Reposting { from, to } => print(&format!("posting blocks {from} to {to} to DA again\n")),
        other => Err(unexpected_reply(&other)),
    }
}

/// Runs `baton da move`.
///
/// # Errors
///
/// Returns an error if `--yes` is missing, or if the store cannot be opened or written.
pub(crate) fn move_chain(yes: bool, args: &NodeArgs) -> Result<(), ExitError> {
    let place = StoppedNode::to_write(args)?;
    let store = place.open_store(&place.genesis()?)?;
    let moved = move_store(yes, &place, &store);
    store.close();
    moved
}

fn move_store(yes: bool, place: &StoppedNode, store: &Store) -> Result<(), ExitError> {
    let (before, to) = (store.namespaces()?, configured(&place.settings));
    let (head, seen) =
        look(place, &store.reader(), &before.as_ref().unwrap_or(&to).header).unwrap_or_else(|error| {
            note(&format!(
                "warning: the chain stays on its DA network, because that of da.address is unknown: {error}"
            ));
            (DaHeight(0), None)
        });
    // A full node that was created after the move waits for blocks that only the former network had.
    let reader = store.reader();
    let finds_nothing = before.as_ref() == Some(&to)
        && reader.follow().is_some_and(|record| !record.headers_only)
        && reader.da_progress().included < reader.initial_height()
        && reader.moved_after()?.is_none();
    // The store of a full node may name the new network, but still have the former one's heights.
    let is_stranded = reader.follow().is_some() && is_far_below(head, reader.last_da_height()?);
    let network = seen.as_ref().filter(|seen| {
        finds_nothing || is_stranded || matches!(seen.standing, Standing::Foreign | Standing::Destination)
    });
    // A restored sequencer refuses another network than its archive's and its peers', unless the operator chooses it.
    let is_restoring = place.settings.value(table::NODE_AGGREGATOR)
        && !place.settings.value(table::NODE_CATCHUP_TIMEOUT).is_zero()
        && store.cluster().is_none();
    let chosen =
        seen.as_ref().filter(|_| is_restoring && (network.is_some() || before.as_ref() == Some(&to)));
    if before.as_ref() == Some(&to) && network.or(chosen).is_none() {
        return print("the chain is already in these namespaces\n");
    }
    let on = network.or(chosen).map(|seen| format!(" on the DA network {:?}", seen.id)).unwrap_or_default();
    let target = format!("{}{on}", describe_namespaces(&to));
    warn_of_missing_keys(place, &reader)?;
    if reader.follow().is_some() && !finds_nothing {
        note(&format!(
            "This node has the blocks up to {}. If it lags, let it first catch up with its former settings: blocks that the \
             members have pruned are not posted again.",
            reader.tip().height
        ));
    }
    if !yes {
        note(&format!(
            "The chain will continue in {target}. Change the settings and run this command on every member and every full node. The \
             sequencer will post all stored blocks there again, between the new ones, and pay for them."
        ));
        return Err(ExitError::usage("nothing was changed: run the command again with --yes"));
    }
    let is_member = place.settings.value(table::NODE_AGGREGATOR);
    if let Some(former) = before.filter(|before| is_member && before.header != to.header) {
        signpost::plan(&place.files, store, &former.header)?;
    }
    // The proof is in the former namespace, where the node will not look.
    if let Some(seen) = seen.as_ref().filter(|seen| seen.standing == Standing::Holds) {
        block_on(store.keep_da_network(&seen.id))?;
    }
    block_on(store.use_namespaces(&to))?;
    if let Some(seen) = network {
        block_on(store.allow_da_move(&seen.id))?;
    }
    if let Some(seen) = chosen {
        takeover::network::choose(&place.files, &seen.id)?;
    }
    print(&format!("the chain continues in {target}\n"))
}

/// Names the keys that have signed stored blocks, and that this member no longer has.
fn warn_of_missing_keys(place: &StoppedNode, reader: &Reader) -> Result<(), ExitError> {
    if reader.follow().is_some() || place.settings.value(table::RAFT_WITNESS) {
        return Ok(());
    }
    // The start reports unreadable keys.
    let Ok(ring) = place.keyring() else { return Ok(()) };
    let mut first = reader.first_header().max(reader.initial_height());
    while let Some(header) = reader.header(first)? {
        let key = header.proposer_address;
        let last = reader.last_of_proposer(first, reader.tip().height.max(first))?;
        if !ring.entries().iter().any(|entry| entry.address().to_bytes() == key) {
            note(&format!(
                "warning: this member lacks the key of blocks {first} to {last}, so it skips them: add that key with \
                 `baton keys add` to post them too"
            ));
        }
        first = last.next();
    }
    Ok(())
}

/// Returns the head of `da.address`, and judges its network.
fn look(
    place: &StoppedNode,
    reader: &Reader,
    headers: &str,
) -> Result<(DaHeight, Option<DaNetworkSeen>), ExitError> {
    let client = baton_runtime::da::Client::new(&place.settings, || {
        let max_answer = celestia::Config::at("").max_answer;
        let config = celestia::Config { max_answer, ..super::force::config(&place.settings)? };
        Celestia::new(config).map_err(ExitError::config)
    })?;
    let da = client.layer();
    let seen: Result<_, DaError> = this_thread()?.block_on(async {
        Ok((da.head().await?.height, da_network::judge(da.as_ref(), reader, Namespace::of(headers)).await?))
    });
    seen.map_err(ExitError::retry_later)
}

fn describe_namespaces(namespaces: &Namespaces) -> String {
    let Namespaces { header, data, forced } = namespaces;
    let forced =
        forced.as_ref().map(|forced| format!(", forced transactions in {forced:?}")).unwrap_or_default();
    if header == data { format!("{header:?}{forced}") } else { format!("{header:?} and {data:?}{forced}") }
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
