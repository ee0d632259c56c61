//! The conditions that must hold before a restored sequencer produces blocks. Such a sequencer has lost its
//! store, and fetches the chain from two sources: peers and DA.
//!
//! This module does no I/O. It takes an `Observation` and returns a `Decision`.

use std::time::Duration;

use baton_messages::follow::DaRead;
use baton_messages::types::{DaHeight, Hash, Height, Tip};

/// A summary of the peers' latest headers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Heads {
    /// Number of peers that replied with a header signed by the proposer.
    pub answered: usize,
    /// The highest height among those headers.
    pub highest: Height,
    /// A height at which a peer's header differs from this node's.
    pub differs: Option<Height>,
}

/// An observation of the node and its sources at one point in time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Observation {
    /// The last stored block.
    pub tip: Tip,
    /// Whether the tip's signature is stored.
    pub signed: bool,
    /// The last executed height.
    pub executed: Height,
    /// The height of the highest header signed by the proposer, from any source.
    pub highest: Height,
    /// Problems of this node, including forks.
    pub troubles: Vec<String>,
    /// The progress of reading DA, or the reason why it is unknown.
    pub da: Result<DaRead, String>,
    /// The peers' latest headers, or the reason why they are unknown.
    pub peers: Result<Heads, String>,
    /// The guard's last header and the stored block at that height, or the reason why the guard is unusable.
    pub guarded: Result<Option<Guarded>, String>,
}

/// The double-sign guard, compared with the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Guarded {
    /// The height of the guard's last header.
    pub height: Height,
    /// The hash of the guard's last header.
    pub hash: Hash,
    /// The hash of the stored block at that height, if there is one.
    pub here: Option<Hash>,
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// The node may continue the chain.
    Ready,
    /// The node must keep waiting, for all of these reasons.
    Waits(Vec<Wait>),
}

/// A reason why a restored sequencer does not produce yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Wait {
    /// The node itself has a problem.
    #[error("{0}")]
    Trouble(String),
    /// The DA node does not report its head.
    #[error("cannot read the chain's height from DA: {0}")]
    NoDa(String),
    /// The node has not yet read DA up to its head.
    #[error("DA blocks are read up to {read} of {head}")]
    ReadingDa {
        /// The last DA block that was read.
        read: u64,
        /// The newest DA block.
        head: DaHeight,
    },
    /// No peer could be queried.
    #[error("no peer reports the chain's height: {0}")]
    NoPeers(String),
    /// No peer has a header of this chain.
    #[error("no peer has a header of this chain")]
    NoHeader,
    /// A peer has a conflicting header.
    #[error(
        "a peer has another header at height {0}: the sequencer's key signed two chains; find out which one is right"
    )]
    PeerDiffers(Height),
    /// A peer is ahead of this node.
    #[error("a peer has block {highest}, the last block here is {tip}")]
    PeerAhead {
        /// The peer's last block.
        highest: Height,
        /// This node's last block.
        tip: Height,
    },
    /// There is no chain to continue.
    #[error(
        "no block of this chain was found. If it has none yet, make the home again without node.catchup_timeout \
         (`baton unsafe-clean --yes`, then `baton init`)"
    )]
    NoBlock,
    /// A header above this node's tip was seen.
    #[error("a header of block {highest} exists, the last block here is {tip}")]
    Behind {
        /// The height of that header.
        highest: Height,
        /// This node's last block.
        tip: Height,
    },
    /// The engine has not executed the tip yet.
    #[error("block {0} is not executed yet")]
    NotExecuted(Height),
    /// The tip's signature is not stored.
    #[error("the signature of the last block, {0}, is missing")]
    Unsigned(Height),
    /// The home lacks the key of the next proposer, which has this address in hex.
    #[error(
        "the chain has rotated to the key {0}, which this home lacks: run `baton keys add`, and restart the node"
    )]
    MissingKey(String),
    /// The guard cannot be used.
    #[error("double-sign guard: {0}")]
    Guard(String),
    /// The guard records a signed block that no source has.
    #[error(
        "the double-sign guard shows that block {0} was signed, but neither DA nor a peer has it: connect a peer or a DA \
         node that does"
    )]
    SignedBlockMissing(Height),
    /// The guard records a different header than the chain has at that height.
    #[error(
        "the double-sign guard has header {guarded} at height {height}, the chain found here has {here}: the key signed two \
         chains; find out which one is right"
    )]
    GuardDiffers {
        /// The height of both headers.
        height: Height,
        /// The guard's header.
        guarded: Hash,
        /// The chain's header.
        here: Hash,
    },
    /// Another sequencer may still be producing.
    #[error("no new block for {idle}s, {quiet}s required: another sequencer may still be producing")]
    NotIdle {
        /// Seconds since the last new block.
        idle: u64,
        /// Required idle time, in seconds.
        quiet: u64,
    },
    /// The DA head has not advanced enough to show that the DA node is connected to its network. Another
    /// sequencer may still be producing, and a disconnected DA node does not show that sequencer's blocks.
    #[error(
        "the DA node is at block {head} and must reach {missing} more: without a connection to its network, it would not \
         show another sequencer's blocks"
    )]
    DaStandsStill {
        /// The newest DA block.
        head: DaHeight,
        /// Number of further DA blocks required.
        missing: u64,
    },
}

