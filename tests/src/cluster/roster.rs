//! Edits the roster of a simulated cluster.

use baton_messages::cluster::ChangeError;
use baton_messages::control::{KeyEntry, WriteKey};

use super::Cluster;
use crate::node::Machine;

impl Cluster {
    /// Applies statements to the roster at the leader, as `baton cluster roster` does.
    ///
    /// # Errors
    ///
    /// Returns an error if the leader refuses the roster, or does not confirm it.
    ///
    /// # Panics
    ///
    /// Panics if a statement is invalid.
    pub fn edit_roster(&mut self, statements: &[&str]) -> Result<(), ChangeError> {
        let leader = self.wait_for_leader();
        let roster =
            self.reader(leader).roster().unwrap_or_default().edited(statements).expect("valid statements");
        let write = WriteKey(KeyEntry::next_roster(roster));
        match self.ask(leader, |node| async move { node.ports().control.write_key.send(write).await }) {
            Some(Ok(Ok(None))) => Ok(()),
            Some(Ok(Err(error))) => Err(error),
            other => Err(ChangeError::Unconfirmed(format!("{other:?}"))),
        }
    }

    /// Gives a stopped node the disks that it had before [`Cluster::wipe`].
    pub fn remount(&mut self, index: usize, machine: Machine) {
        self.host(index).replace_machine(machine);
    }

    /// Returns whether a machine's current disk has a vote, outside of a joint configuration.
    #[must_use]
    pub fn votes(&self, index: usize) -> bool {
        self.membership().is_some_and(|stored| {
            matches!(&stored.membership().get_joint_config()[..], [voters] if voters.contains(&self.id_of(index)))
        })
    }
}
