//! Validation of the pieces (headers and block data) that the syncer receives from DA or from peers. Each
//! piece is buffered, ignored, rejected, or kept as evidence of a fork.

use std::sync::Arc;

use actix::Context;
use baton_messages::chain::{Data, SignedHeader};
use baton_messages::command::Lane;
use baton_messages::follow::{Candidate, Origin, Piece, PieceStatus};
use baton_messages::types::{DaHeight, Height, Timestamp};
use baton_messages::wire::validate::Payload;
use baton_storage::{Evidence, StoreError};

use super::super::candidates::{InsertOutcome, links};
use super::super::{Error, Syncer};
use super::{Following, UNLINKED};
use crate::rules::{self, is_empty};

/// Rejection reason for data that does not match the header at its height.
const FOREIGN: &str = "the header at its height commits to other data";

impl Following {
    /// Validates one piece, and returns the verdict and any evidence of a fork.
    fn judge_one(
        &mut self,
        candidate: Candidate,
        now: Timestamp,
    ) -> Result<(PieceStatus, Option<Evidence>), StoreError> {
        let Candidate { piece, origin } = candidate;
        match piece {
            Piece::Header(signed) => self.judge_header(signed, false, origin, now),
            Piece::Checked(signed) => self.judge_header(signed, true, origin, now),
            // A light node has no use for data.
            Piece::Data(_) if self.is_headers_only() => Ok((PieceStatus::Ignored, None)),
            Piece::Data(data) => Ok((self.judge_data(data, origin, now)?, None)),
        }
    }

    fn judge_header(
        &mut self,
        signed: Arc<SignedHeader>,
        checked: bool,
        origin: Origin,
        now: Timestamp,
    ) -> Result<(PieceStatus, Option<Evidence>), StoreError> {
        let (height, hash) = (signed.header.height, signed.header.hash());
        let reader = self.store.reader();
        let tip = reader.tip().height;
        let stored_hash = if height <= tip { reader.hash(height)? } else { None };
        if stored_hash.is_none() && height >= reader.initial_height() && height <= self.floor() {
            // This node's chain starts at a snapshot, and the header is older than that snapshot.
            return Ok((PieceStatus::Ignored, None));
        }
        let known = stored_hash == Some(hash) || self.candidates.knows(height, hash);
        // Anyone can post a copy of a known header to DA with an invalid signature. Verify the signature, so
        // that such a copy does not make the block count as included.
        if known
            && origin.da().is_some()
            && let Err(wrong) = signed.verify_signer()
        {
            self.metrics.refuse("invalid");
            return Ok((PieceStatus::Invalid(wrong.to_string()), None));
        }
        if stored_hash == Some(hash) {
            if let Some(da) = origin.da() {
                self.included(Lane::Header, height, da, is_empty(&signed.header.data_hash));
            }
            return Ok((PieceStatus::Known, None));
        }
        let payload = match (known, checked) {
            (true, _) => Ok(Payload::Wire),
            (false, true) => rules::of_chain(reader.genesis(), &signed.header).map(|()| Payload::Wire),
            (false, false) => rules::header(reader.genesis(), &signed, now),
        };
        let payload = match payload {
            Ok(payload) => payload,
            // The header's timestamp is in the future, which normally means "try again later". But a
            // different header is already stored at this height, so waiting cannot help. Treat the new header
            // as a fork now.
            Err(wrong) if wrong.may_pass() && stored_hash.is_some() => Payload::Wire,
            Err(wrong) if wrong.may_pass() => {
                self.metrics.refuse("future");
                // The signature is valid, so the chain has reached this height.
                self.future = self.future.max(height);
                self.candidates.not_yet(height, signed.header.time, &origin);
                return Ok((PieceStatus::Ignored, None));
            }
            Err(wrong) => {
                self.metrics.refuse("invalid");
                return Ok((PieceStatus::Invalid(wrong.to_string()), None));
            }
        };
        let evidence = |first: SignedHeader, first_from: String| Evidence {
            height,
            first,
            first_from,
            second: SignedHeader::clone(&signed),
            second_from: origin.to_string(),
            found: now,
        };
        if stored_hash.is_some() {
            let first = reader.signed_header(height, &self.record.signer)?;
            let first =
                first.ok_or_else(|| StoreError::Corrupt(format!("block {height} has no signature")))?;
            if first.signature == signed.signature {
                return Ok((self.twin(), None));
            }
            return Ok((PieceStatus::Fork, Some(evidence(first, "the chain here".to_owned()))));
        }
        self.highest = self.highest.max(height);
        Ok(match self.candidates.header(self.floor(), signed.clone(), hash, origin.clone()) {
            InsertOutcome::New => {
                if payload == Payload::Legacy {
                    self.candidates.may_have_a_twin(height);
                }
                (PieceStatus::New, None)
            }
            InsertOutcome::Known => (PieceStatus::Known, None),
            InsertOutcome::Dropped | InsertOutcome::Foreign => {
                self.metrics.refuse("no_room");
                (PieceStatus::Ignored, None)
            }
            InsertOutcome::Twin => (self.twin(), None),
            InsertOutcome::Fork(first, from) => {
                (PieceStatus::Fork, Some(evidence(SignedHeader::clone(&first), from.to_string())))
            }
        })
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

    fn judge_data(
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
                    Some((height, _)) if height <= reader.tip().height => height,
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
            return Ok(match data.txs.is_empty() {
                // Do not penalize the peer for empty data. Honest ev-node peers rebuild empty data from the
                // header, and the result lacks the correct hash of the previous block's data.
                true => PieceStatus::Ignored,
                false => PieceStatus::Invalid(UNLINKED.to_owned()),
            });
        }
        Ok(match self.candidates.data(tip, height, data, commitment, origin) {
            InsertOutcome::New if !proven => PieceStatus::Unproven,
            InsertOutcome::New => PieceStatus::New,
            InsertOutcome::Known => PieceStatus::Known,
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
}

impl Syncer {
    /// Validates pieces in order and returns their verdicts.
    pub(in crate::syncer) fn judge(
        &mut self,
        candidates: Vec<Candidate>,
        ctx: &mut Context<Self>,
    ) -> Vec<PieceStatus> {
        let mut judged = Vec::with_capacity(candidates.len());
        for candidate in candidates {
            let Some(follow) = &mut self.follow else { break };
            let now = follow.world.wall();
            match follow.judge_one(candidate, now) {
                Ok((verdict, evidence)) => {
                    judged.push(verdict);
                    if let Some(evidence) = evidence {
                        self.keep(evidence, ctx);
                    }
                }
                Err(error) => {
                    judged.push(PieceStatus::Ignored);
                    self.end_in_trouble(&Error::Store(error));
                    self.begin_reopen(ctx);
                }
            }
        }
        judged
    }
}
