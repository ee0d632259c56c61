//! Refuses a role for a development account, except on a chain whose genesis funds such accounts.

use alloy_primitives::{Address, U256};
use baton_base::exit::ExitError;
use baton_evm_engine::rules::fees::units::parse_address;
use baton_evm_engine::rules::genesis::{dev_accounts, has_public_key};
use baton_runtime::app::evm::chain_of;
use baton_runtime::config::Flags;
use baton_runtime::place::{NodeArgs, StoppedNode};

use super::{ChainArgs, SetArgs, show};

/// Checks the fee recipient and the proposed admin of `baton chain set`.
pub(super) async fn check_set(chain: &ChainArgs, args: &SetArgs) -> Result<(), ExitError> {
    let roles = [("the fee recipient", &args.fee_recipient), ("the proposed admin", &args.propose_admin)];
    for (role, text) in roles {
        if let Some(account) = text.as_deref().and_then(public_account)
            && !args.fund_dev_accounts
            && !is_trial(chain, account).await
        {
            return Err(refusal(account, role));
        }
    }
    Ok(())
}

fn public_account(text: &str) -> Option<Address> {
    parse_address(text).ok().filter(|account| has_public_key(*account))
}

/// Returns whether the home's genesis, or block 0 at `--rpc-url`, is known to fund a development account.
async fn is_trial(chain: &ChainArgs, account: Address) -> bool {
    if chain.rpc_url.is_none() {
        let node = StoppedNode::of(&NodeArgs { home: chain.home.clone(), flags: Flags::default() });
        let Ok(node) = node else { return false };
        return chain_of(&node.files, &node.settings).is_ok_and(|chain| chain.funds_public_keys());
    }
    let Ok(node) = show::client(chain) else { return false };
    // A later balance proves nothing, because anyone can send coins to these accounts.
    for holder in dev_accounts().into_iter().take(1).map(|fund| fund.address).chain([account]) {
        let balance: Result<U256, _> = node.call("eth_getBalance", (holder, "0x0")).await;
        if balance.is_ok_and(|balance| !balance.is_zero()) {
            return true;
        }
    }
    false
}

fn refusal(account: Address, role: &str) -> ExitError {
    ExitError::usage(format!(
        "{account} would be {role}, but it is a development account, whose key is public: name an account of your \
         own. For a trial, set --fund-dev-accounts"
    ))
}
