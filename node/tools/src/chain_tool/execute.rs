//! `baton chain execute`: shows what the owners of a Safe sign, checks their signatures, and sends the transaction.
//!
//! The file may come from another person. Its effects are therefore decoded from its calls, and its typed data must
//! be exactly that of those calls.

use std::collections::BTreeMap;
use std::path::Path;

use alloy_primitives::{Address, Bytes, Signature};
use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_evm_engine::rules::admin_call::AdminCall;
use baton_evm_engine::rules::safe_tx::{Safe, SafeTx};
use baton_messages::text::decode;
use baton_ports::signer::files::read_public;
use serde::Deserialize;
use serde_json::Value;

use super::multisig::Calls;
use super::{ChainArgs, ExecuteArgs, send, set, show};

/// Maximum size of a file, in bytes.
const MAX_FILE_BYTES: u64 = 1 << 20;

#[derive(Deserialize)]
struct Batch {
    meta: Meta,
    transactions: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Meta {
    created_from_safe_address: Address,
}

#[derive(Deserialize)]
struct Entry {
    to: Address,
    data: Bytes,
}

pub(super) async fn run(chain: &ChainArgs, args: &ExecuteArgs) -> Result<(), ExitError> {
    let invalid = |why: String| ExitError::usage(format!("{}: {why}", args.file.display()));
    let file: Value = serde_json::from_str(&read(&args.file).map_err(invalid)?)
        .map_err(|error| invalid(error.to_string()))?;
    let (calls, effects) = calls_in(&file).map_err(invalid)?;
    let key = args.key_file.as_deref().map(set::read_key).transpose()?;
    let node = show::client(chain)?;
    let report = show::parameters(&node).await?.report;
    let safe = calls.safe(&node, report.chain_id).await?;
    let safe =
        safe.ok_or_else(|| invalid(format!("{} is no Safe for these calls: check --rpc-url", calls.admin)))?;
    let transaction = safe.transaction(&calls.calls);
    check_typed_data(&file, &transaction.typed_data()).map_err(invalid)?;
    calls.check(&node).await?;

    let mut signatures = BTreeMap::new();
    for (number, path) in (1..).zip(&args.signatures) {
        // A private key may have been given in place of a file, or be in it, so errors show neither.
        let refuse = |why: &str| ExitError::usage(format!("signature {number} {why}"));
        let text = read(path).map_err(|_| refuse("is not a readable file"))?;
        let signature: Signature = text.trim().parse().map_err(|_| refuse("must be 65 bytes in hex"))?;
        let owner = transaction.owner(&signature);
        signatures
            .insert(owner.ok_or_else(|| refuse("is not an owner's, or is for another file"))?, signature);
    }
    if let Some(key) = key.as_ref().filter(|key| safe.owners.contains(&key.address())) {
        signatures.insert(key.address(), key.sign_hash(transaction.hash()));
    }
    let review = review(&safe, &transaction, &effects, &signatures);
    if key.is_none() && !args.calldata {
        note("nothing was sent: set --key-file or --calldata for that");
        return print(&format!("{review}\n"));
    }
    note(&review);
    if signatures.len() < safe.threshold {
        return Err(ExitError::usage(format!(
            "the Safe needs the signatures of {} owners, and has {}: add the others' files",
            safe.threshold,
            signatures.len()
        )));
    }
    let data = transaction.execution(&signatures);
    let Some(key) = key else { return set::print_call(safe.address, &data) };
    let target = send::Target {
        to: safe.address,
        chain_id: report.chain_id,
        base_fee: report.base_fee,
        shown_by: "baton chain execute",
    };
    send::call(&node, target, &key, data, args.timeout).await.map(drop)
}

fn read(path: &Path) -> Result<String, String> {
    let bytes = read_public(path, MAX_FILE_BYTES).map_err(|error| error.to_string())?;
    Ok(decode(&bytes).map_err(|error| error.to_string())?.into_owned())
}

/// Returns a file's calls and their effects. Refuses a call whose effect cannot be shown.
fn calls_in(file: &Value) -> Result<(Calls, Vec<String>), String> {
    let Batch { meta, transactions } = Batch::deserialize(file).map_err(|error| error.to_string())?;
    let calls: Vec<_> = transactions.into_iter().map(|Entry { to, data }| AdminCall { to, data }).collect();
    let effects: Option<Vec<_>> = calls.iter().map(AdminCall::effect).collect();
    let effects = effects.filter(|effects| !effects.is_empty());
    let effects = effects.ok_or("it has calls that no `baton` command prints: do not sign it")?;
    Ok((Calls { admin: meta.created_from_safe_address, calls }, effects))
}

fn check_typed_data(file: &Value, expected: &Value) -> Result<(), String> {
    let differs = |key: &str| file[key] != expected[key];
    let (nonce, next) = (&file["message"]["nonce"], &expected["message"]["nonce"]);
    if file["message"].is_null() {
        Err("it has no typed data: create it again".to_owned())
    } else if differs("domain") {
        Err("it is for another chain or Safe: check --rpc-url".to_owned())
    } else if nonce.is_u64() && nonce != next {
        Err(format!(
            "it has nonce {nonce}, but the Safe's next one is {next}: it has been executed, or another transaction \
             has. If the change is still needed, create and sign a new file"
        ))
    } else if ["types", "primaryType", "message"].into_iter().any(differs) {
        Err("its typed data is not that of its calls: do not sign it".to_owned())
    } else {
        Ok(())
    }
}

fn review(
    safe: &Safe,
    transaction: &SafeTx,
    effects: &[String],
    signed: &BTreeMap<Address, Signature>,
) -> String {
    let (domain, message) = transaction.parts();
    let mut rows =
        vec![("Safe", format!("{} on chain {}, nonce {}", safe.address, safe.chain_id, safe.nonce))];
    rows.extend(effects.iter().map(|effect| ("change", effect.clone())));
    rows.push(("domain hash", domain.to_string()));
    rows.push(("message hash", message.to_string()));
    rows.push(("signatures", format!("{} of {}", signed.len(), safe.threshold)));
    rows.extend(signed.keys().map(|owner| ("signed by", owner.to_string())));
    rows.iter().map(|(name, value)| format!("{name:<13} {value}")).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use baton_evm_engine::rules::fees::{Change, PRECOMPILE};
    use serde_json::json;

    use super::*;

    /// Returns the file that sets the minimum base fee.
    fn file(wei: u64, nonce: u64) -> Value {
        let data = Change { min_base_fee: Some(wei), ..Change::default() }.calldata().unwrap();
        let safe =
            Safe { address: Address::repeat_byte(1), chain_id: 7, owners: vec![], threshold: 1, nonce };
        let mut file = safe.transaction(&[AdminCall { to: PRECOMPILE, data: data.clone() }]).typed_data();
        file["meta"] = json!({ "name": "minimum base fee: 5 gwei", "createdFromSafeAddress": safe.address });
        file["transactions"] = json!([{ "to": PRECOMPILE, "data": data }]);
        file
    }

    #[test]
    fn effects_come_from_the_calls_and_have_units() {
        let mut file = file(5, 0);
        assert_eq!(calls_in(&file).unwrap().1, ["minimum base fee: 0.000000005 gwei (5 wei)"]);
        file["transactions"][0]["to"] = json!(Address::repeat_byte(2));
        assert!(calls_in(&file).is_err());
    }

    #[test]
    fn typed_data_must_be_that_of_the_calls_and_the_next_nonce() {
        assert_eq!(check_typed_data(&file(5, 1), &file(5, 1)), Ok(()));
        assert!(check_typed_data(&file(6, 1), &file(5, 1)).unwrap_err().contains("do not sign"));
        assert!(check_typed_data(&file(5, 0), &file(5, 1)).unwrap_err().contains("nonce 0"));
    }
}
