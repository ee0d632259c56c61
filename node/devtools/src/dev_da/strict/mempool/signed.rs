//! celestia-app's rules for a transaction that its client has signed: timeout, fee, grant, sequence and signature.
//!
//! As on Celestia, admission counts the transactions that wait, and queries show only those that are committed.

use std::collections::{BTreeMap, VecDeque};

use baton_celestia::proto::{BaseAccount, TxResponse, TxStatusResponse, code};
use baton_celestia::tx::Decoded;
use baton_messages::types::Hash;
use baton_ports::da_cost::Pricing;
use serde::Serialize;

use super::{MAX_ACCOUNTS, Mempool, Origin, Pending, TTL_BLOCKS};
use crate::dev_da::frame::StoredBlob;
use crate::dev_da::strict::{CHAIN_ID, address};

/// Number of transactions whose outcome is kept.
const MAX_OUTCOMES: usize = 10_000;
/// Gas beyond Celestia's formula for an account's first transaction, if a grant pays for it.
const GAS_PER_FIRST_GRANT: u64 = 6_000;
/// The code of the codespace `feegrant` for a fee above the spend limit.
const FEE_LIMIT_EXCEEDED: u32 = 2;

/// A transaction without its blobs.
#[derive(Clone, Serialize)]
pub(crate) struct Record {
    #[serde(skip)]
    hash: Hash,
    signer: String,
    payer: String,
    sequence: u64,
    fee: u64,
    timeout_height: u64,
    /// Zero unless it is committed.
    height: u64,
}

#[derive(Default)]
pub(crate) struct Ledger {
    sequences: BTreeMap<String, u64>,
    /// The remaining utia of each grant, by granter and grantee.
    grants: BTreeMap<(String, String), u64>,
    outcomes: VecDeque<(Record, TxStatusResponse)>,
    /// Number of further transactions to evict.
    pub evictions: u64,
    /// Number of further broadcasts whose reply is lost.
    pub lost_replies: u64,
    /// The end that queries report for every grant, in seconds since the Unix epoch.
    pub grant_end: Option<i64>,
}

impl Ledger {
    pub(crate) fn grant(&self, granter: &str, grantee: &str) -> Option<u64> {
        self.grants.get(&(granter.to_owned(), grantee.to_owned())).copied()
    }

    pub(crate) fn committed(&self) -> Vec<&Record> {
        self.outcomes.iter().map(|(record, _)| record).filter(|record| record.height > 0).collect()
    }

    pub(super) fn commit(&mut self, record: Record, height: u64) {
        self.sequences.insert(record.signer.clone(), record.sequence + 1);
        let pair = (record.payer.clone(), record.signer.clone());
        // The SDK deletes a grant that is used up.
        if let Some(left) = self.grants.remove(&pair).filter(|left| *left > record.fee) {
            self.grants.insert(pair, left - record.fee);
        }
        let status = TxStatusResponse { height: height.cast_signed(), ..status("COMMITTED") };
        self.remember(Record { height, ..record }, status);
    }

    fn remember(&mut self, record: Record, status: TxStatusResponse) {
        if self.outcomes.len() == MAX_OUTCOMES {
            self.outcomes.pop_front();
        }
        self.outcomes.push_back((record, status));
    }
}

impl Mempool {
    pub(crate) fn account(&self, address: &str) -> Option<BaseAccount> {
        let [first, second, third, ..] = Hash::of(address.as_bytes()).0;
        (self.initial_utia > 0 || self.balances.contains_key(address)).then(|| BaseAccount {
            account_number: u32::from_le_bytes([first, second, third, 0]).into(),
            sequence: self.ledger.sequences.get(address).copied().unwrap_or(0),
        })
    }

    /// Sets or revokes a grant. As in the SDK, a grant creates the grantee's account.
    pub(crate) fn set_grant(
        &mut self,
        granter: String,
        grantee: String,
        utia: Option<u64>,
    ) -> Result<(), String> {
        address::check(&granter)?;
        let pair = (granter, grantee);
        self.ledger.grants.remove(&pair);
        let Some(utia) = utia else { return Ok(()) };
        if self.ledger.grants.len() >= MAX_ACCOUNTS {
            return Err(format!("the limit is {MAX_ACCOUNTS} grants"));
        }
        self.fund(&pair.1, 0)?;
        self.ledger.grants.insert(pair, utia);
        Ok(())
    }

    pub(crate) fn status(&self, hash: Hash) -> TxStatusResponse {
        if self.has(hash) {
            return status("PENDING");
        }
        let outcome = self.ledger.outcomes.iter().rfind(|(record, _)| record.hash == hash);
        outcome.map_or_else(|| status("UNKNOWN"), |(_, status)| status.clone())
    }

    pub(crate) fn has(&self, hash: Hash) -> bool {
        self.waiting().any(|record| record.hash == hash)
    }

