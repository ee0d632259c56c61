//! Gives a plan and its full nodes the cluster's amendments.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_base::logging::note;
use baton_messages::amendment::Amendments;
use baton_runtime::amendments;
use baton_runtime::config::table;

use super::file::{Plan, Role};
use super::nodes::{self, PeerIds};
use super::{PlanArgs, chain, draft, update};

/// A plan whose chain has been launched.
pub(crate) struct PlannedChain {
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
        if draft::is_draft(&out) {
            return Err(ExitError::usage(
                "the plan has not been launched: write the rule into its Ethereum genesis",
            ));
        }
        Ok(Self { plan, out })
    }

    /// Returns the JSON-RPC URL of the first member that has one.
    pub(crate) fn rpc_url(&self) -> Result<Option<String>, ExitError> {
        let nodes = nodes::configure(&self.plan, &self.out, &PeerIds::new())?;
        let mut members = nodes.iter().filter(|node| node.host.role == Role::Member);
        Ok(members.find_map(|node| node.dial(table::ETH_ADDRESS)).map(|address| format!("http://{address}")))
    }

    /// Stores the list, for hosts that are installed or restored later, and sends it to each full node.
    ///
    /// # Errors
    ///
    /// Returns an error if a full node has not taken it.
    pub(crate) fn distribute(&self, list: &Amendments) -> Result<(), ExitError> {
        update(&Home::new(chain::root(&self.out)).amendments(), &amendments::encode(list))?;
        let mut missed = vec![];
        for host in self.plan.hosts.iter().filter(|host| host.role == Role::Full) {
            let mut command = Command::new("sh");
            command.arg(self.out.join("host.sh")).args([host.name.as_str(), "amend"]);
            if command
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .status()
                .is_ok_and(|status| status.success())
            {
                note(&format!("{} has the cluster's amendments", host.name));
            } else {
                missed.push(host.name.as_str());
            }
        }
        if missed.is_empty() {
            return Ok(());
        }
        Err(ExitError::retry_later(format!(
            "the cluster is done, but not {}: repair the SSH connection, and repeat the command",
            missed.join(", ")
        )))
    }
}
