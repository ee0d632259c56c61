//! Edits the amendments of a full node, or of a restored sequencer that is catching up. A running node reads the new
//! file within a second.

use std::fs::File;
use std::sync::Arc;

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_evm_engine::EvmHandle;
use baton_evm_engine::embedded::Reviewer;
use baton_evm_engine::rules::amendment::Planner;
use baton_evm_engine::state::records;
use baton_messages::amendment::{Amender, Amendment, Amendments, Position, Request};
use baton_messages::settings::Rules;
use baton_messages::types::{Height, Timestamp, Tip};
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::amendments;
use baton_runtime::app::evm::chain_of;
use baton_runtime::backup::failed;
use baton_runtime::config::{Flags, table};
use baton_runtime::place::{NodeArgs, StoppedNode};
use baton_storage::Store;
use baton_storage::rocks::Rocks;
use baton_web::admin::amendments::{Outcome, Report};

use super::accept::show;
use super::{AmendArgs, ChainArgs};

/// A node without a log. No other command can edit its amendments while this value exists.
pub(super) struct Follower {
    node: StoppedNode,
    planner: Planner,
    progress: Progress,
    _lock: File,
}

/// The state of a node, as its store has it.
#[derive(Clone, Debug, Default)]
struct Progress {
    has_log: bool,
    amendments: Arc<Amendments>,
    /// The last executed block.
    executed: Tip,
    /// The oldest block to which the engine can roll back.
    oldest: Height,
    /// The rules that the next block announces, if the node has that block.
    next_notice: Option<Vec<String>>,
}

impl Progress {
    /// Refuses an amendment with which the engine would refuse the next block.
    fn check_notice(&self, amendment: &Amendment) -> Result<(), ExitError> {
        let Some(notice) = &self.next_notice else { return Ok(()) };
        let height = self.executed.height.next();
        let own = Rules { forks: amendment.rules.clone(), ..Rules::default() }.announced_at(height);
        if own.iter().all(|name| notice.contains(name)) {
            return Ok(());
        }
        Err(ExitError::usage(format!(
            "block {height} does not announce this amendment, whose hash is {}: check the file and the height against \
             the node's log",
            amendment.hash
        )))
    }
}

impl Follower {
    /// Returns the node of the home, or `None` if the request is for a cluster.
    pub(super) fn of(chain: &ChainArgs, options: &AmendArgs) -> Result<Option<Self>, ExitError> {
        if chain.rpc_url.is_some() {
            return Err(ExitError::usage("this command takes --home or --remote, not --rpc-url"));
        }
        if options.plan.is_some() || options.is_remote(chain.home.as_deref()) {
            return Ok(None);
        }
        let node = StoppedNode::to_write(&NodeArgs { home: chain.home.clone(), flags: Flags::default() })?;
        let is_restored = !node.settings.value(table::NODE_CATCHUP_TIMEOUT).is_zero();
        if node.settings.value(table::NODE_AGGREGATOR) && !is_restored {
            return Ok(None);
        }
        let directory = node.files.root();
        if node.settings.value(table::ENGINE_KIND) != "evm" {
            return Err(ExitError::usage(format!("{} is not the home of an evm node", directory.display())));
        }
        let lock = File::open(directory).map_err(failed("open", directory))?;
        lock.try_lock().map_err(|_| {
            ExitError::retry_later(format!("another command is writing {}", directory.display()))
        })?;
        let progress = if Rocks::exists(&node.files.store()) {
            node.read_store(|store| progress(&node, store))?
        } else {
            Progress {
                amendments: Arc::new(amendments::read(&node.files.amendments())?),
                ..Progress::default()
            }
        };
        if progress.has_log {
            return Ok(None);
        }
        let planner = Planner(Arc::new(chain_of(&node.files, &node.settings)?));
        Ok(Some(Self { node, planner, progress, _lock: lock }))
    }

    pub(super) fn apply(&self, request: &Request, dry_run: bool) -> Result<(), ExitError> {
        let Progress { amendments, executed, .. } = &self.progress;
        let position = Position::Follower { executed: *executed };
        let plan = if Rocks::exists(&self.node.files.store()) {
            self.node.read_store(|store| {
                let reviewer = Reviewer::new(EvmHandle::new(Arc::clone(&self.planner.0)), store.backend());
                reviewer.plan(amendments, request, position).map_err(ExitError::usage)
            })?
        } else {
            self.planner.plan(amendments, request, position).map_err(ExitError::usage)?
        };
        let edited = amendments.edited(&plan.edit);
        edited.get(&plan.hash).map_or(Ok(()), |amendment| self.progress.check_notice(amendment))?;
        let report = Report::from(plan);
        if report.outcome == Outcome::Recorded {
            self.write(&edited, dry_run)?;
        }
        show(&report, dry_run)
    }

