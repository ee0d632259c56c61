//! The leader's policy for queued rotations: a block takes one only if a majority of the voters can sign with the new
//! key, or if the operator has announced that key. See `docs/adr/0056-checked-rotations.md`.
//!
//! `found -> survey of the members' keys -> run or drop`. Blocks continue without the transaction during the survey.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::Recipient;
use baton_messages::cluster::{MemberKeys, SurveyKeys};
use baton_messages::engine::FilterStatus;
use baton_messages::sequencer::DropTxs;
use baton_messages::types::Hash;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use tokio::time::Instant;
use tracing::warn;

use super::pool_link::PoolLink;
use crate::rules::pending::PendingTx;

const SURVEY_TIMEOUT: Duration = Duration::from_secs(5);

/// Minimum time between two surveys.
const SURVEY_INTERVAL: Duration = Duration::from_millis(500);

/// Time for which a rotation waits for members that are down, or whose key is unavailable.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// Number of blocks after which a transaction that is no longer a candidate is forgotten. This bounds the table.
pub(super) const REMEMBERED_BLOCKS: u64 = 16;

/// A candidate that rotates the key.
struct Found {
    proposer: Hash,
    at: Instant,
    /// The last block for which it was a candidate.
    block: u64,
}

/// Surveys of the members' keys, which run while blocks continue.
#[derive(Default)]
pub(super) struct Surveys {
    /// The survey in flight, with its start. `Shared` keeps the engine `Sync`.
    running: Option<(Instant, Shared<BoxFuture<'static, Vec<MemberKeys>>>)>,
    /// The last complete survey, with its start.
    last: Option<(Instant, Vec<MemberKeys>)>,
}

impl Surveys {
    /// Takes the result of the survey in flight, if it has arrived.
    pub(super) fn poll(&mut self) {
        if let Some((began, reply)) = &mut self.running
            && let Some(members) = reply.now_or_never()
        {
            self.last = Some((*began, members));
            self.running = None;
        }
    }

    /// Starts a survey, unless one is in flight or has begun within `interval`.
    pub(super) fn repeat(&mut self, link: &Recipient<SurveyKeys>, interval: Duration) {
        if self.running.is_none() && self.last.as_ref().is_none_or(|(began, _)| began.elapsed() >= interval) {
            let reply = link.send(SurveyKeys).timeout(SURVEY_TIMEOUT).map(Result::unwrap_or_default);
            self.running = Some((Instant::now(), reply.boxed().shared()));
        }
    }

    /// Returns whether a majority can sign for `proposer`, or `None` if no complete survey began within `max_age`.
    pub(super) fn has_majority(&self, proposer: Hash, max_age: Duration) -> Option<bool> {
        let (_, members) = self.last.as_ref().filter(|(began, _)| began.elapsed() <= max_age)?;
        Some(matches!(support(members, proposer), Support::Majority))
    }
}

/// The queued rotations that a leader has found.
#[derive(Default)]
pub(crate) struct Rotations {
    /// By the transaction's id.
    found: BTreeMap<Hash, Found>,
    /// The block that is being built.
    block: u64,
    surveys: Surveys,
}

impl Rotations {
    /// Prepares for the candidates of block `number`.
    pub(crate) fn begin_block(&mut self, number: u64) {
        self.block = number;
        self.found.retain(|_, found| number.abs_diff(found.block) <= REMEMBERED_BLOCKS);
        self.surveys.poll();
    }

    /// Repeats [`judge`](Self::judge) for a known rotation, so that it is not executed again while it waits.
    pub(crate) fn recall(&mut self, pool: &PoolLink, tx: &PendingTx) -> Option<FilterStatus> {
        let proposer = self.found.get(&tx.id)?.proposer;
        self.judge(pool, tx, proposer)
    }

    /// Returns the status that leaves out a transaction which names `proposer`, or `None` if it may run.
    pub(crate) fn judge(&mut self, pool: &PoolLink, tx: &PendingTx, proposer: Hash) -> Option<FilterStatus> {
        let link = pool.survey_keys.get().filter(|_| pool.announced_proposer.get() != Some(&proposer))?;
        let (now, block) = (Instant::now(), self.block);
        let at = self.found.get(&tx.id).map_or(now, |found| found.at);
        self.found.insert(tx.id, Found { proposer, at, block });
        // An earlier survey could miss a key that the operator has just added.
        if let Some((began, members)) = self.surveys.last.as_ref().filter(|(began, _)| *began >= at) {
            match support(members, proposer) {
                Support::Majority => return None,
                Support::Unknown if *began - at < MAX_WAIT => {}
                Support::Unknown | Support::Minority => {
                    self.found.remove(&tx.id);
                    drop_with_reason(pool, tx, proposer);
                    return Some(FilterStatus::Remove);
                }
            }
        }
        self.surveys.repeat(link, SURVEY_INTERVAL);
        Some(FilterStatus::Later)
    }
}

/// Records the fate before the executor drops the transaction with a general one. The log cuts it at 200 bytes.
fn drop_with_reason(pool: &PoolLink, tx: &PendingTx, proposer: Hash) {
    let reason = format!(
        "no majority of voters can sign for proposer {proposer}: check `baton keys status`; to hand the chain over, \
         set eth.announced_proposer"
    );
    warn!(hash = %tx.hash, reason, "dropping a rotation");
    if let Some(link) = pool.drop_txs.get() {
        link.do_send(DropTxs { hashes: vec![tx.id], reason });
    }
}

/// The voters that can sign with a key.
enum Support {
    Majority,
    /// The result depends on voters that have not replied, or whose key is unavailable.
    Unknown,
    Minority,
}

/// Applies the rule of `baton keys rotate`: if witnesses leave no majority, every other voter must be able to sign.
fn support(members: &[MemberKeys], proposer: Hash) -> Support {
    let voters = members.iter().filter(|member| member.is_voter);
    let signers = voters.clone().filter(|voter| !voter.keys.as_ref().is_ok_and(Vec::is_empty));
    let required = signers.clone().count().clamp(1, voters.count() / 2 + 1);
    let (mut able, mut unknown) = (0, 0);
    for voter in signers {
        match voter.keys.as_ref().map(|keys| keys.iter().find(|key| key.signer.address == proposer.0[..])) {
            Ok(Some(key)) if key.trouble.is_none() => able += 1,
            Ok(Some(_)) | Err(_) => unknown += 1,
            Ok(None) => {}
        }
    }
    match able {
        _ if able >= required => Support::Majority,
        _ if able + unknown >= required || members.is_empty() => Support::Unknown,
        _ => Support::Minority,
    }
}
