//! The header verifier checks header signatures on full and light nodes.
//!
//! It replies to `CheckHeaders` with one verdict per header. Signature verification is the most expensive
//! header check, so the verifier runs on its own thread, in parallel with the follower. It is stateless and has
//! no access to the chain.

use std::sync::Arc;

use actix::{Actor, Context, Handler, MessageResult};
use baton_messages::chain::SignedHeader;
use baton_messages::follow::CheckHeaders;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::wire::validate::Payload;
use baton_ports::world::World;

#[derive(Debug)]
pub struct HeaderVerifier {
    world: World,
}

impl HeaderVerifier {
    /// Creates a verifier that validates timestamps against the clock of `world`.
    #[must_use]
    pub const fn new(world: World) -> Self {
        Self { world }
    }
}

impl Actor for HeaderVerifier {
    type Context = Context<Self>;
}

impl Handler<CheckHeaders> for HeaderVerifier {
    type Result = MessageResult<CheckHeaders>;

    fn handle(&mut self, message: CheckHeaders, _: &mut Context<Self>) -> Self::Result {
        let now = self.world.wall();
        let headers = message.0.iter().map(Arc::as_ref);
        if planted(Mutation::UnsignedHeaders) {
            let unsigned = |signed: &SignedHeader| signed.header.validate(now).map(|()| Payload::Wire);
            return MessageResult(headers.map(unsigned).collect());
        }
        MessageResult(headers.map(|signed| signed.validate(now)).collect())
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Header, SignedHeader, Signer};
    use baton_messages::types::{Height, Timestamp};
    use baton_messages::wire::validate::Invalid;
    use baton_ports::key::{FileKey, Key};
    use baton_ports::world::Clock;
    use bytes::Bytes;

    use super::*;

    struct FixedClock;

    impl Clock for FixedClock {
        fn now(&self) -> Timestamp {
            Timestamp(1_000)
        }
    }

    fn signed(time: u64) -> SignedHeader {
        let key = FileKey::from_seed(&[1; 32]);
        let signer = Signer::ed25519(&key.public());
        let header = Header {
            height: Height(3),
            time: Timestamp(time),
            proposer_address: signer.address.clone(),
            chain_id: "c".to_owned(),
            ..Header::default()
        };
        let [payload, _] = header.signature_payloads();
        SignedHeader { signature: key.sign(&payload).expect("it signs"), header, signer }
    }

    #[test]
    fn forged_and_future_headers_are_distinguished_from_valid_ones() {
        let forged = SignedHeader { signature: Bytes::from(vec![7; 64]), ..signed(7) };
        let another = SignedHeader { header: Header { height: Height(4), ..signed(7).header }, ..signed(7) };
        let request = [signed(7), forged, another, signed(u64::from(u32::MAX) * 1_000_000_000)];
        let request = CheckHeaders(request.map(Arc::new).into());
        let mut verifier = HeaderVerifier::new(World::new(Arc::new(FixedClock), 1));
        let MessageResult(verdicts) = verifier.handle(request, &mut Context::new());
        assert_eq!(verdicts.len(), 4, "one for each, in order");
        assert_eq!(verdicts[0], Ok(Payload::Wire));
        assert!(matches!(verdicts[1], Err(Invalid::Key(_))), "{:?}", verdicts[1]);
        assert!(matches!(verdicts[2], Err(Invalid::Key(_))), "{:?}", verdicts[2]);
        assert!(matches!(verdicts[3], Err(Invalid::FromTheFuture { .. })), "{:?}", verdicts[3]);
    }
}
