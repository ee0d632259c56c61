//! Simulates a leader that signs ahead: it signs a block before the previous block's signature is in the log.
//! Real leaders do this at block times of one or two milliseconds.

use actix::{Actor, Context, Handler, Recipient, ResponseFuture};
use baton_messages::raft::{Committed, ProposeBlock, ProposeError};
use baton_wiring::wiring::{Between, RaftPorts, Wiring};

/// Enables `signs_ahead`, and removes the signature from every fifth proposal.
///
/// A proposal normally carries an earlier block's signature into the log. The simulated signer takes no time,
/// so that signature is always ready. Removing the signature imitates a slow signer. The leader then signs
/// the next block while the removed signature is still missing from the log.
pub fn sign_ahead(wiring: &mut Wiring) {
    wiring.settings.executor.signs_ahead = true;
    let inner = wiring.proposals.take();
    wiring.proposals = Some(Between::new(move |ports: RaftPorts| {
        let ports = match inner {
            Some(Between(inner)) => inner(ports),
            None => ports,
        };
        RaftPorts { propose: SignatureDropper(ports.propose.clone()).start().recipient(), ..ports }
    }));
}

struct SignatureDropper(Recipient<ProposeBlock>);

impl Actor for SignatureDropper {
    type Context = Context<Self>;
}

impl Handler<ProposeBlock> for SignatureDropper {
    type Result = ResponseFuture<Result<Committed, ProposeError>>;

    fn handle(&mut self, mut message: ProposeBlock, _: &mut Context<Self>) -> Self::Result {
        if message.block.height().0 % 5 == 2 {
            message.tail = None;
        }
        let reply = self.0.send(message);
        Box::pin(
            async move { reply.await.unwrap_or_else(|error| Err(ProposeError::Unknown(error.to_string()))) },
        )
    }
}
