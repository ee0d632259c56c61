//! Queries the nodes: first the given ones, then the RPC port of each further member that they name.
//!
//! Each round queries its nodes concurrently, and every request has a timeout.

use std::collections::BTreeSet;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_base::secrets::Secrets;
use baton_ports::http::{self, Proxy};
use baton_runtime::config::table;
use baton_runtime::config::value::reachable;
use baton_web::admin::protocol::{Answer, Command};
use baton_web::public_status::PublicStatus;
use futures::future::join_all;
use reqwest::{Client, Url};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::home::Stored;
use super::node::{Collection, Node};
use super::now;
use crate::cli::running::{RunningNodeArgs, ask, unexpected_reply};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_REPLY_BYTES: usize = 4 << 20;
/// Maximum number of members that are queried without being given.
const MAX_FURTHER_MEMBERS: usize = 32;

/// Parses `http://host:port` or `host:port`, and returns the base URL.
pub(super) fn parse_rpc(text: &str) -> Result<String, String> {
    let text = text.trim();
    let full = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
    let is_plain = |url: &Url| {
        let has_user = !url.username().is_empty() || url.password().is_some();
        matches!(url.scheme(), "http" | "https") && url.path() == "/" && url.query().is_none() && !has_user
    };
    let url = Url::parse(&full).ok().filter(is_plain);
    url.map(|url| url.origin().ascii_serialization())
        .ok_or_else(|| "must be like http://10.0.0.1:7331".to_owned())
}

/// The way to a node's `/status` and `/metrics`.
#[derive(Clone, Copy)]
enum Port<'a> {
    Rpc(&'a str),
    Control(&'a RunningNodeArgs),
}

pub(super) struct Collector<'a> {
    client: Client,
    secrets: &'a Secrets,
}

impl<'a> Collector<'a> {
    pub(super) fn new(secrets: &'a Secrets) -> Result<Self, ExitError> {
        Ok(Self { client: http::builder(Proxy::Never).build().map_err(ExitError::other)?, secrets })
    }

    pub(super) async fn all(
        &self,
        home: Option<&Stored>,
        running: &RunningNodeArgs,
        control_urls: &[String],
        rpc_urls: &[String],
    ) -> Collection {
        let (local, members, others) = futures::join!(
            join_all(home.map(|home| self.at_home(home))),
            join_all(control_urls.iter().map(|url| self.at_control(running, url))),
            join_all(rpc_urls.iter().map(|url| self.at_rpc(url, None))),
        );
        let mut collection = Collection { nodes: local, ..Collection::default() };
        for result in members.into_iter().chain(others) {
            match result {
                Ok(node) => collection.nodes.push(node),
                Err(reason) => collection.missed.push(reason),
            }
        }
        let mut further: BTreeSet<String> = collection.nodes.iter().flat_map(Node::members).collect();
        further.retain(|name| collection.nodes.iter().all(|node| node.name != *name));
        let queries =
            further.iter().take(MAX_FURTHER_MEMBERS).map(|name| self.member(&collection.nodes, name));
        let results = join_all(queries).await;
        for (name, result) in further.iter().zip(results) {
            match result {
                Ok(node) => collection.nodes.push(node),
                Err(reason) => collection.missed.push(format!("member {name}: {reason}")),
            }
        }
        if further.len() > MAX_FURTHER_MEMBERS {
            collection.missed.push(format!("{} more members", further.len() - MAX_FURTHER_MEMBERS));
        }
        collection
    }

    /// Queries a member at the RPC address that another node reports for it.
    async fn member(&self, nodes: &[Node], name: &str) -> Result<Node, String> {
        let url = nodes.iter().find_map(|node| rpc_of(node, name));
        self.at_rpc(&url.ok_or("no node knows its RPC address")?, Some(name)).await
    }

    async fn at_rpc(&self, url: &str, name: Option<&str>) -> Result<Node, String> {
        let mut node = Node { source: url.to_owned(), ..Node::default() };
        self.add_public(&mut node, Port::Rpc(url), name).await.map_err(|error| format!("{url}: {error}"))?;
        node.add_gap("settings and warnings", "the RPC port does not serve them", self.secrets);
        Ok(node)
    }

    async fn at_control(&self, running: &RunningNodeArgs, url: &str) -> Result<Node, String> {
        let mut args = running.clone();
        args.remote.remote = Some(url.to_owned());
        let mut node = Node { source: url.to_owned(), ..Node::default() };
        let outcome = self.add_private(&mut node, &args).await;
        if let Err(error) = self.add_public(&mut node, Port::Control(&args), None).await {
            if !node.is_running() {
                return Err(crate::cli::members::named(url, &error));
            }
            node.add_gap("status and metrics", error, self.secrets);
        }
        if let Err(error) = outcome {
            node.add_gap("its view of the cluster", error, self.secrets);
        }
        if node.name.is_empty() {
            url.clone_into(&mut node.name);
        }
        Ok(node)
    }

