//! Reads and calls the proposer precompile for `baton keys rotate`, with the embedded EVM or with ev-reth.

use std::path::Path;
use std::time::Duration;

use alloy_primitives::{Address, B256, Bytes, U64};
use baton_base::exit::ExitError;
use baton_evm_engine::dev::Key;
use baton_evm_engine::remote::client::{CallError, Client};
use baton_evm_engine::rules::proposer::{self, PRECOMPILE};
use baton_messages::key_proof::{self, KeyProof};
use baton_messages::types::Hash;
use baton_runtime::keys::ring::sign_verified;
use baton_runtime::place::{NodeArgs, StoppedNode};
use baton_runtime::this_thread;
use baton_web::admin::keys::SignedBlock;
use serde::Deserialize;
use serde_json::json;

use super::multisig::Calls;
use super::send::{self, Target};
use super::set;
use super::show::{self, failed, is_temporary};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Block {
    number: U64,
    state_root: B256,
    base_fee_per_gas: U64,
}

/// The proposer precompile of a running chain.
pub struct Precompile {
    node: Client,
    base_fee: u64,
    /// The value that the new key must sign, on a chain with `provenRotations`.
    challenge: Option<Hash>,
    proof: Option<KeyProof>,
    /// The block after which the values were read.
    pub height: u64,
    pub admin: Address,
    /// The result of `nextProposer()`, unless it is zero.
    pub next_proposer: Option<Hash>,
    /// The key that awaits its confirmation, on a chain with `pendingRotations`.
    pub pending_proposer: Option<Hash>,
}

/// The private key of an admin account.
pub struct AdminKey(Key);

impl AdminKey {
    /// Reads a key in hex from a private file, or from stdin for `-`.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is unreadable, accessible to other users, or holds no key.
    pub fn read(file: &Path) -> Result<Self, ExitError> {
        set::read_key(file).map(Self)
    }
}

/// Prints the call that names a key of a home, without a cluster: `baton keys prove`.
///
/// # Errors
///
/// Returns an error if the home cannot sign with the key, or if the chain's precompile cannot be read.
pub fn prove(address: Hash, rpc_url: Option<&str>, home: &NodeArgs) -> Result<(), ExitError> {
    let ring = StoppedNode::of(home)?.keyring()?;
    let keys = ring.open(ring.read_passphrase()?.as_ref())?;
    let key = keys.iter().find(|key| Hash::of(&key.public()) == address);
    let key = key.ok_or_else(|| {
        ExitError::usage(format!("the home lacks the key {address}: see `baton keys list`"))
    })?;
    let read = async { Precompile::at(show::client_at(rpc_url, home.home.as_deref())?).await };
    let mut precompile = this_thread()?.block_on(read)?;
    if let Some(challenge) = precompile.challenge {
        let signature = sign_verified(key.as_ref(), &key_proof::message(challenge))?;
        precompile.proof = KeyProof::new(key.public(), &signature);
    }
    precompile.print_call(address)
}

impl Precompile {
    /// Reads the precompile through `rpc_url`, or else through the node in `home`.
    ///
    /// # Errors
    ///
    /// Returns an error if the node does not reply, its chain lacks the block `signed`, or the precompile is inactive.
    pub async fn read(
        rpc_url: Option<&str>,
        home: Option<&Path>,
        signed: &SignedBlock,
    ) -> Result<Self, ExitError> {
        let node = show::client_at(rpc_url, home)?;
        check_chain(&node, signed).await?;
        Self::at(node).await
    }

    async fn at(node: Client) -> Result<Self, ExitError> {
        let latest: Block = node.call("eth_getBlockByNumber", ("latest", false)).await.map_err(failed)?;
        let height = latest.number.to();
        let admin = Address::from_word(view(&node, proposer::admin(), height).await?);
        let next = view(&node, proposer::next_proposer(), height).await?;
        let next_proposer = (!next.is_zero()).then_some(Hash(next.0));
        let challenge = view_of_rule(&node, proposer::rotation_challenge(), height).await?;
        let pending = view_of_rule(&node, proposer::pending_proposer(), height).await?;
        Ok(Self {
            node,
            base_fee: latest.base_fee_per_gas.to(),
            challenge,
            proof: None,
            height,
            admin,
            next_proposer,
            pending_proposer: pending.filter(|key| key.0 != [0; 32]),
        })
    }

