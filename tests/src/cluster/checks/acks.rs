//! Checks that a quorum of disks holds a transaction when it is acknowledged by quorum (P3).

use std::rc::Rc;

use baton_messages::types::{Height, Tx};

use super::log::Logs;
use super::restart::TxIndex;
use crate::cluster::host::Host;

/// The acknowledged transactions that no entry of the shared queue holds. Each must be in a block up to the height
/// that was committed at the time. The first field is the acknowledging member.
#[derive(Debug, Default)]
pub(super) struct Acks(Vec<(usize, Tx, Height)>);

impl Acks {
    /// Checks the acknowledgements since the previous effect.
    pub(super) fn step(&mut self, hosts: &[Rc<Host>], logs: &Logs, txs: &mut TxIndex, tip: Height) {
        let Some(first) = hosts.first() else { return };
        let new = first.with_machine(|machine| machine.oracle.take_quorum_acks()).into_iter();
        self.0.extend(new.filter(|(_, tx)| !logs.is_on_quorum(tx, hosts)).map(|(node, tx)| (node, tx, tip)));
        if self.0.is_empty() {
            return;
        }
        for node in hosts.iter().filter(|host| !logs.lost.contains(&host.id())).filter_map(|host| host.node())
        {
            txs.extend(node.reader());
        }
        for (node, tx, tip) in self.0.extract_if(.., |(_, _, tip)| *tip <= txs.tip) {
            assert!(
                txs.heights.get(&tx.hash()).is_some_and(|height| *height <= tip),
                "P3: n{node} acknowledged {} by quorum, but no quorum of disks holds it",
                tx.hash()
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use baton_messages::command::SHARED_VERSION;
    use baton_storage::Store;
    use baton_storage::memory::Keep;
    use bytes::Bytes;

    use super::*;
    use crate::{Cluster, cluster_run};

    /// Returns whether a member would find the transaction after a power loss, among the accepted ones or in a block.
    fn is_on_disk(cluster: &Cluster, index: usize, tx: &Tx) -> bool {
        let machine = cluster.machine(index);
        let disk = machine.disk.after_crash(Keep::None);
        let store = Store::in_memory_knowing(&disk, machine.options(), u8::MAX).unwrap();
        let mut mined = TxIndex::default();
        mined.extend(&store.reader());
        mined.heights.contains_key(&tx.hash())
            || store.accepted().unwrap().txs.iter().any(|(_, held)| held == tx)
    }

    /// Only the leader has applied the entry at that moment, so the checks must have seen it before the crash.
    #[test]
    fn a_crash_right_after_an_acknowledgement_keeps_p3() {
        cluster_run(1, |seed| {
            let mut cluster = Cluster::start(3, seed);
            cluster.reach_everywhere(3);
            cluster.until("the shared queue", |cluster| {
                cluster.up().all(|index| cluster.reader(index).command_version() >= SHARED_VERSION)
            });
            for round in 0..5 {
                cluster.pass(Duration::from_millis(2_000 + 7 * round));
                let leader = cluster.wait_for_leader();
                let tx = Tx(Bytes::from(format!("round{round}=1")));
                let accepted = cluster.post_tracked(leader, tx.clone(), None, None);
                cluster.until("the acknowledgement", |_| *accepted.borrow() == Some(true));
                let disks = (0..3).filter(|index| is_on_disk(&cluster, *index, &tx)).count();
                assert!(disks >= 2, "{disks} disks hold the transaction of round {round}");
                cluster.crash(leader, Keep::None);
                cluster.pass(Duration::from_secs(1));
                cluster.restart(leader);
            }
            cluster.come_to_rest();
        });
    }
}
