//! `baton chain senders`: reads and changes the list of senders through its precompile.

use alloy_primitives::{Address, B256, Bytes};
use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_evm_engine::remote::client::Client;
use baton_evm_engine::rules::fees::units::parse_address;
use baton_evm_engine::rules::sender_list::{self, PRECOMPILE};
use serde_json::json;

use super::multisig::Calls;
use super::show::{self, Parameters, failed};
use super::{ChainArgs, EditArgs, SendersCommand, send, set};

/// Maximum number of accounts in one command.
const MAX_ACCOUNTS: usize = 256;

/// The list of a running chain.
struct List {
    node: Client,
    parameters: Parameters,
    mode: String,
    admin: Address,
}

/// Runs a subcommand.
///
/// # Errors
///
/// Returns an error if an argument is invalid, the chain has no list, or it refuses a change.
pub(super) async fn run(args: &ChainArgs, command: &SendersCommand) -> Result<(), ExitError> {
    match command {
        SendersCommand::Add(edit) => change(args, edit, true).await,
        SendersCommand::Remove(edit) => change(args, edit, false).await,
        SendersCommand::Show { accounts } => {
            let accounts = parse_accounts(accounts)?;
            let list = List::read(args).await?;
            print(&format!("mode   {}\nadmin  {}\n", show::list_mode(&list.mode), list.admin))?;
            list.print_accounts(&accounts).await
        }
    }
}

fn parse_accounts(texts: &[String]) -> Result<Vec<Address>, ExitError> {
    if texts.len() > MAX_ACCOUNTS {
        return Err(ExitError::usage(format!("name at most {MAX_ACCOUNTS} accounts at a time")));
    }
    texts.iter().map(|text| parse_address(text).map_err(ExitError::usage)).collect()
}

async fn change(args: &ChainArgs, edit: &EditArgs, is_listed: bool) -> Result<(), ExitError> {
    let accounts = parse_accounts(&edit.accounts)?;
    let key = edit.key_file.as_deref().map(set::read_key).transpose()?;
    let list = List::read(args).await?;
    let encode = if is_listed { sender_list::add } else { sender_list::remove };
    let data: Vec<_> = accounts.iter().copied().map(encode).collect();
    let Some(key) = key else {
        let calls = Calls::new(list.admin, PRECOMPILE, &data);
        if !edit.calldata {
            return calls.print(&list.node).await;
        }
        calls.check(&list.node).await?;
        return data.iter().try_for_each(|data| set::print_call(PRECOMPILE, data));
    };
    if key.address() != list.admin {
        return Err(ExitError::usage(format!(
            "--key-file is the key of {}, but the list's admin is {}: use that key, or none for a Safe",
            key.address(),
            list.admin
        )));
    }
    let report = list.parameters.report;
    let target = send::Target {
        to: PRECOMPILE,
        chain_id: report.chain_id,
        base_fee: report.base_fee,
        shown_by: "baton chain senders show",
    };
    for (account, data) in accounts.iter().zip(data) {
        // A repeated command continues where it stopped.
        if list.view(sender_list::is_listed(*account)).await? != is_listed {
            send::call(&list.node, target, &key, data, edit.timeout).await?;
        }
    }
    // The change is made, so a failure to show it is not an error.
    if let Err(error) = list.print_accounts(&accounts).await {
        note(&format!("warning: cannot show the new values: {error}"));
    }
    Ok(())
}

impl List {
    async fn read(args: &ChainArgs) -> Result<Self, ExitError> {
        let node = show::client(args)?;
        let parameters = show::parameters(&node).await?;
        // Without the precompile, a call would succeed and change nothing.
        let (Some(mode), Some(&admin)) =
            (parameters.sender_list_mode.clone(), parameters.admins.get("senderListAdmin"))
        else {
            return Err(ExitError::other(format!(
                "block {} has no list of senders: see config.evolve.senderListAdmin in docs/ethereum/extensions.md",
                parameters.report.block_number
            )));
        };
        Ok(Self { node, parameters, mode, admin })
    }

    async fn view(&self, data: Bytes) -> Result<bool, ExitError> {
        let call = json!({ "to": PRECOMPILE, "data": data });
        let output: Bytes = self.node.call("eth_call", (call, "latest")).await.map_err(failed)?;
        let word = B256::try_from(&output[..]).map_err(|_| {
            ExitError::retry_later("the list of senders begins with the next block: try again after it")
        })?;
        Ok(!word.is_zero())
    }

    async fn print_accounts(&self, accounts: &[Address]) -> Result<(), ExitError> {
        for account in accounts {
            let listed =
                if self.view(sender_list::is_listed(*account)).await? { "listed" } else { "not listed" };
            let effect =
                if self.view(sender_list::may_send(*account)).await? { "may send" } else { "may not send" };
            print(&format!("{account}  {listed}, {effect}\n"))?;
        }
        Ok(())
    }
}