    async fn at_home(&self, home: &Stored) -> Node {
        let args = RunningNodeArgs { home: Some(home.root.clone()), ..RunningNodeArgs::default() };
        let name = self.secrets.remove_from(&home.settings.node_id());
        let mut node = Node { name, source: home.root.display().to_string(), ..Node::default() };
        let outcome = self.add_private(&mut node, &args).await;
        // The running node knows its address better than the file does. A full node has no admin socket.
        let configured = || {
            let address = reachable(&home.settings.value(table::RPC_ADDRESS));
            parse_rpc(&address).ok().filter(|_| home.has_settings())
        };
        let (url, name) = (rpc_of(&node, &node.name).or_else(configured), node.name.clone());
        let public = match &url {
            Some(url) => self.add_public(&mut node, Port::Rpc(url), Some(&name)).await,
            None => Err("its RPC address is unknown".to_owned()),
        };
        if !node.is_running() {
            node.findings
                .push("the node is stopped or hangs; if it has exited, its log ends with the cause".into());
            node.gaps.clear();
            node.add_gap("status, metrics and warnings", outcome.err().unwrap_or_default(), self.secrets);
        } else if let Err(error) = public {
            node.add_gap("status and metrics", error, self.secrets);
        }
        home.add_to(&mut node, self.secrets);
        node
    }

    /// Adds the replies of the admin socket or the control API. Fails if the node's view is not among them.
    async fn add_private(&self, node: &mut Node, args: &RunningNodeArgs) -> Result<(), String> {
        let (view, shared, report) = futures::join!(
            within(ask(args, Command::Status)),
            within(ask(args, Command::Settings)),
            within(ask(args, Command::Diagnostics)),
        );
        let report = report.and_then(|answer| match answer {
            Answer::Diagnostics(report) => Ok(report),
            other => Err(unexpected_reply(&other).message),
        });
        match report {
            Ok(report) => {
                node.version = Some(self.secrets.remove_from(&report.version));
                node.add_text("settings.txt", &report.settings, self.secrets);
                node.warnings = report.warnings.iter().map(|line| self.secrets.remove_from(line)).collect();
                node.files
                    .insert("warnings.log", node.warnings.iter().map(|line| format!("{line}\n")).collect());
            }
            Err(error) => {
                let part = "warnings and running settings (they need the role operator)";
                node.add_gap(part, error, self.secrets);
            }
        }
        if let Ok(Answer::Settings(shared)) = shared {
            let shared = node.add_json("shared-settings.json", json!(shared), self.secrets);
            node.shared_settings = serde_json::from_value(shared).unwrap_or_default();
        }
        match view? {
            Answer::Status(view) => {
                node.name = self.secrets.remove_from(&view.node);
                let view = node.add_json("cluster.json", json!(view), self.secrets);
                node.view = serde_json::from_value(view).ok();
                Ok(())
            }
            other => Err(unexpected_reply(&other).message),
        }
    }

    /// Adds `/status` and `/metrics`. Fails if the node does not answer, or is not the `expected` one.
    async fn add_public(
        &self,
        node: &mut Node,
        port: Port<'_>,
        expected: Option<&str>,
    ) -> Result<(), String> {
        let before = now();
        let reply = self.get(port, "/status").await?;
        let after = now();
        let reply: Value = serde_json::from_slice(&reply).unwrap_or_default();
        let name = self.secrets.remove_from(reply["node_id"].as_str().ok_or("the reply is not from a node")?);
        // A member may advertise a loopback address, at which this machine has another node.
        if expected.is_some_and(|expected| expected != name) {
            return Err(format!("another node answers there: {name}"));
        }
        node.name = name;
        node.reply_time = Some(Duration::from_nanos(after.saturating_sub(before)));
        // The file is kept even if this release cannot read another's fields.
        match PublicStatus::read(&node.add_json("status.json", reply, self.secrets)) {
            Ok(status) => node.add_status(status, before..after),
            Err(error) => node.add_gap("the summary of its status", error, self.secrets),
        }
        match self.get(port, "/metrics").await {
            Ok(metrics) => node.add_text("metrics.txt", &String::from_utf8_lossy(&metrics), self.secrets),
            Err(error) => node.add_gap("metrics", error, self.secrets),
        }
        Ok(())
    }

    async fn get(&self, port: Port<'_>, path: &str) -> Result<Vec<u8>, String> {
        within(async {
            match port {
                Port::Rpc(url) => self.download(&format!("{url}{path}")).await,
                Port::Control(args) => match args.client()? {
                    Some(remote) => remote.fetch(path, None).await,
                    None => Err(ExitError::other("the control API has no URL")),
                },
            }
        })
        .await
    }

    async fn download(&self, url: &str) -> Result<Vec<u8>, ExitError> {
        let failed = |error: reqwest::Error| {
            let causes =
                std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
            ExitError::retry_later(causes.last().map(ToString::to_string).unwrap_or_default())
        };
        let mut response = self.client.get(url).send().await.map_err(failed)?;
        if !response.status().is_success() {
            return Err(ExitError::retry_later(format!("the reply is {}", response.status())));
        }
        let mut body = vec![];
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_REPLY_BYTES {
                return Err(ExitError::other("the reply is too large"));
            }
        }
        Ok(body)
    }
}

/// Returns the RPC URL that `node` reports for a member.
fn rpc_of(node: &Node, member: &str) -> Option<String> {
    let line = node.view.as_ref()?.members.iter().find(|line| line.name == member)?;
    parse_rpc(&reachable(line.rpc.as_deref()?)).ok()
}

async fn within<T>(request: impl Future<Output = Result<T, ExitError>>) -> Result<T, String> {
    match timeout(REQUEST_TIMEOUT, request).await {
        Ok(result) => result.map_err(|error| error.message),
        Err(_) => Err(format!("no reply within {REQUEST_TIMEOUT:?}")),
    }
}
