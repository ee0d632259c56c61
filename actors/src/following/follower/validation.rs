//! Validation of the pieces (headers and block data) that the follower receives from DA or from peers. Each
//! piece is buffered, ignored, rejected, or kept as evidence of a fork.

use std::sync::Arc;

use actix::Context;
use baton_messages::chain::{Data, SignedHeader};
use baton_messages::command::Lane;
use baton_messages::follow::{Candidate, Origin, Piece, PieceStatus};
use baton_messages::types::{DaHeight, Hash, Height, Timestamp};
use baton_messages::wire::validate::Payload;
use baton_storage::{Base, Evidence, StoreError};

use super::{Follower, UNLINKED};
use crate::execution::driver::Error;
use crate::following::candidates::{InsertOutcome, belongs, links};
use crate::support::rules::{self, Wrong, is_empty};

/// Rejection reason for data that does not match the header at its height.
const FOREIGN: &str = "the header at its height commits to other data";

impl Follower {
    fn validate_piece(&mut self, candidate: Candidate, now: Timestamp) -> Result<PieceStatus, StoreError> {
        let Candidate { piece, origin } = candidate;
        match piece {
            Piece::Header(signed) => self.validate_header(signed, false, origin, now),
            Piece::Checked(signed) => self.validate_header(signed, true, origin, now),
            // A light node has no use for data.
            Piece::Data(_) | Piece::Posted { .. } if self.is_headers_only() => Ok(PieceStatus::Ignored),
            Piece::Posted { data, key } if self.proposer.expected != key.0[..] => {
                self.validate_unsigned(data, key, origin, now)
            }
            Piece::Data(data) | Piece::Posted { data, .. } => self.validate_data(data, origin, now),
        }
    }

    /// Validates pieces from the standby buffer, which can now be authenticated.
    pub(super) fn revalidate(&mut self, candidates: Vec<Candidate>) -> Result<(), StoreError> {
        let now = self.world.wall();
        candidates.into_iter().try_for_each(|candidate| self.validate_piece(candidate, now).map(drop))
    }

    fn validate_header(
        &mut self,
        signed: Arc<SignedHeader>,
        checked: bool,
        origin: Origin,
        now: Timestamp,
    ) -> Result<PieceStatus, StoreError> {
        let height = signed.header.height;
        if let Some(place) = origin.da() {
            self.note_posted_header(height, place);
        }
        let hash = signed.header.hash();
        let reader = self.store.reader();
        let tip = self.tip().height;
        let stored_hash = if height <= tip { reader.hash(height)? } else { None };
        if stored_hash.is_none() && height >= reader.initial_height() && height <= self.floor() {
            // This node's chain starts at a snapshot, and the header is older than that snapshot.
            return Ok(PieceStatus::Ignored);
        }
        let known = stored_hash == Some(hash) || self.candidates.knows(height, hash);
        // Anyone can post a copy of a known header to DA with an invalid signature. Verify the signature, so
        // that such a copy does not make the block count as included.
        if known
            && origin.da().is_some()
            && let Err(wrong) = signed.verify_signer()
        {
            self.metrics.refuse("invalid");
            return Ok(PieceStatus::Invalid(wrong.to_string()));
        }
        if stored_hash == Some(hash) {
            if let Some(da) = origin.da() {
                self.included(Lane::Header, height, da, is_empty(&signed.header.data_hash));
            }
            return Ok(PieceStatus::Known);
        }
        let payload = match (known, checked) {
            (true, _) => Ok(Payload::Wire),
            (false, true) => rules::in_chain(reader.genesis(), &signed.header).map(|()| Payload::Wire),
            (false, false) => rules::header_of_any_key(reader.genesis(), &signed, now),
        };
        let is_signed = payload.as_ref().err().is_none_or(Wrong::may_pass);
        if is_signed && stored_hash.is_none() && signed.header.proposer_address != self.proposer.expected {
            if reader.expected_base() != Some(Base { height, hash }) {
                return Ok(self.validate_other_key(signed, origin));
            }
            // The snapshot names this header by its hash.
            self.rotate_to(signed.header.proposer_address.clone())?;
        }
        let payload = match payload {
            Ok(payload) => payload,
            // The header's timestamp is in the future, which normally means "try again later". But a
            // different header is already stored at this height, so waiting cannot help. Treat the new header
            // as a fork now.
            Err(wrong) if wrong.may_pass() && stored_hash.is_some() => Payload::Wire,
            Err(wrong) if wrong.may_pass() => {
                self.metrics.refuse("future");
                // The signature is valid, so the chain has reached this height.
                self.highest_future = self.highest_future.max(height);
                self.candidates.not_yet(height, signed.header.time, &origin);
                return Ok(PieceStatus::Ignored);
            }
            Err(wrong) => {
                self.metrics.refuse("invalid");
                return Ok(PieceStatus::Invalid(wrong.to_string()));
            }
        };
        match stored_hash {
            Some(_) => self.validate_conflict(&signed, &origin),
            None => self.buffer_header(signed, hash, payload, origin),
        }
    }

