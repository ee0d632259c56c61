//! Asks the sources of a start, other than DA, for a block after a stopped node's last one.
//!
//! The rule is that of a start too: a signed header counts, and an unreachable source only causes a warning. The next
//! start asks all sources again before the node signs.

use std::time::Duration;

use baton_actors::leadership::tip_verifier::Source;
use baton_base::logging::note;
use baton_messages::chain::SignedHeader;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height};
use baton_runtime::archive;
use baton_runtime::config::Config;
use baton_runtime::profile::fetch::{self, Route};
use futures::future::join_all;
use tokio::time::timeout;

use super::proposers::Proposers;

const PEER_REPLIES_WITHIN: Duration = Duration::from_secs(10);

/// Returns the name and the highest signed header of each source that has one at or above the node's last block.
pub(crate) async fn highest_headers(
    config: &Config,
    genesis: &Genesis,
    proposers: &Proposers,
) -> Vec<(&'static str, (Height, Hash))> {
    let next = proposers.last.0.next().max(genesis.initial_height);
    let searches = Source::ALL.map(|source| async move {
        let headers = match source {
            Source::Peers => of_peers(config, next).await,
            Source::Archive => of_archive(config, next).await,
            // The commands scan DA for data as well, and require that no member runs.
            Source::Da | Source::Members => vec![],
        };
        Some((source.name(), highest(&headers, &genesis.chain_id, proposers)?))
    });
    join_all(searches).await.into_iter().flatten().collect()
}

/// Returns the highest header from the last block on that a key of this chain has signed.
fn highest(headers: &[SignedHeader], chain_id: &str, proposers: &Proposers) -> Option<(Height, Hash)> {
    let counts = |signed: &&SignedHeader| {
        let header = &signed.header;
        header.chain_id == chain_id
            && header.height >= proposers.last.0
            && proposers.signs_header(&header.proposer_address, header.height)
            && signed.verify_signer().is_ok()
    };
    let header = &headers.iter().filter(counts).max_by_key(|signed| signed.header.height)?.header;
    Some((header.height, header.hash()))
}

async fn of_archive(config: &Config, next: Height) -> Vec<SignedHeader> {
    let later = match archive::open(&config.settings) {
        Ok(Some(archive)) => archive.later_headers(next).await,
        Ok(None) => return vec![],
        Err(error) => {
            note(&format!("warning: the archive may have later blocks: {error}"));
            return vec![];
        }
    };
    if let Some(error) = &later.error {
        note(&format!("warning: the archive may have later blocks: {error}"));
    }
    later.headers
}

async fn of_peers(config: &Config, next: Height) -> Vec<SignedHeader> {
    let replies = config.p2p.peers.iter().map(|address| async move {
        let reason = match timeout(PEER_REPLIES_WITHIN, of_peer(address, next)).await {
            Ok(Ok(headers)) => return headers,
            Ok(Err(error)) => error.to_string(),
            Err(_) => "no reply".to_owned(),
        };
        note(&format!(
            "warning: the peer {address} was not checked, so --at must cover its blocks: {reason}"
        ));
        vec![]
    });
    join_all(replies).await.concat()
}

async fn of_peer(address: &str, next: Height) -> Result<Vec<SignedHeader>, fetch::Error> {
    Route::Peers.connect(address).await?.later_headers(next).await
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Header, Signer};
    use baton_ports::key::{FileKey, Key};

    use super::*;

    fn signer(seed: u8) -> Signer {
        Signer::ed25519(&FileKey::from_seed(&[seed; 32]).public())
    }

    /// Returns a header that names the key `named`, with a signature of the key `by`.
    fn signed(chain_id: &str, height: u64, named: u8, by: u8) -> SignedHeader {
        let signer = signer(named);
        let header = Header {
            chain_id: chain_id.to_owned(),
            height: Height(height),
            proposer_address: signer.address.clone(),
            ..Header::default()
        };
        let signature = FileKey::from_seed(&[by; 32]).sign(&header.encode()).unwrap();
        SignedHeader { header, signature, signer }
    }

    #[test]
    fn only_a_signature_of_the_next_key_counts() {
        let last = (Height(9), Hash::default());
        let proposers = Proposers {
            last,
            of_tip: signer(1).address,
            next: Some(signer(2).address),
            ..Proposers::default()
        };
        for (case, header, expected) in [
            ("the next key", signed("c", 12, 2, 2), Some(Height(12))),
            ("the last block", signed("c", 9, 1, 1), Some(Height(9))),
            ("an older block", signed("c", 8, 1, 1), None),
            ("the retired key", signed("c", 12, 1, 1), None),
            ("a false signature", signed("c", 12, 2, 3), None),
            ("another chain", signed("d", 12, 2, 2), None),
        ] {
            assert_eq!(highest(&[header], "c", &proposers).map(|(height, _)| height), expected, "{case}");
        }
    }
}
