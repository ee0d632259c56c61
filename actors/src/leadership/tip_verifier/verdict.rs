//! Decides whether a tip is confirmed. This module does no I/O.

use std::time::Duration;

use baton_messages::mutation::{Mutation, planted};
use baton_messages::tips::{MemberTip, TipSurvey};
use baton_messages::types::Height;

use super::findings::Findings;

/// Time for which the check waits for sources that it can do without.
pub(super) const PATIENCE: Duration = Duration::from_secs(3);

/// The result of a search in one source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Finding {
    #[default]
    Pending,
    /// Nothing that the chain lacks.
    Clear,
    /// Like `Clear`, but the DA node has deleted some of the blocks in question.
    Pruned,
    /// Like `Clear`, but the DA node's head is from shortly before the question.
    Early,
    /// The source cannot be used, for this reason.
    Unknown(String),
    /// The key has signed this height above the tip.
    Signed(Height),
    /// The key has signed another block of this height.
    Conflict(Height),
}

impl Finding {
    /// Returns whether the source has a block that a log with this last block lacks.
    pub(super) fn refutes(&self, end: Height) -> bool {
        match *self {
            Self::Conflict(_) => true,
            Self::Signed(height) => height > end,
            _ => false,
        }
    }

    /// Returns whether the chain has reached the signed block since the search. Another key may count now.
    pub(super) fn is_overtaken(&self, tip: Height) -> bool {
        matches!(*self, Self::Signed(height) if height <= tip)
    }
}

/// The inputs of a decision.
#[derive(Clone, Copy, Debug)]
pub(super) struct Facts<'a> {
    pub(super) tip: Height,
    /// The height of the last block in the log, which may be uncommitted.
    pub(super) end: Height,
    pub(super) survey: Option<&'a TipSurvey>,
    /// The highest tip that a voter has reported, in this survey or an earlier one.
    pub(super) voters_tip: Height,
    /// Whether a member has met a later run of this store, according to this survey or an earlier one.
    pub(super) is_outlived: bool,
    pub(super) da: &'a Finding,
    pub(super) peers: &'a Finding,
    /// `Clear` without an archive. A search ends in bounded time, with `Unknown` if the archive is unreachable.
    pub(super) archive: &'a Finding,
    /// See [`Findings::moved_to`].
    pub(super) moved_to: Option<&'a str>,
    /// The finding of the other members' DA nodes.
    pub(super) shared: &'a Finding,
    /// Whether a current DA node has shown nothing beyond the finding.
    pub(super) has_read_all: bool,
    /// The time since which enough voters for an election reply.
    pub(super) with_voters: Option<Duration>,
    /// Whether a new cluster already has a leader, although this node has yet to hear from the other voters.
    pub(super) is_trying: bool,
    /// The height at which another member's chain differed, before this node stopped.
    pub(super) diverged_at: Option<Height>,
    /// The time since the tip became unconfirmed.
    pub(super) waited: Duration,
}

