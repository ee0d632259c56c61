//! Edits the roster and the idempotency keys of a simulated cluster.

use baton_messages::cluster::ChangeError;
use baton_messages::control::{KeyEntry, MAX_KEYS, WriteKey};
use baton_messages::types::Hash;
use futures::future::join_all;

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
        let write = WriteKey::Roster(roster);
        match self.ask(leader, |node| async move { node.ports().control.write_key.send(write).await }) {
            Some(Ok(Ok(None))) => Ok(()),
            Some(Ok(Err(error))) => Err(error),
            other => Err(ChangeError::Unconfirmed(format!("{other:?}"))),
        }
    }

    /// Fills the table of idempotency keys, which displaces the facts of a cluster that is not finalized.
    ///
    /// # Panics
    ///
    /// Panics if the leader does not confirm a key.
    pub fn displace_keys(&mut self) {
        let (leader, now) = (self.wait_for_leader(), self.elapsed());
        let claims = (0..MAX_KEYS).map(move |number| {
            WriteKey::Key(KeyEntry::Claim(Hash::of(format!("{now:?} {number}").as_bytes()), "done".into()))
        });
        let replies = self.ask(leader, |node| async move {
            join_all(claims.map(|claim| node.ports().control.write_key.send(claim))).await
        });
        assert!(replies.is_some_and(|replies| replies.iter().all(|reply| matches!(reply, Ok(Ok(None))))));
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
