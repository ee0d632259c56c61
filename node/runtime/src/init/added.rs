//! The flags of `baton init` that came after the release of `InitArgs`, which cannot get another field.

use std::path::PathBuf;

use clap::Args;

use super::ethereum::HEADING;

/// Further values for a new Ethereum genesis.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct AddedArgs {
    /// Begin with Ethereum's Amsterdam fork and its system contracts, instead of Osaka.
    #[arg(long, help_heading = HEADING)]
    pub amsterdam: bool,

    /// Install Safe or an entry point of ERC-4337 from this npm package, checked by its hash; may be repeated.
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub preinstall: Vec<PathBuf>,

    /// The owners of a Safe in block 0. It is the default admin, and other flags take `safe` for its address.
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
}

impl AddedArgs {
    /// Returns whether any of the flags is given.
    #[must_use]
    pub fn is_given(&self) -> bool {
        *self != Self::default()
    }
}
