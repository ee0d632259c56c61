//! The double-sign guard, which decides whether a header may be signed (P2, hazards I1, A14, A15).
//!
//! The guard records the last header that the key was authorised to sign: the *guarded* header. The record is
//! synced to disk before the header is signed. The storage has two *slots*, and successive records alternate
//! between them.
//!
//! This module only makes the decisions. The signer actor writes the guard and signs.

use std::fmt;

use baton_messages::mutation::{Mutation, planted};
use baton_messages::signer::SignError;
use baton_messages::types::{Grant, Hash, Height, Term};
use bytes::Bytes;

use super::slot::{self, ChainId, MAX_CHAIN_ID, Record, Slots, Verdict};

/// The chain state that the guard is checked against.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The highest block in this node's log or store, or zero if there is none.
    pub last_block: Height,
    /// The highest block that this node is known to have signed itself.
    ///
    /// On a sole voter, this is the last signed block in the log, because the node made every signature
    /// there. With other voters, this is `None`, because any voter may have made a signature.
    pub last_signed: Option<(Height, Hash)>,
}

/// The reason why a guard cannot be trusted. The messages include advice for the operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The guard is missing, although the chain has blocks.
    #[error("there is no guard, but the chain has blocks up to height {0}; {RESOLVE}")]
    Missing(Height),
    /// The guard is unreadable or corrupt.
    #[error("the guard is damaged ({0}); {RESOLVE}")]
    Damaged(String),
    /// A newer version of Baton wrote the guard.
    #[error("the guard has format version {0}, this version of baton supports 1; run the newer version")]
    Newer(u32),
    /// The guard belongs to another chain.
    #[error(
        "the guard is for chain {guarded}, but this node runs chain {chain}; a key signs for one chain only: \
         use the home directory of this chain, or another key"
    )]
    OtherChain {
        /// The guard's chain.
        guarded: Named,
        /// The node's chain.
        chain: Named,
    },
    /// The log contains signatures that this node made above the guarded height, so the guard is outdated.
    #[error(
        "the guard is at height {guarded}, but this node has signed up to height {signed}: \
         the guard is an old copy; {RESOLVE}"
    )]
    Older {
        /// The guarded height.
        guarded: Height,
        /// Height of the last signature in the log.
        signed: Height,
    },
    /// The guard and the log contain different headers at the same height.
    #[error(
        "the guard holds {guarded} at height {height}, but the log has a signature of {signed}: \
         two headers of one height; stop every node that has this key and find out which chain is right"
    )]
    Contradiction {
        /// The height of both headers.
        height: Height,
        /// The guard's header.
        guarded: Hash,
        /// The log's header.
        signed: Hash,
    },
    /// The store lacks blocks that were already signed.
    #[error(
        "the guard is at height {guarded}, but the store ends at height {last_block}: the store is an old \
         copy or was emptied; restore the newer store, or let the node catch up from its cluster; {RESOLVE}"
    )]
    Ahead {
        /// The guarded height.
        guarded: Height,
        /// Height of the last block in the store.
        last_block: Height,
    },
    /// The chain id does not fit into a slot.
    #[error("the chain id has {0} bytes, at most {MAX_CHAIN_ID} fit into a guard")]
    LongChainId(usize),
}

const RESOLVE: &str = "once it is certain that no other node uses this key and that the store holds the \
                       newest blocks, stop the node and run `baton keys guard-from-committed`";

/// Formats a chain's name and genesis hash for error messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named(ChainId);

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} (genesis {:.8})", self.0.name, self.0.genesis.to_string())
    }
}

/// The guard's decision on a request to sign a header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// Write this record to disk and call `Guard::written` before signing.
    Guard(Box<Record>),
    /// Sign without a write. The guard already holds this header, but not its signature.
    Sign,
    /// Return this existing signature.
    AlreadySigned(Bytes),
    /// Do not sign.
    Refuse(SignError),
}

/// The guard's state in memory: the last header that the key was authorised to sign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guard {
    record: Record,
    /// The highest term of any grant so far. Never lower than the record's term.
    seen: Term,
}

impl Guard {
    /// Creates the guard for a chain on which nothing has been signed.
    ///
    /// # Errors
    ///
    /// Returns `LongChainId` if the chain id does not fit into a slot.
    pub fn new(chain: &ChainId, initial_height: Height) -> Result<Self, Refusal> {
        Self::at(chain, initial_height.previous(), Hash::default(), Term(0))
    }

    /// Creates the guard for a chain that has been signed up to this header.
    ///
    /// # Errors
    ///
    /// Returns `LongChainId` if the chain id does not fit into a slot.
    pub fn at(chain: &ChainId, height: Height, hash: Hash, term: Term) -> Result<Self, Refusal> {
        if chain.name.len() > MAX_CHAIN_ID {
            return Err(Refusal::LongChainId(chain.name.len()));
        }
        let record = Record { sequence: 0, chain: chain.clone(), height, hash, term, signature: None };
        Ok(Self { record, seen: term })
    }

