//! Validation of gossiped headers and data. An item is forwarded only if it is new and valid.

use std::sync::Arc;

use actix::{Context, Handler, MessageResult};
use baton_messages::follow::{Candidate, DaHint, Origin, Piece, PieceStatus};
use baton_messages::p2p::{Gossiped, Item, Verdict};
use baton_messages::types::DaHeight;

use super::Follower;

impl Handler<Gossiped> for Follower {
    type Result = MessageResult<Gossiped>;

    fn handle(&mut self, message: Gossiped, ctx: &mut Context<Self>) -> Self::Result {
        let Gossiped { publisher, item, .. } = message;
        let (piece, hint) = match item {
            Item::Header(header) => {
                (Piece::Header(Arc::new(header.signed.clone())), DaHeight(header.da_height_hint))
            }
            Item::Data(data) => (Piece::Data(Arc::new(data.data.clone())), DaHeight(data.da_height_hint)),
        };
        let status =
            self.validate_pieces(vec![Candidate { piece, origin: Origin::Peer(publisher.0) }], ctx).pop();
        let verdict = match status {
            // Forward a conflicting header too. Other nodes have already received the first header, so they
            // can then detect the fork.
            Some(PieceStatus::New | PieceStatus::Fork) => Verdict::Accept,
            Some(PieceStatus::Invalid(_)) => Verdict::Reject,
            // Do not forward data without a matching header, because any peer could have forged it.
            Some(PieceStatus::Unproven | PieceStatus::Known | PieceStatus::Ignored) | None => Verdict::Ignore,
        };
        if verdict == Verdict::Accept
            && hint > DaHeight(0)
            && let Some(hints) = &self.links.hint
        {
            hints.do_send(DaHint(hint));
        }
        self.resume(ctx);
        MessageResult(verdict)
    }
}
