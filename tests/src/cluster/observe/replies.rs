//! Reports the moments among a member's replies to other members, and spoils the replies that an aim selects.

use std::time::Duration;

use baton_actors::consensus::members::wire::{self, Answer, Append, Content};
use baton_messages::chain::Block;
use baton_messages::cluster::FetchedBlock;
use baton_messages::command::Command;
use baton_messages::facts::Fact;
use baton_messages::types::Tx;
use bytes::Bytes;

use crate::moments::{self, Moment, Reply};

/// Returns the moment at which a follower acknowledges these entries.
pub(super) fn of_append(append: &Append) -> Option<Moment> {
    append.entries.iter().find_map(|entry| match &entry.content {
        Content::Command(Command::Queue(entry)) if entry.dropped.is_empty() => Some(Moment::AdditionStored),
        Content::Command(Command::Queue(_)) => Some(Moment::DropStored),
        Content::Command(Command::Activate(_)) => Some(Moment::ActivationStored),
        Content::Command(Command::Settings(_)) => Some(Moment::SettingsStored),
        Content::Command(Command::Pause(_) | Command::Fact(Fact::Pause(_))) => Some(Moment::PauseStored),
        Content::Membership(_) => Some(Moment::MembershipStored),
        Content::Command(_) | Content::Blank => None,
    })
}

pub(super) fn of_answer(answer: &Answer) -> Option<Moment> {
    Some(match answer {
        Answer::Admit(Ok(_)) => Moment::PostsAdmitted,
        Answer::Forward(Ok(_)) => Moment::TxsForwarded,
        Answer::ReadIndex(report) if report.commit.is_some() => Moment::ReadIndexServed,
        Answer::Keys { .. } => Moment::KeysServed,
        Answer::ClusterSettings(_) => Moment::SettingsServed,
        Answer::Join(Ok(())) => Moment::JoinAnswered,
        Answer::Snapshot(_) => Moment::RaftSnapshotInstalled,
        Answer::Fetch(Ok(_)) => Moment::BlocksServed,
        Answer::Chunk(Some(_)) => Moment::ChunkServed,
        _ => return None,
    })
}

/// Returns the reply of the member `index` as `caller` receives it.
pub(super) async fn deliver(moment: Moment, index: usize, caller: &str, reply: Bytes) -> Bytes {
    // Blows go to the leader or to this member, which is the one whose state changes.
    let member = match moment {
        Moment::PostsAdmitted
        | Moment::TxsForwarded
        | Moment::ReadIndexServed
        | Moment::KeysServed
        | Moment::JoinAnswered
        | Moment::BlocksServed
        | Moment::ChunkServed => caller.strip_prefix('n').and_then(|index| index.parse().ok()),
        _ => Some(index),
    };
    match moments::reach(moment, member) {
        Reply::Intact => {}
        Reply::Lost => std::future::pending().await,
        Reply::Late(ms) => tokio::time::sleep(Duration::from_millis(ms)).await,
        Reply::Forged => {
            if let Ok(Answer::Fetch(Ok(mut blocks))) = wire::answer(&reply) {
                let middle = blocks.len() / 2;
                forge_body(&mut blocks[middle]);
                return wire::encode(&Answer::Fetch(Ok(blocks)));
            }
        }
    }
    reply
}

/// Adds a transaction to a block, and keeps its header.
pub(crate) fn forge_body(fetched: &mut FetchedBlock) {
    let mut data = fetched.block.data().clone();
    data.txs.push(Tx(Bytes::from_static(b"forged=1")));
    fetched.block = Block::shared(fetched.block.header().clone(), data);
}