    /// Handles a validly signed header that differs from the stored one at its height.
    fn validate_conflict(
        &mut self,
        signed: &SignedHeader,
        origin: &Origin,
    ) -> Result<PieceStatus, StoreError> {
        let height = signed.header.height;
        let proposer = &signed.header.proposer_address;
        let reader = self.store.reader();
        if reader.header(height)?.is_none_or(|stored| stored.proposer_address != *proposer) {
            self.metrics.refuse("invalid");
            return Ok(PieceStatus::Invalid(Wrong::Proposer(hex::encode(proposer)).to_string()));
        }
        let first = reader.signed_header(height, &signed.signer)?;
        if first.as_ref().is_some_and(|first| first.signature == signed.signature) {
            return Ok(self.twin());
        }
        if *proposer != self.proposer.expected {
            return Ok(self.ignore_retired(signed, origin));
        }
        let first = first.ok_or_else(|| StoreError::Corrupt(format!("block {height} has no signature")))?;
        Ok(self.conflict(first, "the chain here".to_owned(), signed, origin))
    }

    /// Adds a valid header of the expected key to the buffer, together with the standby data that it commits to.
    fn buffer_header(
        &mut self,
        signed: Arc<SignedHeader>,
        hash: Hash,
        payload: Payload,
        origin: Origin,
    ) -> Result<PieceStatus, StoreError> {
        let height = signed.header.height;
        self.highest = self.highest.max(height);
        Ok(match self.candidates.header(self.floor(), signed.clone(), hash, origin.clone()) {
            InsertOutcome::New => {
                if payload == Payload::Legacy {
                    self.candidates.may_have_a_twin(height);
                }
                let data =
                    self.standby.take_data(height, |data| belongs(&signed.header, data, data.commitment()));
                self.revalidate(data)?;
                PieceStatus::New
            }
            InsertOutcome::Known => PieceStatus::Known,
            InsertOutcome::Dropped | InsertOutcome::Foreign => {
                self.metrics.refuse("no_room");
                PieceStatus::Ignored
            }
            InsertOutcome::Twin => self.twin(),
            InsertOutcome::Fork(first, from) => {
                let status = self.conflict(SignedHeader::clone(&first), from.to_string(), &signed, &origin);
                // The conflict may not be stored yet. This holds the DA cursor, so that a restart finds it again.
                self.standby.insert(Candidate { piece: Piece::Header(signed), origin }, self.world.wall());
                status
            }
        })
    }

    fn conflict(
        &mut self,
        first: SignedHeader,
        first_from: String,
        second: &SignedHeader,
        from: &Origin,
    ) -> PieceStatus {
        let height = second.header.height;
        let found = self.world.wall();
        let second = second.clone();
        let second_from = from.to_string();
        self.record_conflict(Evidence { height, first, first_from, second, second_from, found });
        PieceStatus::Fork
    }

    /// Ignores a twin: a second encoding of a known header, with the same signature but a different hash.
    ///
    /// Twins arise from legacy header fields, which exist only on chains older than ev-node 1.0. Anyone can
    /// build the twin of a header that has such fields or could have them. The proposer signed only once, so
    /// a twin is not a fork. The parent hash in the next header determines which encoding belongs to the
    /// chain.
    fn twin(&self) -> PieceStatus {
        self.metrics.refuse("twin");
        PieceStatus::Ignored
    }

    /// Validates data from DA that another key than the proposer's has signed. It counts only if a header commits to
    /// it, and it never proves its link to the previous data.
    fn validate_unsigned(
        &mut self,
        data: Arc<Data>,
        key: Hash,
        origin: Origin,
        now: Timestamp,
    ) -> Result<PieceStatus, StoreError> {
        let metadata =
            data.metadata.as_ref().filter(|metadata| metadata.last_data_hash.len() <= size_of::<Hash>());
        let (Some(height), Some(da)) = (metadata.map(|metadata| metadata.height), origin.da()) else {
            self.metrics.refuse("invalid");
            return Ok(PieceStatus::Ignored);
        };
        let floor = self.floor();
        if height <= floor {
            let header = self.store.reader().header(height)?;
            if !header.is_some_and(|header| belongs(&header, &data, data.commitment())) {
                self.metrics.refuse("foreign");
                return Ok(PieceStatus::Ignored);
            }
            self.included(Lane::Data, height, da, false);
            return Ok(PieceStatus::Known);
        }
        let outcome = self.candidates.has_header(height).then(|| {
            self.candidates.insert_data(floor, height, data.clone(), data.commitment(), origin.clone(), false)
        });
        Ok(match outcome {
            Some(InsertOutcome::New) => PieceStatus::New,
            Some(InsertOutcome::Known) => PieceStatus::Known,
            // A rotation may still replace the buffered header.
            None | Some(InsertOutcome::Foreign) => {
                self.standby.insert(Candidate { piece: Piece::Posted { data, key }, origin }, now);
                PieceStatus::Unproven
            }
            Some(InsertOutcome::Dropped | InsertOutcome::Twin | InsertOutcome::Fork(..)) => {
                self.metrics.refuse("no_room");
                PieceStatus::Ignored
            }
        })
    }

