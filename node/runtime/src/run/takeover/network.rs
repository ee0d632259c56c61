//! Keeps a restored sequencer off a DA network that its chain has left (ADR 66).
//!
//! That network shows no later block and accepts submissions, so the node would finalize blocks that no full node reads.

use std::path::PathBuf;
use std::time::Duration;

use baton_actors::availability::da_network::may_move;
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::da_network::MAX_NETWORK_ID_BYTES;
use baton_messages::genesis::Genesis;
use baton_ports::signer::files::{Overwrite, read_public, write_private};
use futures::future::join_all;
use tokio::time::timeout;

use crate::config::Config;
use crate::profile::fetch::Route;
use crate::{archive, da};

/// Time for which each source may delay the check.
const REPLY_WITHIN: Duration = Duration::from_secs(5);

/// A source names another network than the one that this node would use.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{origin} has the chain on the DA network {named:?}, but this node would continue it on {own:?}: set da.address to a \
     DA node of {named:?} and, if this home is from a backup, run `baton da move --yes`. To continue on {own:?} on \
     purpose, run that command without changing da.address"
)]
struct OtherNetwork {
    origin: String,
    named: String,
    own: String,
}

fn choice_path(home: &Home) -> PathBuf {
    home.data().join("chosen_da_network")
}

/// Records that the operator wants a restored sequencer on this network, whichever one its sources name.
///
/// # Errors
///
/// Returns an error if the file cannot be written.
pub fn choose(home: &Home, id: &str) -> Result<(), ExitError> {
    write_private(&choice_path(home), id.as_bytes(), Overwrite::Replace).map_err(ExitError::other)
}

/// Compares a restored sequencer's DA network with the one that the archive names, or else the peers. Does nothing on
/// other nodes. `recorded` is the store's network, which stands in for an unreachable DA node.
///
/// # Errors
///
/// Returns a configuration error if the networks differ. An unreachable source names no network.
pub async fn check(config: &Config, genesis: &Genesis, recorded: Option<String>) -> Result<(), ExitError> {
    if !config.node.aggregator || config.node.catch_up.is_none() {
        return Ok(());
    }
    let (own, named) = futures::join!(network_of_da_node(config), named_networks(config, genesis));
    let Some(own) = own.or(recorded) else { return Ok(()) };
    let chosen = read_public(&choice_path(&config.files), MAX_NETWORK_ID_BYTES as u64).ok();
    let chosen = chosen.and_then(|bytes| String::from_utf8(bytes).ok());
    judge(&own, chosen.as_deref(), named).map_err(ExitError::config)
}

/// Judges the network `own` by the names and networks of the sources.
fn judge(own: &str, chosen: Option<&str>, named: Vec<(String, String)>) -> Result<(), OtherNetwork> {
    match named.into_iter().find(|(_, id)| id != own && !may_move(Some(id.as_str()), own, chosen)) {
        Some((origin, named)) => Err(OtherNetwork { origin, named, own: own.to_owned() }),
        None => Ok(()),
    }
}

async fn network_of_da_node(config: &Config) -> Option<String> {
    let da = da::Client::of(config).ok()?.layer();
    timeout(REPLY_WITHIN, da.head()).await.ok()?.ok()?;
    da.network()
}

/// Returns the sources that name a network. The leader writes the archive, so it outranks a peer that was not moved.
async fn named_networks(config: &Config, genesis: &Genesis) -> Vec<(String, String)> {
    if let Some(id) = archived_network(config, genesis).await {
        return vec![("the archive".to_owned(), id)];
    }
    let replies = config.p2p.peers.iter().map(|address| async move {
        let id = timeout(REPLY_WITHIN, peers_network(address, genesis)).await.ok()??;
        Some((format!("the peer {address}"), id))
    });
    join_all(replies).await.into_iter().flatten().collect()
}

async fn archived_network(config: &Config, genesis: &Genesis) -> Option<String> {
    let archive = archive::open(&config.settings).ok()??;
    let head = timeout(REPLY_WITHIN, archive.head()).await.ok()?.ok()?;
    head.of(genesis).ok()?.named_da_network()
}

async fn peers_network(address: &str, genesis: &Genesis) -> Option<String> {
    Route::Peers.connect(address).await.ok()?.da_network(genesis).await.ok()?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_operator_overrules_another_network() {
        for (own, chosen, named, refused_for) in [
            ("old", None, &[][..], None),
            ("new", None, &["new"], None),
            ("old", None, &["new"], Some("new")),
            ("old", None, &["old", "new"], Some("new")),
            ("old", Some("new"), &["new"], Some("new")),
            ("third", Some("third"), &["new"], None),
            ("local-da-2", None, &["local-da-1"], None),
            ("local-da-2", None, &["new"], Some("new")),
        ] {
            let sources = named.iter().map(|id| (String::new(), (*id).to_owned())).collect();
            let refusal = judge(own, chosen, sources).err();
            assert_eq!(refusal.map(|refusal| refusal.named).as_deref(), refused_for, "{own} {named:?}");
        }
    }
}
