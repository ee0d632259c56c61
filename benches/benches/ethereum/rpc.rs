//! A JSON-RPC client that sends requests serialised in advance, and parses replies only on demand.

use serde_json::{Value, json};

use crate::client::Connection;

pub fn request(id: u64, method: &str, params: &Value) -> String {
    format!(r#"{{"jsonrpc":"2.0","id":{id},"method":"{method}","params":{params}}}"#)
}

pub fn quantity(number: u64) -> String {
    format!("{number:#x}")
}

pub fn number(quantity: &Value) -> Option<u64> {
    u64::from_str_radix(quantity.as_str()?.strip_prefix("0x")?, 16).ok()
}

/// Extracts the result of a reply. Panics if the reply is an error.
pub fn result(reply: &str) -> Value {
    take_result(&mut serde_json::from_str(reply).unwrap_or_else(|_| panic!("the reply is {reply}")))
}

fn take_result(reply: &mut Value) -> Value {
    assert!(reply.get("result").is_some(), "the reply is {reply}");
    reply["result"].take()
}

/// Returns whether an error means that an earlier attempt has succeeded.
fn is_duplicate(message: &str) -> bool {
    message.contains("already known") || message.contains("nonce too low")
}

pub struct Rpc {
    address: String,
    connection: Option<Connection>,
}

impl Rpc {
    /// Creates a client, which connects on its first request and after a failure.
    pub fn to(address: &str) -> Self {
        Self { address: address.to_owned(), connection: None }
    }

    /// Posts a body and returns the reply. The error describes a failure of the connection or of HTTP.
    pub fn post(&mut self, body: &str) -> Result<String, String> {
        let request = format!(
            "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let connection = self.connection.take().map_or_else(|| Connection::to(&self.address), Ok);
        let mut connection = connection.map_err(|error| error.to_string())?;
        let (status, reply) = connection.exchange(request.as_bytes()).map_err(|error| error.to_string())?;
        let reply = String::from_utf8(reply).map_err(|error| error.to_string())?;
        if status != 200 {
            return Err(format!("HTTP {status}: {}", reply.trim()));
        }
        self.connection = Some(connection);
        Ok(reply)
    }

    pub fn call(&mut self, method: &str, params: &Value) -> Value {
        result(&self.post(&request(1, method, params)).expect("the node replies"))
    }

    /// Calls a method once for each element of `params`, in one batch.
    pub fn call_each(&mut self, method: &str, params: impl Iterator<Item = Value>) -> Vec<Value> {
        let requests: Vec<String> =
            (0..).zip(params).map(|(id, params)| request(id, method, &params)).collect();
        let reply = self.post(&format!("[{}]", requests.join(","))).expect("the node replies");
        let mut replies: Vec<Value> = serde_json::from_str(&reply).expect("the reply is a batch");
        assert_eq!(replies.len(), requests.len(), "{method} lacks replies");
        replies.sort_by_key(|reply| reply["id"].as_u64());
        replies.iter_mut().map(take_result).collect()
    }

    /// Calls a method that returns a quantity. Returns `None` for `null` and for errors: a member that starts
    /// or lags refuses reads.
    pub fn try_number(&mut self, method: &str, params: &Value) -> Option<u64> {
        let reply = self.post(&request(1, method, params)).ok()?;
        number(&serde_json::from_str::<Value>(&reply).ok()?["result"])
    }

    pub fn height(&mut self) -> Option<u64> {
        self.try_number("eth_blockNumber", &json!([]))
    }

    pub fn block_hash(&mut self, height: u64) -> Value {
        self.call("eth_getBlockByNumber", &json!([quantity(height), false]))["hash"].take()
    }

    /// Sends one transaction as a wallet does, without a batch around it. Returns the message of a refusal.
    fn submit_one(&mut self, request: &str) -> Option<String> {
        match self.post(request) {
            Ok(reply) => (reply.contains("\"error\"") && !is_duplicate(&reply)).then(|| {
                let parsed: Value = serde_json::from_str(&reply).unwrap_or_default();
                parsed["error"]["message"].as_str().unwrap_or(&reply).to_owned()
            }),
            Err(message) => Some(message),
        }
    }

    /// Sends the transactions with these nonces in one request, and returns the nonce and message of each
    /// refusal. A nonce is both the index in `requests` and the request's id.
    pub fn submit(&mut self, requests: &[String], nonces: &[usize]) -> Vec<(usize, String)> {
        if let [nonce] = *nonces {
            return self.submit_one(&requests[nonce]).map(|message| (nonce, message)).into_iter().collect();
        }
        let batch: Vec<&str> = nonces.iter().map(|nonce| requests[*nonce].as_str()).collect();
        let replies = self.post(&format!("[{}]", batch.join(","))).and_then(|reply| {
            if reply.contains("\"error\"") {
                serde_json::from_str(&reply).map_err(|_| reply)
            } else {
                Ok(vec![])
            }
        });
        let refusal = |reply: &Value| {
            let message =
                reply["error"]["message"].as_str().filter(|message| !is_duplicate(message))?.to_owned();
            Some((reply["id"].as_u64().expect("a reply has its request's id") as usize, message))
        };
        match replies {
            Ok(replies) => replies.iter().filter_map(refusal).collect(),
            Err(message) => nonces.iter().map(|nonce| (*nonce, message.clone())).collect(),
        }
    }
}
