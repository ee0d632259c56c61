//! The age of advice, so that a new release does not make `baton doctor --strict` fail on an unchanged home.
//!
//! A generated `evnode.yaml` names its edition in a comment, because earlier releases refuse an unknown key. Advice of a
//! later edition is only a note there. A released edition never grows.

use std::path::Path;

use crate::config::file::read_yaml;
use crate::config::template::template;
use crate::config::{Settings, config_file, table};

/// The advice that a release has added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Edition {
    /// The advice of version 0.2.0. It applies to every home.
    First,
    /// The advice since then. Versions 0.3.0 and 0.4.0 named no edition, so it applies to none of their homes.
    Second,
    /// Advice that no home has yet.
    Next,
}

const FIRST_SETTINGS: [&str; 12] = [
    table::DA_BATCHING_STRATEGY.name,
    table::DA_BATCH_MAX_DELAY.name,
    table::RPC_READS.name,
    table::ETH_CLIENT_RATE.name,
    table::ETH_CLIENT_CONCURRENCY.name,
    table::ETH_EXEMPT_CLIENTS.name,
    table::ETH_ORDER.name,
    table::ETH_MIN_TIP.name,
    table::ETH_SENDER_TXS.name,
    table::ETH_CLIENT_FILTERS.name,
    table::SEQUENCER_ACKNOWLEDGE.name,
    table::AUDIT_EMPTY_BLOCKS_PER_LINE.name,
];

const SECOND_SETTINGS: [&str; 5] = [
    table::NODE_CONFIRM_TIP.name,
    table::DA_FORCED_OMISSION.name,
    table::ETH_MAX_TX_GAS.name,
    table::ETH_MAX_TX_TIP.name,
    table::RAFT_DETECT_SILENCE.name,
];

impl Edition {
    /// The edition of a new home.
    pub(crate) const NEWEST: Self = Self::Second;

    /// Returns the edition that recommends a setting.
    pub(crate) fn of_setting(key: &str) -> Self {
        if FIRST_SETTINGS.contains(&key) {
            Self::First
        } else if SECOND_SETTINGS.contains(&key) {
            Self::Second
        } else {
            Self::Next
        }
    }

    /// Returns the edition of a home's configuration file.
    pub(crate) fn of_home(root: &Path) -> Self {
        let text = read_yaml(&config_file(root)).map(|(text, _)| text).unwrap_or_default();
        Self::among(text.lines().filter_map(|line| line.strip_prefix("# ")?.split(':').next()))
    }

    /// Returns the newest edition that one of the texts names, or else the first.
    pub(crate) fn among<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        if names.into_iter().any(|name| name == Self::Second.name()) { Self::Second } else { Self::First }
    }

    /// Returns the name in a configuration file, and in a plan's `recommended.txt`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::First => "advice 1",
            Self::Second => "advice 2",
            Self::Next => "advice 3",
        }
    }

    /// Renders the configuration file of a home of this edition.
    pub(crate) fn template(self, settings: &Settings) -> String {
        format!(
            "# {}: `baton doctor --strict` does not fail for later advice.\n{}",
            self.name(),
            template(settings)
        )
    }
}