    /// Validates data from a peer, or data from DA with the proposer's signature.
    fn validate_data(
        &mut self,
        data: Arc<Data>,
        origin: Origin,
        now: Timestamp,
    ) -> Result<PieceStatus, StoreError> {
        let reader = self.store.reader();
        let height = match rules::data(reader.genesis(), &data, now) {
            Ok(height) => height,
            Err(wrong) if wrong.may_pass() => {
                let metadata = data.metadata.as_ref();
                let ours = metadata.filter(|metadata| metadata.chain_id == reader.genesis().chain_id);
                match ours.map(|metadata| (metadata.height, metadata.time)) {
                    // A block is already stored at this height, and its timestamp has passed the clock check
                    // before. Skip that check here. The code below still compares the data with the stored
                    // header.
                    Some((height, _)) if height <= self.tip().height => height,
                    early => {
                        self.metrics.refuse("future");
                        if let Some((height, time)) = early {
                            self.candidates.not_yet(height, time, &origin);
                        }
                        return Ok(PieceStatus::Ignored);
                    }
                }
            }
            Err(wrong) => {
                self.metrics.refuse("invalid");
                return Ok(PieceStatus::Invalid(wrong.to_string()));
            }
        };
        let commitment = data.commitment();
        if height <= self.floor() {
            // If this node's chain starts at a snapshot, older headers are not stored. Data for those heights
            // cannot be checked, so ignore it.
            let Some(header) = reader.header(height)? else { return Ok(PieceStatus::Ignored) };
            let ours = header.data_hash == commitment.0[..];
            return Ok(match (ours, origin) {
                (true, Origin::Da(da)) => {
                    if reader.has_unproven_links()
                        && reader.block(height)?.is_some_and(|block| *block.data() == *data)
                    {
                        self.links_proven = true;
                    }
                    self.included(Lane::Data, height, da, false);
                    PieceStatus::Known
                }
                (true, Origin::Peer(_)) => PieceStatus::Known,
                (false, origin) => {
                    self.metrics.refuse("foreign");
                    match origin {
                        // Anyone can post to DA, so there is no sender to penalize.
                        Origin::Da(_) => PieceStatus::Ignored,
                        Origin::Peer(_) => PieceStatus::Invalid(FOREIGN.to_owned()),
                    }
                }
            });
        }
        let proven = self.candidates.has_header(height);
        let tip = self.floor();
        if height == tip.next()
            && origin.da().is_none()
            && self.knows_links()
            && !links(&data, &self.last_data_hash()?)
        {
            self.metrics.refuse("foreign");
            return Ok(if data.txs.is_empty() {
                // Do not penalize the peer for empty data. Honest ev-node peers rebuild empty data from the
                // header, and the result lacks the correct hash of the previous block's data.
                PieceStatus::Ignored
            } else {
                PieceStatus::Invalid(UNLINKED.to_owned())
            });
        }
        Ok(match self.candidates.data(tip, height, data, commitment, origin) {
            InsertOutcome::New if !proven => PieceStatus::Unproven,
            InsertOutcome::New => PieceStatus::New,
            InsertOutcome::Known => PieceStatus::Known,
            // The buffered header may be the work of a retired key, and the sender honest.
            InsertOutcome::Foreign if self.is_contested() && !self.is_confirmed(height) => {
                PieceStatus::Ignored
            }
            InsertOutcome::Foreign => {
                self.metrics.refuse("foreign");
                PieceStatus::Invalid(FOREIGN.to_owned())
            }
            InsertOutcome::Dropped | InsertOutcome::Twin | InsertOutcome::Fork(..) => {
                self.metrics.refuse("no_room");
                PieceStatus::Ignored
            }
        })
    }

    /// Records that the header or data of a stored block was seen on DA. A light node never sees the data, so
    /// it records no inclusion.
    fn included(&mut self, lane: Lane, height: Height, at: DaHeight, empty: bool) {
        if self.is_headers_only() {
            return;
        }
        let included = self.store.reader().da_progress().included;
        if height > included && !self.inclusion.saw(lane, height, at, empty) {
            self.metrics.refuse("no_room");
        }
    }

    /// Validates pieces in order and returns their verdicts.
    pub(super) fn validate_pieces(
        &mut self,
        candidates: Vec<Candidate>,
        ctx: &mut Context<Self>,
    ) -> Vec<PieceStatus> {
        let mut statuses = Vec::with_capacity(candidates.len());
        for candidate in candidates {
            let now = self.world.wall();
            match self.validate_piece(candidate, now) {
                Ok(verdict) => {
                    statuses.push(verdict);
                    self.record_confirmed_forks(ctx);
                }
                Err(error) => {
                    statuses.push(PieceStatus::Ignored);
                    self.driver.report_error(&Error::Store(error));
                    self.begin_reopen(ctx);
                }
            }
        }
        statuses
    }
}
