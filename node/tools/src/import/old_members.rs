//! The members of an ev-node Raft cluster. Each has the key, and any majority of them continues the chain.
//!
//! An imported home keeps their addresses in `raft.peers`, where they have no effect without `raft.enable`.
//! `--finish` requires that all of them have stopped, and then removes the list.

use baton_base::exit::ExitError;
use baton_runtime::config::{Settings, table};
use futures::future::join_all;

use super::facts::{self, Old};
use super::judge::Seen;

/// Returns the old cluster's members, as `id@host:port`.
pub(super) fn listed(settings: &Settings) -> Vec<String> {
    if settings.value(table::RAFT_ENABLE) { vec![] } else { settings.value(table::RAFT_PEERS) }
}

/// Probes the Raft port of each member. Returns the evidence of those whose state is unknown.
///
/// # Errors
///
/// Returns an error if a member accepts connections. No flag waives that.
pub(super) async fn require_stopped(members: &[String]) -> Result<Vec<(&'static str, Seen)>, ExitError> {
    let probes = members.iter().map(|member| {
        facts::old_sequencer(member.split_once('@').map_or(member.as_str(), |(_, address)| address))
    });
    let mut unknown = Vec::new();
    for (member, state) in members.iter().zip(join_all(probes).await) {
        match state {
            Old::Stopped => {}
            Old::Unknown(why) => unknown.push(("a member of the old cluster", Seen::Silent(why))),
            Old::Answers => {
                return Err(ExitError::config(format!(
                    "the chain was not taken over, nothing was changed: the old cluster's member {member} still accepts \
                     connections: stop it for good and move its key away, or correct raft.peers"
                )));
            }
        }
    }
    Ok(unknown)
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn one_running_member_prevents_the_takeover() {
        // A bound socket that does not listen refuses connections, and keeps other tests off its port.
        let closed = TcpSocket::new_v4().unwrap();
        closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let stopped = format!("one@{}", closed.local_addr().unwrap());
        assert!(require_stopped(std::slice::from_ref(&stopped)).await.unwrap().is_empty());

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let members = [stopped, format!("two@{}", listener.local_addr().unwrap())];
        // ev-node's Raft transport closes a connection that does not speak its protocol.
        let closing = async { drop(listener.accept().await) };
        let (result, ()) = futures::future::join(require_stopped(&members), closing).await;
        assert!(result.unwrap_err().message.contains(&members[1]));

        let unknown = require_stopped(&["three@not an address".to_owned()]).await.unwrap();
        assert!(matches!(unknown[..], [(_, Seen::Silent(_))]), "{unknown:?}");
    }
}
