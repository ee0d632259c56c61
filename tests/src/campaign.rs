//! Campaigns: runs of many seeded histories on several threads.
//!
//! A campaign proceeds in chunks of seeds and can be resumed after an interruption. It counts the situations
//! that the histories reach, and collects the seeds that fail.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::history::{Broken, Coverage, Form, History, Outcome};
use crate::kind::Chains;
use crate::themes::Theme;

/// Number of seeds per chunk. Progress is recorded only for complete chunks.
pub const CHUNK: u64 = 25;

/// A seed that broke a promise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    pub seed: u64,
    pub promise: String,
    /// Description of the violation.
    pub text: String,
}

/// The accumulated results of a range of seeds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Number of seeds run.
    pub seeds: u64,
    /// Total virtual time, in milliseconds.
    pub virtual_ms: u64,
    /// Total CPU time, in milliseconds.
    pub cpu_ms: u64,
    /// The situations that were reached.
    pub coverage: Coverage,
    /// The seeds that broke a promise.
    pub failures: Vec<Failure>,
}

impl Tally {
    fn add(&mut self, seed: u64, virtual_time: Duration, coverage: &Coverage, broken: Option<&Broken>) {
        self.seeds += 1;
        self.virtual_ms += millis(virtual_time);
        self.coverage.merge(coverage);
        if let Some(broken) = broken {
            let (promise, text) = (broken.promise.clone(), broken.text.clone());
            self.failures.push(Failure { seed, promise, text });
        }
    }

    fn merge(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.virtual_ms += other.virtual_ms;
        self.cpu_ms += other.cpu_ms;
        self.coverage.merge(&other.coverage);
        self.failures.extend(other.failures);
        self.failures.sort_by_key(|failure| failure.seed);
    }

    /// Returns the simulation speed, in virtual seconds per CPU second.
    #[must_use]
    pub fn rate(&self) -> f64 {
        self.virtual_ms as f64 / self.cpu_ms.max(1) as f64
    }

    /// Returns the total virtual time in hours.
    #[must_use]
    pub fn virtual_hours(&self) -> f64 {
        self.virtual_ms as f64 / 3_600_000.0
    }
}

/// Returns the CPU time that this process has used, in milliseconds.
#[must_use]
pub fn processor_ms() -> u64 {
    let text = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let after_name = text.rsplit(')').next().unwrap_or_default();
    // `utime` and `stime` are the 12th and 13th fields after the process name, in hundredths of a second.
    let words = after_name.split_whitespace().skip(11).take(2);
    words.filter_map(|word| word.parse::<u64>().ok()).sum::<u64>() * 10
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// The themed histories in a campaign.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Themes {
    /// All histories are lists of deeds.
    #[default]
    None,
    /// Each seed selects a theme, or a list of deeds.
    Mixed,
    Only(Theme),
}

impl Themes {
    /// Returns the theme of a seed, or `None` for a history of deeds.
    #[must_use]
    pub fn of(self, seed: u64) -> Option<Theme> {
        match self {
            Self::None => None,
            Self::Mixed => Theme::mixed(seed),
            Self::Only(theme) => Some(theme),
        }
    }
}

/// A range of seeds and the progress through it. Saved to a file between runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Campaign {
    /// The code version under test. Results of different versions are never merged.
    pub commit: String,
    /// The shape of the simulated clusters, unless the batch is mixed.
    #[serde(default)]
    pub form: Form,
    #[serde(default)]
    chains: Chains,
    #[serde(default)]
    themes: Themes,
    pub seeds: Range<u64>,
    /// Number of seeds in each completed chunk, keyed by the chunk's first seed.
    done: BTreeMap<u64, u64>,
    /// Results of the completed chunks.
    pub tally: Tally,
}

/// An error while loading or saving a campaign.
#[derive(Debug, thiserror::Error)]
pub enum CampaignError {
    /// The file cannot be read or written.
    #[error("{0}: {1}; name another file with --state")]
    Io(String, std::io::Error),
    /// The file does not contain a valid campaign.
    #[error("{0} does not hold a campaign ({1}); name another file with --state, or remove it")]
    Format(String, serde_json::Error),
    /// The file contains a campaign with a different version, app, cluster shape or seed range.
    #[error(
        "{path} is about another batch (seeds {found:?}, clusters of {form}, version {commit}); name another file with --state, or remove it"
    )]
    Other {
        /// Path of the file.
        path: String,
        /// The seed range in the file.
        found: Range<u64>,
        /// The cluster shape in the file.
        form: Form,
        /// The code version in the file.
        commit: String,
    },
}

