//! Copies the public parts of the actors' views into the sections of `/status`.

use baton_messages::cluster::LeaderHint;
use baton_messages::raft::RaftView;
use baton_messages::signer::SignerView;
use baton_messages::status::NodeStatus;
use baton_messages::supervisor::SupervisorView;
use baton_messages::types::{self, MemberId, Role};

use super::{following, is_eligible};
use crate::admin::status::{Acknowledge, da_trouble, leader, silent_after_ms, status as cluster_status};
use crate::public_status::{
    Da, Failover, Guarded, Key, Leader, Member, PublicStatus, Queue, Raft, Signer, Storage, Supervisor, Tip,
};

/// Returns the part of `/status` that comes from the status board.
pub(crate) fn status(chain_id: &str, node: &str, status: &NodeStatus, reasons: &[String]) -> PublicStatus {
    let NodeStatus { tip, da, .. } = status;
    PublicStatus {
        chain_id: chain_id.to_owned(),
        node_id: node.to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        ready: reasons.is_empty(),
        reasons: reasons.to_vec(),
        silent_after_ms: status.cluster.as_ref().map(silent_after_ms),
        tip: Tip { height: tip.height, hash: tip.hash.to_string(), time: tip.time, term: tip.term },
        da: Da {
            headers: da.headers,
            data: da.data,
            included: da.included,
            da_height: da.da_height,
            backlog: tip.height.0.saturating_sub(da.included.0),
            trouble: da_trouble(status),
            ..Da::default()
        },
        storage: Storage { trouble: status.store_trouble.clone() },
        reads: status.reads.as_ref().map(|reads| reads.mode),
        follow: status.follow.as_ref().map(following::status),
        raft: status.raft.as_ref().map(|view| raft(view, leader(status).as_ref())),
        cluster: status.cluster.as_ref().map(|_| cluster_status(node, status)),
        supervisor: status.supervisor.as_ref().map(supervisor),
        queue: status.queue.map(|queue| Queue {
            txs: queue.txs,
            bytes: queue.bytes,
            max_txs: queue.max_txs,
            max_bytes: queue.max_bytes,
            waiting: queue.waiting,
            window: queue.window,
            acknowledge: Acknowledge::Quorum,
        }),
        signer: status.signer.as_ref().map(signer),
        history: status.history.clone(),
        ..PublicStatus::default()
    }
}

pub(super) fn raft(view: &RaftView, hint: Option<&LeaderHint>) -> Raft {
    Raft {
        is_leader: view.leader.as_ref().map_or(view.role == Role::Leader, |(leader, _)| *leader == view.id),
        member_id: view.id.to_string(),
        role: view.role,
        leader: view.leader.as_ref().map(|leader| Leader {
            member: member(leader),
            rpc: hint.map(|hint| hint.rpc.clone()),
            intake: hint.map(|hint| hint.intake.clone()),
            term: view.term,
        }),
        term: view.term,
        last_log: view.last_log,
        committed: view.committed,
        applied: view.applied,
        voters: view.voters.iter().map(member).collect(),
        learners: view.learners.iter().map(member).collect(),
    }
}

fn member((id, member): &(MemberId, types::Member)) -> Member {
    Member {
        id: id.to_string(),
        name: member.name.clone(),
        address: member.address.clone(),
        witness: member.witness,
    }
}

fn supervisor(view: &SupervisorView) -> Supervisor {
    Supervisor {
        grant: view.grant.map(|grant| grant.term),
        executed: view.executed,
        eligible: is_eligible(view),
        reasons: view.eligibility.reasons.clone(),
        pause: view.pause.clone(),
        paused: view.paused.clone(),
        caretaker: view.caretaker,
        silent: view.silent.clone(),
        hand_over: view.hand_over.clone(),
        last_failover: view.last_failover.as_ref().map(|failover| Failover {
            term: failover.term,
            cause: failover.cause.to_owned(),
            took_ms: failover.took_ms,
        }),
        da_trouble: view.da_trouble.clone(),
    }
}

fn signer(view: &SignerView) -> Signer {
    let keys = view.keys.iter().map(|key| Key {
        address: hex::encode(&key.signer.address),
        needed: key.needed,
        trouble: key.trouble.clone(),
    });
    Signer {
        address: hex::encode(&view.signer.address),
        trouble: view.key_trouble(),
        keys: keys.collect(),
        guarded: view.guarded.map(|(height, hash)| Guarded { height, hash: hash.to_string() }),
    }
}
