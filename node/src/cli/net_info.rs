//! `baton net-info` shows a running node's p2p addresses and peers.
//!
//! Like ev-node's command of the same name, it queries the node's RPC port.

use std::fmt::Write as _;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_base::logging::print;
use baton_messages::wire::rpc::{GetNetInfoResponse, GetPeerInfoResponse, NetInfo, PeerInfo};
use baton_ports::http;
use baton_runtime::config::table;
use baton_runtime::config::value::reachable;
use baton_runtime::place::{NodeArgs, StoppedNode};
use clap::{Args, ValueEnum};
use futures::future::join_all;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cli::members;
use crate::cli::remote::RemoteArgs;
use crate::cli::running::RunningNodeArgs;

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// Human-readable text.
    #[default]
    Text,
    /// Machine-readable JSON.
    Json,
}

/// Arguments of `net-info`.
#[derive(Clone, Debug, Args)]
pub(crate) struct NetInfoArgs {
    /// The format of the output.
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,

    /// The home and settings of the node, for `rpc.address`.
    #[command(flatten)]
    pub node: NodeArgs,

    /// The control API of a running node.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Timeout for each RPC call.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Serialize)]
struct Shown<'a> {
    node_id: &'a str,
    listen_addresses: &'a [String],
    peers: Vec<ShownPeer<'a>>,
}

#[derive(Debug, Serialize)]
struct ShownPeer<'a> {
    id: &'a str,
    address: &'a str,
}

/// The output for one of several members.
#[derive(Debug, Serialize)]
struct ShownMember<'a> {
    url: &'a str,
    #[serde(flatten)]
    shown: Shown<'a>,
}

/// Queries the node, or every member that `--remote` lists, and prints the network information.
///
/// # Errors
///
/// Returns an error if a node does not respond or has p2p disabled.
pub(crate) async fn run(args: NetInfoArgs) -> Result<(), ExitError> {
    let node = RunningNodeArgs::at(args.node.home.clone(), args.remote.clone());
    let Some(members) = members::several(&node)? else {
        let (info, peers) = query(args.clone()).await?;
        return print(&match args.output {
            Output::Text => text(&info, &peers),
            Output::Json => json(&info, &peers),
        });
    };
    let queries = members
        .iter()
        .map(|member| query(NetInfoArgs { remote: member.node.remote.clone(), ..args.clone() }));
    let (replies, outcome) = members::split(&members, join_all(queries).await);
    print(&match args.output {
        Output::Text => {
            let parts = replies.iter().map(|(url, (info, peers))| format!("{url}\n{}", text(info, peers)));
            parts.collect::<Vec<_>>().join("\n")
        }
        Output::Json => {
            let all =
                replies.iter().map(|(url, (info, peers))| ShownMember { url, shown: shown(info, peers) });
            pretty(&all.collect::<Vec<_>>())
        }
    })?;
    outcome
}

async fn query(args: NetInfoArgs) -> Result<(NetInfo, Vec<PeerInfo>), ExitError> {
    let info: GetNetInfoResponse = call(&args, "GetNetInfo").await?;
    // Any JSON object is a valid message without fields.
    let info = info.net_info.ok_or_else(|| ExitError::retry_later("the reply is not from a node"))?;
    let peers: GetPeerInfoResponse = call(&args, "GetPeerInfo").await?;
    Ok((info, peers.peers))
}

async fn call<A: DeserializeOwned>(args: &NetInfoArgs, method: &str) -> Result<A, ExitError> {
    let path = format!("/evnode.v1.P2PService/{method}");
    if let Some(remote) = args.remote.client(args.node.home.as_deref())? {
        let body = remote.fetch(&path, Some(&serde_json::json!({}))).await?;
        return serde_json::from_slice(&body)
            .map_err(|error| ExitError::other(format!("unexpected reply: {error}")));
    }
    let address = StoppedNode::of(&args.node)?.settings.value(table::RPC_ADDRESS);
    let base = format!("http://{}", reachable(&address));
    let failed = |reason: String| ExitError::retry_later(format!("{base}: {reason}"));
    let client = http::for_tool(REQUEST_TIMEOUT).build().map_err(ExitError::other)?;
    let url = format!("{base}{path}");
    let sent = client.post(url).json(&serde_json::json!({})).send().await;
    let answer = sent.map_err(|error| failed(format!("{error}; is the node running?")))?;
    if !answer.status().is_success() {
        let reason = answer.text().await.unwrap_or_default();
        return Err(failed(reason[..reason.floor_char_boundary(500)].to_owned()));
    }
    answer.json().await.map_err(|error| failed(format!("unexpected reply: {error}")))
}

fn shown<'a>(info: &'a NetInfo, peers: &'a [PeerInfo]) -> Shown<'a> {
    let peers = peers.iter().map(|peer| ShownPeer { id: &peer.id, address: &peer.address }).collect();
    Shown { node_id: &info.id, listen_addresses: &info.listen_addresses, peers }
}

fn json(info: &NetInfo, peers: &[PeerInfo]) -> String {
    pretty(&shown(info, peers))
}

fn pretty(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).expect("texts are valid JSON") + "\n"
}

fn text(info: &NetInfo, peers: &[PeerInfo]) -> String {
    let mut text = format!("node id: {}\n", info.id);
    for address in &info.listen_addresses {
        let _ = writeln!(text, "listens: {address}");
    }
    let _ = writeln!(text, "connected peers: {}", peers.len());
    for peer in peers {
        let _ = writeln!(text, "  {}", peer.address);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_json_has_the_fields_of_ev_node() {
        let info = NetInfo {
            id: "12D3".to_owned(),
            listen_addresses: vec!["/ip4/1.2.3.4/tcp/1/p2p/12D3".to_owned()],
            connected_peers: vec![],
        };
        let peers = [PeerInfo { id: "12D4".to_owned(), address: "{12D4: [/ip4/1.2.3.5/tcp/1]}".to_owned() }];
        let value: serde_json::Value = serde_json::from_str(&json(&info, &peers)).unwrap();
        let wanted = serde_json::json!({
            "node_id": "12D3",
            "listen_addresses": ["/ip4/1.2.3.4/tcp/1/p2p/12D3"],
            "peers": [{"id": "12D4", "address": "{12D4: [/ip4/1.2.3.5/tcp/1]}"}],
        });
        assert_eq!(value, wanted);
        assert!(text(&info, &peers).ends_with("  {12D4: [/ip4/1.2.3.5/tcp/1]}\n"));
    }
}