    /// Admits a transaction of `bytes` bytes while the chain is at `height`.
    pub(crate) fn admit_signed(&mut self, tx: &Decoded, bytes: usize, height: u64) -> Result<(), TxResponse> {
        let terms = &tx.terms;
        let record = Record {
            hash: tx.hash,
            signer: tx.signer.to_string(),
            payer: terms.granter.as_ref().unwrap_or(&tx.signer).to_string(),
            sequence: terms.sequence,
            fee: terms.fee_utia,
            timeout_height: terms.timeout_height,
            height: 0,
        };
        let blobs = tx.blobs.iter().map(|(blob, commitment)| StoredBlob {
            namespace: blob.namespace.0,
            data: blob.data.to_vec(),
            share_version: 0,
            commitment: commitment.0,
            signer: None,
        });
        let blobs: Vec<StoredBlob> = blobs.collect();
        let number = self.check_state(&record, height)?.account_number;
        let pricing = Pricing { gas_price: None, gas_limit: Some(terms.gas) };
        let extra_gas =
            if record.payer != record.signer && record.sequence == 0 { GAS_PER_FIRST_GRANT } else { 0 };
        self.check_tx(&blobs, bytes, &record.payer, pricing, record.fee, extra_gas)
            .map_err(|(code, log)| refusal(code.into(), log))?;
        if !tx.is_signed_for(CHAIN_ID, number) {
            let advice = format!("please verify account number ({number}) and chain-id ({CHAIN_ID})");
            return Err(refusal(
                code::UNAUTHORIZED,
                format!("signature verification failed; {advice}: unauthorized"),
            ));
        }
        for address in [&record.signer, &record.payer] {
            self.fund(address, 0).map_err(|log| refusal(code::UNKNOWN_ADDRESS, log))?;
        }
        let payer = record.payer.clone();
        self.pending.push(Pending {
            blobs,
            bytes,
            payer,
            fee: record.fee,
            age_blocks: 0,
            origin: Origin::Client(record),
        });
        Ok(())
    }

    /// Removes the signed transactions that are evicted, or that are invalid in the block at `height`.
    pub(crate) fn recheck(&mut self, height: u64) {
        for tx in std::mem::take(&mut self.pending) {
            if let Origin::Client(record) = &tx.origin {
                if self.ledger.evictions > 0 || tx.age_blocks >= TTL_BLOCKS {
                    self.ledger.evictions = self.ledger.evictions.saturating_sub(1);
                    self.ledger.remember(record.clone(), status("EVICTED"));
                    continue;
                }
                if let Err(TxResponse { code, raw_log, .. }) = self.check_state(record, height) {
                    let status =
                        TxStatusResponse { execution_code: code, error: raw_log, ..status("REJECTED") };
                    self.ledger.remember(record.clone(), status);
                    continue;
                }
            }
            self.pending.push(tx);
        }
    }

    /// Runs the checks whose result can change while a transaction waits.
    fn check_state(&self, record: &Record, height: u64) -> Result<BaseAccount, TxResponse> {
        let Record { signer, payer, sequence, fee, timeout_height, .. } = record;
        if (1..height).contains(timeout_height) {
            let log = format!("block height: {height}, timeout height: {timeout_height}: tx timeout height");
            return Err(refusal(code::TIMEOUT_HEIGHT, log));
        }
        let earlier = || self.waiting().filter(|other| other.signer == *signer);
        if payer != signer {
            // The SDK prints both addresses as raw bytes, so the text is no UTF-8.
            let log =
                |cause: &str| [&b"\xff does not allow to pay fees for \xfe: "[..], cause.as_bytes()].concat();
            let left = self.ledger.grant(payer, signer);
            let left = left.ok_or_else(|| refusal(code::NOT_FOUND, log("fee-grant not found: not found")))?;
            let reserved: u64 = earlier().filter(|other| other.payer == *payer).map(|other| other.fee).sum();
            if left.saturating_sub(reserved) < *fee {
                let raw_log = log("basic allowance: fee limit exceeded");
                return Err(TxResponse {
                    codespace: "feegrant".to_owned(),
                    code: FEE_LIMIT_EXCEEDED,
                    raw_log,
                });
            }
        }
        let account = self.account(signer).ok_or_else(|| {
            refusal(code::UNKNOWN_ADDRESS, format!("account {signer} does not exist: unknown address"))
        })?;
        self.check_funds(payer, *fee).map_err(|log| refusal(code::INSUFFICIENT_FUNDS, log))?;
        let expected = account.sequence + earlier().count() as u64;
        if *sequence != expected {
            let log = format!(
                "account sequence mismatch, expected {expected}, got {sequence}: incorrect account sequence"
            );
            return Err(refusal(code::WRONG_SEQUENCE, log));
        }
        Ok(account)
    }

    pub(crate) fn waiting(&self) -> impl Iterator<Item = &Record> {
        self.pending.iter().filter_map(|tx| match &tx.origin {
            Origin::Client(record) => Some(record),
            Origin::Node(_) => None,
        })
    }
}

/// Returns a refusal of the codespace `sdk`.
pub(crate) fn refusal(code: u32, log: impl Into<Vec<u8>>) -> TxResponse {
    TxResponse { codespace: "sdk".to_owned(), code, raw_log: log.into() }
}

fn status(name: &str) -> TxStatusResponse {
    TxStatusResponse { status: name.to_owned(), ..TxStatusResponse::default() }
}
