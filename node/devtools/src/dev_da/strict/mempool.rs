//! Accounts and pending submissions. A fee is reserved at admission, and paid at inclusion.

pub(crate) mod signed;

use std::collections::BTreeMap;
use std::io;

use baton_celestia::tx::MAX_TX_BYTES;
use baton_messages::types::Hash;
use baton_ports::da::json::SubmitOptions;
use baton_ports::da_cost::{DEFAULT_GAS_PRICE, Pricing};
use tokio::sync::oneshot;

use super::address;
use crate::dev_da::frame::StoredBlob;

const DEFAULT_KEY: &str = "my_celes_key";
const TTL_BLOCKS: u64 = 36;
const MAX_BLOCK_BYTES: usize = 32 << 20;
const MAX_BLOCK_TXS: usize = 200;
const MAX_PENDING_BYTES: usize = 256 << 20;
const MAX_PENDING_TXS: usize = 5_000;
const MAX_ACCOUNTS: usize = 65_536;
/// Approximate size of a transaction without its blobs' data: once, and for each blob.
const TX_BYTES: usize = 300;
const BLOB_BYTES: usize = 110;
const GAS_PER_SHARE: u64 = 4_096;

struct Pending {
    blobs: Vec<StoredBlob>,
    bytes: usize,
    payer: String,
    fee: u64,
    age_blocks: u64,
    origin: Origin,
}

/// The signer of a transaction.
enum Origin {
    /// The DA node, for a request that waits for the height.
    Node(oneshot::Sender<u64>),
    Client(signed::Record),
}

pub(crate) struct Mempool {
    /// Whether other users fill all blocks.
    pub is_congested: bool,
    pub ledger: signed::Ledger,
    initial_utia: u64,
    balances: BTreeMap<String, u64>,
    pending: Vec<Pending>,
    broadcasts: u64,
}

/// Returns the number of shares that a blob takes.
pub(crate) fn shares(blob: &StoredBlob) -> u64 {
    (blob.data.len() as u64 + 4).div_ceil(482)
}

impl Mempool {
    /// With an initial balance of zero, an account does not exist until it is funded.
    pub(crate) fn new(initial_utia: u64) -> Self {
        Self {
            is_congested: false,
            ledger: signed::Ledger::default(),
            initial_utia,
            balances: BTreeMap::new(),
            pending: vec![],
            broadcasts: 0,
        }
    }

    pub(crate) fn balance(&self, address: &str) -> u64 {
        self.balances.get(address).copied().unwrap_or(self.initial_utia)
    }

    pub(crate) fn fund(&mut self, address: &str, utia: u64) -> Result<(), String> {
        self.set_balance(address, self.balance(address).saturating_add(utia))
    }

    pub(crate) fn set_balance(&mut self, address: &str, utia: u64) -> Result<(), String> {
        address::check(address)?;
        if self.balances.len() >= MAX_ACCOUNTS && !self.balances.contains_key(address) {
            return Err(format!("the limit is {MAX_ACCOUNTS} accounts"));
        }
        self.balances.insert(address.to_owned(), utia);
        Ok(())
    }

    /// Admits a submission, and returns the receiver of its height. The error is celestia-node's text.
    pub(crate) fn admit(
        &mut self,
        blobs: Vec<StoredBlob>,
        options: &SubmitOptions,
    ) -> Result<oneshot::Receiver<u64>, String> {
        if blobs.is_empty() {
            return Err("state: no blobs provided".to_owned());
        }
        let payer = author(options).map_err(|cause| format!("failed to get tx author address: {cause}"))?;
        let exists = self.initial_utia > 0 || self.balances.contains_key(payer);
        if !exists || self.fund(payer, 0).is_err() {
            return Err(format!("account for signer {payer} not found"));
        }
        let limit = options.max_gas_price;
        if options.pricing().gas_price.is_none() && limit != 0.0 && limit < DEFAULT_GAS_PRICE {
            return Err("state: estimated gas price exceeds max gas price in tx config".to_owned());
        }
        if !options.fee_granter_address.is_empty() {
            address::check(&options.fee_granter_address)?;
            return Err(
                "rpc error: code = Unknown desc = codespace sdk code 38: not found: fee-grant not found"
                    .to_owned(),
            );
        }
        self.broadcasts += 1;
        let bytes = blobs.iter().map(|blob| BLOB_BYTES + blob.data.len()).sum::<usize>() + TX_BYTES;
        let fee = options.pricing().fee(blobs.iter().map(|blob| blob.data.len()));
        self.check_tx(&blobs, bytes, payer, options.pricing(), fee, 0).map_err(|(code, log)| {
            let hash = hex::encode_upper(Hash::of(&self.broadcasts.to_be_bytes()).0);
            format!("broadcast tx error: hash {hash} error: {log} code: {code}")
        })?;
        let (included, receiver) = oneshot::channel();
        self.pending.push(Pending {
            blobs,
            bytes,
            payer: payer.to_owned(),
            fee,
            age_blocks: 0,
            origin: Origin::Node(included),
        });
        Ok(receiver)
    }

