//! The steps against a thief who uses the key: they keep users off the stolen host, and new homes off its branch.

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_runtime::config::table;
use baton_runtime::keys::layout;

use super::Run;
use super::reach::awaiting_da;
use crate::plan::chain;
use crate::plan::services::SshName;

impl Run<'_> {
    /// Takes the stolen hosts out of each balancer. A failure is a warning, because the key must change in any case.
    pub(super) fn clear_balancers(&self) -> Result<(), ExitError> {
        let stolen: Vec<_> = self.operation.stolen().into_iter().collect();
        let words: Vec<_> = ["unbalance"].into_iter().chain(stolen.iter().map(String::as_str)).collect();
        let mut is_clear = !self.plan.balancer.hosts.is_empty();
        for SshName(balancer) in &self.plan.balancer.hosts {
            match self.on(balancer, &words) {
                Ok(report) => print(&format!("  {balancer}: {report}"))?,
                Err(error) => {
                    note(&format!("  warning: {error}"));
                    is_clear = false;
                }
            }
        }
        self.is_balancer_safe.set(is_clear);
        if !is_clear {
            note(&format!(
                "  warning: if a load balancer lists {}, install {} there and restart HAProxy NOW. Until then, the thief \
                 can acknowledge users' transactions and the admin's call, and drop them",
                stolen.join(" or "),
                self.out.join("haproxy.cfg").display()
            ));
        }
        Ok(())
    }

    /// Restarts a full node with the plan's members. It is not awaited, because it may have found the thief's fork.
    pub(super) fn divert(&self, host: &str) {
        if let Err(error) = self.on(host, &["install"]).and_then(|_| self.on(host, &["restart"])) {
            note(&format!("  warning: {host} may still forward transactions to the thief: {error}"));
        }
    }

    /// Stores a block of the new key as the trusted one, once DA has it.
    pub(super) fn trust_tip(&self) -> Result<(), ExitError> {
        let member = self.patiently(|| self.status())?.node;
        let Some((height, hash)) =
            self.public_status(&member).map(|status| (status.tip.height.0, status.tip.hash))
        else {
            note(&format!(
                "  warning: cannot reach the RPC port of {member}: add a final block of the new key to the plan, as {}",
                table::NODE_TRUSTED_BLOCK
            ));
            return Ok(());
        };
        self.patiently(|| {
            let status = self.status()?;
            if status.da.included < height {
                return Err(awaiting_da(&format!("block {height}"), &status));
            }
            Ok(())
        })?;
        self.remember_branch(&format!("{height}:{hash}"))
    }

    pub(super) fn remember_branch(&self, block: &str) -> Result<(), ExitError> {
        let path = chain::root(&self.out).join(chain::TRUSTED_BLOCK);
        layout::write(&path, format!("{block}\n").as_bytes())?;
        print(&format!("  stored {block:?} in {}, for every new home\n", path.display()))?;
        self.write_plan()
    }

    /// Reports a full node that will never be ready again, because it has stored the evidence of a fork.
    pub(super) fn report_fork(&self, host: &str) {
        note(&format!(
            "  warning: {host} has found a fork, and finalizes no more blocks. Once the plan has a trusted block, rebuild \
             it: `sh {}/host.sh {host} run 'systemctl stop baton && rm -r /var/lib/baton/data'`, then upgrade.sh",
            self.out.display()
        ));
    }
}
