//! The kinds of history, and the mix of them that a batch runs by default.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::history::{Form, History, Outcome};

/// The name under which `tests/seeds.txt` lists histories with the default cluster size.
pub const HISTORIES: &str = "no_history_breaks_a_promise";

/// The mixed batch repeats these cluster sizes. `true` marks an Ethereum chain.
///
/// The length is prime, because a seed's remainders by 2, 3 and 4 select its trials and limits.
const MIX: [(&str, bool); 11] = [
    ("3", true),
    ("3", false),
    ("3+w", true),
    ("5", false),
    ("2+r", false),
    ("3", true),
    ("3+w", false),
    ("3", false),
    ("2+r", true),
    ("1", false),
    ("5", false),
];

/// A cluster size and an app. Together with a seed, they determine a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind {
    /// Whether the chain runs the EVM instead of the key-value app.
    pub is_ethereum: bool,
    pub form: Form,
}

impl Kind {
    /// Creates a kind. Without the feature `evm`, every chain runs the key-value app.
    #[must_use]
    pub const fn new(form: Form, is_ethereum: bool) -> Self {
        Self { is_ethereum: is_ethereum && cfg!(feature = "evm"), form }
    }

    /// Returns the kind that a seed has in the mixed batch.
    #[must_use]
    pub fn mixed(seed: u64) -> Self {
        let (form, is_ethereum) = MIX[usize::try_from(seed % MIX.len() as u64).unwrap_or_default()];
        Self::new(form.parse::<Form>().expect("the mix lists valid sizes"), is_ethereum)
    }

    /// Generates the history of a seed.
    #[must_use]
    pub fn history(self, seed: u64) -> History {
        #[cfg(feature = "evm")]
        if self.is_ethereum {
            return crate::evm::history_with(self.form, seed);
        }
        History::with(self.form, seed)
    }

    /// Runs a history with this kind's app.
    #[must_use]
    pub fn run(self, history: &History) -> Outcome {
        #[cfg(feature = "evm")]
        if self.is_ethereum {
            return history.run_app(crate::evm::EvmChain);
        }
        history.run()
    }

    /// Returns the command that replays a seed.
    #[must_use]
    pub fn replay_command(self, seed: u64) -> String {
        let evm = if self.is_ethereum { " EVM=1" } else { "" };
        format!("make replay SEED={seed}{}{evm}", self.unusual_form(" SHAPE="))
    }

    /// Returns the name under which `tests/seeds.txt` lists histories of this kind.
    #[must_use]
    pub fn listed_as(self) -> String {
        let name = if self.is_ethereum { "evm" } else { HISTORIES };
        format!("{name}{}", self.unusual_form("/"))
    }

    /// Returns the base name of a seed's files.
    #[must_use]
    pub fn file_name(self, seed: u64) -> String {
        let name = if self.is_ethereum { "evm" } else { "seed" };
        format!("{name}{}-{seed}", self.unusual_form("-"))
    }

    /// Returns the cluster size behind `prefix`, or nothing for the default size.
    fn unusual_form(self, prefix: &str) -> String {
        if self.form == Form::USUAL { String::new() } else { format!("{prefix}{}", self.form) }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let app = if self.is_ethereum { "Ethereum" } else { "key-value" };
        write!(f, "{app}, shape {}", self.form)
    }
}

/// The chains of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Chains {
    #[default]
    KeyValue,
    Ethereum,
    /// Each seed selects its app and its cluster size.
    Mixed,
}

impl Chains {
    /// Returns the kind of a seed. A mixed batch ignores `form`.
    #[must_use]
    pub fn kind(self, form: Form, seed: u64) -> Kind {
        if self == Self::Mixed { Kind::mixed(seed) } else { Kind::new(form, self == Self::Ethereum) }
    }
}

#[cfg(all(test, feature = "evm"))]
mod tests {
    use super::*;

    #[test]
    fn a_third_of_the_mix_is_ethereum_and_few_have_one_voter() {
        for seeds in [0..20, 0..200, 2_795_800..2_796_800] {
            let kinds: Vec<Kind> = seeds.map(Kind::mixed).collect();
            assert!(kinds.iter().filter(|kind| kind.is_ethereum).count() * 3 >= kinds.len());
            assert!(kinds.iter().filter(|kind| kind.form.voters() == 1).count() * 10 <= kinds.len());
            for form in ["1", "3", "5", "3+w", "2+r"] {
                assert!(kinds.contains(&Kind::new(form.parse().expect("a form"), false)), "{form}");
            }
        }
    }

    #[test]
    fn the_replay_command_names_shape_and_app() {
        assert_eq!(Kind::new(Form::RECORD, true).replay_command(8), "make replay SEED=8 SHAPE=2+r EVM=1");
    }
}
