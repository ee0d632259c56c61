//! The Ethereum genesis of a plan, for `baton chain accept` and `protect`.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_runtime::config::table;
use baton_web::admin::status::Status;

use super::file::{Plan, Role};
use super::{PlanArgs, chain, draft, script};

/// A plan whose chain has been created.
pub(crate) struct PlannedChain {
    args: PlanArgs,
    plan: Plan,
    out: PathBuf,
}

impl PlannedChain {
    pub(crate) fn read(args: PlanArgs) -> Result<Self, ExitError> {
        let (plan, out) = super::read(&args)?;
        if plan.settings.value(table::ENGINE_KIND) != "evm" {
            return Err(ExitError::usage("this command needs a plan with the engine evm"));
        }
        if !chain::exists(&out) {
            return Err(ExitError::config(format!("{} has no chain: check --out", out.display())));
        }
        Ok(Self { args, plan, out })
    }

    /// Returns the file from which the hosts get their genesis.
    pub(crate) fn genesis(&self) -> PathBuf {
        let generated = || chain::root(&self.out).join("config/eth-genesis.json");
        self.plan.chain.eth_genesis.clone().unwrap_or_else(generated)
    }

    /// Returns the next steps after a change for block `height`.
    ///
    /// # Errors
    ///
    /// Returns an error if the change `is_new`, and the cluster has that block.
    pub(crate) fn next_steps(&self, height: u64, is_new: bool) -> Result<String, ExitError> {
        if draft::is_draft(&self.out) {
            return Ok(format!("next: {}", script(&self.args, &self.out, "launch")));
        }
        let upgrade = script(&self.args, &self.out, "upgrade");
        let steps = format!(
            "next: {upgrade}\nresume the chain only after that, and give the file to the operators of other full nodes"
        );
        if !is_new {
            return Ok(steps);
        }
        let Some(status) = self.status() else {
            note(&format!(
                "warning: no member with a leader replies over SSH: check that the chain has not reached block {height}"
            ));
            return Ok(steps);
        };
        let tip = status.members.iter().filter_map(|line| line.height).max().unwrap_or(0);
        if tip >= height {
            return Err(ExitError::usage(format!(
                "the chain has made block {height} already: run `baton pause`, and choose a height above the last \
                 block, now {tip}. If the members have this change, copy their eth-genesis.json to {}",
                self.genesis().display()
            )));
        }
        if status.paused.is_none() {
            note(&format!(
                "warning: the chain runs, and is at block {tip}: pause it, unless every member will have restarted \
                 well before block {height}"
            ));
        }
        Ok(steps)
    }

    /// Returns the status of the first member that has a leader.
    fn status(&self) -> Option<Status> {
        let mut members = self.plan.hosts.iter().filter(|host| host.role == Role::Member);
        members.find_map(|host| {
            let mut command = Command::new("sh");
            command
                .arg(self.out.join("host.sh"))
                .arg(&host.name)
                .args(["baton", "cluster", "status", "--json"]);
            let output = command.stdin(Stdio::null()).output().ok()?;
            serde_json::from_slice::<Status>(&output.stdout).ok().filter(|status| status.leader.is_some())
        })
    }
}
