//! Runs the commands that query a node over HTTP through the replies of a gateway.

use baton_runtime::config::Flags;
use baton_runtime::place::NodeArgs;
use gateway::{Gateway, table};

use super::*;
use crate::cli::net_info::{self, NetInfoArgs, Output};
use crate::cli::profile::{self, ProfileArgs};

#[tokio::test]
async fn no_gateway_reply_decides_a_remote_command() {
    let gateway = Gateway::start();
    let remote = Remote { urls: vec![gateway.url()], client: http::builder(Proxy::Never).build().unwrap() };
    let mut believed = vec![];
    for reply in table() {
        gateway.inject(reply);
        for (command, expected) in
            [(Command::CanStop, Kind::Unavailable), (Command::Resume, Kind::Unconfirmed)]
        {
            match remote.send(&command, &Options::default()).await {
                Ok(Answer::Refused(refusal)) if refusal.kind == expected => {}
                outcome => believed.push(format!("{reply}: {command:?}: {outcome:?}")),
            }
        }
        if remote.fetch(download::PATH, Some(&Value::Null)).await.is_ok() {
            believed.push(format!("{reply}: a part of a backup"));
        }
    }
    assert!(believed.is_empty(), "{believed:#?}");
    assert!(gateway.injected() >= table().len());
}

#[tokio::test]
async fn no_gateway_reply_is_a_profile_or_a_list_of_peers() {
    let (gateway, home) = (Gateway::start(), tempfile::tempdir().unwrap());
    let flags = Flags([("rpc.address", gateway.address().to_string())].into());
    let node = NodeArgs { home: Some(home.path().to_owned()), flags };
    let mut believed = vec![];
    for reply in table() {
        gateway.inject(reply);
        if profile::run(&ProfileArgs { node: node.clone(), remote: RemoteArgs::default() }).await.is_ok() {
            believed.push(format!("{reply}: profile"));
        }
        let args = NetInfoArgs { output: Output::Text, node: node.clone(), remote: RemoteArgs::default() };
        if net_info::run(args).await.is_ok() {
            believed.push(format!("{reply}: net-info"));
        }
    }
    assert!(believed.is_empty(), "{believed:#?}");
    assert!(gateway.injected() >= table().len());
}