impl Campaign {
    /// Creates a campaign with no completed chunks.
    #[must_use]
    pub fn new(commit: &str, form: Form, seeds: Range<u64>) -> Self {
        Self {
            commit: commit.to_owned(),
            form,
            chains: Chains::KeyValue,
            themes: Themes::None,
            seeds,
            done: BTreeMap::new(),
            tally: Tally::default(),
        }
    }

    /// Selects other chains than those of the key-value app.
    #[must_use]
    pub fn with_chains(self, chains: Chains) -> Self {
        Self { chains, ..self }
    }

    /// Adds themed histories.
    #[must_use]
    pub fn with_themes(self, themes: Themes) -> Self {
        Self { themes, ..self }
    }

    /// Resumes the campaign saved at `path`, or creates a new one if the file does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is unreadable or invalid, or belongs to a different campaign.
    pub fn take_up(path: &Path, commit: &str, form: Form, seeds: Range<u64>) -> Result<Self, CampaignError> {
        Self::new(commit, form, seeds).resume(path)
    }

    /// Returns this campaign with the progress saved at `path`, if the file exists.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is unreadable or invalid, or belongs to a different campaign.
    pub fn resume(self, path: &Path) -> Result<Self, CampaignError> {
        let name = || path.display().to_string();
        let text = match std::fs::read_to_string(path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                return Ok(self);
            }
            Err(error) => return Err(CampaignError::Io(name(), error)),
        };
        let found: Self =
            serde_json::from_str(&text).map_err(|error| CampaignError::Format(name(), error))?;
        if (&found.commit, found.form, found.chains, found.themes, &found.seeds)
            != (&self.commit, self.form, self.chains, self.themes, &self.seeds)
        {
            let Self { commit, form, seeds: found, .. } = found;
            return Err(CampaignError::Other { path: name(), found, form, commit });
        }
        Ok(found)
    }

    /// Saves the campaign to `path` atomically.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written.
    pub fn keep(&self, path: &Path) -> Result<(), CampaignError> {
        let failed = |error| CampaignError::Io(path.display().to_string(), error);
        let mut next = path.as_os_str().to_owned();
        next.push(".next");
        let text = serde_json::to_string(self)
            .map_err(|error| CampaignError::Format(path.display().to_string(), error))?;
        std::fs::write(&next, text).map_err(failed)?;
        std::fs::rename(&next, path).map_err(failed)
    }

    /// Returns the chunks that have not been completed.
    fn left(&self) -> Vec<Range<u64>> {
        let starts = self.seeds.clone().step_by(usize::try_from(CHUNK).unwrap_or(usize::MAX));
        let chunk = |start: u64| start..(start + CHUNK).min(self.seeds.end);
        starts.filter(|start| !self.done.contains_key(start)).map(chunk).collect()
    }

    /// Returns whether every seed has been run.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.left().is_empty()
    }

    /// Runs the remaining chunks on `threads` threads.
    ///
    /// Calls `failed` for each history of deeds that breaks a promise, and `on_chunk` after each completed chunk.
    /// The tally has the failures of themed histories too.
    ///
    /// # Errors
    ///
    /// Stops and returns the error if `on_chunk` fails.
    #[allow(clippy::disallowed_methods)] // The workers only wait: each history runs in its own thread.
    pub fn run<E: Send>(
        &mut self,
        threads: usize,
        failed: impl Fn(&History, &Outcome) + Sync,
        mut on_chunk: impl FnMut(&Self) -> Result<(), E>,
    ) -> Result<(), E> {
        let (form, chains, mut left) = (self.form, self.chains, self.left());
        let themes = self.themes;
        left.reverse();
        let left = Mutex::new(left);
        let next = || left.lock().pop();
        let (sender, receiver) = std::sync::mpsc::channel();
        let mut cpu_ms = processor_ms();
        std::thread::scope(|scope| {
            for _ in 0..threads.max(1) {
                let (sender, next, failed) = (sender.clone(), &next, &failed);
                scope.spawn(move || {
                    while let Some(chunk) = next() {
                        let mut tally = Tally::default();
                        for seed in chunk.clone() {
                            if let Some(theme) = themes.of(seed) {
                                let report = theme.history(seed).run();
                                tally.add(
                                    seed,
                                    report.virtual_time,
                                    &report.coverage,
                                    report.broken.as_ref(),
                                );
                                continue;
                            }
                            let kind = chains.kind(form, seed);
                            let history = kind.history(seed);
                            let outcome = kind.run(&history);
                            tally.add(seed, outcome.virtual_time, &outcome.coverage, outcome.broken.as_ref());
                            if outcome.broken.is_some() {
                                failed(&history, &outcome);
                            }
                        }
                        if sender.send((chunk, tally)).is_err() {
                            return;
                        }
                    }
                });
            }
            drop(sender);
            let mut ended = Ok(());
            for (chunk, tally) in receiver {
                self.done.insert(chunk.start, tally.seeds);
                self.tally.merge(tally);
                let before = std::mem::replace(&mut cpu_ms, processor_ms());
                self.tally.cpu_ms += cpu_ms - before;
                ended = on_chunk(self);
                if ended.is_err() {
                    left.lock().clear();
                    break;
                }
            }
            ended
        })
    }
}

