//! The kinds of history that are programs instead of lists of deeds. Each has its own faults and its own oracle.

#[cfg(feature = "evm")]
mod busy;
#[cfg(feature = "evm")]
mod exploit;
pub mod firewall;
#[cfg(feature = "evm")]
pub mod flood;
mod floor;
mod forgetful;
#[cfg(feature = "evm")]
pub mod lasting;
#[cfg(feature = "evm")]
mod lazy;
mod posting;
mod replies;
pub mod roots;
pub mod sick;
mod upgrade;
mod verdicts;

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::history::faults::{self, Faults, variant_name};
pub use crate::history::faults::{Injected, Report};
use crate::history::{SeededRng, archive, da, millis};
use crate::shrink::least;

/// CPU time of a history of deeds in the test build, in milliseconds.
const DEEDS_COST_MS: u64 = 3_000;
/// The histories of deeds get as much of a mixed batch's time as this many themes.
const DEEDS_SHARES: u64 = 4;

/// The subject of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Theme {
    /// Each member has a faulty DA node, and some return from old disks.
    Da,
    /// A minority stays sick.
    Sick,
    /// Like `Sick`, with a spare and the loss of another voter.
    Spare,
    /// All members are too slow.
    Overload,
    /// The archive fails and loses objects.
    Archive,
    /// Clients send more than DA takes.
    #[cfg(feature = "evm")]
    Flood,
    /// A lazy Ethereum chain under the usual deeds.
    #[cfg(feature = "evm")]
    Lazy,
    /// Thin links, half-broken DA nodes and changes of settings accumulate.
    #[cfg(feature = "evm")]
    Lasting,
    /// A pruning cluster with a witness, an archive or full nodes replaces members, changes its retention, moves on
    /// DA, upgrades, and is restored.
    Floor,
    /// Submissions to DA are lost, evicted, refused or slow, while the lead changes.
    Posting,
    /// DA loses recent blobs, goes back, and prunes old ones while a full node is away.
    Forgetful,
    /// Reads and posts overlap on links with a latency, while the leader and its links fail.
    #[cfg(feature = "evm")]
    Busy,
    /// Ports stay closed and links stay cut, while clients use the one URL.
    Firewall,
    /// A minority of the engines computes a wrong state, while members crash and the lead moves.
    Roots,
    /// The list of senders changes, and state changes reach some nodes late, also during a long pause.
    #[cfg(feature = "evm")]
    Exploit,
    /// An operator acts on each good verdict, during a rolling restart and beside a member in trouble.
    Verdicts,
    /// Engines and the DA layer give each reply that their interfaces allow.
    Replies,
    /// Members upgrade and go back, and the upgrade is finalized amid crashes, a recovery or a restore.
    Upgrade,
}

impl Theme {
    /// Every theme of this build.
    pub const ALL: &[Self] = &[
        Self::Da,
        Self::Sick,
        Self::Spare,
        Self::Overload,
        Self::Archive,
        Self::Posting,
        #[cfg(feature = "evm")]
        Self::Flood,
        #[cfg(feature = "evm")]
        Self::Lazy,
        #[cfg(feature = "evm")]
        Self::Lasting,
        Self::Floor,
        Self::Forgetful,
        #[cfg(feature = "evm")]
        Self::Busy,
        Self::Firewall,
        Self::Roots,
        #[cfg(feature = "evm")]
        Self::Exploit,
        Self::Verdicts,
        Self::Replies,
        Self::Upgrade,
    ];

    /// Returns the CPU time of one history in the test build, in milliseconds, as `sim run --kind` prints it. A table
    /// instead of a clock gives every machine the same seeds.
    const fn cost_ms(self) -> u64 {
        match self {
            Self::Da => 200,
            Self::Posting => 450,
            Self::Sick => 2_500,
            Self::Spare => 3_000,
            Self::Overload => 800,
            Self::Archive => 1_000,
            Self::Floor => 4_000,
            Self::Forgetful => 1_000,
            Self::Verdicts => 2_500,
            Self::Replies => 1_200,
            Self::Upgrade => 1_200,
            Self::Roots => 700,
            Self::Firewall => 600,
            #[cfg(feature = "evm")]
            Self::Exploit => 1_200,
            #[cfg(feature = "evm")]
            Self::Busy => 3_000,
            #[cfg(feature = "evm")]
            Self::Flood => 6_000,
            #[cfg(feature = "evm")]
            Self::Lazy => 8_000,
            #[cfg(feature = "evm")]
            Self::Lasting => 2_000,
        }
    }