/// Decides when a restored sequencer may start producing.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Required time without a new block. A shorter idle period does not show that the old sequencer has
    /// stopped.
    quiet: Duration,
    /// Time after which the node logs an error.
    timeout: Duration,
    /// The current idle period of the chain.
    still: Option<IdlePeriod>,
}

/// A period during which the chain's height has not changed.
#[derive(Clone, Copy, Debug)]
struct IdlePeriod {
    height: Height,
    since: Duration,
    /// The first DA head that the DA node reported during this period.
    da: Option<DaHeight>,
}

/// Number of new DA blocks that must appear while the chain is idle. They prove that the DA node is connected
/// to its network. A disconnected DA node still replies but shows no new blocks. The chain then looks idle
/// even while another sequencer is producing.
const DA_BLOCKS: u64 = 2;

impl Plan {
    /// Creates a plan with the required idle time and the catch-up timeout.
    #[must_use]
    pub const fn new(quiet: Duration, timeout: Duration) -> Self {
        Self { quiet, timeout, still: None }
    }

    /// Returns whether `node.catchup_timeout` has passed. The node then logs an error but keeps waiting. Even
    /// after the timeout, the key may have signed blocks that this node has not seen (P2).
    #[must_use]
    pub(crate) fn is_late(&self, now: Duration) -> bool {
        now >= self.timeout
    }

    /// Checks all conditions. `now` is the time since catching up began.
    pub(crate) fn look(&mut self, now: Duration, seen: &Observation) -> Decision {
        let end = seen.tip.height.max(seen.highest);
        let mut waits = source_waits(seen);
        // Time during which a source is unavailable does not count as idle.
        let head = seen.da.as_ref().ok().map(|read| read.head);
        let begun = match self.still {
            Some(still) if still.height == end && waits.is_empty() => {
                IdlePeriod { da: still.da.or(head), ..still }
            }
            _ => IdlePeriod { height: end, since: now, da: head },
        };
        self.still = Some(begun);
        waits.extend(chain_waits(seen));
        waits.extend(guard_wait(seen));
        // The remedy for an empty chain deletes the home, so it must not appear while blocks may still be found.
        if waits.iter().any(may_bring_blocks) {
            waits.retain(|wait| *wait != Wait::NoBlock);
        }
        let still = now.saturating_sub(begun.since);
        if waits.is_empty() && still < self.quiet {
            waits.push(Wait::NotIdle { idle: still.as_secs(), quiet: self.quiet.as_secs() });
        }
        let (head, first) = (head.unwrap_or_default(), begun.da.unwrap_or_default());
        let missing = (first.0 + DA_BLOCKS).saturating_sub(head.0);
        if waits.is_empty() && missing > 0 {
            waits.push(Wait::DaStandsStill { head, missing });
        }
        if waits.is_empty() { Decision::Ready } else { Decision::Waits(waits) }
    }
}

const fn may_bring_blocks(wait: &Wait) -> bool {
    matches!(
        wait,
        Wait::NoDa(_) | Wait::ReadingDa { .. } | Wait::PeerAhead { .. } | Wait::SignedBlockMissing(_)
    )
}

fn source_waits(seen: &Observation) -> Vec<Wait> {
    let mut waits: Vec<_> = seen.troubles.iter().cloned().map(Wait::Trouble).collect();
    match &seen.da {
        Err(why) => waits.push(Wait::NoDa(why.clone())),
        Ok(read) if read.next <= read.head => {
            waits.push(Wait::ReadingDa { read: read.next.0.saturating_sub(1), head: read.head });
        }
        Ok(_) => {}
    }
    match &seen.peers {
        Err(why) => waits.push(Wait::NoPeers(why.clone())),
        Ok(Heads { answered: 0, .. }) => waits.push(Wait::NoHeader),
        Ok(Heads { differs: Some(height), .. }) => waits.push(Wait::PeerDiffers(*height)),
        Ok(heads) if heads.highest > seen.tip.height => {
            waits.push(Wait::PeerAhead { highest: heads.highest, tip: seen.tip.height });
        }
        Ok(_) => {}
    }
    waits
}

