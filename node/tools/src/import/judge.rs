//! Decides whether this node may take over the chain.
//!
//! This module does no I/O. Its input is `Facts`. If the takeover is allowed, it returns a list of warnings.
//! Otherwise it returns a `Refusal` with the reason and the remedy.

use std::fmt;
use std::path::PathBuf;

use baton_messages::types::{Hash, Height};

/// The evidence that one source, such as DA, gives about the chain's last block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Seen {
    /// The source is not configured. The text gives the reason.
    Nobody(String),
    /// The source could not be checked completely, so it may have later blocks. The text gives the reason.
    Silent(String),
    /// The height and hash of the highest header that the source has; `None` if it has no header. Only
    /// headers signed by the proposer count.
    Highest(Option<(Height, Hash)>),
}

/// The facts that are known when an operator takes over the chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Facts {
    /// The operator's `--at`.
    pub height: Height,
    /// The operator's `--hash`.
    pub hash: Option<Hash>,
    /// The last block of this store.
    pub tip: (Height, Hash),
    /// A database of the old sequencer that a process has open.
    pub in_use: Option<PathBuf>,
    /// The old sequencer's RPC address, if a server still replies there.
    pub answers: Option<String>,
    /// The path of the old sequencer's key, if that file still exists.
    pub key: Option<PathBuf>,
    /// The evidence from other sources, by source name.
    pub others: Vec<(&'static str, Seen)>,
}

/// The checks that the operator has waived.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Waived {
    /// Whether the old home may keep its key.
    pub key_stays: bool,
    /// Whether to continue although a source may have later blocks.
    pub silence: bool,
}

/// The reason why the chain cannot be taken over. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The old sequencer's database is open.
    InUse(PathBuf),
    /// A server replies at the old sequencer's address.
    Answers(String),
    /// The old home still has its key, so the old sequencer could be restarted by mistake.
    KeyStays(PathBuf),
    /// The key is in an external service, which the old sequencer may still be able to use.
    SharedKey,
    /// The home lacks the key of the next proposer, which has this address in hex.
    MissingKey(String),
    /// The store ends below the given height.
    Behind {
        /// The store's last block.
        tip: Height,
        /// The operator's `--at`.
        height: Height,
    },
    /// The store ends above the given height.
    Ahead {
        /// The store's last block.
        tip: Height,
        /// The operator's `--at`.
        height: Height,
    },
    /// The store's block has a different hash than the operator gave.
    OtherHash {
        height: Height,
        /// The hash in the store.
        here: Hash,
        /// The operator's `--hash`.
        said: Hash,
    },
    /// A source has a later block.
    Later {
        /// The source's name.
        origin: &'static str,
        later: Height,
        /// The operator's `--at`.
        height: Height,
    },
    /// A source has a different block at the height of the store's last block.
    Sibling {
        /// The source's name.
        origin: &'static str,
        height: Height,
        theirs: Hash,
        /// The hash in the store.
        here: Hash,
    },
    /// A source may have later blocks.
    Silent {
        /// The source's name.
        origin: &'static str,
        why: String,
    },
}