impl fmt::Display for Campaign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Tally { seeds, coverage, failures, .. } = &self.tally;
        writeln!(f, "version {}", self.commit)?;
        writeln!(
            f,
            "{seeds} of {} seeds, {:.1} virtual hours, {:.0}x real time per core, {} broke a promise",
            self.seeds.end - self.seeds.start,
            self.tally.virtual_hours(),
            self.tally.rate(),
            failures.len()
        )?;
        let mut counts = BTreeMap::<String, u64>::new();
        for seed in self.done.iter().flat_map(|(first, count)| *first..*first + *count) {
            let kind = match self.themes.of(seed) {
                Some(theme) => theme.to_string(),
                None => self.chains.kind(self.form, seed).to_string(),
            };
            *counts.entry(kind).or_default() += 1;
        }
        for (kind, count) in counts {
            writeln!(f, "  {kind:<44} {count:>8}")?;
        }
        for failure in failures {
            let text = failure.text.lines().next().unwrap_or_default();
            let replay = match self.themes.of(failure.seed) {
                Some(theme) => theme.replay_command(failure.seed),
                None => self.chains.kind(self.form, failure.seed).replay_command(failure.seed),
            };
            writeln!(f, "  {replay}: {}: {text}", failure.promise)?;
        }
        writeln!(f, "CPU time per history: {} ms", self.tally.cpu_ms / (*seeds).max(1))?;
        writeln!(f, "faults that were reached:")?;
        for (name, count) in coverage.faults() {
            writeln!(f, "  {name:<44} {count:>8}")?;
        }
        let lists =
            [(Theme::Verdicts, coverage.missing_verdicts()), (Theme::Replies, coverage.missing_replies())];
        for (theme, missing) in lists {
            if [Themes::Mixed, Themes::Only(theme)].contains(&self.themes) && !missing.is_empty() {
                writeln!(f, "{theme} that never occurred: {}", missing.join(", "))?;
            }
        }
        if matches!(self.themes, Themes::Only(_)) {
            return Ok(());
        }
        writeln!(f, "situations that were reached:")?;
        write!(f, "{coverage}")?;
        let missing = coverage.missing();
        if !missing.is_empty() {
            let names: Vec<String> = missing.iter().map(ToString::to_string).collect();
            writeln!(f, "never: {}", names.join(", "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measured_cpu_time_grows_while_the_process_computes() {
        let before = processor_ms();
        let mut hash = baton_messages::types::Hash::default();
        // All rounds together take seconds.
        for _ in 0..1_000_000 {
            if processor_ms() >= before + 20 {
                break;
            }
            hash = baton_messages::types::Hash::of(&hash.0);
        }
        let used = processor_ms() - before;
        assert!(used >= 20, "a million rounds have used only {used} ms");
    }

    #[test]
    fn a_saved_campaign_resumes_without_repeating_completed_chunks() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("campaign.json");
        let mut campaign = Campaign::take_up(&path, "v1", Form::USUAL, 0..60).expect("there is none");
        assert_eq!(campaign.left(), [0..25, 25..50, 50..60]);
        campaign.done.insert(25, 25);
        campaign.tally.seeds = 25;
        campaign.keep(&path).expect("writable");
        let again = Campaign::take_up(&path, "v1", Form::USUAL, 0..60).expect("the same");
        assert_eq!(again, campaign);
        assert_eq!(again.left(), [0..25, 50..60]);
        let other = Campaign::take_up(&path, "v2", Form::USUAL, 0..60).expect_err("another version");
        assert!(
            matches!(&other, CampaignError::Other { form, commit, .. } if *form == Form::USUAL && commit == "v1"),
            "{other}"
        );
        let other = Campaign::take_up(&path, "v1", Form::USUAL, 0..61).expect_err("other seeds");
        assert!(matches!(other, CampaignError::Other { .. }));
        let five = "5".parse().expect("a form");
        let other = Campaign::take_up(&path, "v1", five, 0..60).expect_err("another form");
        assert!(matches!(other, CampaignError::Other { .. }));
        std::fs::write(&path, "{").expect("writable");
        let damaged = Campaign::take_up(&path, "v1", Form::USUAL, 0..60).expect_err("no campaign");
        assert!(matches!(damaged, CampaignError::Format(..)));
    }
}
