//! Makes forks loud. Each raises an alert and leaves evidence, but only another voter's chain stops this node.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, MessageResult, WrapFuture};
use baton_messages::chain::{SignedHeader, Signer};
use baton_messages::follow::ForkFound;
use baton_messages::reason::Kind;
use baton_messages::supervisor::IntegrityStop;
use baton_messages::tips::{HeaderSeen, MemberTip, TipDoubted};
use baton_messages::types::{Hash, Height};
use baton_storage::{Evidence, Reader};
use tracing::{error, warn};

use super::TipVerifier;

const GUIDE: &str = "docs/operate/failures.md#the-key-signed-two-blocks";
/// Duration of an alert. Further forks in that time leave no evidence, so that a thief cannot flood the store.
const ALERT_FOR: Duration = Duration::from_secs(3_600);
/// Maximum number of headers that wait for the chain to reach their height.
const MAX_SUSPECTS: usize = 16;
/// A chain that has continued for this long after a divergence was restarted by an operator.
const STOPS_WITHIN: Duration = Duration::from_secs(10);

/// Returns the height of the divergence that ended this chain, if any. A member reports no signed header.
pub(super) fn diverged_at(reader: &Reader) -> Option<Height> {
    let ends_chain = |evidence: &Evidence| {
        evidence.second.signature.is_empty() && reader.tip().time < evidence.found.plus(STOPS_WITHIN)
    };
    reader.evidence().into_iter().find(ends_chain).map(|evidence| evidence.height)
}

impl TipVerifier {
    /// Compares another member's committed block with this node's.
    pub(super) fn compare(&mut self, member: &MemberTip, ctx: &mut Context<Self>) {
        let Some((height, other)) = member.report.block else { return };
        let differs = self.reader.hash(height).is_ok_and(|own| own.is_some_and(|own| own != other));
        if !differs || self.has_diverged {
            return;
        }
        let source = format!("member {}", member.name);
        // A learner may have joined with a foreign store. It stops itself.
        if !member.is_voter {
            if !self.is_alerting() {
                self.alert(height, other, &source);
            }
            return;
        }
        self.has_diverged = true;
        let reason = self.alert(height, other, &source);
        self.tell(TipDoubted::new(reason.clone(), true));
        // The survey lets the other side compare this block, even if its chain is the shorter one.
        let kept = self.keep(height, SignedHeader::default(), format!("{source}: {other}"));
        let survey = self.survey(height);
        let ended = tokio::time::timeout(STOPS_WITHIN / 2, futures::future::join(kept, survey));
        ctx.spawn(
            ended
                .into_actor(self)
                .map(|_, this, _| this.links.integrity_stop.do_send(IntegrityStop { reason })),
        );
    }

    /// Adds a header that may conflict with the chain, and examines all whose height the chain has reached.
    pub(super) fn suspect(&mut self, header: Option<HeaderSeen>, ctx: &mut Context<Self>) {
        self.suspects.extend(header.map(|seen| (seen.signed.header.height, seen)));
        let above = self.suspects.split_off(&self.reader.tip().height.next());
        for (height, seen) in std::mem::replace(&mut self.suspects, above) {
            let header = &seen.signed.header;
            let own = self.reader.header(height).ok().flatten();
            let own = own.filter(|own| own.proposer_address == header.proposer_address);
            if own.is_some_and(|own| own.hash() != header.hash()) && !self.is_alerting() {
                self.alert(height, header.hash(), &seen.source);
                ctx.spawn(self.keep(height, (*seen.signed).clone(), seen.source).into_actor(self));
            }
        }
        if self.suspects.len() > MAX_SUSPECTS {
            self.suspects.pop_last();
        }
        self.publish_fork();
    }

    /// Updates the metric and the reason.
    fn publish_fork(&self) {
        let Some((_, height)) = self.forked_at else { return };
        let text =
            self.is_alerting().then(|| format!("the key signed two blocks of height {height}; see {GUIDE}"));
        self.setup.metrics.forked.set(i64::from(text.is_some()));
        // If the mailbox is full, the next round repeats the reason.
        let _ = self.links.fork.try_send(Kind::Fork.found(text));
    }

    fn is_alerting(&self) -> bool {
        self.forked_at.is_some_and(|(at, _)| self.world.wall() < at.plus(ALERT_FOR))
    }

    /// Reports a fork, and returns its description.
    fn alert(&mut self, height: Height, other: Hash, source: &str) -> String {
        let own = self.reader.hash(height).ok().flatten().unwrap_or_default();
        let reason = format!(
            "the chain has forked: block {height} is {own} here, but {source} has {other}; see {GUIDE}"
        );
        error!("{reason}");
        self.forked_at = Some((self.world.wall(), height));
        self.publish_fork();
        if let Some(journal) = &self.setup.forks {
            journal.do_send(ForkFound { height, reason: reason.clone() });
        }
        reason
    }

    fn keep(
        &self,
        height: Height,
        second: SignedHeader,
        second_from: String,
    ) -> impl Future<Output = ()> + use<> {
        let signed = self.reader.signed_header(height, &second.signer).ok().flatten();
        let first = signed.unwrap_or_else(|| {
            let header = self.reader.header(height).ok().flatten().unwrap_or_default();
            SignedHeader { header, signature: Default::default(), signer: Signer::default() }
        });
        let first_from = "the chain here".to_owned();
        let found = self.world.wall().max(self.reader.tip().time);
        let writer = self.store.writer(Box::new(|_| {}));
        async move {
            let evidence = Evidence { height, first, first_from, second, second_from, found };
            if let Err(error) = writer.keep_evidence(evidence).await {
                warn!(%error, "failed to store the evidence of a fork");
            }
        }
    }
}

impl Handler<MemberTip> for TipVerifier {
    type Result = MessageResult<MemberTip>;

    fn handle(&mut self, member: MemberTip, ctx: &mut Context<Self>) -> Self::Result {
        self.compare(&member, ctx);
        MessageResult(self.report(member.report.tip))
    }
}

impl Handler<HeaderSeen> for TipVerifier {
    type Result = ();

    fn handle(&mut self, header: HeaderSeen, ctx: &mut Context<Self>) {
        self.suspect(Some(header), ctx);
    }
}
