//! `baton da account`.

use std::io::Read;
use std::path::{Path, PathBuf};

use baton_actors::signing::signer::audit::Event;
use baton_actors::signing::signer::key_file::Kdf;
use baton_base::exit::ExitError;
use baton_base::logging::print;
use baton_messages::text::decode;
use baton_ports::signer::files;
use baton_runtime::da_account::{self, AccountKey};
use baton_runtime::keys::{read_passphrase, record_for_account};
use baton_runtime::place::{NodeArgs, StoppedNode};
use clap::{Args, Subcommand};
use zeroize::Zeroizing;

use crate::cli::owner;

const MAX_INPUT_BYTES: u64 = 4096;

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum AccountCommand {
    /// Generate a key, store it encrypted, and print the address to fund.
    Create {
        /// If the account exists, print its address instead of failing.
        #[arg(long)]
        if_missing: bool,
        #[command(flatten)]
        new: NewAccount,
    },
    /// Encrypt a private key, given in hex, store it, and print its address.
    Import {
        /// The file with the key [default: stdin].
        #[arg(long, value_name = "FILE")]
        key_file: Option<PathBuf>,
        #[command(flatten)]
        new: NewAccount,
    },
    /// Print the address to fund. No passphrase is needed.
    Show(NodeArgs),
    /// Print the private key in hex, for a wallet that withdraws the funds. Recorded in the audit file.
    Export(NodeArgs),
}

#[derive(Clone, Debug, Args)]
pub(crate) struct NewAccount {
    /// Use a fast, insecure key derivation. For tests only.
    #[arg(long)]
    insecure_fast_kdf: bool,
    #[command(flatten)]
    node: NodeArgs,
}

impl NewAccount {
    const fn kdf(&self) -> Kdf {
        if self.insecure_fast_kdf { Kdf::INSECURE } else { Kdf::EVNODE }
    }
}

pub(super) fn run(mut command: AccountCommand, before: Option<PathBuf>) -> Result<(), ExitError> {
    let node = match &mut command {
        AccountCommand::Create { new, .. } | AccountCommand::Import { new, .. } => &mut new.node,
        AccountCommand::Show(node) | AccountCommand::Export(node) => node,
    };
    node.home = node.home.take().or(before);
    match command {
        AccountCommand::Create { if_missing, new } => create(if_missing, &new),
        AccountCommand::Import { key_file, new } => import(key_file.as_deref(), &new),
        AccountCommand::Show(node) => show(&node),
        AccountCommand::Export(node) => export(&node),
    }
}

fn create(if_missing: bool, new: &NewAccount) -> Result<(), ExitError> {
    owner::switch(&new.node)?;
    let StoppedNode { files, settings } = StoppedNode::to_write(&new.node)?;
    let file = da_account::file(files.root(), &settings);
    if !(if_missing && file.exists()) {
        let passphrase = read_passphrase(&da_account::passphrase_file(files.root(), &settings)?)?;
        da_account::create(&file, &passphrase, new.kdf())?;
    }
    print_address(&file)
}

fn import(key_file: Option<&Path>, new: &NewAccount) -> Result<(), ExitError> {
    let StoppedNode { files, settings } = StoppedNode::to_write(&new.node)?;
    let source = da_account::passphrase_file(files.root(), &settings)?;
    if key_file.is_none() && source == Path::new("-") {
        return Err(ExitError::usage("stdin cannot supply both the key and the passphrase: add --key-file"));
    }
    let file = da_account::file(files.root(), &settings);
    let key = read_key(key_file)?;
    let address = da_account::import(&file, &key, &read_passphrase(&source)?, new.kdf())?;
    record_for_account(&files, Event::KeyImported { address: key.fingerprint() }, &address.to_string())?;
    print_address(&file)
}

fn show(node: &NodeArgs) -> Result<(), ExitError> {
    let StoppedNode { files, settings } = StoppedNode::of(node)?;
    print_address(&da_account::file(files.root(), &settings))
}

fn export(node: &NodeArgs) -> Result<(), ExitError> {
    owner::switch(node)?;
    let StoppedNode { files, settings } = StoppedNode::of(node)?;
    let key = da_account::open(files.root(), &settings)?;
    record_for_account(
        &files,
        Event::KeyExported { address: key.fingerprint() },
        &key.address().to_string(),
    )?;
    let digits = Zeroizing::new(hex::encode(key.reveal().as_slice()));
    print(&digits)?;
    print("\n")
}

fn print_address(file: &Path) -> Result<(), ExitError> {
    print(&format!("{}\n", da_account::address(file)?))
}

fn read_key(file: Option<&Path>) -> Result<AccountKey, ExitError> {
    let input = match file {
        Some(file) => files::read_private(file, MAX_INPUT_BYTES).map_err(ExitError::config)?,
        None => {
            let mut input = Zeroizing::new(Vec::with_capacity(MAX_INPUT_BYTES as usize));
            let read = std::io::stdin().take(MAX_INPUT_BYTES).read_to_end(&mut input);
            read.map_err(|error| ExitError::other(format!("cannot read stdin: {error}")))?;
            input
        }
    };
    let input = decode(&input).map_err(|error| {
        ExitError::config(format!("the input is {error}: expected a key of 64 hex digits"))
    })?;
    let input = Zeroizing::new(input.into_owned());
    let digits = input.trim_ascii();
    let bytes = hex::decode(digits.strip_prefix("0x").unwrap_or(digits)).map(Zeroizing::new);
    bytes.ok().and_then(|bytes| AccountKey::from_bytes(&bytes)).ok_or_else(|| {
        ExitError::config(
            "the input is not a key of 64 hex digits: print one with `celestia-appd keys export NAME --unarmored-hex --unsafe`",
        )
    })
}
