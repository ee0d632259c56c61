//! Collects the accepted transactions of other surviving members for `baton recover --merge`.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height, Tx};
use baton_runtime::config::{Env, Flags, Settings, config_file};
use baton_runtime::place::open_options;
use baton_storage::{Accepted, FIRST_SHARED, OpenOptions, Store, StoreError};

/// The findings on another member's disk.
#[derive(Clone, Debug)]
pub(super) struct Disk {
    pub(super) home: PathBuf,
    /// The last block that the member has applied.
    pub(super) tip: (Height, Hash),
    /// The accepted transactions that the recovered member has neither in its queue nor in a block.
    pub(super) only_there: Accepted,
}

/// The queues of the recovered member and of the other disks.
#[derive(Clone, Debug)]
pub(super) struct Queues {
    own: Accepted,
    pub(super) disks: Vec<Disk>,
}

impl Queues {
    /// Reads the queue of `store`, and those in the other `homes`, which are not changed.
    pub(super) fn read(store: &Store, genesis: &Genesis, homes: &[PathBuf]) -> Result<Self, ExitError> {
        let own = store.accepted()?;
        let mut known: HashSet<Tx> = own.txs.iter().map(|(_, tx)| tx.clone()).collect();
        let mut disks = vec![];
        for home in homes {
            let named = |error: ExitError| {
                ExitError::new(error.code, format!("--merge {}: {}", home.display(), error.message))
            };
            let other = open(home, genesis).map_err(named)?;
            let disk = compare(home, store, &other, &mut known);
            other.close();
            disks.push(disk.map_err(named)?);
        }
        Ok(Self { own, disks })
    }

    /// Returns the number of transactions in the queue after a merge.
    pub(super) fn total(&self) -> usize {
        self.own.txs.len() + self.disks.iter().map(|disk| disk.only_there.txs.len()).sum::<usize>()
    }

    /// Describes the queues, one line for each.
    pub(super) fn report(&self) -> String {
        let mut lines = vec![format!("It has {} queued transactions, which it keeps.", self.own.txs.len())];
        lines.extend(self.disks.iter().map(|Disk { home, only_there, .. }| {
            format!("{} has {} more, which the recovery adds.", home.display(), only_there.txs.len())
        }));
        if self.disks.is_empty() {
            lines.push(
                "Transactions that only other members have accepted are lost, unless you add --merge HOME for each of their \
                 disks that is left."
                    .to_owned(),
            );
        }
        lines.join("\n")
    }

    /// Adds the other disks' transactions to the queue of `store`. The change is durable on return.
    pub(super) async fn merge(&self, store: &Store) -> Result<(), StoreError> {
        let (queue, others) = (store.queue(), self.disks.iter().map(|disk| &disk.only_there));
        // The stored height also covers committed transactions that are still in the stored queue.
        let stored = queue.needed()?.unwrap_or(self.own.checked);
        let checked = others.clone().map(|accepted| accepted.checked).fold(stored, Height::min);
        let txs = others.flat_map(|accepted| &accepted.txs).map(|(_, tx)| tx.clone());
        queue.append(txs.collect(), checked).await.map(drop)
    }
}

fn open(home: &Path, genesis: &Genesis) -> Result<Store, ExitError> {
    let file = Some(config_file(home)).filter(|file| file.exists());
    let files = Settings::gather(file.as_deref(), &Flags::default(), &Env::default())?.files(home);
    // A disk from another machine is mounted elsewhere, so its store can also be named directly.
    let path = if home.join("CURRENT").exists() { home.to_owned() } else { files.store() };
    if !path.exists() {
        return Err(ExitError::usage("this is neither the home nor the store of a member"));
    }
    Ok(Store::open_read_only(OpenOptions { path, ..open_options(&files, genesis) })?)
}

fn compare(home: &Path, own: &Store, other: &Store, known: &mut HashSet<Tx>) -> Result<Disk, ExitError> {
    if other.identity().storage == own.identity().storage {
        return Err(ExitError::usage(
            "this is the store of the member that is being recovered: name another member's",
        ));
    }
    let (mut only_there, tip) = (other.accepted()?, other.reader().tip());
    // The more complete log has every shared transaction, and also knows which of them were dropped since.
    if other.cluster() == own.cluster() && other.reader().last_log() <= own.reader().last_log() {
        only_there.txs.retain(|(number, _)| *number < FIRST_SHARED);
    }
    only_there.txs.retain(|(_, tx)| known.insert(tx.clone()));
    only_there.remove_committed(&own.reader())?;
    if only_there.checked < own.reader().tip().height {
        return Err(ExitError::config(format!(
            "block {} is pruned, and may contain transactions of that queue: use `baton queue export` there instead",
            only_there.checked.next()
        )));
    }
    Ok(Disk { home: home.to_owned(), tip: (tip.height, tip.hash), only_there })
}