/// A warning for the operator about a takeover that is allowed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Note {
    /// A source could not rule out later blocks.
    #[error("{origin} may have later blocks: {why}")]
    Silent {
        /// The source's name.
        origin: &'static str,
        why: String,
    },
    /// A source is not configured, so it was not checked.
    #[error("{origin} was not checked: {why}")]
    Unchecked {
        /// The source's name.
        origin: &'static str,
        why: String,
    },
    /// The old home keeps its key, so the old sequencer could be restarted.
    #[error("the old sequencer's key stays at {}: starting that sequencer again forks the chain", .0.display())]
    KeyStays(PathBuf),
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the chain was not taken over, nothing was changed: ")?;
        match self {
            Self::InUse(path) => write!(
                f,
                "a process still uses the old sequencer's database {}: stop the old sequencer for good first",
                path.display()
            ),
            Self::Answers(address) => write!(
                f,
                "a server still replies at the old sequencer's address {address}: stop the old sequencer for good first, or \
                 correct the address with --old-rpc"
            ),
            Self::KeyStays(path) => write!(
                f,
                "the old sequencer's key is still at {0}, and starting that sequencer again would fork the chain: move the key \
                 away (`mv {0} {0}.retired`) and disable the old service, or add --old-key-stays",
                path.display()
            ),
            Self::SharedKey => f.write_str(
                "the key is in an external service, and starting the old sequencer again would fork the chain: revoke its \
                 access to the key and disable the old service, then add --old-key-stays",
            ),
            Self::MissingKey(address) => write!(
                f,
                "the chain's proposer is {address}, but this home lacks that key: import the home of the current sequencer, \
                 or stop that sequencer for good and add its key with `baton keys add`"
            ),
            Self::Behind { tip, height } => write!(
                f,
                "this node ends at block {tip}, the old sequencer at {height}: start this node again to fetch the rest. If \
                 neither DA nor a peer has those blocks, start the old home as a full node (node.aggregator false) and connect \
                 this node to it"
            ),
            Self::Ahead { tip, height } => write!(
                f,
                "this node already has block {tip}, above {height}: the old sequencer continued. Make sure that it has stopped \
                 for good, and set --at to its last block"
            ),
            Self::OtherHash { height, here, said } => {
                write!(f, "this node's block {height} is {here}, not {said}: find out which chain is right")
            }
            Self::Later { origin, later, height } => write!(
                f,
                "{origin} has block {later} of this chain, above {height}: start this node again to fetch it, then set --at to the \
                 last block"
            ),
            Self::Sibling { origin, height, theirs, here } => write!(
                f,
                "{origin} has another block {height}: {theirs}, not {here}. The key signed two chains: stop every node with this \
                 key and find out which chain is right"
            ),
            Self::Silent { origin, why } => write!(
                f,
                "{origin} may have later blocks: {why}. Correct that and try again, or add --unreachable-ok if you are certain that \
                 there are none"
            ),
        }
    }
}

/// Decides whether the takeover is safe, and returns warnings if it is.
///
/// # Errors
///
/// Returns the most serious reason for refusing the takeover.
pub(crate) fn judge(facts: &Facts, waived: Waived) -> Result<Vec<Note>, Refusal> {
    if let Some(path) = &facts.in_use {
        return Err(Refusal::InUse(path.clone()));
    }
    if let Some(address) = &facts.answers {
        return Err(Refusal::Answers(address.clone()));
    }
    let (height, (tip, here)) = (facts.height, facts.tip);
    for (origin, seen) in facts.others() {
        if let Seen::Highest(Some((theirs, hash))) = seen
            && *theirs == tip
            && *hash != here
        {
            return Err(Refusal::Sibling { origin, height: tip, theirs: *hash, here });
        }
    }
    if tip > height {
        return Err(Refusal::Ahead { tip, height });
    }
    if let Some((origin, later)) = facts.later() {
        return Err(Refusal::Later { origin, later, height });
    }
    if tip < height {
        return Err(Refusal::Behind { tip, height });
    }
    if let Some(said) = facts.hash.filter(|said| *said != here) {
        return Err(Refusal::OtherHash { height, here, said });
    }
    let mut notes = vec![];
    for (origin, seen) in facts.others() {
        match seen {
            Seen::Silent(why) if waived.silence => notes.push(Note::Silent { origin, why: why.clone() }),
            Seen::Silent(why) => return Err(Refusal::Silent { origin, why: why.clone() }),
            Seen::Nobody(why) => notes.push(Note::Unchecked { origin, why: why.clone() }),
            Seen::Highest(_) => {}
        }
    }
    match &facts.key {
        Some(path) if !waived.key_stays => return Err(Refusal::KeyStays(path.clone())),
        Some(path) => notes.push(Note::KeyStays(path.clone())),
        None => {}
    }
    Ok(notes)
}

impl Facts {
    fn others(&self) -> impl Iterator<Item = (&'static str, &Seen)> {
        self.others.iter().map(|(origin, seen)| (*origin, seen))
    }

