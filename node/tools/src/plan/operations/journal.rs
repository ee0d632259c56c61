//! The progress of an unfinished operation, in `progress/NAME.json`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_ports::signer::files::{self, FileError};
use baton_runtime::keys::layout;
use serde::{Deserialize, Serialize};

use super::Operation;
use super::steps::Step;

const MAX_BYTES: u64 = 1 << 20;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Journal {
    #[serde(skip)]
    pub(super) path: PathBuf,
    /// Whether this run continues an earlier one.
    #[serde(skip)]
    pub(super) is_resumed: bool,
    goal: String,
    pub(super) began: String,
    /// The hash of the program and the hosts' files after the last step.
    inputs: String,
    /// The hosts that were not in the cluster when a run began.
    pub(super) joining: BTreeSet<String>,
    /// The hosts that get their files without a restart. Once a host has them, only this list shows that they did not
    /// need one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) undisturbed: BTreeSet<String>,
    /// The addresses of the plan's keys before a rotation.
    pub(super) earlier_keys: Vec<String>,
    /// The member on which a restore begins.
    first: String,
    /// The hosts that a launch has started. Unlike the steps, they outlast a change of the plan.
    pub(super) started: BTreeSet<String>,
    done: Vec<Step>,
}

impl Journal {
    /// Reads the journal of an interrupted run with the same goal, or begins one.
    pub(super) fn open(out: &Path, operation: &Operation) -> Result<Self, ExitError> {
        let (path, goal) =
            (out.join("progress").join(operation.name()).with_extension("json"), operation.goal());
        let found: Option<Self> = match files::read_public(&path, MAX_BYTES) {
            Err(FileError::Missing { .. }) => None,
            bytes => serde_json::from_slice(&bytes.map_err(ExitError::config)?).map_err(|error| {
                ExitError::config(format!("{}: {error}; delete it to begin anew", path.display()))
            })?,
        };
        let Some(found) = found.filter(|found| found.goal == goal) else {
            return Ok(Self {
                path,
                goal,
                began: format!("{:.0}", jiff::Timestamp::now()),
                ..Self::default()
            });
        };
        note(&format!("continuing the run of {}; to begin anew, delete {}", found.began, path.display()));
        Ok(Self { path, is_resumed: true, ..found })
    }

    /// Forgets the steps that a changed plan or program has outdated.
    pub(super) fn compare(&mut self, inputs: String) {
        if self.inputs != inputs {
            self.done.retain(|step| !step.depends_on_files());
        }
    }

    /// Chooses the hosts that keep running, among those whose files differ by full nodes at most.
    ///
    /// A continued run adds none, because a host may have its new files, and still run with the former ones.
    pub(super) fn choose_undisturbed(&mut self, candidates: BTreeSet<String>, adds_only_full_nodes: bool) {
        if self.is_resumed {
            self.undisturbed.retain(|host| candidates.contains(host));
        } else if adds_only_full_nodes {
            self.undisturbed = candidates;
        }
    }

    /// Returns the member on which an interrupted restore may have started a sequencer.
    pub(super) fn restored_host(&self) -> Option<&str> {
        self.is_done(&Step::NewAuthority).then_some(self.first.as_str())
    }

    /// Forgets all steps of a restore, which now begins on `first`.
    pub(super) fn begin_restore(&mut self, first: &str) {
        first.clone_into(&mut self.first);
        self.done.clear();
    }

    /// Makes the checks of the other hosts due again, unless the first host has produced.
    pub(super) fn resume_restore(&mut self) {
        if !self.is_done(&Step::Restore(self.first.clone())) {
            self.done.retain(|step| !matches!(step, Step::CheckEmpty(host) if *host != self.first));
        }
    }

    pub(super) fn is_done(&self, step: &Step) -> bool {
        self.done.contains(step)
    }

    /// Records a step durably.
    pub(super) fn record(&mut self, step: &Step, inputs: String) -> Result<(), ExitError> {
        if let Step::Start(host) = step {
            self.started.insert(host.clone());
        }
        self.done.push(step.clone());
        self.inputs = inputs;
        layout::write(&self.path, &serde_json::to_vec(self).map_err(ExitError::other)?)
    }

    /// Removes the journal. Any finished operation shows that the cluster runs, so a later restore must begin anew.
    pub(super) fn close(&self) -> Result<(), ExitError> {
        layout::remove(&self.path.with_file_name("restore.json"))?;
        layout::remove(&self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_plan_repeats_restarts_but_makes_no_new_key() {
        let text = r#"{"goal":"","began":"b","inputs":"a","joining":["n"],"earlier_keys":["k"],"first":"n","started":["n"],"done":["new_key",{"restart":"n"}]}"#;
        let mut journal: Journal = serde_json::from_str(text).unwrap();
        journal.compare("a".to_owned());
        assert_eq!(serde_json::to_string(&journal).unwrap(), text);
        journal.compare("b".to_owned());
        assert_eq!(journal.done, [Step::NewKey]);
    }

    #[test]
    fn a_continued_run_omits_no_restart_that_was_due() {
        let hosts = |names: &str| names.chars().map(String::from).collect::<BTreeSet<_>>();
        for (is_resumed, earlier, candidates, adds_only_full_nodes, expected) in [
            (false, "", "ab", true, "ab"),
            (false, "", "ab", false, ""),
            (true, "ab", "abf", false, "ab"),
            (true, "ab", "b", true, "b"),
            (true, "", "ab", true, ""),
        ] {
            let mut journal = Journal { is_resumed, undisturbed: hosts(earlier), ..Journal::default() };
            journal.choose_undisturbed(hosts(candidates), adds_only_full_nodes);
            assert_eq!(journal.undisturbed, hosts(expected), "{earlier} and {candidates}");
        }
    }

    #[test]
    fn the_undisturbed_hosts_outlast_an_interruption() {
        let text = r#"{"goal":"","began":"b","inputs":"a","joining":[],"undisturbed":["n"],"earlier_keys":[],"first":"","started":[],"done":[{"update":"n"}]}"#;
        let journal: Journal = serde_json::from_str(text).unwrap();
        assert!(journal.undisturbed.contains("n") && journal.is_done(&Step::Update("n".to_owned())));
        assert_eq!(serde_json::to_string(&journal).unwrap(), text);
    }
}
