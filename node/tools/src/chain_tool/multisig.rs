//! Prints an admin's calls as one file, which is both a batch of Safe's Transaction Builder and EIP-712 typed data.
//!
//! See `docs/adr/0118-one-file-for-a-safe.md`.

use alloy_primitives::{Address, B256, Bytes, U64, U128, keccak256};
use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_evm_engine::remote::client::{CallError, Client};
use baton_evm_engine::rules::admin_call::AdminCall;
use baton_evm_engine::rules::safe_tx::{MULTI_SEND, Safe};
use baton_ports::world::Clock;
use baton_runtime::clock::SystemClock;
use serde_json::{Value, json};

use super::show::{failed, is_temporary};

/// Calls of precompiles by their admin.
pub(super) struct Calls {
    pub(super) admin: Address,
    pub(super) calls: Vec<AdminCall>,
}

impl Calls {
    /// Creates calls of one precompile.
    pub(super) fn new(admin: Address, to: Address, data: &[Bytes]) -> Self {
        Self { admin, calls: data.iter().map(|data| AdminCall { to, data: data.clone() }).collect() }
    }

    /// Checks that each call would succeed now.
    pub(super) async fn check(&self, node: &Client) -> Result<(), ExitError> {
        let admin = self.admin;
        // A price rise needs a balance, but that of the account that will submit the multisig's transaction.
        let funded = json!({ admin.to_string(): { "balance": U128::MAX } });
        for AdminCall { to, data } in &self.calls {
            let call = json!({ "from": admin, "to": to, "data": data });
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

    /// Reads the admin's state. Returns `None` unless it is a Safe that can make these calls in one transaction.
    pub(super) async fn safe(&self, node: &Client, chain_id: u64) -> Result<Option<Safe>, ExitError> {
        let mut results = vec![];
        for data in Safe::queries() {
            match node.call("eth_call", (json!({ "to": self.admin, "data": data }), "latest")).await {
                Err(error @ CallError::Rpc { .. }) if !is_temporary(&error) => return Ok(None),
                result => results.push(result.map_err(failed)?),
            }
        }
        if self.calls.len() > 1 {
            // Without this code, the transaction would succeed and change nothing.
            let code: Bytes = node.call("eth_getCode", (MULTI_SEND, "latest")).await.map_err(failed)?;
            if code.is_empty() {
                return Ok(None);
            }
        }
        Ok(Safe::decode(self.admin, chain_id, &results))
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
        let safe = self.safe(node, chain_id.to()).await?;
        let effects: Vec<String> = self.calls.iter().filter_map(AdminCall::effect).collect();
        let transaction =
            |call: &AdminCall| json!({ "to": call.to.to_string(), "value": "0", "data": call.data });
        let mut file =
            safe.as_ref().map_or_else(|| json!({}), |safe| safe.transaction(&self.calls).typed_data());
        file["version"] = json!("1.0");
        file["chainId"] = json!(chain_id.to::<u64>().to_string());
        file["createdAt"] = json!(SystemClock(0).now().0 / 1_000_000);
        file["meta"] = json!({ "name": effects.join(", "), "createdFromSafeAddress": admin.to_string() });
        file["transactions"] = self.calls.iter().map(transaction).collect();
        file["meta"]["checksum"] = json!(checksum(&file));
        effects.iter().for_each(|effect| note(effect));
        note(&match safe {
            Some(Safe { threshold, .. }) => format!(
                "nothing was sent, because the admin {admin} is a Safe (docs/ethereum/safe.md). Next, with \
                 {threshold} of its owners:\n    \
                 cast wallet sign --data --from-file FILE --ledger > NAME.sig\n    \
                 baton chain execute FILE *.sig --key-file PAYER.key"
            ),
            None => format!(
                "nothing was sent, because the admin {admin} is a contract: propose this file's `transactions` there. \
                 It has no typed data, which needs a Safe 1.3 or later, and for several calls {MULTI_SEND}"
            ),
        });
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
