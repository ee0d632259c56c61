//! This node's side of a difference: it stops leading and answering reads, and executes the block again.
//!
//! ```text
//! a ruling or a header differs -> evidence -> second execution -> the root is right, and the dispute ends
//!                                                              -> `wrong_root`: the member waits for its repair
//!                                                              -> `root_tie`: the chain waits for an operator
//! ```

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, WrapFuture};
use baton_messages::reason::{Kind, Reason, ReasonsFound};
use baton_messages::roots::{
    ExecuteAgain, KeepEvidence, RepeatError, RootContradicted, RootDoubted, RootReport, Ruling, TrustError,
    TrustRoot,
};
use baton_messages::types::{Height, StateRoot};
use tokio::time::Instant;
use tracing::{error, info, warn};

use super::allowance::Allowance;
use super::{RootVerifier, comparable};

/// Time that the rollback waits for the evidence.
const EVIDENCE_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout of the second execution. It is repeated after that, so a slow block must fit.
const REPEAT_TIMEOUT: Duration = Duration::from_secs(600);
/// Delay before an interrupted second execution is repeated.
const REPEAT_BACKOFF: Duration = Duration::from_secs(1);
/// Time after the second execution in which the other side of a tie may still correct itself.
const TIE_GRACE: Duration = Duration::from_secs(2);

/// A difference between this node's last root and another.
#[derive(Debug)]
pub(super) struct Dispute {
    pub(super) height: Height,
    /// The root of the first execution.
    first: StateRoot,
    /// The decided root. `None` in a tie.
    right: Option<StateRoot>,
    /// The evidence, until it is handed over.
    evidence: Option<KeepEvidence>,
    repeat: Repeat,
    /// Whether the log has the call for an operator.
    is_logged: bool,
}

/// The state of the second execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Repeat {
    Due(Instant),
    Running,
    /// The block was executed again at this time, or the engine cannot roll it back.
    Ended(Instant),
}

impl Dispute {
    fn reason(&self, own: &StateRoot) -> Reason {
        let height = self.height;
        match (self.repeat, &self.right) {
            (Repeat::Due(_) | Repeat::Running, _) => Kind::WrongRoot
                .because(format!("the engines differ on the state root after block {height}: executing it again")),
            (Repeat::Ended(_), Some(_)) => Kind::WrongRoot.because(format!(
                "this engine's state root after block {height} is not the cluster's: if full nodes follow the chain, \
                 repair or replace this member"
            )),
            (Repeat::Ended(_), None) => Kind::RootTie.because(format!(
                "this member's root after block {height} is {own}, and no root has a majority: \
                 see `baton cluster trust-root`"
            )),
        }
    }

    fn needs_operator(&self) -> bool {
        match self.repeat {
            Repeat::Ended(at) => self.right.is_some() || at.elapsed() >= TIE_GRACE,
            Repeat::Due(_) | Repeat::Running => false,
        }
    }
}

impl RootVerifier {
    /// Compares this node's root with the leader's ruling for the same block.
    pub(super) fn on_ruling(&mut self, height: Height, ruling: &Ruling) {
        let Some(own) = self.own.as_ref().filter(|own| own.height == height) else { return };
        match ruling {
            Ruling::Open | Ruling::Past => {}
            Ruling::Agreed(root) if *root == own.root && self.dispute.is_none() => {}
            Ruling::Agreed(root) => self.on_difference(Some(root.clone()), vec![root.clone()]),
            Ruling::Tie(roots) => {
                let others = roots.iter().filter(|root| **root != own.root).cloned().collect();
                self.on_difference(None, others);
            }
        }
        self.end_dispute_if_right();
    }

    /// Begins or updates the dispute about this node's last root.
    fn on_difference(&mut self, right: Option<StateRoot>, others: Vec<StateRoot>) {
        let Some(own) = &self.own else { return };
        if let Some(dispute) = self.dispute.as_mut().filter(|dispute| dispute.height == own.height) {
            dispute.right = right.or(dispute.right.take());
            return;
        }
        let height = own.height;
        warn!(height = height.0, own = %own.root, ?others, "the engines differ on a state root: executing the block again");
        self.metrics.disputes.inc();
        // An engine that may be wrong needs its check more than the chain needs its pace.
        self.allowance = Allowance::new(self.config.block_time);
        self.dispute = Some(Dispute {
            height,
            first: own.root.clone(),
            right,
            evidence: Some(KeepEvidence { height, own: own.root.clone(), others }),
            repeat: Repeat::Due(Instant::now()),
            is_logged: false,
        });
    }