    /// Loads the guard from its slots. Returns `None` if the guard does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the slots are damaged, have a newer format version, or belong to another chain.
    pub fn open(slots: &Slots, chain: &ChainId) -> Result<Option<Self>, Refusal> {
        let record = match slot::judge(slots) {
            Verdict::Missing => return Ok(None),
            Verdict::Newer(version) => return Err(Refusal::Newer(version)),
            Verdict::Damaged(reason) => return Err(Refusal::Damaged(reason)),
            Verdict::Rules { record, torn } => {
                if let Some(reason) = torn {
                    tracing::warn!(
                        reason,
                        height = record.height.0,
                        "one slot of the guard is damaged: using the other"
                    );
                }
                *record
            }
        };
        if record.chain != *chain {
            let guarded = Named(record.chain);
            let chain = Named(chain.clone());
            return Err(Refusal::OtherChain { guarded, chain });
        }
        let seen = record.term;
        Ok(Some(Self { record, seen }))
    }

    /// Checks the guard against the chain (P2).
    ///
    /// The guard may be behind the last block, because the newest blocks may be unsigned. The guard must be
    /// at or above this node's own last signature, and at or below the last block.
    ///
    /// # Errors
    ///
    /// Returns an error if the guard or the store is an old copy, or if they contain conflicting headers.
    pub fn check(&self, progress: &Progress) -> Result<(), Refusal> {
        let guarded = self.record.height;
        if let Some((signed, hash)) = progress.last_signed {
            if guarded < signed {
                return Err(Refusal::Older { guarded, signed });
            }
            if guarded == signed && self.record.hash != hash {
                let guarded = self.record.hash;
                return Err(Refusal::Contradiction { height: signed, guarded, signed: hash });
            }
        }
        if self.guarded().is_some() && guarded > progress.last_block {
            return Err(Refusal::Ahead { guarded, last_block: progress.last_block });
        }
        Ok(())
    }

    /// Returns the current record. For a new guard, this is the record to write to slot 0.
    #[must_use]
    pub const fn record(&self) -> &Record {
        &self.record
    }

    /// Returns the height and hash of the guarded header, or `None` if nothing has been signed.
    #[must_use]
    pub fn guarded(&self) -> Option<(Height, Hash)> {
        (self.record.hash != Hash::default()).then_some((self.record.height, self.record.hash))
    }

    /// Returns `StaleGrant` if the guard has seen a newer term than the grant's.
    pub(super) fn check_grant(&self, grant: Grant) -> Result<(), SignError> {
        if grant.term < self.seen && !planted(Mutation::NoGuardFence) {
            return Err(SignError::StaleGrant { asked: grant.term.0, seen: self.seen.0 });
        }
        Ok(())
    }

    /// Decides whether a header may be signed.
    ///
    /// Only one header is signed per height. Heights must be consecutive, and each header must extend the
    /// guarded one. A grant from an outdated term is refused.
    #[must_use]
    pub(crate) fn authorize(&mut self, grant: Grant, height: Height, hash: Hash, parent: &[u8]) -> Decision {
        let guarded = self.record.height;
        let seen = self.seen;
        if let Err(stale) = self.check_grant(grant) {
            return Decision::Refuse(stale);
        }
        self.seen = grant.term;
        if height < guarded {
            return Decision::Refuse(SignError::BelowGuard { asked: height, guarded });
        }
        if height == guarded {
            return match &self.record.signature {
                _ if planted(Mutation::NoGuard) => {
                    Decision::Guard(Box::new(self.next(height, hash, seen, None)))
                }
                _ if hash != self.record.hash => {
                    let guarded = self.record.hash;
                    let asked = hash;
                    Decision::Refuse(SignError::DoubleSign { height, guarded, asked })
                }
                Some(signature) => Decision::AlreadySigned(signature.clone()),
                None => Decision::Sign,
            };
        }
        if height != guarded.next() {
            return Decision::Refuse(SignError::Gap { asked: height, guarded });
        }
        if let Some((_, guarded)) = self.guarded()
            && parent != guarded.0
        {
            let parent = hex::encode(parent);
            return Decision::Refuse(SignError::Invalid(format!(
                "header {hash} of height {height} follows {parent}, the guard holds {guarded}"
            )));
        }
        Decision::Guard(Box::new(self.next(height, hash, grant.term, None)))
    }

    /// Returns the record that advances the guard to an already signed header. Returns `None` if the guard is
    /// already at or above that height. The caller must have verified the signature.
    ///
    /// # Errors
    ///
    /// Returns `DoubleSign` if the guard holds a different header at that height.
    pub(crate) fn note(
        &self,
        height: Height,
        hash: Hash,
        signature: &Bytes,
    ) -> Result<Option<Record>, SignError> {
        let guarded = self.record.height;
        if height == guarded && hash != self.record.hash {
            let guarded = self.record.hash;
            return Err(SignError::DoubleSign { height, guarded, asked: hash });
        }
        let newer = height > guarded;
        Ok(newer.then(|| self.next(height, hash, self.seen, Some(signature.clone()))))
    }

    fn next(&self, height: Height, hash: Hash, term: Term, signature: Option<Bytes>) -> Record {
        let sequence = self.record.sequence + 1;
        Record { sequence, chain: self.record.chain.clone(), height, hash, term, signature }
    }

    /// Makes `record` the current record. It must already be durable.
    pub fn written(&mut self, record: Record) {
        self.record = record;
    }

    /// Caches the signature of the guarded header, so that a repeated request returns the same bytes.
    ///
    /// The signature stays in memory only. An unsynced write of the signature is unsafe: the next guard write
    /// goes to the other slot, so one crash can then damage both slots. Losing the cached signature is
    /// harmless: signing is deterministic, so the key can produce it again.
    pub fn signed(&mut self, signature: Bytes) {
        self.record.signature = Some(signature);
    }
}
