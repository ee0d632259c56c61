//! A rotation on an Ethereum chain: read the precompile -> check the members -> get the new key's proof ->
//! send the call -> wait for a signature.
//!
//! The command stores nothing. A repeated run derives the remaining steps from the chain.

use std::path::Path;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::key_proof::KeyProof;
use baton_messages::types::Hash;
use baton_tools::chain_tool::proposer::{AdminKey, Precompile};
use baton_web::admin::keys::SignedBlock;
use baton_web::admin::protocol::{Answer, Command};
use tokio::time::{sleep, timeout};

use super::{RotateArgs, check_members, survey};
use crate::cli::running::{RunningNodeArgs, ask, unexpected_reply};

/// The pause between two requests for the last signed block.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The longest delay of `keys status` by the Ethereum JSON-RPC, which may lack a quorum.
const PENDING_TIMEOUT: Duration = Duration::from_secs(3);

/// The progress of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    NotNamed,
    /// The precompile holds the new address, but that key has not signed yet.
    Named,
    Signs,
}

fn stage(new: Hash, named: Option<Hash>, last_signer: &[u8]) -> Stage {
    match named {
        Some(other) if other != new => Stage::NotNamed,
        _ if last_signer == new.0 => Stage::Signs,
        Some(_) => Stage::Named,
        None => Stage::NotNamed,
    }
}

pub(super) async fn rotate(node: &RunningNodeArgs, args: &RotateArgs) -> Result<(), ExitError> {
    if args.rpc_url.is_none() && node.client()?.is_some() {
        return Err(ExitError::usage("--remote needs --rpc-url: the Ethereum JSON-RPC of a member"));
    }
    let (new, key) = (args.address, args.key_file.as_deref().map(AdminKey::read).transpose()?);
    let status = survey(node).await?;
    let signed = status.signing.signed.as_ref();
    let signed =
        signed.ok_or_else(|| ExitError::retry_later("the member has no signed block yet: try again"))?;
    let mut precompile = Precompile::read(args.rpc_url.as_deref(), node.home.as_deref(), signed).await?;
    let prove = async |challenge| request_proof(node, new, challenge).await;
    let stage = match precompile.pending_proposer {
        // That key could take over at any time, so even the current proposer needs a call.
        Some(pending) if pending != new => {
            note(&format!("this call withdraws the pending rotation to {pending}"));
            Stage::NotNamed
        }
        _ => stage(new, precompile.next_proposer, &signed.proposer.0),
    };
    match (stage, key) {
        (Stage::NotNamed, None) => {
            check_members(&status, new)?;
            precompile.add_proof(prove).await?;
            note(&format!(
                "the admin is {}; just before it sends the call, check it on a member with `baton keys rotate {new} --calldata`",
                precompile.admin
            ));
            return if args.calldata {
                precompile.print_call(new)
            } else {
                precompile.print_for_safe(new).await
            };
        }
        // Without a key, stdout has a call or nothing.
        (Stage::Named | Stage::Signs, None) => {
            note(&format!(
                "the chain already names {new}, so there is no call to send: see `baton keys status`"
            ));
            return Ok(());
        }
        (Stage::Signs, Some(_)) => return print(&format!("{new} is already the proposer\n")),
        (Stage::Named, Some(_)) => {
            let height = await_signature(node, precompile.height, args).await?;
            print(&format!("{new} is already the proposer, and has signed block {height}\n"))?;
        }
        (Stage::NotNamed, Some(key)) => {
            check_members(&status, new)?;
            precompile.add_proof(prove).await?;
            let height = precompile.set(&key, new, args.timeout).await?;
            await_signature(node, height, args).await?;
            print(&format!("block {} is the first block of {new}\n", height + 1))?;
        }
    }
    if signed.proposer.0 != new.0 {
        let old = hex::encode(&signed.proposer.0);
        note(&format!(
            "next: wait until `baton keys status` shows the old key as not needed, and take a backup\nthen, on each member: baton keys retire {old}"
        ));
    }
    Ok(())
}

/// Warns of a pending key, if the Ethereum JSON-RPC of the node in `home` shows one.
pub(super) async fn warn_of_pending(home: Option<&Path>, signed: &SignedBlock) {
    if let Ok(Ok(precompile)) = timeout(PENDING_TIMEOUT, Precompile::read(None, home, signed)).await
        && let Some(pending) = precompile.pending_proposer
    {
        note(&format!(
            "warning: a rotation to {pending} is pending until a majority can sign with that key; to withdraw it, \
             run `baton keys rotate` with the current key"
        ));
    }
}

/// Lets a member sign the challenge. The command itself needs no access to the key.
async fn request_proof(
    node: &RunningNodeArgs,
    address: Hash,
    challenge: Hash,
) -> Result<KeyProof, ExitError> {
    let proof = match ask(node, Command::ProveKey { address, challenge }).await {
        Ok(Answer::KeyProof(proof)) => Ok(proof),
        Ok(other) => Err(unexpected_reply(&other)),
        Err(error) => Err(error),
    };
    proof.map_err(|error| {
        let remedy = "the rotation needs a signature of the new key: use a member that can sign with it";
        ExitError::new(error.code, format!("{}; {remedy}", error.message))
    })
}

/// Waits until the new key has signed a block above `height`, and returns the height of that block.
async fn await_signature(node: &RunningNodeArgs, height: u64, args: &RotateArgs) -> Result<u64, ExitError> {
    let new = args.address;
    match timeout(args.timeout, signed_above(node, height)).await {
        Ok(block) if block.proposer.0 == new.0 => Ok(block.height),
        Ok(block) => Err(ExitError::other(format!(
            "the precompile names {new} after block {height}, but {} has signed block {}: either the admin has named \
             another key since, or the value is initialNextProposer, which rotates nothing (docs/operate/keys.md)",
            hex::encode(&block.proposer.0),
            block.height
        ))),
        Err(_) => Err(ExitError::retry_later(format!(
            "the chain names {new} after block {height}, but the member reports no later signed block yet: check \
             `baton keys status`, or repeat this command to continue waiting"
        ))),
    }
}

async fn signed_above(node: &RunningNodeArgs, height: u64) -> SignedBlock {
    loop {
        // The call cannot be withdrawn, so the wait outlasts a restart of the member.
        if let Ok(Answer::Status(status)) = ask(node, Command::Status).await
            && let Some(signed) = status.signing.and_then(|signing| signing.signed)
            && signed.height > height
        {
            return signed;
        }
        sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_rotation_continues_at_its_stage() {
        let [old, new] = [Hash([1; 32]), Hash([2; 32])];
        for (named, last_signer, expected) in [
            (None, old, Stage::NotNamed),
            (Some(old), old, Stage::NotNamed),
            (Some(new), old, Stage::Named),
            (Some(new), new, Stage::Signs),
            (None, new, Stage::Signs),
            (Some(old), new, Stage::NotNamed),
        ] {
            assert_eq!(stage(new, named, &last_signer.0), expected, "{named:?}, {last_signer}");
        }
    }
}
