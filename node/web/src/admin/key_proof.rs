//! Lets one of this member's keys sign the challenge of a rotation, for `baton keys rotate`.

use std::time::Duration;

use baton_messages::key_proof::{KeyProof, ProveKey};
use serde::{Deserialize, Serialize};

use crate::admin::answer::{AdminService, ask};
use crate::admin::protocol::{Kind, Refusal};

/// The route on the control API.
pub const PATH: &str = "/key-proof";

/// Time for which a member waits for an external key.
pub const SIGN_WITHIN: Duration = Duration::from_secs(15);

/// The request, on the admin socket and on the control API.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    pub prove: ProveKey,
}

pub type Reply = Result<KeyProof, Refusal>;

impl AdminService {
    pub(super) async fn prove_key(&self, Request { prove }: Request) -> Reply {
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

#[cfg(test)]
mod tests {
    use baton_messages::types::Hash;
    use serde_json::json;

    use super::*;

    #[test]
    fn request_and_reply_are_stable() {
        let [a, b, c] = [[1_u8; 32], [2; 32], [3; 32]];
        let request = Request { prove: ProveKey { address: Hash(a), challenge: Hash(b) } };
        assert_eq!(json!(request), json!({ "prove": { "address": a, "challenge": b } }));
        let reply: Reply = Ok(KeyProof { public_key: a, r: b, s: c });
        assert_eq!(json!(reply), json!({ "Ok": { "public_key": a, "r": b, "s": c } }));
    }
}
