//! Validation rules for chain data that a node receives.
//!
//! A *piece* is a header or a block's data. Each piece is checked on its own before it is buffered. A
//! complete block is checked against the tip before it is stored.

use baton_messages::chain::{Block, Data, Header, SignedHeader, State};
use baton_messages::genesis::Genesis;
use baton_messages::types::{Height, StateRoot, Timestamp, Tip};
use baton_messages::wire::validate::{Invalid, NotNext, Payload};
use bytes::Bytes;

/// The reason why a piece is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Wrong {
    /// The piece fails basic validation of its format, timestamp or signature.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The piece belongs to another chain.
    #[error("it belongs to chain {0}")]
    Chain(String),
    /// The header names another proposer than the expected one.
    #[error("its proposer is {0}, not the chain's")]
    Proposer(String),
    /// The height is below the chain's initial height.
    #[error("height {0} is below the chain's first")]
    Height(Height),
}

impl Wrong {
    /// Returns whether the piece may become valid later, because its only fault is a future timestamp.
    #[must_use]
    pub const fn may_pass(&self) -> bool {
        matches!(self, Self::Invalid(Invalid::FromTheFuture { .. }))
    }
}

/// Checks the parts of a header that do not depend on its parent: chain, time, signer and signature. Returns the
/// kind of payload that was signed. The caller must check that the header's proposer is the expected one.
///
/// # Errors
///
/// Returns an error for the first check that fails.
pub fn header_of_any_key(genesis: &Genesis, signed: &SignedHeader, now: Timestamp) -> Result<Payload, Wrong> {
    in_chain(genesis, &signed.header)?;
    Ok(signed.validate(now)?)
}

/// Checks a header's chain ID, and that its height is not below the initial height.
pub(crate) fn in_chain(genesis: &Genesis, header: &Header) -> Result<(), Wrong> {
    if header.chain_id != genesis.chain_id {
        return Err(Wrong::Chain(header.chain_id.clone()));
    }
    if header.height < genesis.initial_height {
        return Err(Wrong::Height(header.height));
    }
    Ok(())
}

/// Checks block data as far as possible without its header. Returns the data's height.
///
/// # Errors
///
/// Returns an error if the data is invalid, has no metadata, belongs to another chain, or is below the
/// initial height.
pub fn data(genesis: &Genesis, data: &Data, now: Timestamp) -> Result<Height, Wrong> {
    data.validate(now)?;
    let metadata = data.metadata.as_ref().ok_or(Invalid::NoMetadata)?;
    if metadata.chain_id != genesis.chain_id {
        return Err(Wrong::Chain(metadata.chain_id.clone()));
    }
    if metadata.height < genesis.initial_height {
        return Err(Wrong::Height(metadata.height));
    }
    Ok(metadata.height)
}

/// Checks that a header extends the tip and carries the state root computed by this node's engine.
///
/// The first block is checked too. It must have the initial height, the genesis time, no parent, and the
/// engine's initial state root.
///
/// # Errors
///
/// Returns an error if the header does not extend the tip. Only `NotNext::Parent` and `NotNext::StateRoot`
/// indicate a permanent failure.
pub(crate) fn next(genesis: &Genesis, tip: &Tip, root: &StateRoot, header: &Header) -> Result<(), NotNext> {
    next_by(genesis, &genesis.proposer_address, tip, root, header)
}

/// Like [`next`], but expects `proposer` instead of the proposer of the genesis.
///
/// # Errors
///
/// Fails like [`next`].
pub(crate) fn next_by(
    genesis: &Genesis,
    proposer: &Bytes,
    tip: &Tip,
    root: &StateRoot,
    header: &Header,
) -> Result<(), NotNext> {
    let mut state = State { next_proposer_address: proposer.clone(), ..State::before_first(genesis, root) };
    if tip.height > Height(0) {
        state.last_block_height = tip.height;
        state.last_block_time = Some(tip.time);
        state.last_header_hash = tip.hash.to_bytes();
    }
    state.validate_next(header)?;
    if tip.height == Height(0) {
        if header.time != genesis.start_time {
            return Err(NotNext::Time { found: header.time, last: genesis.start_time });
        }
        if !header.last_header_hash.is_empty() {
            let found = hex::encode(&header.last_header_hash);
            return Err(NotNext::Parent { found, expected: String::new() });
        }
        if header.app_hash != root.0 {
            let found = hex::encode(&header.app_hash);
            let expected = root.to_string();
            return Err(NotNext::StateRoot { found, expected });
        }
    }
    Ok(())
}

/// Like [`next`], but for a node without an engine. The state root is not checked.
///
/// # Errors
///
/// Returns an error if the header does not extend the tip. Only `NotNext::Parent` indicates a permanent
/// failure.
pub(crate) fn next_header(genesis: &Genesis, tip: &Tip, header: &Header) -> Result<(), NotNext> {
    next(genesis, tip, &StateRoot(header.app_hash.clone()), header)
}

/// Returns whether the next block names exactly this block's data. A true link thus proves all links below it.
pub(crate) fn is_linked(block: &Block, above: &Block) -> bool {
    above
        .data()
        .metadata
        .as_ref()
        .is_some_and(|metadata| metadata.last_data_hash == block.data().hash().0[..])
}

