//! The age of advice, so that a new release does not make `baton doctor --strict` fail on an unchanged home.
//!
//! A generated `evnode.yaml` names its edition in a comment, because earlier releases refuse an unknown key. Advice of a
//! later edition is only a note there. A released edition never grows.
//!
//! Releases up to 0.4.0 wrote no such comment. Their homes have the edition of the oldest release that knows all their
//! settings, because no earlier one can have passed them.

use std::path::Path;

use baton_runtime::config::file::read_yaml;
use baton_runtime::config::template::template;
use baton_runtime::config::{Settings, config_file, table};

/// The advice that a release has added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Edition {
    /// The advice of version 0.2.0. It applies to every home.
    First,
    /// The advice of version 0.3.0.
    Second,
    /// The advice of version 0.4.0.
    Third,
    /// The advice of version 0.5.0.
    Fourth,
    /// Advice that no home has yet.
    Next,
}

/// The settings that each edition recommends.
const RECOMMENDED: [(Edition, &[&str]); 3] = [
    (
        Edition::First,
        &[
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
        ],
    ),
    (
        Edition::Second,
        &[table::NODE_CONFIRM_TIP.name, table::DA_FORCED_OMISSION.name, table::ETH_MAX_TX_GAS.name],
    ),
    (Edition::Third, &[table::ETH_MAX_TX_TIP.name, table::RAFT_DETECT_SILENCE.name]),
];

/// The beginnings of the keys that versions 0.4.0 and 0.3.0 have introduced.
const INTRODUCED: [(Edition, &[&str]); 2] = [
    (
        Edition::Third,
        &[
            "da.tx_signer.",
            table::ARCHIVE_IDLE_INTERVAL.name,
            table::ETH_MAX_TX_TIP.name,
            table::NODE_PRUNE_HEADERS.name,
            table::RAFT_DETECT_SILENCE.name,
            table::RPC_IDLE_TIMEOUT.name,
        ],
    ),
    (
        Edition::Second,
        &[
            "archive.",
            "eth.proof_",
            table::CONTROL_STRICT_ACCESS.name,
            table::DA_FORCED_OMISSION.name,
            table::ETH_ANNOUNCED_PROPOSER.name,
            table::ETH_CLIENT_BACKLOG.name,
            table::ETH_MAX_TX_GAS.name,
            table::NODE_CONFIRM_TIP.name,
            table::NODE_STRICT_ENV.name,
            table::NODE_TRUST_TIP.name,
            table::NODE_TRUSTED_BLOCK.name,
            table::RAFT_ROSTER.name,
        ],
    ),
];

impl Edition {
    /// The edition of a new home.
    pub(crate) const NEWEST: Self = Self::Fourth;

    /// Returns the edition that recommends a setting.
    pub(crate) fn of_setting(key: &str) -> Self {
        RECOMMENDED.iter().find(|(_, keys)| keys.contains(&key)).map_or(Self::Next, |(edition, _)| *edition)
    }

    /// Returns the edition of the home `root`, which has these settings.
    pub(crate) fn of_home(root: &Path, settings: &Settings) -> Self {
        let text = read_yaml(&config_file(root)).map(|(text, _)| text).unwrap_or_default();
        let comments = text.lines().filter_map(|line| line.strip_prefix("# ")?.split(':').next());
        comments.filter_map(Self::named).max().unwrap_or_else(|| Self::of_keys(settings))
    }

    /// Returns the edition of a plan whose `recommended.txt` has these lines.
    pub(crate) fn of_plan(lines: &[&str]) -> Self {
        let editions = lines.iter().map(|line| Self::named(line).unwrap_or_else(|| Self::of_setting(line)));
        editions.filter(|edition| *edition != Self::Next).max().unwrap_or(Self::First)
    }

    fn of_keys(settings: &Settings) -> Self {
        let is_used =
            |prefix: &&str| settings.iter().any(|one| one.is_set() && one.key.name.starts_with(prefix));
        let found = INTRODUCED.iter().find(|(_, prefixes)| prefixes.iter().any(is_used));
        found.map_or(Self::First, |(edition, _)| *edition)
    }

    fn named(name: &str) -> Option<Self> {
        [Self::First, Self::Second, Self::Third, Self::Fourth]
            .into_iter()
            .find(|edition| edition.name() == name)
    }

    /// Returns the name in a configuration file, and in a plan's `recommended.txt`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::First => "advice 1",
            Self::Second => "advice 2",
            Self::Third => "advice 3",
            Self::Fourth => "advice 4",
            Self::Next => "advice 5",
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

#[cfg(test)]
mod tests {
    use baton_runtime::config::{Env, Flags, recommended};

    use super::*;

    #[test]
    fn a_home_is_as_old_as_its_comment_or_else_its_newest_key() {
        let root = tempfile::tempdir().unwrap();
        let path = config_file(root.path());
        std::fs::create_dir_all(path.with_file_name("")).unwrap();
        for (text, edition) in [
            ("rpc.reads: consistent", Edition::First),
            ("node.strict_env: true", Edition::Second),
            ("archive.url: /archive", Edition::Second),
            ("node.strict_env: true\nraft.detect_silence: false", Edition::Third),
            ("archive.idle_interval: 1h", Edition::Third),
            ("# advice 2: kept\nraft.detect_silence: true", Edition::Second),
            ("# advice 4:\nrpc.reads: consistent", Edition::Fourth),
        ] {
            std::fs::write(&path, text).unwrap();
            let settings = Settings::gather(Some(&path), &Flags::default(), &Env::default()).unwrap();
            assert_eq!(Edition::of_home(root.path(), &settings), edition, "{text}");
        }
    }

    #[test]
    fn a_plan_is_as_old_as_its_newest_recommendation() {
        for (lines, edition) in [
            ("rpc.reads", Edition::First),
            ("rpc.reads,node.confirm_tip,raft.roster", Edition::Second),
            ("raft.detect_silence,node.confirm_tip", Edition::Third),
            ("raft.detect_silence,ipv6,advice 4", Edition::Fourth),
        ] {
            assert_eq!(Edition::of_plan(&lines.split(',').collect::<Vec<_>>()), edition, "{lines}");
        }
    }

    #[test]
    fn every_recommended_setting_has_an_edition() {
        for one in recommended::RECOMMENDED {
            assert!(Edition::of_setting(one.key) <= Edition::NEWEST, "{}", one.key);
        }
    }
}