    /// Ends the dispute if this node has the decided root, or has executed a later block, whose header holds it.
    fn end_dispute_if_right(&mut self) {
        let (Some(dispute), Some(own)) = (&self.dispute, &self.own) else { return };
        let is_right = own.height > dispute.height || dispute.right.as_ref() == Some(&own.root);
        if !is_right || dispute.repeat == Repeat::Running {
            return;
        }
        if dispute.right.as_ref() == Some(&dispute.first) {
            info!(height = dispute.height.0, "this node's state root is the right one");
        } else {
            info!(height = dispute.height.0, "this node has the cluster's state root again");
        }
        self.dispute = None;
    }

    pub(super) fn review_dispute(&mut self, ctx: &mut Context<Self>) {
        self.end_dispute_if_right();
        // The grant and the reads must end before the engine is rolled back.
        self.publish_dispute();
        let (Some(dispute), Some(own)) = (&mut self.dispute, &self.own) else { return };
        if dispute.needs_operator() && !std::mem::replace(&mut dispute.is_logged, true) {
            error!("{}", dispute.reason(&own.root).text);
        }
        if matches!(dispute.repeat, Repeat::Due(at) if at <= Instant::now()) {
            self.begin_repeat(ctx);
        }
    }

    fn publish_dispute(&mut self) {
        let reason =
            self.dispute.as_ref().zip(self.own.as_ref()).map(|(dispute, own)| dispute.reason(&own.root));
        if reason == self.published {
            return;
        }
        let before = std::mem::replace(&mut self.published, reason.clone());
        if let Some(barrier) = &self.links.reads {
            barrier.do_send(RootDoubted(reason.is_some()));
        }
        // The new reason comes first, so that the member never looks sound in between.
        let kind = reason.as_ref().map(|reason| reason.kind);
        if let Some(reason) = reason {
            self.links.reasons.do_send(ReasonsFound { kind: reason.kind, reasons: vec![reason] });
        }
        if let Some(before) = before.filter(|before| Some(before.kind) != kind) {
            self.links.reasons.do_send(before.kind.found(None));
        }
    }

    fn begin_repeat(&mut self, ctx: &mut Context<Self>) {
        let Some(dispute) = &mut self.dispute else { return };
        dispute.repeat = Repeat::Running;
        let height = dispute.height;
        let evidence = self.links.evidence.clone().zip(dispute.evidence.take());
        let syncer = self.syncer.clone();
        let repeated = async move {
            if let Some((recorder, evidence)) = evidence {
                // The repair matters more than the evidence.
                let _ = recorder.send(evidence).timeout(EVIDENCE_TIMEOUT).await;
            }
            let request = syncer.ok_or(RepeatError::NoRollback)?.send(ExecuteAgain { height });
            request.timeout(REPEAT_TIMEOUT).await.unwrap_or(Err(RepeatError::Interrupted))
        };
        ctx.spawn(repeated.into_actor(self).map(move |root, this, ctx| {
            this.end_repeat(height, root);
            this.review(ctx);
        }));
    }

    fn end_repeat(&mut self, height: Height, root: Result<StateRoot, RepeatError>) {
        let Some(dispute) = self.dispute.as_mut().filter(|dispute| dispute.height == height) else { return };
        dispute.repeat = Repeat::Ended(Instant::now());
        match root {
            Ok(root) if self.own.as_ref().is_some_and(|own| own.height == height) => {
                self.own = Some(RootReport { height, root: comparable(root), is_trusted: false });
            }
            Ok(_) => {}
            Err(RepeatError::NoRollback) => warn!(height = height.0, "the engine cannot roll the block back"),
            Err(RepeatError::Interrupted) => dispute.repeat = Repeat::Due(Instant::now() + REPEAT_BACKOFF),
        }
    }
}

impl Handler<RootContradicted> for RootVerifier {
    type Result = ();

    fn handle(&mut self, RootContradicted { height, own, chain }: RootContradicted, ctx: &mut Context<Self>) {
        self.own = Some(RootReport { height, root: comparable(own), is_trusted: false });
        let chain = comparable(chain);
        self.on_difference(Some(chain.clone()), vec![chain]);
        self.review(ctx);
    }
}

impl Handler<TrustRoot> for RootVerifier {
    type Result = Result<RootReport, TrustError>;

    fn handle(&mut self, _: TrustRoot, ctx: &mut Context<Self>) -> Self::Result {
        let Some(own) = &mut self.own else { return Err(TrustError::NoTie) };
        match &self.dispute {
            None if own.is_trusted => return Ok(own.clone()),
            None => return Err(TrustError::NoTie),
            Some(Dispute { right: Some(_), height, .. }) => return Err(TrustError::Outvoted(*height)),
            Some(Dispute { repeat: Repeat::Running, height, .. }) => {
                return Err(TrustError::Repeating(*height));
            }
            Some(_) => {}
        }
        warn!(height = own.height.0, root = %own.root, "an operator has named this node's state root as the right one");
        own.is_trusted = true;
        let trusted = own.clone();
        self.dispute = None;
        self.review(ctx);
        Ok(trusted)
    }
}
