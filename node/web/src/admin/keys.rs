//! The chain's proposer and the members' keys, for `baton keys status` and `baton keys rotate`.

mod majority;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use actix::Recipient;
use baton_messages::cluster::{MemberKeys, SurveyKeys};
use baton_messages::signer::{KeyView, MAX_UNSIGNED_TAIL};
use baton_messages::status::NodeStatus;
use baton_messages::types::Height;
use baton_storage::{Reader, StoreError};
use serde::{Deserialize, Serialize};

pub use self::majority::NotReady;
use crate::admin::answer::ask;
use crate::admin::protocol::{Kind, Refusal};
use crate::admin::queue::Hex;
use crate::admin::status::leader;

/// The sources of a [`KeysStatus`].
#[derive(Clone, Debug)]
pub struct Keys {
    /// Collects the keys of all members. Handled by Raft.
    pub survey: Recipient<SurveyKeys>,
    pub reader: Reader,
}

/// The end of the chain, as one member has stored it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signing {
    /// The height of the tip.
    pub height: u64,
    /// The address of the tip's proposer, or of the genesis's before the first block.
    pub proposer: Hex,
    /// The highest block whose signature is in the log.
    pub signed: Option<SignedBlock>,
}

/// A block with a signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedBlock {
    pub height: u64,
    pub proposer: Hex,
    /// The state root before the block, unless it is longer than a hash.
    pub app_hash: Option<Hex>,
}

/// The keys of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeysStatus {
    #[serde(flatten)]
    pub signing: Signing,
    /// Whether a leader is known and no membership change is in progress.
    pub is_stable: bool,
    /// All members by name, including witnesses and vote records.
    pub members: Vec<Holder>,
}

/// One member and its keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    pub name: String,
    pub is_voter: bool,
    /// Whether the member is a witness or a vote record, which never sign.
    pub is_keyless: bool,
    /// The reason why the member's keys are unknown.
    pub error: Option<String>,
    /// The member's keys, and the needed keys that it lacks.
    pub keys: Vec<KeyStatus>,
}

/// One key on one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyStatus {
    pub address: Hex,
    /// Whether the key signs the next block, or a block that DA has not included yet.
    pub needed: bool,
    /// The reason why the member cannot sign with the key now.
    pub trouble: Option<String>,
}

impl From<&KeyView> for KeyStatus {
    fn from(key: &KeyView) -> Self {
        Self { address: Hex(key.signer.address.to_vec()), needed: key.needed, trouble: key.trouble.clone() }
    }
}

impl Keys {
    pub(super) fn signing(&self) -> Result<Signing, StoreError> {
        let height = self.reader.tip().height.0;
        let proposer = Hex(self.reader.tip_proposer()?.to_vec());
        Ok(Signing { height, proposer, signed: self.last_signed(height)? })
    }

    fn last_signed(&self, tip: u64) -> Result<Option<SignedBlock>, StoreError> {
        for height in (tip.saturating_sub(MAX_UNSIGNED_TAIL)..=tip).rev() {
            if self.reader.signature(Height(height))?.is_some() {
                return Ok(self.reader.header(Height(height))?.map(|header| SignedBlock {
                    height,
                    proposer: Hex(header.proposer_address.to_vec()),
                    app_hash: (header.app_hash.len() <= 32).then(|| Hex(header.app_hash.to_vec())),
                }));
            }
        }
        Ok(None)
    }

    /// Refuses to give a vote to a learner that reports its keys, and lacks the one that the chain has rotated to.
    pub(super) async fn check_new_voters(&self, names: &[String], within: Duration) -> Result<(), Refusal> {
        let proposer = self.reader.tip_proposer().map_err(|error| Refusal::new(Kind::Unavailable, error))?;
        if proposer == self.reader.genesis().proposer_address {
            return Ok(());
        }
        // A member also lists the needed keys that it lacks, without their public keys. A witness lists none.
        let is_proposer = |key: &KeyView| key.signer.address == proposer && !key.signer.pub_key.is_empty();
        for MemberKeys { member, is_voter, keys, .. } in ask("raft", &self.survey, SurveyKeys, within).await?
        {
            let lacks_key = keys.is_ok_and(|keys| !keys.is_empty() && !keys.iter().any(is_proposer));
            if lacks_key && !is_voter && names.contains(&member) {
                let message = format!(
                    "{member} lacks the proposer's key {}, so it could never lead: run `baton keys add` there and \
                     restart it, or add --force",
                    hex::encode(&proposer)
                );
                return Err(Refusal::new(Kind::Refused, message));
            }
        }
        Ok(())
    }

    pub(super) async fn status(&self, node: &NodeStatus, within: Duration) -> Result<KeysStatus, Refusal> {
        let survey = ask("raft", &self.survey, SurveyKeys, within).await?;
        let signing = self.signing().map_err(|error| Refusal::new(Kind::Unavailable, error))?;
        KeysStatus::new(signing, node, &survey)
    }
}

impl KeysStatus {
    /// Joins the survey with the membership, which also has the vote records.
    fn new(signing: Signing, node: &NodeStatus, survey: &[MemberKeys]) -> Result<Self, Refusal> {
        let cluster = node.cluster.as_ref().filter(|cluster| !cluster.members.is_empty());
        let cluster = cluster.ok_or_else(|| {
            Refusal::new(Kind::Unavailable, "this node does not know the cluster's members yet")
        })?;
        let holders = cluster.members.iter().map(|view| {
            let (name, is_keyless) =
                (view.member.name.clone(), view.member.witness || view.member.is_record());
            let (keys, error) =
                match survey.iter().find(|reply| reply.member == name).map(|reply| &reply.keys) {
                    _ if is_keyless => (vec![], None),
                    Some(Ok(keys)) => (keys.iter().map(KeyStatus::from).collect(), None),
                    Some(Err(error)) => (vec![], Some(error.clone())),
                    None => (vec![], Some("no reply".to_owned())),
                };
            Holder { name, is_voter: view.voter, is_keyless, error, keys }
        });
        let mut members: Vec<_> = holders.collect();
        members.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(Self { signing, is_stable: !cluster.joint && leader(node).is_some(), members })
    }
}

impl fmt::Display for Signing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "proposer {}", hex::encode(&self.proposer.0))?;
        match &self.signed {
            Some(signed) => writeln!(f, "   signed up to {} of {}", signed.height, self.height),
            None => writeln!(f),
        }
    }
}

/// Lists each key with its state on each member.
impl fmt::Display for KeysStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.signing)?;
        let mut needed = BTreeMap::from([(&self.signing.proposer, true)]);
        for key in self.members.iter().flat_map(|member| &member.keys) {
            *needed.entry(&key.address).or_default() |= key.needed;
        }
        let width = self.members.iter().map(|member| member.name.chars().count()).max().unwrap_or(0);
        for (address, is_needed) in needed {
            let purpose = if *address == self.signing.proposer {
                "the proposer"
            } else if is_needed {
                "needed for the next block, or for blocks that DA has not included"
            } else {
                "not needed now (awaits a rotation, or was replaced)"
            };
            writeln!(f, "\nkey {}: {purpose}", hex::encode(&address.0))?;
            for member in self.members.iter().filter(|member| !member.is_keyless) {
                let role = if member.is_voter { "voter" } else { "learner" };
                let state = member.obstacle(&address.0).unwrap_or_else(|| "can sign".to_owned());
                writeln!(f, "  {:<width$}  {role:<7}  {state}", member.name)?;
            }
        }
        Ok(())
    }
}