/// The reason why a node must not produce.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Doubt {
    #[error("confirming the last block with DA, peers and members")]
    Looking,
    #[error("waiting for the next DA block, to confirm the last block")]
    Early,
    #[error("confirming the last block with the archive")]
    Archive,
    #[error("catching up with {0}")]
    Lagging(String),
    /// DA has a block that is in the log, but only an election shows that it is committed.
    #[error("applying the log")]
    Applying,
    /// An election brings this node's log to the members that can check it, or shows which of them are running.
    #[error("confirming the last block with the other members")]
    Electing,
    #[error("the leader lacks entries that this node has committed: its majority runs on old disks")]
    Contradicted,
    #[error("the vote record is ahead of this node: start the other machine, or restore the chain")]
    Record,
    #[error("a member has met a later run of this store: the disk was copied or restored")]
    Outlived,
    #[error(
        "{0} has block {1}, which this node lacks: start or join a member that has it; if none is left, restore the chain"
    )]
    Behind(&'static str, Height),
    #[error(
        "{0} has block {1}, which this node lacks, and the chain has moved to the DA network {2:?}: start or join a member \
         that has the block; if none is left, restore the chain with a da.address on that network"
    )]
    Moved(&'static str, Height, String),
    #[error("{0} has another block {1} than this node: find out which chain is right")]
    Conflict(&'static str, Height),
    #[error("neither DA nor a member confirms the last block: {0}")]
    Blind(String),
}

impl Doubt {
    pub(super) fn pruned() -> Self {
        Self::Blind("the DA node has deleted the blocks to check".to_owned())
    }

    /// Returns whether the doubt ends without an operator.
    pub(super) const fn is_passing(&self) -> bool {
        matches!(
            self,
            Self::Looking | Self::Early | Self::Archive | Self::Lagging(_) | Self::Applying | Self::Electing
        )
    }

    /// Returns whether a log with this doubt must not win an election.
    pub(super) const fn abstains(&self) -> bool {
        !matches!(self, Self::Applying | Self::Electing)
    }
}

/// Returns the doubt that keeps this node from voting for a witness: the one that it would have with the witness's log.
fn doubt_witness(facts: Facts<'_>, witness: &MemberTip) -> Option<Doubt> {
    let logged = witness.evidence.as_ref().map_or(Height(0), |evidence| evidence.log_end);
    let end = facts.end.max(witness.report.tip).max(logged);
    judge(Facts { end, ..facts }).err().filter(Doubt::abstains)
}

/// Returns the names of the witnesses for which an unconfirmed node may vote.
pub(super) fn supported_witnesses(facts: Facts<'_>) -> Vec<String> {
    let members = facts.survey.iter().flat_map(|survey| &survey.members);
    let supported = members.filter(|member| member.is_witness && doubt_witness(facts, member).is_none());
    supported.map(|witness| witness.name.clone()).collect()
}

fn is_outlived(facts: Facts<'_>) -> bool {
    facts.is_outlived && !planted(Mutation::OutlivedProduces)
}

/// Returns whether an unconfirmed node must vote for nobody. Its later run may have stored entries that a candidate lacks.
pub(super) fn has_lost_vote(facts: Facts<'_>) -> bool {
    let mut members = facts.survey.iter().flat_map(|survey| &survey.members);
    is_outlived(facts) && !members.any(|member| member.report.vouches)
}

/// Returns the source that confirms the tip, or `None` if the node may produce although none does.
///
/// A member's word outranks all other sources, because a thief of the key can write to those.
pub(super) fn judge(facts: Facts<'_>) -> Result<Option<&str>, Doubt> {
    let Facts { tip, end, survey, da, peers, archive, moved_to, shared, .. } = facts;
    let members = survey.map_or(&[][..], |survey| &survey.members);
    if survey.is_some_and(|survey| survey.is_contradicted) {
        return Err(Doubt::Contradicted);
    }
    if let Some(member) = members.iter().find(|member| member.report.vouches && member.report.tip <= end) {
        return Ok(Some(&member.name));
    }
    if let Some(height) = facts.diverged_at {
        return Err(Doubt::Conflict("a member", height));
    }
    if let Some(member) = members.iter().find(|member| member.report.tip > end) {
        // This node catches up with a witness only by electing it.
        let refusal = if member.is_witness { doubt_witness(facts, member) } else { None };
        return Err(refusal.unwrap_or_else(|| Doubt::Lagging(member.name.clone())));
    }
    if survey.is_some_and(|survey| survey.is_record_ahead && !survey.follows) {
        return Err(Doubt::Record);
    }
    let findings = Findings { da, peers, archive, members: shared, moved_to };
    if let Some(doubt) = findings.refutation(end) {
        return Err(doubt);
    }
    if facts.voters_tip > end {
        return Err(Doubt::Behind("a member", facts.voters_tip));
    }
    if is_outlived(facts) {
        return Err(Doubt::Outlived);
    }
    if *archive == Finding::Pending || (archive.is_overtaken(tip) && !facts.is_trying) {
        return Err(Doubt::Archive);
    }
    let source = judge_by_da(facts)?;
    // The log's blocks may change the key, and so reveal a later header in the archive.
    if matches!(archive, Finding::Signed(_)) && !facts.is_trying {
        return Err(Doubt::Applying);
    }
    Ok(source)
}

/// Judges a log that no source refutes. Only DA can confirm it, because the other sources may lag.
fn judge_by_da(facts: Facts<'_>) -> Result<Option<&str>, Doubt> {
    let Facts { tip, end, survey, da, peers, shared, .. } = facts;
    let is_patient = facts.waited < PATIENCE;
    let is_open =
        *peers == Finding::Pending || survey.is_none_or(|survey| survey.is_record_unread && is_patient);
    if is_open {
        return Err(Doubt::Looking);
    }
    let unconfirmed = |doubt| {
        if *shared == Finding::Clear && !planted(Mutation::BlindAbstains) {
            Err(Doubt::Electing)
        } else {
            Err(doubt)
        }
    };
    match da {
        Finding::Signed(height) if *height > tip && facts.has_read_all => Err(Doubt::Applying),
        // The unread DA blocks may have a header that the log lacks.
        Finding::Signed(height) if *height > tip => unconfirmed(Doubt::Looking),
        Finding::Pruned => unconfirmed(Doubt::pruned()),
        // A confirmed member outranks all evidence, so the voters report theirs first.
        Finding::Clear => match facts.with_voters {
            Some(time) if *shared != Finding::Pending || time >= PATIENCE => Ok(Some("DA")),
            // The voters of a new cluster are unknown until its first election.
            _ if facts.is_trying || end == Height(0) => Ok(None),
            Some(_) => Err(Doubt::Looking),
            None => Err(Doubt::Electing),
        },
        Finding::Early => unconfirmed(Doubt::Early),
        Finding::Unknown(reason) => unconfirmed(Doubt::Blind(reason.clone())),
        _ if is_patient => Err(Doubt::Looking),
        _ => unconfirmed(Doubt::Looking),
    }
}

#[cfg(test)]
mod tests {
    use super::Finding::{Clear, Conflict, Pending, Pruned, Signed, Unknown};
    use super::*;

    static BLIND: Finding = Unknown(String::new());

    fn facts<'a>(survey: &'a TipSurvey, da: &'a Finding) -> Facts<'a> {
        let tip = Height(5);
        let end = Height(6);
        let survey = Some(survey);
        Facts {
            tip,
            end,
            survey,
            voters_tip: Height(0),
            is_outlived: false,
            da,
            peers: &Clear,
            archive: &Clear,
            moved_to: None,
            shared: &BLIND,
            has_read_all: true,
            with_voters: Some(Duration::ZERO),
            is_trying: false,
            diverged_at: None,
            waited: PATIENCE,
        }
    }

    fn beside(tip: u64, vouches: bool) -> TipSurvey {
        let mut member = MemberTip::default();
        let mut survey = TipSurvey::default();
        member.name = "b".to_owned();
        member.report.tip = Height(tip);
        member.report.vouches = vouches;
        survey.members.push(member);
        survey
    }

    #[test]
    fn only_a_clear_da_node_confirms_a_tip() {
        let survey = beside(5, false);
        for (da, verdict) in [
            (Clear, Ok(Some("DA"))),
            (Pruned, Err(Doubt::pruned())),
            (Pending, Err(Doubt::Looking)),
            (Finding::Early, Err(Doubt::Early)),
            (Unknown(String::new()), Err(Doubt::Blind(String::new()))),
            (Signed(Height(5)), Err(Doubt::Looking)),
            (Signed(Height(6)), Err(Doubt::Applying)),
            (Signed(Height(7)), Err(Doubt::Behind("DA", Height(7)))),
            (Conflict(Height(2)), Err(Doubt::Conflict("DA", Height(2)))),
        ] {
            assert_eq!(judge(facts(&survey, &da)), verdict, "{da:?}");
        }
    }

    #[test]
    fn the_archive_refutes_or_delays_but_never_confirms() {
        let survey = beside(5, false);
        for (archive, verdict) in [
            (Clear, Ok(Some("DA"))),
            (Unknown(String::new()), Ok(Some("DA"))),
            (Pending, Err(Doubt::Archive)),
            (Signed(Height(5)), Err(Doubt::Archive)),
            (Signed(Height(6)), Err(Doubt::Applying)),
            (Signed(Height(7)), Err(Doubt::Behind("the archive", Height(7)))),
            (Conflict(Height(5)), Err(Doubt::Conflict("the archive", Height(5)))),
        ] {
            let with_da = Facts { archive: &archive, ..facts(&survey, &Clear) };
            let without_da = Facts { da: &BLIND, ..with_da };
            assert_eq!(judge(with_da), verdict, "{archive:?}");
            assert!(judge(without_da).is_err(), "{archive:?}");
            assert!(judge(Facts { is_trying: true, ..without_da }).is_err(), "{archive:?}");
            let vouching = beside(6, true);
            assert_eq!(judge(Facts { survey: Some(&vouching), ..without_da }), Ok(Some("b")), "{archive:?}");
        }
    }

    #[test]
    fn a_blind_member_judges_by_the_evidence_of_the_others() {
        let survey = beside(5, false);
        for (shared, doubt) in [
            (Signed(Height(7)), Doubt::Behind("another member's DA", Height(7))),
            (Pending, Doubt::Blind(String::new())),
            (Clear, Doubt::Electing),
        ] {
            assert_eq!(judge(Facts { shared: &shared, ..facts(&survey, &BLIND) }), Err(doubt));
        }
    }

    #[test]
    fn a_clear_da_node_waits_for_the_voters_but_not_for_ever() {
        let survey = beside(5, false);
        let clear = Facts { shared: &Pending, ..facts(&survey, &Clear) };
        assert_eq!(judge(Facts { with_voters: None, ..clear }), Err(Doubt::Electing));
        assert_eq!(judge(clear), Err(Doubt::Looking));
        assert_eq!(judge(Facts { with_voters: Some(PATIENCE), ..clear }), Ok(Some("DA")));
    }

    #[test]
    fn a_witness_is_judged_like_a_log_of_this_node() {
        let mut survey = beside(8, false);
        survey.members[0].is_witness = true;
        for (da, has_read_all, is_supported) in [
            (Signed(Height(8)), true, true),
            (Signed(Height(8)), false, false),
            (Signed(Height(9)), true, false),
            (Pending, false, false),
            (Unknown(String::new()), false, false),
        ] {
            let supported = supported_witnesses(Facts { has_read_all, ..facts(&survey, &da) });
            assert_eq!(supported.len(), usize::from(is_supported), "{da:?}");
        }
        assert_eq!(judge(facts(&survey, &Signed(Height(9)))), Err(Doubt::Behind("DA", Height(9))));
        survey.members[0].report.vouches = true;
        assert_eq!(supported_witnesses(facts(&survey, &BLIND)), ["b"], "a failover needs no DA");
    }

    #[test]
    fn a_confirmed_member_outranks_da_once_the_log_has_its_tip() {
        assert_eq!(judge(facts(&beside(6, true), &Conflict(Height(2)))), Ok(Some("b")));
        assert_eq!(judge(facts(&beside(7, true), &Clear)), Err(Doubt::Lagging("b".to_owned())));
    }

    #[test]
    fn evidence_of_a_member_counts_after_that_member_has_gone() {
        let alone = TipSurvey::default();
        let blind = facts(&alone, &BLIND);
        assert_eq!(judge(Facts { voters_tip: Height(6), ..blind }), Err(Doubt::Blind(String::new())));
        assert_eq!(
            judge(Facts { voters_tip: Height(7), ..blind }),
            Err(Doubt::Behind("a member", Height(7)))
        );
        assert_eq!(judge(Facts { is_outlived: true, ..blind }), Err(Doubt::Outlived));
        let vouching = beside(6, true);
        assert_eq!(judge(Facts { survey: Some(&vouching), is_outlived: true, ..blind }), Ok(Some("b")));
        assert!(has_lost_vote(Facts { is_outlived: true, ..blind }));
        assert!(!has_lost_vote(Facts { voters_tip: Height(7), ..blind }), "a lagging member still votes");
        assert!(!has_lost_vote(Facts { survey: Some(&vouching), is_outlived: true, ..blind }));
    }

    #[test]
    fn peers_the_record_and_an_earlier_divergence_outrank_a_clear_da_layer() {
        let mut survey = beside(5, false);
        let clear = facts(&survey, &Clear);
        assert_eq!(
            judge(Facts { peers: &Signed(Height(7)), ..clear }),
            Err(Doubt::Behind("a peer", Height(7)))
        );
        assert_eq!(judge(Facts { peers: &Pending, ..clear }), Err(Doubt::Looking));
        assert_eq!(
            judge(Facts { diverged_at: Some(Height(3)), ..clear }),
            Err(Doubt::Conflict("a member", Height(3)))
        );
        survey.is_record_ahead = true;
        assert_eq!(judge(facts(&survey, &Clear)), Err(Doubt::Record));
    }
}
