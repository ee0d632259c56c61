//! A client for Ethereum's JSON-RPC over HTTP and web socket, with a chosen loopback address as its source.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use alloy_primitives::{Address, B256, Bytes};
use futures::{SinkExt, StreamExt};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::net::{TcpSocket, TcpStream};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

use super::PATIENCE;

/// A JSON-RPC error. The code is zero if no JSON-RPC response arrived.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, thiserror::Error)]
#[error("{message} ({code})")]
pub struct EthError {
    pub code: i64,
    pub message: String,
}

impl EthError {
    /// Wraps a failure below JSON-RPC.
    #[must_use]
    pub fn transport(error: impl ToString) -> Self {
        Self { code: 0, message: error.to_string() }
    }

    /// Returns the message without its details, such as `nonce too low`.
    #[must_use]
    pub fn kind(&self) -> &str {
        self.message.split([':', '(']).next().unwrap_or_default().trim_end()
    }
}

/// Parses a hexadecimal JSON-RPC quantity.
///
/// # Panics
///
/// Panics if the value is not a quantity, or does not fit.
#[must_use]
pub fn quantity<T: TryFrom<u128>>(value: &Value) -> T {
    let number = value.as_str().and_then(|text| u128::from_str_radix(text.strip_prefix("0x")?, 16).ok());
    number.and_then(|number| T::try_from(number).ok()).unwrap_or_else(|| panic!("{value} is not a quantity"))
}

fn request(id: usize, method: &str, params: &Value) -> Value {
    json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params })
}

fn outcome(mut response: Value) -> Result<Value, EthError> {
    match response.get_mut("result") {
        Some(result) => Ok(result.take()),
        None => {
            Err(EthError::deserialize(&response["error"]).unwrap_or_else(|_| EthError::transport(response)))
        }
    }
}

/// A client of one node. Clones share their connections.
#[derive(Clone, Debug)]
pub struct Eth {
    server: SocketAddr,
    source: Ipv4Addr,
    http: reqwest::Client,
}

impl Eth {
    /// Creates a client of the node at this port of 127.0.0.1.
    #[must_use]
    pub fn new(port: u16) -> Self {
        Self::at(SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
    }

    /// Creates a client of the node at this IPv4 address.
    #[must_use]
    pub fn at(server: SocketAddr) -> Self {
        let source = if server.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED };
        Self::between(source, server)
    }

    /// Returns a client of the same node that connects from `127.0.0.host`.
    #[must_use]
    pub fn with_source(&self, host: u8) -> Self {
        Self::between(Ipv4Addr::new(127, 0, 0, host), self.server)
    }

    fn between(source: Ipv4Addr, server: SocketAddr) -> Self {
        let http = baton_ports::http::bare().no_proxy();
        let http = http.local_address(IpAddr::V4(source)).timeout(PATIENCE).build();
        Self { server, source, http: http.expect("an HTTP client") }
    }

    /// Returns the node's address.
    #[must_use]
    pub const fn server(&self) -> SocketAddr {
        self.server
    }

    /// Posts an encoded request, and returns the response before its body is read.
    ///
    /// # Errors
    ///
    /// Returns an error if no response arrives.
    pub async fn post(&self, body: impl Into<reqwest::Body>) -> Result<reqwest::Response, EthError> {
        let post =
            self.http.post(format!("http://{}", self.server)).header("content-type", "application/json");
        post.body(body).send().await.map_err(|error| EthError::transport(error.without_url()))
    }

    async fn exchange(&self, request: &Value) -> Result<Value, EthError> {
        let response = self.post(request.to_string()).await?;
        let status = response.status();
        response.json().await.map_err(|_| EthError::transport(format!("HTTP {status} without JSON")))
    }

    /// Calls a method.
    ///
    /// # Errors
    ///
    /// Returns the node's error, or an error if no response arrives.
    pub async fn ask(&self, method: &str, params: Value) -> Result<Value, EthError> {
        outcome(self.exchange(&request(1, method, &params)).await?)
    }

    /// Calls a method that must succeed.
    ///
    /// # Panics
    ///
    /// Panics if the call fails, as do the other methods that return no `Result`.
    pub async fn get(&self, method: &str, params: Value) -> Value {
        let result = self.ask(method, params.clone()).await;
        result.unwrap_or_else(|error| panic!("{method} {params} at {}: {error}", self.server))
    }

