//! Checks the nodes that this node would join or follow, with the inquiries that a new node sends.
//!
//! An inquiry presents no storage identity, so members neither record nor refuse this machine's later start.

use baton_messages::genesis::Genesis;
use baton_runtime::config::text::quoted;
use baton_runtime::config::{Config, table};
use baton_runtime::keys::layout;
use baton_runtime::profile::fetch::{self, Fetched, Route, Session, Source};
use baton_runtime::profile::{Role, Standing, judge};
use baton_transport::inquiry::InquiryError;
use futures::future::join_all;

use super::finding::Finding;

const CHECK: &str = "peer";

/// The start of the remedy for a difference. `install.sh` expects this failure while a cluster moves on DA.
const SET_THE_VALUES: &str = "set the chain's values";

pub(super) async fn check(config: &Config, genesis: Option<&Genesis>) -> Vec<Finding> {
    let Ok((route, sources)) = Route::of(config) else {
        return vec![Finding::skipped(CHECK, "depends on the failed check: certificate")];
    };
    join_all(sources.iter().map(|source| check_one(config, genesis, &route, source))).await
}

async fn check_one(config: &Config, genesis: Option<&Genesis>, route: &Route, source: &Source) -> Finding {
    let Source { name, address } = source;
    let peer = if name.is_empty() { address.clone() } else { format!("{name} at {address}") };
    let mut session = match route.connect(address).await {
        Ok(session) => session,
        Err(error) => return unconnected(&peer, &error),
    };
    if let Session::Member(member) = &session
        && let Some(names) = member.certified_names().filter(|_| !name.is_empty())
        && !names.iter().any(|certified| certified.eq_ignore_ascii_case(name))
    {
        let found = format!("{peer} has a certificate for {}", quoted(&names.join(", ")));
        return Finding::failure(
            CHECK,
            found,
            format!("correct the name or address in {}", table::RAFT_PEERS),
        );
    }
    match (session.profile().await, genesis) {
        (Ok(fetched), Some(genesis)) => compare(config, genesis, &peer, &fetched),
        (Ok(_), None) => Finding::ok(CHECK, format!("{peer} replies")),
        // A witness, for example, has no profile.
        (Err(error @ fetch::Error::Inquiry(InquiryError::Refused(_) | InquiryError::Unsupported)), _) => {
            Finding::ok(CHECK, format!("{peer} replies, but its settings were not compared: {error}"))
        }
        (Err(error), _) => {
            Finding::warning(CHECK, format!("{peer}: {error}"), "check that node's log, and repeat")
        }
    }
}

fn unconnected(peer: &str, error: &InquiryError) -> Finding {
    match error {
        InquiryError::Unreachable(reason) => Finding::warning(
            CHECK,
            format!("{peer} is not reachable: {}", quoted(reason)),
            "expected until that node is started; if it runs, check address, DNS and firewall",
        ),
        InquiryError::Unsupported => Finding::ok(
            CHECK,
            format!("{peer} replies; it runs an earlier version, so its settings were not compared"),
        ),
        InquiryError::Refused(reason) => Finding::failure(
            CHECK,
            format!("{peer} refuses the connection: {}", quoted(reason)),
            "check the address, and that both nodes have valid certificates of the same authority",
        ),
    }
}

fn compare(config: &Config, genesis: &Genesis, peer: &str, fetched: &Fetched) -> Finding {
    let theirs = &fetched.genesis;
    // Members compare the whole genesis in their handshake. Other nodes need only the same chain and proposer.
    let is_same = match config.raft.cluster {
        Some(_) => theirs.hash() == genesis.hash(),
        None => {
            (&theirs.chain_id, &theirs.proposer_address) == (&genesis.chain_id, &genesis.proposer_address)
        }
    };
    if !is_same {
        let found = format!("{peer} has another genesis, of chain {}", quoted(&theirs.chain_id));
        return Finding::failure(
            CHECK,
            found,
            "correct the address, or make this home with that node's genesis",
        );
    }
    let signs = Role::of(config) == Role::Member;
    if let Some(proposer) =
        fetched.proposer.filter(|proposer| signs && !layout::holds(&config.files, *proposer))
    {
        let found = format!("{peer} reports a rotation, and this home lacks the proposer's key {proposer}");
        let remedy =
            "run `baton keys add` here, and on the directory of the plan or chart that made this home";
        return Finding::failure(CHECK, found, remedy);
    }
    let differences = judge::fixed_differences(config, &fetched.settings);
    if differences.is_empty() {
        return Finding::ok(CHECK, format!("{peer} replies, with the same genesis, engine and namespaces"));
    }
    let found = format!("{peer}: {}", differences.join("; "));
    match fetched.standing {
        Standing::New => Finding::warning(CHECK, found, "both nodes are new: correct the one that is wrong"),
        Standing::Founder | Standing::Established => Finding::failure(
            CHECK,
            found,
            format!("{SET_THE_VALUES}; if the chain has moved on DA, then run `baton da move`"),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_installer_recognizes_a_peer_that_has_yet_to_move() {
        let pattern = format!("\"^{CHECK}: {SET_THE_VALUES}\"");
        assert!(include_str!("../../../../contrib/install.sh").contains(&pattern));
    }
}
