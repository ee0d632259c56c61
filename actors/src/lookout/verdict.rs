//! Decides whether a tip is confirmed. This module does no I/O.

use std::time::Duration;

use baton_messages::tips::TipSurvey;
use baton_messages::types::Height;

/// Time for which the check waits for sources that it can do without.
pub(super) const PATIENCE: Duration = Duration::from_secs(3);

/// What DA or the peers show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Finding {
    #[default]
    Pending,
    /// Nothing that the chain lacks.
    Clear,
    /// Like `Clear`, but the DA node has deleted some of the blocks in question.
    Pruned,
    /// The source cannot be used, for this reason.
    Unknown(String),
    /// The key has signed this height above the tip.
    Signed(Height),
    /// The key has signed another block of this height.
    Conflict(Height),
}

/// The inputs of a decision.
#[derive(Clone, Copy, Debug)]
pub(super) struct Facts<'a> {
    pub(super) tip: Height,
    /// The height of the last block in the log, which may be uncommitted.
    pub(super) end: Height,
    pub(super) survey: Option<&'a TipSurvey>,
    pub(super) da: &'a Finding,
    pub(super) peers: &'a Finding,
    /// The height at which another member's chain differed, before this node stopped.
    pub(super) diverged_at: Option<Height>,
    pub(super) waits_for_da: bool,
    /// The time since the tip became unconfirmed.
    pub(super) waited: Duration,
}

/// The reason why a node must not produce.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Doubt {
    #[error("confirming the last block with DA, peers and members")]
    Looking,
    #[error("catching up with {0}")]
    Lagging(String),
    /// DA has a block that is in the log, but only an election shows that it is committed.
    #[error("applying the log")]
    Applying,
    #[error("the vote record is ahead of this node: start the other machine, or restore the chain")]
    Record,
    #[error(
        "{0} has block {1}, which this node lacks: start or join a member that has it; if none is left, restore the chain"
    )]
    Behind(&'static str, Height),
    #[error("{0} has another block {1} than this node: find out which chain is right")]
    Conflict(&'static str, Height),
    #[error("neither DA nor a member confirms the last block: {0}")]
    Blind(String),
}

impl Doubt {
    /// Returns whether the doubt ends without an operator.
    pub(super) const fn is_passing(&self) -> bool {
        matches!(self, Self::Looking | Self::Lagging(_) | Self::Applying)
    }
}

/// Returns the source that confirms the tip, or `None` if the node may produce although none does.
///
/// A member's word outranks DA and peers, because a thief of the key can write to those.
pub(super) fn judge(facts: Facts<'_>) -> Result<Option<&str>, Doubt> {
    let Facts { tip, end, survey, da, peers, waits_for_da, .. } = facts;
    let members = survey.map_or(&[][..], |survey| &survey.members);
    if let Some(member) = members.iter().find(|member| member.report.vouches && member.report.tip <= end) {
        return Ok(Some(&member.name));
    }
    if let Some(height) = facts.diverged_at {
        return Err(Doubt::Conflict("a member", height));
    }
    if let Some(member) = members.iter().find(|member| member.report.tip > end) {
        return Err(Doubt::Lagging(member.name.clone()));
    }
    if survey.is_some_and(|survey| survey.is_record_ahead && !survey.follows) {
        return Err(Doubt::Record);
    }
    for (source, finding) in [("DA", da), ("a peer", peers)] {
        match *finding {
            Finding::Conflict(height) => return Err(Doubt::Conflict(source, height)),
            Finding::Signed(height) if height > end => return Err(Doubt::Behind(source, height)),
            _ => {}
        }
    }
    let is_patient = facts.waited < PATIENCE;
    let is_open =
        *peers == Finding::Pending || survey.is_none_or(|survey| survey.is_record_unread && is_patient);
    let unconfirmed = |doubt| if waits_for_da { Err(doubt) } else { Ok(None) };
    match da {
        _ if is_open && is_patient => Err(Doubt::Looking),
        _ if is_open => unconfirmed(Doubt::Looking),
        Finding::Signed(height) if *height > tip => Err(Doubt::Applying),
        Finding::Pruned if waits_for_da => {
            Err(Doubt::Blind("the DA node has deleted the blocks to check".to_owned()))
        }
        Finding::Clear | Finding::Pruned => Ok(Some("DA")),
        Finding::Unknown(reason) => unconfirmed(Doubt::Blind(reason.clone())),
        _ if is_patient => Err(Doubt::Looking),
        _ => unconfirmed(Doubt::Looking),
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::tips::MemberTip;

    use super::Finding::{Clear, Conflict, Pending, Pruned, Signed, Unknown};
    use super::*;

    fn facts<'a>(survey: &'a TipSurvey, da: &'a Finding) -> Facts<'a> {
        let (tip, end, survey) = (Height(5), Height(6), Some(survey));
        Facts { tip, end, survey, da, peers: &Clear, diverged_at: None, waits_for_da: true, waited: PATIENCE }
    }

    fn beside(tip: u64, vouches: bool) -> TipSurvey {
        let (mut member, mut survey) = (MemberTip::default(), TipSurvey::default());
        (member.name, member.report.tip, member.report.vouches) = ("b".to_owned(), Height(tip), vouches);
        survey.members.push(member);
        survey
    }

    #[test]
    fn evidence_stops_every_node_and_ignorance_only_those_that_wait() {
        let (survey, behind) = (beside(5, false), Err(Doubt::Behind("DA", Height(7))));
        for (da, waiting, trying) in [
            (Clear, true, Ok(Some("DA"))),
            (Pruned, false, Ok(Some("DA"))),
            (Pending, false, Ok(None)),
            (Unknown(String::new()), false, Ok(None)),
            (Signed(Height(5)), false, Ok(None)),
            (Signed(Height(6)), false, Err(Doubt::Applying)),
            (Signed(Height(7)), false, behind),
            (Conflict(Height(2)), false, Err(Doubt::Conflict("DA", Height(2)))),
        ] {
            assert_eq!(judge(facts(&survey, &da)).is_ok(), waiting, "{da:?}");
            assert_eq!(judge(Facts { waits_for_da: false, ..facts(&survey, &da) }), trying, "{da:?}");
        }
        let early = Facts { waits_for_da: false, waited: Duration::ZERO, ..facts(&survey, &Pending) };
        assert_eq!(judge(early), Err(Doubt::Looking));
    }

    #[test]
    fn a_confirmed_member_outranks_da_once_the_log_has_its_tip() {
        assert_eq!(judge(facts(&beside(6, true), &Conflict(Height(2)))), Ok(Some("b")));
        assert_eq!(judge(facts(&beside(7, true), &Clear)), Err(Doubt::Lagging("b".to_owned())));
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
