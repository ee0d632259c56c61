//! Checks the proposals that a node's producers send to Raft (P6, hazard A6).
//!
//! The engine must have executed the parent of each proposed block.
//!
//! While the outcome of a proposal is unknown, the producer may only repeat the same block. It must not
//! propose a *sibling*, which is a different block of the same height.

use actix::{Actor, ActorFutureExt, Context, Handler, Recipient, ResponseActFuture, WrapFuture};
use baton_messages::raft::{Committed, ProposeBlock, ProposeError};
use baton_messages::types::{Grant, Hash, Height};

use super::observe::Executions;

/// An actor that forwards proposals to Raft, and tracks the proposal whose outcome is unknown.
pub(super) struct Proposals {
    index: usize,
    to: Recipient<ProposeBlock>,
    executions: Executions,
    undecided: Option<(Grant, Height, Hash)>,
}

impl Proposals {
    pub(super) const fn new(index: usize, to: Recipient<ProposeBlock>, executions: Executions) -> Self {
        Self { index, to, executions, undecided: None }
    }
}

impl Actor for Proposals {
    type Context = Context<Self>;
}

impl Handler<ProposeBlock> for Proposals {
    type Result = ResponseActFuture<Self, Result<Committed, ProposeError>>;

    fn handle(&mut self, message: ProposeBlock, _: &mut Context<Self>) -> Self::Result {
        let (grant, height, hash) = (message.grant, message.block.height(), message.block.hash());
        let executed = self.executions.reached();
        assert!(
            height <= executed.next(),
            "P6: n{} proposed block {height}, and has executed {executed}",
            self.index
        );
        let before = self.undecided;
        let sibling = before.filter(|(under, at, what)| *under == grant && *at == height && *what != hash);
        if sibling.is_none() {
            self.undecided = Some((grant, height, hash));
        }
        let reply = self.to.send(message).into_actor(self);
        Box::pin(reply.map(move |answer, this, _| {
            let answer = answer.unwrap_or_else(|error| Err(ProposeError::Unknown(error.to_string())));
            if let Some((.., what)) = sibling {
                // The sibling is allowed if Raft replies that the producer's term is over. Raft appends
                // nothing in this case, and the producer may not have known yet that its term had ended.
                let is_over =
                    matches!(&answer, Err(ProposeError::NotLeader { term, .. }) if *term > grant.term);
                assert!(
                    is_over,
                    "A6: n{} proposed {hash} at height {height}, and does not know what became of {what}",
                    this.index
                );
                return answer;
            }
            match &answer {
                Ok(_) | Err(ProposeError::Refused { .. }) => this.undecided = None,
                // Nothing was appended, so an earlier undecided proposal remains undecided.
                Err(
                    ProposeError::NotLeader { .. }
                    | ProposeError::NoQuorum
                    | ProposeError::NoRoom(_)
                    | ProposeError::OtherRules(_),
                ) => {
                    this.undecided = before;
                }
                Err(ProposeError::Unknown(_) | ProposeError::Stopped(_)) => {}
            }
            answer
        }))
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Block, Data, Header};
    use baton_messages::command::ForcedPosition;
    use baton_messages::types::{Term, Timestamp};

    use super::*;
    use crate::{probe, sim_run};

    const GRANT: Grant = Grant { term: Term(6) };

    /// Returns a proposal for height 1. Proposals with different times are siblings.
    fn proposal(time: u64) -> ProposeBlock {
        let header = Header { height: Height(1), time: Timestamp(time), ..Header::default() };
        let block = Block::shared(header, Data::default());
        ProposeBlock { grant: GRANT, block, tail: None, forced: ForcedPosition::default() }
    }

    /// Proposes a sibling of an undecided block, and lets Raft reply with `answer`. Returns whether the check
    /// allows the sibling.
    fn passes(answer: ProposeError) -> bool {
        sim_run(1, || async move {
            let mut answers = vec![answer, ProposeError::Unknown("raft stopped".to_owned())];
            let (raft, _) = probe(move |_: &ProposeBlock| Err(answers.pop().expect("asked twice")));
            let between = Proposals::new(0, raft, Executions::default()).start();
            assert!(between.send(proposal(1)).await.expect("it lives").is_err());
            between.send(proposal(2)).await.is_ok()
        })
    }

    #[test]
    fn a_sibling_of_an_undecided_block_needs_a_new_term() {
        let refused = |term| ProposeError::NotLeader { term: Term(term), reason: String::new() };
        assert!(passes(refused(7)), "nothing is appended in term 6 any more");
        for answer in [refused(6), ProposeError::NoQuorum, ProposeError::Unknown(String::new())] {
            assert!(!passes(answer.clone()), "{answer}");
        }
    }
}