    /// Returns the number of histories that take about this much CPU time.
    #[must_use]
    pub fn seeds_in(self, time: Duration) -> u64 {
        millis(time).div_ceil(self.cost_ms())
    }

    /// Returns the theme of a seed in the mixed batch, where all themes get the same time. `None` selects a history of
    /// deeds.
    #[must_use]
    pub fn mixed(seed: u64) -> Option<Self> {
        let share = Duration::from_secs(1_000);
        let themed: u64 = Self::ALL.iter().map(|theme| theme.seeds_in(share)).sum();
        let of_deeds = DEEDS_SHARES * millis(share) / DEEDS_COST_MS;
        let mut drawn = SeededRng::new(seed ^ 0x0074_6865_6d65).below(themed + of_deeds);
        for theme in Self::ALL {
            if drawn < theme.seeds_in(share) {
                return Some(*theme);
            }
            drawn -= theme.seeds_in(share);
        }
        None
    }

    /// Returns the history of a seed.
    #[must_use]
    pub const fn history(self, seed: u64) -> Themed {
        Themed { theme: self, seed, omitted: BTreeSet::new() }
    }

    /// Returns the command that replays a seed.
    #[must_use]
    pub fn replay_command(self, seed: u64) -> String {
        format!("make replay SEED={seed} KIND={self}")
    }

    fn play(self, seed: u64, faults: &mut Faults) {
        match self {
            Self::Posting => posting::play(seed, faults),
            Self::Da => da::play(seed, faults),
            Self::Sick => sick::play(seed, false, faults),
            Self::Spare => sick::play(seed, true, faults),
            Self::Overload => sick::play_overload(seed, faults),
            Self::Archive => archive::play(seed, faults),
            Self::Floor => floor::play(seed, faults),
            Self::Firewall => firewall::play(seed, faults),
            Self::Forgetful => forgetful::play(seed, faults),
            Self::Verdicts => verdicts::play(seed, faults),
            Self::Replies => replies::play(seed, faults),
            Self::Upgrade => upgrade::play(seed, faults),
            Self::Roots => roots::play(seed, faults),
            #[cfg(feature = "evm")]
            Self::Exploit => exploit::play(seed, faults),
            #[cfg(feature = "evm")]
            Self::Busy => busy::play(seed, faults),
            #[cfg(feature = "evm")]
            Self::Flood => flood::play(seed, faults),
            #[cfg(feature = "evm")]
            Self::Lazy => lazy::play(seed, faults),
            #[cfg(feature = "evm")]
            Self::Lasting => lasting::play(seed, faults),
        }
    }
}

impl fmt::Display for Theme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&variant_name(self))
    }
}

impl FromStr for Theme {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names: Vec<String> = Self::ALL.iter().map(ToString::to_string).collect();
        match names.iter().position(|name| name == text) {
            Some(index) => Ok(Self::ALL[index]),
            None => Err(format!("the kinds are {}", names.join(", "))),
        }
    }
}

/// One history of a theme.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Themed {
    pub theme: Theme,
    pub seed: u64,
    /// The numbers of the faults that are not injected.
    pub omitted: BTreeSet<usize>,
}

impl Themed {
    /// Runs the history in a new thread. A panic or a hang is reported as a broken promise.
    #[must_use]
    pub fn run(&self) -> Report {
        let theme = self.theme;
        faults::run(self.seed, Faults::new(self.seed, self.omitted.clone()), move |seed, faults| {
            theme.play(seed, faults)
        })
    }

    /// Omits the faults that the failure does not need. Returns `None` if the history breaks no promise.
    pub fn shrink(&self, mut report_progress: impl FnMut(&str)) -> Option<(Self, Report)> {
        let first = self.run();
        let promise = first.broken.as_ref()?.promise.clone();
        let numbers: Vec<usize> = first.faults.iter().map(|fault| fault.number).collect();
        let mut best = (self.clone(), first);
        least(&numbers, |kept| {
            let mut shorter = self.clone();
            shorter.omitted.extend(numbers.iter().filter(|number| !kept.contains(number)));
            let report = shorter.run();
            let breaks = report.broken.as_ref().is_some_and(|broken| broken.promise == promise)
                && report.faults.len() <= kept.len();
            report_progress(&format!(
                "{} faults: {}",
                kept.len(),
                if breaks { "still broken" } else { "holds" }
            ));
            if breaks {
                best = (shorter, report);
            }
            breaks
        });
        Some(best)
    }
}