    /// Runs a validator's checks. `extra_gas` is needed beyond the formula. The error has the Cosmos SDK's code.
    fn check_tx(
        &self,
        blobs: &[StoredBlob],
        bytes: usize,
        payer: &str,
        pricing: Pricing,
        fee: u64,
        extra_gas: u64,
    ) -> Result<(), (u8, String)> {
        if bytes > MAX_TX_BYTES {
            return Err((21, String::new()));
        }
        let pending_bytes: usize = self.pending.iter().map(|tx| tx.bytes).sum();
        if self.pending.len() >= MAX_PENDING_TXS || pending_bytes + bytes > MAX_PENDING_BYTES {
            return Err((20, String::new()));
        }
        let sizes = || blobs.iter().map(|blob| blob.data.len());
        let required = Pricing { gas_price: None, ..pricing }.fee(sizes());
        if fee < required {
            let amounts = format!(
                "got: {fee}utia, required: {required}utia (min gas price: {DEFAULT_GAS_PRICE} utia/gas)"
            );
            return Err((
                13,
                format!("insufficient minimum gas price for this node; {amounts}: insufficient fee"),
            ));
        }
        self.check_funds(payer, fee).map_err(|log| (5, log))?;
        // A transaction needs celestia-node's whole estimate here. On Celestia it uses a little less.
        let usual = Pricing::default();
        let estimate = usual.submission_gas() + sizes().map(|size| usual.blob_gas(size)).sum::<u64>();
        let minimum = GAS_PER_SHARE * blobs.iter().map(shares).sum::<u64>();
        let (gas, used) = (pricing.gas_limit.unwrap_or(estimate), estimate + extra_gas - minimum);
        match gas.checked_sub(used) {
            None => Err((
                11,
                format!("out of gas in location: ReadFlat; gasWanted: {gas}, gasUsed: {used}: out of gas"),
            )),
            Some(left) if left < minimum => Err((
                13,
                format!(
                    "not enough gas to pay for blobs (minimum: {minimum}, got: {left}): insufficient fee"
                ),
            )),
            Some(_) => Ok(()),
        }
    }

    fn check_funds(&self, payer: &str, fee: u64) -> Result<(), String> {
        let reserved: u64 = self.pending.iter().filter(|tx| tx.payer == payer).map(|tx| tx.fee).sum();
        let spendable = self.balance(payer).saturating_sub(reserved);
        if spendable < fee {
            let amounts = format!("spendable balance {spendable}utia is smaller than {fee}utia");
            return Err(format!("{amounts}: insufficient funds: insufficient funds"));
        }
        Ok(())
    }

    /// Passes the blobs of the next block to `store`, which returns its height.
    pub(crate) fn make_block(
        &mut self,
        store: impl FnOnce(&[StoredBlob]) -> io::Result<u64>,
    ) -> io::Result<()> {
        let mut bytes = 0;
        let fits = |tx: &&Pending| {
            bytes += tx.bytes;
            !self.is_congested && bytes <= MAX_BLOCK_BYTES
        };
        let count = self.pending.iter().take(MAX_BLOCK_TXS).take_while(fits).count();
        let mut blobs: Vec<StoredBlob> =
            self.pending[..count].iter().flat_map(|tx| tx.blobs.clone()).collect();
        blobs.sort_by_key(|blob| blob.namespace);
        let height = store(&blobs)?;
        for tx in self.pending.drain(..count) {
            self.balances.entry(tx.payer).and_modify(|balance| *balance = balance.saturating_sub(tx.fee));
            match tx.origin {
                Origin::Node(included) => {
                    // A client that has given up pays all the same.
                    let _ = included.send(height);
                }
                Origin::Client(record) => self.ledger.commit(record, height),
            }
        }
        self.pending.retain_mut(|tx| {
            tx.age_blocks += 1;
            // celestia-node broadcasts an evicted transaction again while its request is open.
            let is_abandoned = matches!(&tx.origin, Origin::Node(included) if included.is_closed());
            !tx.age_blocks.is_multiple_of(TTL_BLOCKS) || !is_abandoned
        });
        Ok(())
    }
}

fn author(options: &SubmitOptions) -> Result<&str, String> {
    match (options.signer_address.as_str(), options.key_name.as_str()) {
        ("", "" | DEFAULT_KEY) => Ok(address::DEFAULT),
        ("", name) => Err(format!("getting account key: {name:.64}.info: key not found")),
        (signer, _) => Ok(address::check(signer).map(|()| signer)?),
    }
}
