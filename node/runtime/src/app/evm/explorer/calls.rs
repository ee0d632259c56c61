//! A transaction's calls, and the reason of its failure. Receipts have neither, so the transaction is traced.

use alloy_primitives::B256;
use baton_eth_rpc::error::RpcError;
use baton_web::explorer::{Cell, Sheet, State, Table};
use serde_json::{Value, json};

use super::Accounts;
use super::abi::{Decoded, function};
use super::answers::{Frame, Receipt};
use super::cells::{Unit, account, brief, hex_of, unreadable, untrusted};
use super::logs::sheet_of;

/// Maximum number of calls to show per transaction.
const MAX_CALLS: usize = 200;
/// Maximum length of a revert reason.
const MAX_REASON_CHARS: usize = 300;
/// The tracer's error for the `REVERT` instruction, as in geth.
const REVERTED: &str = "execution reverted";

impl Accounts {
    /// Returns the reason why a transaction failed. It is not available once the state before its block is removed.
    pub(super) async fn reason(&self, receipt: &Receipt) -> Cell {
        let key = (receipt.block_hash, receipt.transaction_hash);
        if let Some(reason) = self.reasons.get(&key) {
            return Cell::text(reason).state(State::Failed);
        }
        let reason = match self.trace(receipt.transaction_hash, json!({ "onlyTopCall": true })).await {
            Ok(top) if is_silent(&top) => {
                // The inner calls are costly to record, and too many of them fail the trace.
                cause(&self.trace(receipt.transaction_hash, json!({})).await.unwrap_or(top))
            }
            Ok(top) => cause(&top),
            // A live sheet would repeat a trace that has timed out at every refresh.
            Err(error) if error.code == RpcError::server("").code => {
                format!("not available on this node: {error}")
            }
            Err(error) => return unreadable(&error),
        };
        self.reasons.insert(key, reason.clone());
        Cell::text(reason).state(State::Failed)
    }

    async fn trace(&self, hash: B256, config: Value) -> Result<Frame, RpcError> {
        let options = json!({ "tracer": "callTracer", "tracerConfig": config });
        self.query("debug_traceTransaction", json!([hash, options])).await
    }

    /// Renders the calls that a transaction made, in order.
    pub(super) async fn calls(&self, hash: B256) -> Result<Option<Sheet>, RpcError> {
        if self.receipt(hash).await?.is_none() {
            return Ok(None);
        }
        let trace = self.trace(hash, json!({})).await?;
        Ok(Some(Sheet { tables: vec![table(&trace, &self.network.coin)], ..sheet_of("Calls", hash, vec![]) }))
    }
}

/// Returns whether a call reverted without any output.
fn is_silent(frame: &Frame) -> bool {
    frame.error.as_deref() == Some(REVERTED) && frame.output.is_empty()
}

/// Returns why a transaction failed. A contract reverts without output if its last call ran out of gas, so the
/// search descends through such reverts.
fn cause(top: &Frame) -> String {
    let mut inner = None;
    let mut frame = top;
    while is_silent(frame)
        && let Some(last) = frame.calls.last().filter(|last| last.error.is_some())
    {
        frame = last;
        inner = frame.to;
    }
    let reason = failure(frame).unwrap_or_else(|| "unknown".to_owned());
    match inner {
        Some(to) => format!("in a call to {to}: {reason}"),
        None => reason,
    }
}

/// Returns why a call failed, or `None` if it succeeded.
fn failure(frame: &Frame) -> Option<String> {
    let error = frame.error.as_deref()?;
    let reason = match (&frame.revert_reason, Decoded::call(&frame.output)) {
        (Some(reason), _) => reason.clone(),
        _ if error != REVERTED => error.to_owned(),
        (None, Some(known)) => known.text(),
        (None, None) if frame.output.is_empty() => "the contract gave no reason".to_owned(),
        (None, None) => {
            let output = &frame.output[..frame.output.len().min(MAX_REASON_CHARS)];
            format!("custom error {}", hex_of(output))
        }
    };
    Some(untrusted(&reason, MAX_REASON_CHARS))
}

