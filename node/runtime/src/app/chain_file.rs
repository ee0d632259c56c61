//! The file that defines an app's chain, and that new nodes receive from running ones.

use std::path::PathBuf;

use baton_base::home::Home;

use crate::config::Settings;

/// A file that every node with this engine needs, such as the Ethereum genesis.
pub trait ChainFile: Send + Sync {
    /// Returns the file's name in messages, such as `the Ethereum genesis`.
    fn name(&self) -> &'static str;

    /// Returns the file's path in a home.
    fn path(&self, files: &Home, settings: &Settings) -> PathBuf;

    /// Returns whether the file contains a secret. Such a file is never sent to another node.
    fn has_secret(&self, bytes: &[u8]) -> bool;

    /// Checks a received file before it is written to a new home.
    ///
    /// # Errors
    ///
    /// Returns the reason why a new node cannot use the file.
    fn check(&self, bytes: &[u8]) -> Result<(), String>;

    /// Checks the rules that apply only to the file of a chain without blocks.
    ///
    /// # Errors
    ///
    /// Returns the reason why no chain can begin with the file.
    fn check_new_chain(&self, _bytes: &[u8]) -> Result<(), String> {
        Ok(())
    }

    /// Checks that the file of a new chain gives nothing to an account whose key is public.
    ///
    /// # Errors
    ///
    /// Returns a text that names such an account.
    fn check_accounts(&self, _bytes: &[u8]) -> Result<(), String> {
        Ok(())
    }

    /// Returns whether the file's chain charges fees, but states no minimum that would pay for DA.
    fn lacks_min_fee(&self, _bytes: &[u8]) -> bool {
        false
    }

    /// Describes why a node with the file `own` cannot execute the blocks that were made with the file `chain`.
    /// Returns `None` if it can.
    fn difference(&self, own: &[u8], chain: &[u8]) -> Option<String>;
}