    /// Gets the new key's signature of the challenge from `prove`, if the chain requires one.
    ///
    /// # Errors
    ///
    /// Returns the error of `prove`.
    pub async fn add_proof(
        &mut self,
        prove: impl AsyncFnOnce(Hash) -> Result<KeyProof, ExitError>,
    ) -> Result<(), ExitError> {
        if let Some(challenge) = self.challenge {
            self.proof = Some(prove(challenge).await?);
        }
        Ok(())
    }

    /// Prints the call that names `proposer`.
    ///
    /// # Errors
    ///
    /// Returns an error if a required proof is missing, or if stdout is not writable.
    pub fn print_call(&self, proposer: Hash) -> Result<(), ExitError> {
        set::print_call(PRECOMPILE, &self.call(proposer)?)
    }

    /// Prints the call that names `proposer` as a file for the admin's Safe.
    ///
    /// # Errors
    ///
    /// Returns an error if the admin is not a contract, or if the call would fail.
    pub async fn print_for_safe(&self, proposer: Hash) -> Result<(), ExitError> {
        Calls::new(self.admin, PRECOMPILE, &[self.call(proposer)?]).print(&self.node).await
    }

    fn call(&self, new: Hash) -> Result<Bytes, ExitError> {
        let Some(challenge) = self.challenge else { return Ok(proposer::set_next_proposer(new.0.into())) };
        let proof = self.proof.filter(|proof| proof.proves(new, challenge));
        let proof = proof.ok_or_else(|| {
            ExitError::other(format!("the chain requires a valid signature of {new}: see `baton keys prove`"))
        })?;
        Ok(proposer::set_proven_proposer(new.0.into(), proof))
    }

    /// Names `proposer`, and returns the height of the block with the call.
    ///
    /// # Errors
    ///
    /// Returns an error if `key` is not the admin's, or the call has not succeeded `within` this time.
    pub async fn set(
        &self,
        AdminKey(key): &AdminKey,
        proposer: Hash,
        within: Duration,
    ) -> Result<u64, ExitError> {
        if key.address() != self.admin {
            return Err(ExitError::usage(format!(
                "--key-file is the key of {}, but the chain's proposer admin is {}: use that key, none for a Safe, or --calldata for another multisig",
                key.address(),
                self.admin
            )));
        }
        let chain_id: U64 = self.node.call("eth_chainId", [(); 0]).await.map_err(failed)?;
        let target = Target {
            to: PRECOMPILE,
            chain_id: chain_id.to(),
            base_fee: self.base_fee,
            shown_by: "baton keys status",
        };
        send::call(&self.node, target, key, self.call(proposer)?, within).await
    }
}

/// Refuses a node of another chain, which would halt for lack of the new key.
async fn check_chain(node: &Client, signed: &SignedBlock) -> Result<(), ExitError> {
    let parent = signed.height.saturating_sub(1);
    let block: Option<Block> =
        node.call("eth_getBlockByNumber", (U64::from(parent), false)).await.map_err(failed)?;
    match block {
        Some(block) if signed.app_hash.as_ref().is_some_and(|root| root.0 == block.state_root.as_slice()) => {
            Ok(())
        }
        Some(_) => Err(ExitError::usage(format!(
            "the Ethereum JSON-RPC serves another chain: its block {parent} is not the cluster's; check --rpc-url"
        ))),
        None => Err(ExitError::retry_later(format!(
            "the Ethereum JSON-RPC lacks the cluster's block {parent}: set --rpc-url to a member that has caught up"
        ))),
    }
}

/// Calls a function that an optional rule adds. Returns `None` without the rule, because the precompile refuses the call.
async fn view_of_rule(node: &Client, data: Bytes, height: u64) -> Result<Option<Hash>, ExitError> {
    let call = json!({ "to": PRECOMPILE, "data": data });
    match node.call::<B256>("eth_call", (call, U64::from(height))).await {
        Err(error @ CallError::Rpc { .. }) if !is_temporary(&error) => Ok(None),
        output => Ok(Some(Hash(output.map_err(failed)?.0))),
    }
}

async fn view(node: &Client, data: Bytes, height: u64) -> Result<B256, ExitError> {
    let call = json!({ "to": PRECOMPILE, "data": data });
    let output: Bytes = node.call("eth_call", (call, U64::from(height))).await.map_err(failed)?;
    // Without the precompile, every call succeeds and has no output.
    B256::try_from(&output[..]).map_err(|_| {
        ExitError::usage(format!(
            "the chain has no proposer precompile at block {height}: schedule config.evolve.proposerControlAdmin, and \
             wait for its activation height (docs/operate/keys.md)"
        ))
    })
}