fn table(trace: &Frame, coin: &Unit) -> Table {
    let (mut rows, mut next) = (vec![], vec![(0, false, trace)]);
    while rows.len() < MAX_CALLS
        && let Some((depth, is_undone, call)) = next.pop()
    {
        let is_call = !call.input.is_empty() && !call.kind.starts_with("CREATE");
        // These two have a value, but pay nothing to the account whose code they run.
        let is_delegated = matches!(call.kind.as_str(), "DELEGATECALL" | "CALLCODE");
        let has_failed = is_undone || call.error.is_some();
        rows.push(vec![
            Cell::text(format!("{}{}", "· ".repeat(depth), call.kind.to_lowercase())),
            brief(account(call.from)),
            call.to.map(account).unwrap_or_default(),
            if is_delegated { Cell::default() } else { coin.payment(call.value, has_failed) },
            if is_call { Cell::code(function(&call.input)) } else { Cell::default() },
            Cell::text(call.gas_used.to_string()),
            match failure(call) {
                Some(reason) => Cell::text(reason).state(State::Failed),
                None if is_undone => Cell::text("reverted with its caller").state(State::Failed),
                None => Cell::text("ok").state(State::Done),
            },
        ]);
        next.extend(call.calls.iter().rev().map(|call| (depth + 1, has_failed, call)));
    }
    let title = if next.is_empty() { String::new() } else { format!("The first {MAX_CALLS} calls") };
    Table {
        title,
        columns: vec!["Call", "From", "To", "Amount", "Function", "Gas", "Result"],
        rows,
        more: None,
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;

    use super::*;

    #[test]
    fn a_failure_is_named_by_its_most_precise_reason() {
        let long = "x".repeat(5_000);
        let cut = format!("{}…", &long[..MAX_REASON_CHARS]);
        for (error, reason, output, shown) in [
            (REVERTED, Some("too little"), &[][..], "too little"),
            (REVERTED, Some(long.as_str()), &[], cut.as_str()),
            (REVERTED, None, &[], "the contract gave no reason"),
            (REVERTED, None, &[0xd9, 0x3c, 0x06, 0x65], "EnforcedPause()"),
            (REVERTED, None, &[1, 2, 3, 4, 5], "custom error 0x0102030405"),
            ("out of gas", None, &[], "out of gas"),
        ] {
            let (error, revert_reason) = (Some(error.to_owned()), reason.map(str::to_owned));
            let frame = Frame { error, revert_reason, output: output.to_vec().into(), ..Frame::default() };
            assert_eq!(failure(&frame).unwrap(), shown);
        }
        assert_eq!(failure(&Frame::default()), None);
    }

    #[test]
    fn a_revert_without_output_names_the_failed_inner_call() {
        let to = Some(Address::ZERO);
        let failed =
            |error: &str, calls| Frame { to, error: Some(error.to_owned()), calls, ..Frame::default() };
        let top = failed(REVERTED, vec![failed(REVERTED, vec![failed("out of gas", vec![])])]);
        assert_eq!(cause(&top), format!("in a call to {}: out of gas", Address::ZERO));
        let caught = failed(REVERTED, vec![failed("out of gas", vec![]), Frame::default()]);
        assert_eq!(cause(&caught), "the contract gave no reason");
    }

    #[test]
    fn undone_and_delegated_calls_are_not_shown_as_payments() {
        let paid = json!({ "type": "CALL", "value": "0xde0b6b3a7640000" });
        let delegated = json!({ "type": "DELEGATECALL", "value": "0x1" });
        let trace = json!({ "calls": [{ "error": "out of gas", "calls": [paid] }, paid, delegated] });
        let rows = table(&serde_json::from_value(trace).unwrap(), &Unit::coin("ETH")).rows;
        let shown: Vec<_> =
            rows[2..].iter().map(|row| [row[3].text.as_str(), row[6].text.as_str()]).collect();
        assert_eq!(shown, [["not paid: 1 ether", "reverted with its caller"], ["1 ether", "ok"], ["", "ok"]]);
    }

    #[test]
    fn a_truncated_list_of_calls_is_marked() {
        for (children, title) in [(MAX_CALLS - 1, ""), (MAX_CALLS, "The first 200 calls")] {
            let trace =
                Frame { calls: (0..children).map(|_| Frame::default()).collect(), ..Frame::default() };
            let table = table(&trace, &Unit::coin("ETH"));
            assert_eq!((table.rows.len(), table.title.as_str()), (MAX_CALLS, title));
        }
    }
}
