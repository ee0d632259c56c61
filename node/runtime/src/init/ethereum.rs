//! The flags of `baton init` that set the rules and accounts of a new Ethereum chain.

use std::path::PathBuf;

use clap::Args;
use rand::RngExt;

/// The minimum base fee of a new chain, in wei. It covers DA with a margin, at the prices in `docs/ethereum/fees.md`.
pub const DEFAULT_MIN_BASE_FEE: u64 = 4_500_000_000;

/// The heading of these flags in `--help`.
const HEADING: &str = "A new Ethereum chain (--engine.kind evm)";

/// Values for a new Ethereum genesis.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct EthereumArgs {
    /// Begin with Ethereum's Amsterdam fork and its system contracts, instead of Osaka.
    #[arg(long, help_heading = HEADING)]
    pub amsterdam: bool,

    /// Install Safe or an entry point of ERC-4337 from this npm package, checked by its hash; may be repeated.
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub preinstall: Vec<PathBuf>,

    /// The owners of a Safe that block 1 creates. It is the default admin, and other flags take `safe` for its address.
    #[arg(long, value_name = "ADDRESS", help_heading = HEADING, value_delimiter = ',')]
    pub safe_owners: Vec<String>,

    /// The number of owners that must sign a transaction of that Safe.
    #[arg(long, value_name = "N", help_heading = HEADING)]
    pub safe_threshold: Option<usize>,

    /// Keep a list of senders. `allow`: only listed accounts may send transactions. `deny`: they may not.
    #[arg(long, value_name = "allow|deny", help_heading = HEADING)]
    pub sender_list: Option<String>,

    /// The account or multisig that may change that list with `baton chain senders`.
    #[arg(long, value_name = "ADDRESS", help_heading = HEADING)]
    pub sender_list_admin: Option<String>,

    /// The accounts that are on that list from the beginning.
    #[arg(long, value_name = "ADDRESS", help_heading = HEADING, value_delimiter = ',', alias = "listed-sender")]
    pub listed_senders: Vec<String>,

    /// The minimum base fee, in wei or like `9gwei`; 0 for none [default: 4.5gwei, or 0 with `--fund-dev-accounts`].
    #[arg(long, value_name = "FEE", help_heading = HEADING)]
    pub min_base_fee: Option<String>,

    /// The least gas that a transaction pays for each byte of its data. It breaks tools that estimate gas locally.
    #[arg(long, value_name = "GAS", help_heading = HEADING)]
    pub gas_per_byte: Option<u64>,

    /// The account that receives base fees and tips [default: `evm.fee_recipient`; with the default fee, the admin or the only funded account].
    #[arg(long, value_name = "ADDRESS", help_heading = HEADING)]
    pub fee_recipient: Option<String>,

    /// The account or multisig that may change the gas limit and the three values above with `baton chain set`
    /// [default: with the default fee, its recipient].
    #[arg(long, value_name = "ADDRESS", help_heading = HEADING)]
    pub parameter_admin: Option<String>,

    /// The gas limit of a block [default: 60000000].
    #[arg(long, value_name = "GAS", help_heading = HEADING)]
    pub gas_limit: Option<u64>,

    /// The base fee of block 0 [default: 1 gwei, or the minimum base fee if that is higher].
    #[arg(long, value_name = "FEE", help_heading = HEADING)]
    pub initial_base_fee: Option<String>,

    /// The base fee changes by at most one part in this many per block [default: 8].
    #[arg(long, value_name = "N", help_heading = HEADING, value_parser = clap::value_parser!(u64).range(1..))]
    pub base_fee_max_change_denominator: Option<u64>,

    /// The base fee rises when a block uses more than one part in this many of its gas limit [default: 2].
    #[arg(long, value_name = "N", help_heading = HEADING, value_parser = clap::value_parser!(u64).range(1..))]
    pub base_fee_elasticity_multiplier: Option<u64>,

    /// ev-reth's form of `--fee-recipient`, for a genesis that ev-reth can run.
    #[arg(long, value_name = "ADDRESS", help_heading = HEADING, conflicts_with = "fee_recipient")]
    pub base_fee_sink: Option<String>,

    /// The maximum size of a contract's code [default: 24576].
    #[arg(long, value_name = "BYTES", help_heading = HEADING, value_parser = clap::value_parser!(u64).range(1..))]
    pub contract_size_limit: Option<u64>,

    /// An account that may send contract creations; may be repeated [default: every account].
    #[arg(long, value_name = "ADDRESS", help_heading = HEADING, value_delimiter = ',')]
    pub deploy_allowlist: Vec<String>,

    /// The account that may mint and burn the native coin, and allow others to do so, such as a bridge.
    #[arg(long, value_name = "ADDRESS", help_heading = HEADING)]
    pub mint_admin: Option<String>,

    /// The account or multisig that may replace the sequencer key with `baton keys rotate`. Keep its key off the members.
    #[arg(long, value_name = "ADDRESS", help_heading = HEADING)]
    pub proposer_admin: Option<String>,

    /// Allow batched and sponsored transactions (type 0x76). Go's ethclient and Foundry cannot read a block with one.
    #[arg(long, visible_alias = "batch-transactions", help_heading = HEADING)]
    pub evolve: bool,

    /// Add the accounts in this JSON file: a genesis, its `alloc` object, or a state dump; may be repeated.
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub import_accounts: Vec<PathBuf>,

    /// Install Multicall3 and Permit2 from this text file or npm package, in which their code is recognised by its hash.
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub standard_contracts: Option<PathBuf>,

    /// Leave out Safe's singleton factory and the wrapped coin.
    #[arg(long, help_heading = HEADING, conflicts_with = "standard_contracts")]
    pub no_standard_contracts: bool,
}

impl EthereumArgs {
    /// Returns whether any of the flags is given.
    #[must_use]
    pub fn is_given(&self) -> bool {
        *self != Self::default()
    }

    /// Returns whether `--min-base-fee 0` is given.
    #[must_use]
    pub fn asks_to_be_free(&self) -> bool {
        self.min_base_fee.as_deref() == Some("0")
    }

    /// Returns whether that is the only flag. It also applies to a chain whose genesis is not generated.
    #[must_use]
    pub fn only_asks_to_be_free(&self) -> bool {
        self.asks_to_be_free() && !Self { min_base_fee: None, ..self.clone() }.is_given()
    }
}

/// Returns the Ethereum chain id of a new chain. A signature is valid on every chain that has its id, so no two chains
/// may share one.
#[must_use]
#[allow(clippy::disallowed_methods, reason = "a command, outside of any simulation")]
pub fn random_chain_id() -> u64 {
    rand::rng().random_range(1 << 20..1 << 31)
}
