//! A leader that signs ahead, as with blocks of a millisecond or two.

use actix::{Actor, Context, Handler, Recipient, ResponseFuture};
use baton::wiring::{Between, RaftPorts, Wiring};
use baton_messages::raft::{Committed, ProposeBlock, ProposeError};

/// Sets `signs_ahead`. A simulated signer takes no time, so some blocks are proposed as if the last signature had not
/// been ready: from then on two signatures are outside the log.
pub fn sign_ahead(wiring: &mut Wiring) {
    wiring.settings.executor.signs_ahead = true;
    let inner = wiring.proposals.take();
    wiring.proposals = Some(Between::new(move |ports: RaftPorts| {
        let ports = match inner {
            Some(Between(inner)) => inner(ports),
            None => ports,
        };
        RaftPorts { propose: Hasty(ports.propose.clone()).start().recipient(), ..ports }
    }));
}

struct Hasty(Recipient<ProposeBlock>);

impl Actor for Hasty {
    type Context = Context<Self>;
}

impl Handler<ProposeBlock> for Hasty {
    type Result = ResponseFuture<Result<Committed, ProposeError>>;

    fn handle(&mut self, mut message: ProposeBlock, _: &mut Context<Self>) -> Self::Result {
        if message.block.height().0 % 5 == 2 {
            message.tail = None;
        }
        let asked = self.0.send(message);
        Box::pin(
            async move { asked.await.unwrap_or_else(|error| Err(ProposeError::Unknown(error.to_string()))) },
        )
    }
}
