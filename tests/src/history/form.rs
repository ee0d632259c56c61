//! The size of a simulated cluster. It is chosen for a whole batch of histories, and not drawn from a seed.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Maximum number of voters.
const MOST: usize = 7;
/// Minimum number of voters in a cluster with a witness. A witness has no engine, and a failover needs two
/// members with engines.
const LEAST_WITH_WITNESS: usize = 3;

/// A cluster size, written as `5` for five voters, or as `3+w` for three voters of which one is a witness.
/// `2+r` is two machines and a vote record.
///
/// Without `+w`, a seed may still make the last voter a witness, provided that the cluster has at least three
/// voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Form {
    voters: usize,
    third: Third,
}

/// The kind of voter that a form asks for besides ordinary members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Third {
    None,
    Witness,
    Record,
}

impl Form {
    /// The default size: three voters.
    pub const USUAL: Self = Self { voters: 3, third: Third::None };
    /// Two machines and a vote record.
    pub const RECORD: Self = Self { voters: 2, third: Third::Record };

    /// Returns the number of initial voters.
    #[must_use]
    pub const fn voters(self) -> usize {
        self.voters
    }

    /// Returns whether the last voter is a witness. `drawn` is `true` if the seed has randomly chosen a
    /// witness.
    pub(super) const fn witness(self, drawn: bool) -> bool {
        matches!(self.third, Third::Witness) || (drawn && self.voters >= LEAST_WITH_WITNESS)
    }
}

impl Default for Form {
    fn default() -> Self {
        Self::USUAL
    }
}

/// The error for a string that is not a valid cluster size.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is no form of a cluster: a number of voters from 1 to {MOST}, such as 5, or from {LEAST_WITH_WITNESS} with one of them a witness, such as 3+w, or 2+r for two machines and a vote record"
)]
pub struct NoForm(String);

impl FromStr for Form {
    type Err = NoForm;

    fn from_str(text: &str) -> Result<Self, NoForm> {
        let no_form = || NoForm(text.to_owned());
        let (number, third, sizes) = match text.split_once('+') {
            None => (text, Third::None, 1..=MOST),
            Some((number, "w")) => (number, Third::Witness, LEAST_WITH_WITNESS..=MOST),
            Some((number, "r")) => (number, Third::Record, 2..=2),
            Some(_) => return Err(no_form()),
        };
        let voters = number.parse().map_err(|_| no_form())?;
        if sizes.contains(&voters) { Ok(Self { voters, third }) } else { Err(no_form()) }
    }
}

impl fmt::Display for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = match self.third {
            Third::None => "",
            Third::Witness => "+w",
            Third::Record => "+r",
        };
        write!(f, "{}{suffix}", self.voters)
    }
}

impl From<Form> for String {
    fn from(form: Form) -> Self {
        form.to_string()
    }
}

impl TryFrom<String> for Form {
    type Error = NoForm;

    fn try_from(text: String) -> Result<Self, NoForm> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_cluster_sizes_round_trip_and_invalid_ones_are_rejected() {
        for text in ["1", "2", "3", "5", "7", "3+w", "7+w", "2+r"] {
            assert_eq!(text.parse::<Form>().map(|form| form.to_string()), Ok(text.to_owned()));
        }
        for text in ["", "0", "8", "2+w", "3+r", "w", "3+", "-1", "3 + w"] {
            assert_eq!(text.parse::<Form>(), Err(NoForm(text.to_owned())));
        }
    }
}