fn chain_waits(seen: &Observation) -> Vec<Wait> {
    let (tip, mut waits) = (seen.tip.height, vec![]);
    if tip == Height(0) {
        return vec![Wait::NoBlock];
    }
    if seen.highest > tip {
        waits.push(Wait::Behind { highest: seen.highest, tip });
    }
    if seen.executed < tip {
        waits.push(Wait::NotExecuted(tip));
    }
    if !seen.signed {
        waits.push(Wait::Unsigned(tip));
    }
    waits
}

fn guard_wait(seen: &Observation) -> Option<Wait> {
    match &seen.guarded {
        Err(why) => Some(Wait::Guard(why.clone())),
        Ok(Some(Guarded { height, here: None, .. })) => Some(Wait::SignedBlockMissing(*height)),
        Ok(Some(Guarded { height, hash, here: Some(here) })) if hash != here => {
            Some(Wait::GuardDiffers { height: *height, guarded: *hash, here: *here })
        }
        Ok(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUIET: Duration = Duration::from_secs(10);

    fn second(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn read(next: u64, head: u64) -> Result<DaRead, String> {
        Ok(DaRead { next: DaHeight(next), head: DaHeight(head), strict_from: None })
    }

    /// Returns the observation of a node that is caught up at `height`.
    fn caught_up(height: u64) -> Observation {
        Observation {
            tip: Tip { height: Height(height), ..Tip::default() },
            signed: true,
            executed: Height(height),
            highest: Height(height),
            troubles: vec![],
            da: read(8, 7),
            peers: Ok(Heads { answered: 1, highest: Height(height), differs: None }),
            guarded: Ok(None),
        }
    }

    /// Runs a check at second `at`. The DA layer grows by one block per second.
    fn look(plan: &mut Plan, at: u64, seen: &Observation) -> Decision {
        let mut seen = seen.clone();
        if let Ok(read) = &mut seen.da
            && read.next > read.head
        {
            *read = DaRead { next: DaHeight(read.next.0 + at), head: DaHeight(read.head.0 + at), ..*read };
        }
        plan.look(second(at), &seen)
    }

    /// Returns the conditions that are still unmet after a long idle period.
    fn waits(seen: &Observation) -> Vec<Wait> {
        let mut plan = Plan::new(QUIET, second(60));
        look(&mut plan, 0, seen);
        match look(&mut plan, 3600, seen) {
            Decision::Ready => vec![],
            Decision::Waits(waits) => waits,
        }
    }

    #[test]
    fn a_caught_up_node_starts_producing_once_the_chain_is_idle() {
        let mut plan = Plan::new(QUIET, second(60));
        let idle = Wait::NotIdle { idle: 0, quiet: 10 };
        assert_eq!(look(&mut plan, 1, &caught_up(7)), Decision::Waits(vec![idle]));
        assert!(matches!(look(&mut plan, 9, &caught_up(7)), Decision::Waits(_)));
        assert!(
            matches!(look(&mut plan, 10, &caught_up(8)), Decision::Waits(_)),
            "somebody still makes blocks"
        );
        assert!(matches!(look(&mut plan, 19, &caught_up(8)), Decision::Waits(_)));
        assert_eq!(look(&mut plan, 20, &caught_up(8)), Decision::Ready);
    }

    #[test]
    fn time_with_an_unreachable_source_does_not_count_as_idle() {
        let mut plan = Plan::new(QUIET, second(60));
        let no_peers = Observation { peers: Err("no peer to ask".to_owned()), ..caught_up(7) };
        let no_da = Observation { da: Err("away".to_owned()), ..caught_up(7) };
        look(&mut plan, 0, &caught_up(7));
        for (blind, at) in [(no_peers, 100), (no_da, 200)] {
            look(&mut plan, at, &blind);
            assert!(matches!(look(&mut plan, at + 9, &caught_up(7)), Decision::Waits(_)));
            assert_eq!(look(&mut plan, at + 11, &caught_up(7)), Decision::Ready);
        }
    }

    /// A DA node that is cut off from its network shows no new blocks, although the chain may be growing. The
    /// node must therefore keep waiting until the DA head advances.
    #[test]
    fn a_stalled_da_layer_does_not_prove_the_chain_is_idle() {
        let mut plan = Plan::new(QUIET, second(60));
        for at in [0, 100, 3600] {
            assert!(matches!(plan.look(second(at), &caught_up(7)), Decision::Waits(_)), "P2");
            // The DA node restarts, and is still cut off.
            plan.look(second(at + 1), &Observation { da: Err("away".to_owned()), ..caught_up(7) });
        }
        assert!(matches!(plan.look(second(3620), &caught_up(7)), Decision::Waits(_)), "P2");
        let why = Wait::DaStandsStill { head: DaHeight(8), missing: 1 };
        let seen = Observation { da: read(9, 8), ..caught_up(7) };
        assert_eq!(plan.look(second(3621), &seen), Decision::Waits(vec![why]), "P2");
        assert_eq!(
            plan.look(second(3622), &Observation { da: read(10, 9), ..caught_up(7) }),
            Decision::Ready
        );
    }

    #[test]
    fn production_waits_until_every_known_block_is_stored_and_executed() {
        let behind = Observation { highest: Height(9), ..caught_up(7) };
        assert_eq!(waits(&behind), [Wait::Behind { highest: Height(9), tip: Height(7) }]);
        let peers = Ok(Heads { answered: 2, highest: Height(8), differs: None });
        let ahead = Wait::PeerAhead { highest: Height(8), tip: Height(7) };
        assert_eq!(waits(&Observation { peers, ..caught_up(7) }), [ahead]);
        let reading = Wait::ReadingDa { read: 6, head: DaHeight(7) };
        assert_eq!(waits(&Observation { da: read(7, 7), ..caught_up(7) }), [reading]);
        assert_eq!(
            waits(&Observation { executed: Height(6), ..caught_up(7) }),
            [Wait::NotExecuted(Height(7))]
        );
        assert_eq!(waits(&Observation { signed: false, ..caught_up(7) }), [Wait::Unsigned(Height(7))]);
    }

    #[test]
    fn an_unreachable_or_empty_source_prevents_production() {
        let silent = Observation {
            da: Err("away".to_owned()),
            peers: Err("no peer to ask".to_owned()),
            ..caught_up(7)
        };
        let reasons = [Wait::NoDa("away".to_owned()), Wait::NoPeers("no peer to ask".to_owned())];
        assert_eq!(waits(&silent), reasons);
        let no_peers = Observation { peers: Ok(Heads::default()), ..caught_up(7) };
        assert_eq!(waits(&no_peers), [Wait::NoHeader]);
        assert_eq!(waits(&caught_up(0)), [Wait::NoBlock], "there is no chain to continue");
        let unread = Observation { da: Err("away".to_owned()), ..caught_up(0) };
        assert_eq!(waits(&unread), [Wait::NoDa("away".to_owned())], "DA may have the chain");
    }

    #[test]
    fn the_catch_up_timeout_does_not_start_production() {
        let mut plan = Plan::new(QUIET, second(60));
        let silent = Observation { peers: Err("no peer to ask".to_owned()), ..caught_up(7) };
        assert!(!plan.is_late(second(59)) && plan.is_late(second(60)));
        for at in [0, 60, 3600, 1_000_000] {
            assert!(matches!(look(&mut plan, at, &silent), Decision::Waits(_)));
        }
    }

    #[test]
    fn the_header_in_the_guard_must_be_in_the_chain() {
        let guarded = |height, here: Option<u8>| {
            let here = here.map(|byte| Hash([byte; 32]));
            Observation {
                guarded: Ok(Some(Guarded { height: Height(height), hash: Hash([1; 32]), here })),
                ..caught_up(7)
            }
        };
        assert_eq!(waits(&guarded(5, Some(1))), []);
        assert_eq!(waits(&guarded(9, None)), [Wait::SignedBlockMissing(Height(9))], "P2");
        let differs = Wait::GuardDiffers { height: Height(5), guarded: Hash([1; 32]), here: Hash([2; 32]) };
        assert_eq!(waits(&guarded(5, Some(2))), [differs], "P2");
        let damaged = Observation { guarded: Err("damaged".to_owned()), ..caught_up(7) };
        assert_eq!(waits(&damaged), [Wait::Guard("damaged".to_owned())]);
    }

    #[test]
    fn a_fork_and_any_trouble_of_the_node_keep_it_from_producing() {
        let fork = Observation { troubles: vec!["a fork".to_owned()], ..caught_up(7) };
        assert_eq!(waits(&fork), [Wait::Trouble("a fork".to_owned())]);
        let peers = Ok(Heads { answered: 1, highest: Height(7), differs: Some(Height(6)) });
        assert_eq!(waits(&Observation { peers, ..caught_up(7) }), [Wait::PeerDiffers(Height(6))]);
    }
}