    /// Returns the highest block above the operator's `--at` that any source has, and the name of that
    /// source.
    fn later(&self) -> Option<(&'static str, Height)> {
        let known = self.others().filter_map(|(origin, seen)| match seen {
            Seen::Highest(Some((theirs, _))) => Some((origin, *theirs)),
            Seen::Highest(None) | Seen::Nobody(_) | Seen::Silent(_) => None,
        });
        known.filter(|(_, theirs)| *theirs > self.height).max_by_key(|(_, theirs)| *theirs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIP: Height = Height(100);

    fn here() -> Hash {
        Hash::of(b"tip")
    }

    fn facts() -> Facts {
        Facts {
            height: TIP,
            hash: Some(here()),
            tip: (TIP, here()),
            in_use: None,
            answers: None,
            key: None,
            others: vec![("DA", Seen::Highest(Some((TIP, here()))))],
        }
    }

    #[test]
    fn a_store_that_ends_where_the_old_chain_does_is_taken_over() {
        assert_eq!(judge(&facts(), Waived::default()), Ok(vec![]));
        let lower = vec![("DA", Seen::Highest(Some((Height(90), Hash::of(b"ninety")))))];
        assert_eq!(judge(&Facts { others: lower, ..facts() }, Waived::default()), Ok(vec![]));
        assert_eq!(judge(&Facts { hash: None, ..facts() }, Waived::default()), Ok(vec![]));
    }

    #[test]
    fn a_sequencer_that_lives_is_refused_whatever_is_waived() {
        let waived = Waived { key_stays: true, silence: true };
        let in_use = Facts { in_use: Some("/old/data/testapp".into()), ..facts() };
        assert!(matches!(judge(&in_use, waived), Err(Refusal::InUse(_))));
        let answers = Facts { answers: Some("127.0.0.1:7331".into()), ..facts() };
        assert!(matches!(judge(&answers, waived), Err(Refusal::Answers(_))));
    }

    #[test]
    fn a_height_other_than_the_tip_is_refused() {
        let behind = Facts { height: Height(101), ..facts() };
        assert_eq!(judge(&behind, Waived::default()), Err(Refusal::Behind { tip: TIP, height: Height(101) }));
        let ahead = Facts { height: Height(99), ..facts() };
        assert_eq!(judge(&ahead, Waived::default()), Err(Refusal::Ahead { tip: TIP, height: Height(99) }));
    }

    #[test]
    fn a_later_block_is_refused_whoever_knows_it() {
        let waived = Waived { key_stays: true, silence: true };
        let others = vec![
            ("DA", Seen::Highest(Some((Height(90), here())))),
            ("peers", Seen::Highest(Some((Height(101), here())))),
        ];
        let refused = judge(&Facts { others, ..facts() }, waived).unwrap_err();
        assert_eq!(refused, Refusal::Later { origin: "peers", later: Height(101), height: TIP });
    }

    #[test]
    fn another_block_at_the_height_is_refused() {
        let other = Hash::of(b"other");
        let others = vec![("DA", Seen::Highest(Some((TIP, other))))];
        let refused = judge(&Facts { others, ..facts() }, Waived::default()).unwrap_err();
        assert!(matches!(refused, Refusal::Sibling { theirs, .. } if theirs == other), "{refused}");
        let said = Facts { hash: Some(other), ..facts() };
        assert!(matches!(judge(&said, Waived::default()), Err(Refusal::OtherHash { .. })));
    }

    #[test]
    fn an_inconclusive_source_prevents_takeover_unless_waived() {
        let silent = Facts { others: vec![("DA", Seen::Silent("refused".into()))], ..facts() };
        assert!(matches!(judge(&silent, Waived::default()), Err(Refusal::Silent { origin: "DA", .. })));
        let notes = judge(&silent, Waived { silence: true, key_stays: false }).unwrap();
        assert_eq!(notes, [Note::Silent { origin: "DA", why: "refused".to_owned() }]);
    }

    #[test]
    fn a_key_left_in_the_old_home_prevents_takeover_unless_waived() {
        let stays = Facts { key: Some("/old/config/signer.json".into()), ..facts() };
        let refused = judge(&stays, Waived::default()).unwrap_err();
        assert!(refused.to_string().contains("mv /old/config/signer.json"), "{refused}");
        let notes = judge(&stays, Waived { key_stays: true, silence: false }).unwrap();
        assert_eq!(notes, [Note::KeyStays("/old/config/signer.json".into())]);
    }
}