    /// Replaces the node's list. Only the texts of `list` are trusted.
    pub(super) fn replace_all(&self, list: &Amendments, dry_run: bool) -> Result<(), ExitError> {
        let known = &self.progress.amendments;
        let (mut rebuilt, mut reports) = (Amendments::default(), vec![]);
        for amendment in &list.list {
            let text = amendment.text.clone();
            let request = Request::Accept { text, height: None, replace: false, allow_public_keys: true };
            let plan = self.planner.plan(&rebuilt, &request, Position::Follower { executed: Tip::default() });
            let plan = plan.map_err(ExitError::usage)?;
            rebuilt = rebuilt.edited(&plan.edit);
            if plan.edit.add.is_some() && known.get(&plan.hash).is_none() {
                reports.push(Report::from(plan));
            }
        }
        if rebuilt.list == known.list {
            return print("the node has these amendments already\n");
        }
        rebuilt.revision = list.revision.max(known.revision.saturating_add(1));
        self.write(&rebuilt, dry_run)?;
        for withdrawn in known.list.iter().filter(|amendment| rebuilt.get(&amendment.hash).is_none()) {
            print(&format!("withdraws {}\n", withdrawn.hash))?;
        }
        reports.iter().try_for_each(|report| show(report, dry_run))
    }

    fn write(&self, amendments: &Amendments, dry_run: bool) -> Result<(), ExitError> {
        let rollback = rollback(&self.progress, amendments).map_err(ExitError::usage)?;
        if !dry_run {
            let path = self.node.files.amendments();
            files::write_private(&path, &amendments::encode(amendments), Overwrite::Replace)
                .map_err(ExitError::other)?;
        }
        if let Some(command) = rollback {
            note(&format!(
                "warning: this node has executed blocks under other rules: stop it, run `{command}`, and start it"
            ));
        }
        Ok(())
    }
}

fn progress(node: &StoppedNode, store: &Store) -> Result<Progress, ExitError> {
    let (reader, backend) = (store.reader(), store.backend());
    let amendments = amendments::of_stopped(&node.files, &reader)?;
    let mut progress = Progress { has_log: reader.applied().is_some(), amendments, ..Progress::default() };
    if let Some(head) = records::head(backend.as_ref())? {
        let block = records::block_record(backend.as_ref(), head.number)?;
        let seconds = block.map_or(0, |block| block.header.timestamp);
        progress.executed.height = Height(head.number);
        progress.executed.time = Timestamp(seconds.saturating_mul(1_000_000_000));
        progress.oldest = Height(head.oldest);
        progress.next_notice = reader.header(Height(head.number + 1))?.as_ref().map(Rules::announced_by);
    }
    Ok(progress)
}

/// Returns the command that repairs the node's state for other amendments, if it needs one.
fn rollback(node: &Progress, new: &Amendments) -> Result<Option<String>, String> {
    let old = &node.amendments;
    let differing = old.list.iter().chain(&new.list).filter(|one| old.get(&one.hash) != new.get(&one.hash));
    let starts: Vec<_> =
        differing.map(|one| one.start).filter(|start| start.is_reached(&node.executed)).collect();
    let before = starts.iter().filter_map(|start| start.height).min().map(Height::previous);
    match before {
        _ if starts.is_empty() => Ok(None),
        Some(before) if before < node.oldest => Err(format!(
            "this node has executed block {} under other rules, and cannot roll back that far: if the amendment is the \
             chain's, set the node up anew",
            before.next().0
        )),
        Some(before) if starts.iter().all(|start| start.time.is_none()) => {
            Ok(Some(format!("baton rollback --height {}", before.0)))
        }
        Some(_) | None => Ok(Some("baton rollback".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::amendment::{Amendment, Start};

    use super::*;

    #[test]
    fn a_passed_height_is_refused_unless_the_node_can_roll_back() {
        let at = |height| {
            let start = Start { height: Some(Height(height)), time: None };
            let amendment =
                Amendment { hash: height.to_string(), start, rules: [].into(), text: String::new() };
            Amendments { list: vec![Arc::new(amendment)], ..Amendments::default() }
        };
        let node = |oldest, amendments| Progress {
            executed: Tip { height: Height(10), ..Tip::default() },
            oldest: Height(oldest),
            next_notice: None,
            amendments: Arc::new(amendments),
            has_log: false,
        };
        let to_nine = Ok(Some("baton rollback --height 9".to_owned()));
        assert_eq!(rollback(&node(10, at(12)), &at(11)), Ok(None));
        assert_eq!(rollback(&node(10, at(10)), &at(10)), Ok(None));
        assert_eq!(rollback(&node(9, at(11)), &at(10)), to_nine);
        assert_eq!(rollback(&node(9, at(10)), &at(11)), to_nine);
        assert!(rollback(&node(10, at(11)), &at(10)).is_err());
    }
}