/// Returns whether a header's data hash denotes a block without transactions.
#[must_use]
pub(crate) fn is_empty(data_hash: &Bytes) -> bool {
    data_hash.is_empty() || *data_hash == Data::default().commitment().0[..]
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::Signer;
    use baton_messages::types::{DaHeight, Hash};
    use baton_ports::key::{FileKey, Key};

    use super::*;

    fn genesis() -> Genesis {
        Genesis {
            chain_id: "c".into(),
            start_time: Timestamp(100),
            initial_height: Height(3),
            proposer_address: Bytes::from_static(&[1; 32]),
            da_start_height: DaHeight(0),
            da_epoch_forced_inclusion: 50,
        }
    }

    fn root() -> StateRoot {
        StateRoot(Bytes::from_static(b"root"))
    }

    fn first() -> Header {
        Header {
            height: Height(3),
            time: Timestamp(100),
            app_hash: root().0,
            proposer_address: genesis().proposer_address,
            chain_id: "c".into(),
            ..Header::default()
        }
    }

    #[test]
    fn the_first_block_is_checked_against_the_genesis() {
        let check = |header: &Header| next(&genesis(), &Tip::default(), &root(), header);
        assert_eq!(check(&first()), Ok(()));
        assert!(matches!(check(&Header { height: Height(4), ..first() }), Err(NotNext::Height { .. })));
        assert!(matches!(check(&Header { time: Timestamp(101), ..first() }), Err(NotNext::Time { .. })));
        let parent = Bytes::from_static(&[9; 32]);
        assert!(matches!(
            check(&Header { last_header_hash: parent, ..first() }),
            Err(NotNext::Parent { .. })
        ));
        let other = Bytes::from_static(b"other");
        assert!(matches!(check(&Header { app_hash: other, ..first() }), Err(NotNext::StateRoot { .. })));
    }

    #[test]
    fn a_later_block_must_extend_the_tip_and_may_share_its_timestamp() {
        let tip = Tip { height: Height(3), hash: Hash([7; 32]), time: Timestamp(100), ..Tip::default() };
        let good = Header { height: Height(4), last_header_hash: tip.hash.to_bytes(), ..first() };
        let check = |header: &Header| next(&genesis(), &tip, &root(), header);
        assert_eq!(check(&good), Ok(()));
        assert!(matches!(check(&Header { time: Timestamp(99), ..good.clone() }), Err(NotNext::Time { .. })));
        let elsewhere = Header { last_header_hash: Bytes::from_static(&[8; 32]), ..good.clone() };
        assert!(matches!(check(&elsewhere), Err(NotNext::Parent { .. })));
        let other = Header { app_hash: Bytes::from_static(b"other"), ..good };
        assert!(matches!(check(&other), Err(NotNext::StateRoot { .. })));
    }

    #[test]
    fn a_lone_header_is_checked_fully_except_for_its_state_root() {
        let tip = Tip { height: Height(3), hash: Hash([7; 32]), time: Timestamp(100), ..Tip::default() };
        let app_hash = Bytes::from_static(b"whatever");
        let good = Header { height: Height(4), last_header_hash: tip.hash.to_bytes(), app_hash, ..first() };
        let check = |header: &Header| next_header(&genesis(), &tip, header);
        assert_eq!(check(&good), Ok(()));
        let elsewhere = Header { last_header_hash: Bytes::from_static(&[8; 32]), ..good.clone() };
        assert!(matches!(check(&elsewhere), Err(NotNext::Parent { .. })));
        assert!(matches!(check(&Header { time: Timestamp(99), ..good.clone() }), Err(NotNext::Time { .. })));
        assert!(matches!(check(&Header { height: Height(5), ..good }), Err(NotNext::Height { .. })));
        let begins = |header: &Header| next_header(&genesis(), &Tip::default(), header);
        assert_eq!(begins(&first()), Ok(()));
        let parent = Bytes::from_static(&[9; 32]);
        let hangs = Header { last_header_hash: parent, ..first() };
        assert!(matches!(begins(&hangs), Err(NotNext::Parent { .. })));
    }

    #[test]
    fn chain_height_and_proposer_are_checked() {
        let check = |header: Header| {
            header_of_any_key(&genesis(), &SignedHeader { header, ..SignedHeader::default() }, Timestamp(200))
        };
        assert!(matches!(check(Header { chain_id: "d".into(), ..first() }), Err(Wrong::Chain(_))));
        assert!(matches!(check(Header { height: Height(2), ..first() }), Err(Wrong::Height(Height(2)))));
        let other = Header { proposer_address: Bytes::from_static(&[2; 32]), ..first() };
        let due =
            |header: &Header| next_by(&genesis(), &other.proposer_address, &Tip::default(), &root(), header);
        assert_eq!(due(&other), Ok(()));
        assert!(matches!(due(&first()), Err(NotNext::Proposer { .. })));
        assert!(matches!(check(first()), Err(Wrong::Invalid(Invalid::NoSignature))));
    }

    #[test]
    fn only_a_future_header_signed_by_the_proposer_may_become_valid() {
        let key = FileKey::from_seed(&[3; 32]);
        let signer = Signer::ed25519(&key.public());
        let genesis = Genesis { proposer_address: signer.address.clone(), ..genesis() };
        let time = Timestamp(u64::from(u32::MAX) * 1_000_000_000);
        let header = Header { time, proposer_address: signer.address.clone(), ..first() };
        let signature = key.sign(&header.encode()).expect("it signs");
        let far = SignedHeader { header, signature, signer };
        let check = |signed: &SignedHeader| header_of_any_key(&genesis, signed, Timestamp(200));
        assert!(check(&far).is_err_and(|wrong| wrong.may_pass()));
        for signature in [Bytes::new(), Bytes::from_static(b"x"), Bytes::from_static(&[7; 64])] {
            let forged = SignedHeader { signature, ..far.clone() };
            assert!(check(&forged).is_err_and(|wrong| !wrong.may_pass()), "{forged:?}");
        }
    }
}