    /// Calls a method once for each list of parameters, in one batch. Returns the results in that order.
    pub async fn batch(&self, method: &str, params: &[Value]) -> Vec<Result<Value, EthError>> {
        if params.is_empty() {
            return vec![];
        }
        let requests = params.iter().enumerate().map(|(id, params)| request(id, method, params)).collect();
        match self.exchange(&Value::Array(requests)).await {
            Ok(Value::Array(mut responses)) if responses.len() == params.len() => {
                responses.sort_by_key(|response| response["id"].as_u64());
                responses.into_iter().map(outcome).collect()
            }
            Ok(refusal) => vec![outcome(refusal); params.len()],
            Err(error) => vec![Err(error); params.len()],
        }
    }

    /// Sends signed transactions in one batch.
    pub async fn send_all(&self, txs: &[Bytes]) -> Vec<Result<Value, EthError>> {
        self.batch("eth_sendRawTransaction", &txs.iter().map(|raw| json!([raw])).collect::<Vec<_>>()).await
    }

    /// Returns the number of the last executed block.
    pub async fn height(&self) -> u64 {
        quantity(&self.get("eth_blockNumber", json!([])).await)
    }

    /// Returns a block with the hashes of its transactions, or null.
    pub async fn block(&self, number: u64) -> Value {
        self.get("eth_getBlockByNumber", json!([format!("{number:#x}"), false])).await
    }

    /// Returns an account's transaction count at a block tag.
    pub async fn nonce(&self, account: Address, tag: &str) -> u64 {
        quantity(&self.get("eth_getTransactionCount", json!([account, tag])).await)
    }

    /// Returns whether the node has a transaction in its pool or its chain.
    pub async fn knows(&self, hash: B256) -> bool {
        !self.get("eth_getTransactionByHash", json!([hash])).await.is_null()
    }

    /// Opens a TCP connection to the node.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection fails.
    pub async fn connect(&self) -> io::Result<TcpStream> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddr::from((self.source, 0)))?;
        socket.connect(self.server).await
    }

    /// Opens a web socket.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection fails or the node refuses the upgrade.
    pub async fn socket(&self) -> Result<EthSocket, EthError> {
        let stream = self.connect().await.map_err(EthError::transport)?;
        let upgraded = tokio_tungstenite::client_async(format!("ws://{}", self.server), stream).await;
        Ok(EthSocket(upgraded.map_err(EthError::transport)?.0))
    }
}

/// A web socket to a node. It reads only during calls that return a message.
#[derive(Debug)]
pub struct EthSocket(WebSocketStream<TcpStream>);

impl EthSocket {
    /// Sends a request without reading the response.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection has ended.
    pub async fn send(&mut self, method: &str, params: &Value) -> Result<(), EthError> {
        self.0.send(Message::text(request(1, method, params).to_string())).await.map_err(EthError::transport)
    }

    /// Returns the next text message, unparsed.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection ends.
    pub async fn receive(&mut self) -> Result<String, EthError> {
        loop {
            match self.0.next().await {
                Some(Ok(Message::Text(text))) => return Ok(text.as_str().to_owned()),
                Some(Ok(Message::Close(frame))) => {
                    return Err(EthError::transport(format!("closed: {frame:?}")));
                }
                Some(Ok(_)) => {}
                Some(Err(error)) => return Err(EthError::transport(error)),
                None => return Err(EthError::transport("closed")),
            }
        }
    }

    /// Starts the socket's only subscription.
    ///
    /// # Errors
    ///
    /// Returns the node's error, or an error if the connection ends.
    pub async fn subscribe(&mut self, params: &Value) -> Result<(), EthError> {
        self.send("eth_subscribe", params).await?;
        outcome(serde_json::from_str(&self.receive().await?).map_err(EthError::transport)?).map(drop)
    }

    /// Returns the content of the next notification.
    ///
    /// # Errors
    ///
    /// Returns an error if [`EthSocket::receive`] fails, or the message is not JSON.
    pub async fn notification(&mut self) -> Result<Value, EthError> {
        let mut message: Value = serde_json::from_str(&self.receive().await?).map_err(EthError::transport)?;
        Ok(message["params"]["result"].take())
    }
}
