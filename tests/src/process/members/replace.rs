//! Replaces a member's machine, as in `docs/operate/by-hand.md`.

use std::fs;
use std::process::ExitStatus;

use super::Members;

impl Members {
    /// Deletes the home of a stopped member, and creates the home of a new machine that joins through `via`.
    ///
    /// The new member has this name and another cluster port. It keeps the index, the flags and the other ports.
    ///
    /// # Panics
    ///
    /// Panics if the member runs, or the cluster uses certificates or proxies, which depend on names and ports.
    pub async fn replace_machine(&mut self, number: usize, name: &str, via: usize) {
        assert!(!self.is_up(number) && !self.wish.tls && !self.wish.links);
        fs::remove_dir_all(self.members[number].home.root()).expect("the old home is there");
        self.move_to_another_port(number);
        name.clone_into(&mut self.members[number].name);
        self.members[number].joins = Some((via, self.cluster_address(via)));
        self.init(number).await;
    }

    /// Returns the exit status of a started member that has ended by itself. The member then counts as stopped.
    pub fn reap(&mut self, number: usize) -> Option<ExitStatus> {
        let status = self.members[number].child.as_mut()?.has_ended()?;
        self.members[number].child = None;
        Some(status)
    }
}
