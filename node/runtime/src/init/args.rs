//! The command-line arguments of `baton init`.

use std::path::PathBuf;

use baton_messages::types::Hash;
use clap::Args;

use super::ethereum::EthereumArgs;
use crate::place::NodeArgs;

/// The default number of DA blocks per forced-inclusion epoch.
pub const FORCED_INCLUSION_EPOCH: u64 = 120;

/// Arguments of `init`.
#[derive(Clone, Debug, Args)]
pub struct InitArgs {
    /// The name of a new chain.
    #[arg(long = "chain_id", alias = "chain-id", value_name = "NAME")]
    pub chain_id: Option<String>,

    /// Create a member of an existing or planned cluster, with the chain's genesis and key. It never forms a cluster
    /// alone.
    #[arg(long)]
    pub member: bool,

    /// Copy the genesis from this file. Without it, a member takes the genesis files and the chain's settings from
    /// `--join` or `--raft.peers`, and a full or light node from `--p2p.peers`.
    #[arg(long, value_name = "FILE")]
    pub genesis: Option<PathBuf>,

    /// Take genesis files and settings from another node only if they have this hash, which `baton profile` prints.
    #[arg(long, value_name = "HASH", conflicts_with = "genesis", value_parser = hash)]
    pub profile_hash: Option<Hash>,

    /// Confirm that the chain of this genesis and key has no block yet. Otherwise the key signs a second chain.
    #[arg(long, conflicts_with = "member")]
    pub new_chain: bool,

    /// Copy the keys and the signer's settings from this home or `config` directory. A restored sequencer also copies the
    /// double-sign guard; a member gets its own.
    #[arg(long, value_name = "DIR")]
    pub signer_from: Option<PathBuf>,

    /// DA blocks per forced-inclusion epoch of a new chain: transactions posted to DA are in a block within two epochs. The
    /// default is about five minutes on Celestia.
    #[arg(long, value_name = "DA_BLOCKS", default_value_t = FORCED_INCLUSION_EPOCH, value_parser = clap::value_parser!(u64).range(1..))]
    pub forced_inclusion_epoch: u64,

    /// With `--engine.kind evm`: an account that has ether from the beginning; may be repeated [default amount: 10000].
    #[arg(long, value_name = "ADDRESS[=ETHER]")]
    pub fund: Vec<String>,

    /// With `--engine.kind evm`: fund the ten known accounts of development tools, and allow them roles. Their keys are public.
    #[arg(long)]
    pub fund_dev_accounts: bool,

    /// With `--engine.kind evm`: the Ethereum chain id, part of every signature [default: random].
    #[arg(long, value_name = "NUMBER")]
    pub eth_chain_id: Option<u64>,

    /// Use a fast, insecure key derivation for `signer.json`. For tests only.
    #[arg(long, hide = true)]
    pub insecure_fast_kdf: bool,

    /// The fees, rules and imported accounts of a new Ethereum chain.
    #[command(flatten)]
    pub ethereum: EthereumArgs,

    /// The home, and settings for its new configuration.
    #[command(flatten)]
    pub node: NodeArgs,
}

fn hash(text: &str) -> Result<Hash, &'static str> {
    let mut hash = Hash::default();
    hex::decode_to_slice(text.trim(), &mut hash.0).map_err(|_| "it must be 64 hexadecimal digits")?;
    Ok(hash)
}
