//! The rule for starting a rotation: a majority of the voters can sign with the new key.
//!
//! Every quorum then contains a member that can produce blocks. Witnesses and vote records count as voters that
//! cannot sign. If they leave no majority, every other voter must be able to sign.

use std::fmt;

use super::{Holder, KeysStatus};

/// A member that cannot sign with a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unable {
    pub name: String,
    pub reason: String,
}

impl fmt::Display for Unable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.name, self.reason)
    }
}

/// The reason why a rotation must not start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReady {
    /// The voters may be other ones than this member knows.
    #[error(
        "no leader is known, or the membership is being changed: check `baton cluster status`, then try again"
    )]
    Unstable,
    /// Too few voters can sign.
    #[error(
        "no majority can sign with the new key ({able} of {voters} voters, {required} required): {}. Repair \
         the key on these members or add it with `baton keys add`, restart them, and check `baton keys status`",
        unable.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
    )]
    Minority { able: usize, required: usize, voters: usize, unable: Vec<Unable> },
}

impl Holder {
    /// Returns the reason why this member cannot sign for `address` now.
    pub(super) fn obstacle(&self, address: &[u8]) -> Option<String> {
        match (&self.error, self.keys.iter().find(|key| key.address.0 == address)) {
            (Some(error), _) => Some(format!("did not report its keys: {error}")),
            (None, None) => Some("lacks the key".to_owned()),
            (None, Some(key)) => key.trouble.as_ref().map(|trouble| format!("cannot sign: {trouble}")),
        }
    }
}

impl KeysStatus {
    /// Checks that a rotation to `address` may start. Returns the members that could not lead afterwards.
    ///
    /// # Errors
    ///
    /// Returns an error if too few voters can sign, or if the set of voters is uncertain.
    pub fn check_rotation(&self, address: &[u8]) -> Result<Vec<Unable>, NotReady> {
        let signers = self.members.iter().filter(|member| !member.is_keyless);
        let unable = signers.clone().filter_map(|member| {
            Some(Unable { name: member.name.clone(), reason: member.obstacle(address)? })
        });
        let (unable, voting) = (unable.collect(), signers.filter(|member| member.is_voter));
        let voters = self.members.iter().filter(|member| member.is_voter).count();
        let required = voting.clone().count().clamp(1, voters / 2 + 1);
        match voting.filter(|member| member.obstacle(address).is_none()).count() {
            able if able < required => Err(NotReady::Minority { able, required, voters, unable }),
            _ if !self.is_stable => Err(NotReady::Unstable),
            _ => Ok(unable),
        }
    }
}
