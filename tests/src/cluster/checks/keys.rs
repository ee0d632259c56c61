//! Checks that blocks name the due proposer, and that only its key signs them (P2).

use std::collections::BTreeMap;

use baton_messages::chain::{Header, Signer};
use baton_messages::types::{Hash, Height};
use baton_ports::key::Key;

use super::notes::Recorder;
use crate::cluster::host::Host;
use crate::history::Situation;
use crate::moments::{self, Moment};

/// Checks the proposer of a newly committed header.
pub(super) fn check_proposer(host: &Host, header: &Header, notes: &mut Recorder) {
    let (keys, height) = (host.with_machine(|machine| machine.keys.clone()), header.height);
    assert!(
        header.proposer_address == keys.proposer_at(height).address,
        "P2: block {height} names a proposer whose key is not due"
    );
    if keys.changes_at(height) {
        notes.reached(Situation::Rotated);
        moments::reach(Moment::Rotated, None);
    }
    if keys.changes_at(height.next()) {
        moments::reach(Moment::RotationDue, None);
    }
    let (tip, leader) = (host.tip(), host.vote().map(|vote| (vote.leader_id.term, vote.leader_id.voted_for)));
    if tip.height == height && leader == Some((tip.term.0, host.id())) && !keys.plan().rotations.is_empty() {
        let held = host.with_machine(|machine| machine.key_service.held(&keys));
        let has_key = held.iter().any(|key| key.public() == keys.due(height).public());
        assert!(has_key, "P6: n{} committed block {height} for a key that it lacks", host.index());
    }
}

/// Checks the headers that the key service has signed for a node. The audit log lacks those whose reply was lost.
pub(super) fn check_service(host: &Host, committed: &BTreeMap<Height, Hash>) {
    for (header, public) in host.with_machine(|machine| machine.key_service.take_signed()) {
        let (index, height) = (host.index(), header.height);
        assert!(
            committed.get(&height) == Some(&header.hash()),
            "P2: n{index} sent an uncommitted header of height {height} to the key service"
        );
        assert!(
            Signer::ed25519(&public) == host.with_machine(|machine| machine.keys.proposer_at(height)),
            "P2: n{index} signed {height} with a key that is not due"
        );
    }
}
