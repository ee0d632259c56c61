//! `baton chain schedule`: deploys the system contracts that a fork lacks, and then accepts it as an amendment.

use std::convert::Infallible;
use std::path::Path;

use alloy_primitives::{Address, Bytes};
use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_evm_engine::remote::client::Client;
use baton_evm_engine::rules::amendment::schedule::{self, When};
use baton_messages::settings::Rules;
use baton_runtime::app::system_contracts::{self, Missing, REMEDY};
use baton_runtime::this_thread;
use jiff::Timestamp;
use serde_json::Value;

use super::follower::Follower;
use super::{ChainArgs, ScheduleArgs, Sender, accept, send, set, show};
use crate::plan::schedule::parse_date;

pub(super) fn run(chain: &ChainArgs, args: &ScheduleArgs, send: Sender) -> Result<(), ExitError> {
    let date = args
        .at
        .as_deref()
        .map(parse_date)
        .transpose()
        .map_err(|why| ExitError::usage(format!("--at: {why}")))?;
    let when = match (date, args.height) {
        (Some(date), _) => When::Time(date.as_second().unsigned_abs()),
        (None, height) => When::Height(height.expect("the command line has one of them")),
    };
    let amendment = schedule::amendment(&args.names, when).map_err(ExitError::usage)?;
    if args.contracts_only {
        return this_thread()?.block_on(provide_contracts(chain, args, &amendment));
    }
    let target = ChainArgs { rpc_url: None, ..chain.clone() };
    // A full node only copies the cluster's decision, also after its time.
    if let Some(date) = date
        && Follower::of(&target, &args.amend)?.is_none()
    {
        if date <= Timestamp::now() {
            return Err(ExitError::usage(format!("--at: {date} is in the past")));
        }
        let planned = accept::read_plan(&target, &args.amend)?.map(|plan| plan.rpc_url()).transpose()?;
        // The cluster may refuse the role or the amendment, and then nothing should have been paid.
        accept::check(&target, &args.amend, &amendment.to_string(), send)?;
        let rpc_url = chain.rpc_url.clone().or(planned.flatten());
        this_thread()?.block_on(provide_contracts(
            &ChainArgs { rpc_url, ..chain.clone() },
            args,
            &amendment,
        ))?;
    }
    accept::submit(&target, &args.amend, &amendment.to_string(), send)
}

/// Deploys the missing contracts of Amsterdam, and warns of any others.
async fn provide_contracts(
    chain: &ChainArgs,
    args: &ScheduleArgs,
    amendment: &Value,
) -> Result<(), ExitError> {
    let forks = amendment["config"].as_object().into_iter().flatten();
    let forks = forks.map(|(key, time)| (format!("eth.{key}"), time.as_u64())).collect();
    let rules = Rules { forks, ..Rules::default() };
    let Ok(mut called) = system_contracts::of_embedded(&rules, |_| Ok::<_, Infallible>(false));
    called.retain(|contract| contract.fork_time > 0);
    if called.is_empty() {
        return Ok(());
    }
    let node = show::client(chain)?;
    let key_file = if args.stdin { Some(Path::new("-")) } else { args.key_file.as_deref() };
    let key = key_file.map(set::read_key).transpose()?;
    for contract in called {
        if has_code(&node, contract.address).await? {
            continue;
        }
        let Some((factory, input)) = schedule::creation(contract.address) else {
            note(&format!("warning: {contract}: {REMEDY}"));
            continue;
        };
        let Missing { address, .. } = contract;
        if !has_code(&node, factory).await? {
            return Err(ExitError::config(format!(
                "the chain lacks the CREATE2 proxy {factory}, which creates {address}: {REMEDY}"
            )));
        }
        if args.amend.dry_run {
            note(&format!("would deploy system contract {address}, which needs --key-file"));
            continue;
        }
        let Some(key) = &key else {
            return Err(ExitError::usage(format!(
                "{contract}: add --key-file with the key of any funded account, which then deploys it"
            )));
        };
        note(&format!(
            "deploying system contract {address}; a paused chain does that only after `baton resume`"
        ));
        let report = show::parameters(&node).await?.report;
        let target = send::Target {
            to: factory,
            chain_id: report.chain_id,
            base_fee: report.base_fee,
            shown_by: "baton chain schedule",
        };
        send::call(&node, target, key, input, args.timeout).await?;
    }
    Ok(())
}

async fn has_code(node: &Client, address: Address) -> Result<bool, ExitError> {
    let code: Bytes = node.call("eth_getCode", (address, "latest")).await.map_err(show::failed)?;
    Ok(!code.is_empty())
}
