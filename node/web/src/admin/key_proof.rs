//! Lets one of this member's keys sign the challenge of a rotation, for `baton keys rotate`.

use std::time::Duration;

use baton_messages::key_proof::{KeyProof, ProveKey};
use serde::{Deserialize, Serialize};

use crate::admin::answer::{AdminService, ask};
use crate::admin::protocol::{Command, Kind, Refusal};

/// The route on the control API.
pub const PATH: &str = "/key-proof";

/// Time for which a member waits for an external key.
pub(super) const SIGN_WITHIN: Duration = Duration::from_secs(15);

/// The request, on the admin socket and on the control API.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    pub prove: ProveKey,
}

impl From<Request> for Command {
    fn from(Request { prove }: Request) -> Self {
        Self::ProveKey { address: prove.address, challenge: prove.challenge }
    }
}

pub type Reply = Result<KeyProof, Refusal>;

impl AdminService {
    pub(super) async fn prove_key(&self, prove: ProveKey) -> Reply {
        let unable = |reason: String| {
            Refusal::new(
                Kind::Unavailable,
                format!("{} cannot sign for {}: {reason}", self.node, prove.address),
            )
        };
        let signer = self.links.control.as_ref().and_then(|control| control.prove_key.as_ref());
        let signer = signer.ok_or_else(|| unable("it holds no keys".to_owned()))?;
        ask("the signer", signer, prove, SIGN_WITHIN).await?.map_err(|error| unable(error.to_string()))
    }
}
