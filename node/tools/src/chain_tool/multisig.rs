//! Prints an admin's calls as a file of Safe's Transaction Builder, whose `transactions` also suit Safe's SDK.

use alloy_primitives::{Address, B256, Bytes, U64, U128, keccak256};
use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_evm_engine::remote::client::{CallError, Client};
use baton_ports::world::Clock;
use baton_runtime::clock::SystemClock;
use serde_json::{Value, json};

use super::show::{failed, is_temporary};

/// Calls of one precompile by its admin.
pub(super) struct Calls<'a> {
    pub(super) admin: Address,
    pub(super) to: Address,
    pub(super) data: &'a [Bytes],
    /// The effect, for the signers.
    pub(super) purpose: &'a str,
}

impl Calls<'_> {
    /// Checks that each call would succeed now.
    pub(super) async fn check(&self, node: &Client) -> Result<(), ExitError> {
        let admin = self.admin;
        // A price rise needs a balance, but that of the account that will submit the multisig's transaction.
        let funded = json!({ admin.to_string(): { "balance": U128::MAX } });
        for data in self.data {
            let call = json!({ "from": admin, "to": self.to, "data": data });
            match node.call::<Bytes>("eth_call", (call, "latest", &funded)).await {
                Ok(_) => {}
                Err(error) if is_temporary(&error) => return Err(failed(error)),
                Err(CallError::Rpc { message, .. }) => {
                    let reason = message.to_string().escape_debug().to_string();
                    return Err(ExitError::other(format!(
                        "the chain refuses this call from {admin}: {reason}"
                    )));
                }
                Err(error) => return Err(failed(error)),
            }
        }
        Ok(())
    }

    /// Checks the calls, and prints the file. Refuses an admin without code, for which a key was probably forgotten.
    pub(super) async fn print(&self, node: &Client) -> Result<(), ExitError> {
        let admin = self.admin;
        let code: Bytes = node.call("eth_getCode", (admin, "latest")).await.map_err(failed)?;
        // An account that has delegated under EIP-7702 still has a key.
        if code.is_empty() || code.starts_with(&[0xef, 0x01]) {
            return Err(ExitError::usage(format!(
                "the admin {admin} is not a contract: set --key-file to send the call, or --calldata to print it"
            )));
        }
        self.check(node).await?;
        let chain_id: U64 = node.call("eth_chainId", [(); 0]).await.map_err(failed)?;
        let transaction = |data| json!({ "to": self.to.to_string(), "value": "0", "data": data });
        let mut file = json!({
            "version": "1.0",
            "chainId": chain_id.to::<u64>().to_string(),
            "createdAt": SystemClock(0).now().0 / 1_000_000,
            "meta": { "name": self.purpose, "createdFromSafeAddress": admin.to_string() },
            "transactions": self.data.iter().map(transaction).collect::<Vec<_>>(),
        });
        file["meta"]["checksum"] = json!(checksum(&file));
        note(&format!(
            "nothing was sent, because the admin {admin} is a contract: let its owners sign this file \
             (docs/ethereum/safe.md)"
        ));
        print(&format!("{file:#}\n"))
    }
}

/// Returns the checksum of a file that has none yet. Without it, the Builder warns that the file was modified.
fn checksum(file: &Value) -> B256 {
    let mut unnamed = file.clone();
    unnamed["meta"]["name"] = Value::Null;
    keccak256(hashed_form(&unnamed))
}

/// Writes JSON as the Builder does for hashing. An object has the list of its sorted keys, and then their values.
fn hashed_form(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", items.iter().map(hashed_form).collect::<Vec<_>>().join(",")),
        Value::Object(fields) => {
            let mut keys: Vec<&String> = fields.keys().collect();
            keys.sort_unstable();
            let values: String = keys.iter().map(|key| hashed_form(&fields[*key]) + ",").collect();
            format!("{{{}{values}}}", json!(keys))
        }
        plain => plain.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_covers_everything_but_the_name() {
        let file = json!({ "version": "1.0", "createdAt": 7, "meta": { "name": "fee" }, "transactions": [{ "to": "0x1" }, {}] });
        let hashed = r#"{["createdAt","meta","transactions","version"]7,{["name"]null,},[{["to"]"0x1",},{[]}],"1.0",}"#;
        assert_eq!(checksum(&file), keccak256(hashed));
    }
}
