//! The first step of an upgrade, which tests the new program on a member's recent blocks.

use baton_base::exit::{ExitCode, ExitError};
use baton_base::logging::{note, print};
use baton_runtime::config::table;

use super::{Run, seats};

impl Run<'_> {
    /// Fails unless the results are equal, or there is nothing to compare.
    pub(super) fn replay(&self) -> Result<(), ExitError> {
        if self.first_member()?.config.settings.value(table::ENGINE_KIND) != "evm" {
            return print(
                "  only the engine evm has a replay: for another one, `drill.sh` tests the program\n",
            );
        }
        let status = self.patiently(|| self.status())?;
        let is_reachable = |name: &String| {
            self.members().any(|node| node.host.name == *name) && !self.uncompared.contains(name)
        };
        let lines = status.members.iter().filter(|line| is_reachable(&line.name));
        let idlest = lines.max_by_key(|line| (seats::is_fit(line), line.role != "leader"));
        let host = idlest.map_or(&status.node, |line| &line.name);
        match self.on(host, &["replay"]) {
            Ok(report) => return report.lines().try_for_each(|line| print(&format!("  {line}\n"))),
            // A downgrade to 0.6.0 installs a program without this command.
            Err(error) if error.code == ExitCode::Usage => note("  warning: this program has no replay"),
            Err(error) if error.code == ExitCode::RetryLater => note(&format!("  warning: {error}")),
            Err(error) => {
                return Err(ExitError::new(
                    error.code,
                    format!("{error} (--skip-replay installs it regardless)"),
                ));
            }
        }
        Ok(())
    }
}
