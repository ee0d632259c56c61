//! The one list of sources that can show a later signed block, and what each has shown. This module does no I/O.

use baton_messages::types::Height;

use super::verdict::{Doubt, Finding};

/// A place that can have a signed block which this node lacks. Only a header with a valid signature of the next
/// block's key counts, whichever source shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    Da,
    Peers,
    Archive,
    /// The headers that other members have found.
    Members,
}

impl Source {
    /// All sources, in the order in which their evidence is reported.
    pub const ALL: [Self; 4] = [Self::Da, Self::Peers, Self::Archive, Self::Members];

    /// Returns the name under which refusals cite the source.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Da => "DA",
            Self::Peers => "a peer",
            Self::Archive => "the archive",
            Self::Members => "another member's DA",
        }
    }
}

/// The finding of every [`Source`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Findings<'a> {
    pub(super) da: &'a Finding,
    pub(super) peers: &'a Finding,
    pub(super) archive: &'a Finding,
    pub(super) members: &'a Finding,
    /// The DA network that the archive names, if this node has recorded another one. The name is unsigned, so it only
    /// explains a signed block.
    pub(super) moved_to: Option<&'a str>,
}

impl Findings<'_> {
    const fn of(&self, source: Source) -> &Finding {
        match source {
            Source::Da => self.da,
            Source::Peers => self.peers,
            Source::Archive => self.archive,
            Source::Members => self.members,
        }
    }

    /// Returns the first evidence against a log with the last block `end`.
    pub(super) fn refutation(&self, end: Height) -> Option<Doubt> {
        let source = Source::ALL.into_iter().find(|source| self.of(*source).refutes(end))?;
        let moved_to = self.moved_to.filter(|_| self.archive.refutes(end));
        match (self.of(source), moved_to) {
            (Finding::Conflict(height), _) => Some(Doubt::Conflict(source.name(), *height)),
            (Finding::Signed(height), None) => Some(Doubt::Behind(source.name(), *height)),
            (Finding::Signed(height), Some(network)) => {
                Some(Doubt::Moved(source.name(), *height, network.to_owned()))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Finding::{Clear, Conflict, Pending, Signed, Unknown};
    use super::*;

    const END: Height = Height(6);
    const CLEAR: Findings<'static> =
        Findings { da: &Clear, peers: &Clear, archive: &Clear, members: &Clear, moved_to: None };

    fn only(source: Source, finding: &Finding) -> Findings<'_> {
        match source {
            Source::Da => Findings { da: finding, ..CLEAR },
            Source::Peers => Findings { peers: finding, ..CLEAR },
            Source::Archive => Findings { archive: finding, ..CLEAR },
            Source::Members => Findings { members: finding, ..CLEAR },
        }
    }

    #[test]
    fn every_source_refutes_by_the_same_rule() {
        for source in Source::ALL {
            for (finding, expected) in [
                (Signed(Height(7)), Some(Doubt::Behind(source.name(), Height(7)))),
                (Conflict(Height(6)), Some(Doubt::Conflict(source.name(), Height(6)))),
                (Signed(END), None),
                (Clear, None),
                (Pending, None),
                (Unknown(String::new()), None),
            ] {
                assert_eq!(only(source, &finding).refutation(END), expected, "{source:?} {finding:?}");
            }
        }
    }

    #[test]
    fn the_name_of_a_network_only_explains_a_signed_block() {
        let later = Signed(Height(7));
        let named = Findings { moved_to: Some("b"), ..CLEAR };
        assert_eq!(named.refutation(END), None);
        assert_eq!(Findings { da: &later, ..named }.refutation(END), Some(Doubt::Behind("DA", Height(7))));
        assert_eq!(
            Findings { archive: &later, ..named }.refutation(END),
            Some(Doubt::Moved("the archive", Height(7), "b".to_owned()))
        );
    }
}
