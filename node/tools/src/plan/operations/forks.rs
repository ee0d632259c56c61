//! Puts the plan's `schedule` into the cluster's log, and gives it to the plan's full nodes.

use std::process::{Command, Stdio};

use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_base::logging::{note, print};
use baton_messages::amendment::Amendments;
use baton_runtime::amendments;
use baton_runtime::config::table;

use super::Run;
use super::reach::output;
use crate::plan::file::Role;
use crate::plan::schedule::Entry;
use crate::plan::{chain, update};

impl Run<'_> {
    /// Schedules the entries that the log lacks. A repeat changes nothing.
    pub(super) fn schedule(&self) -> Result<(), ExitError> {
        let mut recorded = self.recorded_amendments()?;
        for entry in &self.plan.schedule {
            if recorded.list.iter().any(|amendment| entry.is(amendment)) {
                print(&format!("  the chain has {entry}\n"))?;
            } else {
                self.patiently(|| self.submit(entry))
                    .map_err(|error| ExitError::new(error.code, format!("{entry}: {error}")))?;
                recorded = self.recorded_amendments()?;
            }
        }
        self.store_amendments(&recorded)?;
        for node in self.nodes.iter().filter(|node| node.host.role == Role::Full && recorded.revision > 0) {
            self.patiently(|| self.relay(&node.host.name, &["amend"]))?;
        }
        Ok(())
    }

    fn recorded_amendments(&self) -> Result<Amendments, ExitError> {
        let text = self.patiently(|| self.baton(&self.status()?.node, &["chain", "amendments"]))?;
        amendments::decode(text.as_bytes())
            .map_err(|why| ExitError::other(format!("cannot read `baton chain amendments`: {why}")))
    }

    fn submit(&self, entry: &Entry) -> Result<(), ExitError> {
        let member = self.status()?.node;
        self.deploy_contracts(&member, entry)?;
        let mut words = vec!["baton", "chain", "schedule", "--replace", "--reason", "the plan's schedule"];
        words.extend(entry.words.iter().map(String::as_str));
        print(&self.relay(&member, &words)?.lines().flat_map(|line| ["  ", line, "\n"]).collect::<String>())?;
        note(&format!("  full nodes outside the plan must run `baton chain schedule {entry}` in time"));
        Ok(())
    }

    /// Deploys a fork's contracts from this machine, so that no member sees the key. Without a key, the member refuses
    /// a fork that lacks them.
    fn deploy_contracts(&self, member: &str, entry: &Entry) -> Result<(), ExitError> {
        let Some(key_file) = self.operation.payer().filter(|_| entry.is_fork) else { return Ok(()) };
        let address = self.node(member).dial(table::ETH_ADDRESS);
        let address =
            address.ok_or_else(|| ExitError::config(format!("{member} has no reachable eth.address")))?;
        let mut command = Command::new(std::env::current_exe().map_err(ExitError::other)?);
        command.args(["chain", "schedule", "--contracts-only", "--rpc-url", &format!("http://{address}")]);
        command.args(&entry.words).arg("--key-file").arg(key_file).stderr(Stdio::inherit());
        output("the deployment", &mut command).map(drop)
    }

    /// Copies the cluster's list into the plan. A full node takes an amendment only from its own operator, so the list
    /// must have none that the plan has not named.
    fn store_amendments(&self, recorded: &Amendments) -> Result<(), ExitError> {
        let path = Home::new(chain::root(&self.out)).amendments();
        let stored = amendments::read(&path)?;
        let mut new = recorded.list.iter().filter(|amendment| !stored.list.contains(amendment));
        if let Some(foreign) =
            new.find(|amendment| !self.plan.schedule.iter().any(|entry| entry.is(amendment)))
        {
            return Err(ExitError::config(format!(
                "the cluster has the amendment {}, which the plan lacks, so its full nodes got nothing: review the output \
                 of `sh {}/host.sh {} baton chain amendments`, and save it as {}",
                foreign.hash,
                self.out.display(),
                self.first_member()?.host.name,
                path.display()
            )));
        }
        if recorded.list != stored.list {
            update(&path, &amendments::encode(recorded))?;
            self.write_plan()?;
        }
        Ok(())
    }
}
