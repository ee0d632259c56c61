//! The state of outages, and their repair.
//!
//! An outage ends with its own step, or is *lasting*: it then continues during the next step. Many procedures cannot
//! finish without the missing part. So the operator repairs a lasting outage once it has blocked a command or a wait,
//! and the procedure must succeed afterwards.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rustix::fs::{CWD, RenameFlags, renameat_with};

use crate::hosts::{Host, Role};
use crate::patience;
use crate::settings::ARCHIVE;
use crate::year::Year;

/// Time after which a wait counts as blocked by a lasting outage.
pub const BLOCKED_AFTER: Duration = Duration::from_secs(15);
/// The place of the archive while it is away. Otherwise it is a link that leads nowhere.
const UNMOUNTED: &str = "archive.away";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    Nodes,
    Da,
    Archive,
    Funds,
    Disks,
}

#[derive(Default)]
pub struct Outages {
    /// The outage that the previous step has left.
    pub lasting: Cell<Option<Outage>>,
    /// The hosts of the plan that are switched off.
    pub away: RefCell<BTreeSet<Host>>,
    /// The hosts that have come back during this step.
    returned: RefCell<BTreeSet<Host>>,
    /// Whether settings, keys or the program may have changed since hosts went away.
    pub has_missed_changes: Cell<bool>,
    /// The `disk.min_free` with which a member finds its disk nearly full, or full.
    pub min_free: RefCell<BTreeMap<Host, u64>>,
    /// The member whose free space is below that limit.
    pub full_disk: Cell<Option<Host>>,
}

impl Outages {
    pub fn is_away(&self, host: Host) -> bool {
        self.away.borrow().contains(&host)
    }

    /// Returns the voter that is away, or has a full disk.
    pub fn impaired_voter(&self) -> Option<Host> {
        self.away.borrow().iter().copied().find(|host| host.role != Role::Full).or(self.full_disk.get())
    }

    /// Takes hosts out of all outages, because a step has taken charge of their disks.
    pub fn forget(&self, hosts: &[Host]) {
        self.away.borrow_mut().retain(|host| !hosts.contains(host));
        self.returned.borrow_mut().retain(|host| !hosts.contains(host));
        self.min_free.borrow_mut().retain(|host, _| !hosts.contains(host));
        self.full_disk.set(self.full_disk.get().filter(|host| !hosts.contains(host)));
    }
}

impl Year {
    /// Takes the archive's directory away, or puts it back.
    ///
    /// The directory is exchanged for a dangling link in one step, so that no upload in progress can create it again.
    pub fn toggle_archive(&self) {
        let (mounted, unmounted) = (self.sh.path(ARCHIVE), self.sh.path(UNMOUNTED));
        if unmounted.symlink_metadata().is_err() {
            std::os::unix::fs::symlink("nowhere", &unmounted).expect("the directory is writable");
        }
        renameat_with(CWD, &mounted, CWD, &unmounted, RenameFlags::EXCHANGE)
            .expect("the names are exchanged");
    }

    /// Ends the lasting outage, if there is one.
    pub async fn repair(&self) {
        if let Some(outage) = self.outages.lasting.take() {
            // Every wait contains this future, so it is kept small.
            Box::pin(self.end(outage)).await;
        }
    }

    pub async fn end(&self, outage: Outage) {
        self.sh.note(&format!("# end the outage: {outage:?}"));
        // The chain may have moved during the outage.
        let networks = self.former_da.iter().chain([&self.da]);
        match outage {
            Outage::Nodes => {
                // A machine that returns starts by itself, with the files that it has.
                let hosts: Vec<_> = self.outages.away.take().into_iter().collect();
                self.start(&hosts);
                self.outages.returned.borrow_mut().extend(hosts);
            }
            Outage::Da => {
                for da in networks {
                    da.connect().await;
                }
            }
            Outage::Funds => {
                for da in networks {
                    da.set_funded(&self.sh, true).await;
                }
            }
            Outage::Archive => self.toggle_archive(),
            Outage::Disks => self.free_disks().await,
        }
    }

    async fn free_disks(&self) {
        self.outages.full_disk.set(None);
        let running = self.running();
        for host in self.outages.min_free.take().into_keys().filter(|host| running.contains(host)) {
            self.stop(host).await;
            self.start(&[host]);
            let is_live = async || self.network.is(host, "live").await.then_some(());
            assert!(self.poll(patience(), &is_live).await.is_some(), "{host} does not start");
        }
    }

    /// Gives the hosts that have returned what the others got in their absence.
    pub async fn update_returned(&mut self) {
        let returned = self.outages.returned.take();
        if !self.outages.has_missed_changes.get() {
            return;
        }
        for host in returned {
            self.update(host).await;
            if host.role == Role::Member {
                self.retire_old_keys(host).await;
            }
        }
    }
}
