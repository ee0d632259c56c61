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
