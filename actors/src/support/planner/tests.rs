use super::Source::{Archive, Da, Local, Members, Peers};
use super::*;

const GOAL: u64 = 100_000;
const NEW_MEMBER: Node = Node {
    role: Role::Member,
    executed: Height(0),
    goal: Height(GOAL),
    needs_from: None,
    min_gain: Some(2_000),
    history: History::Free,
    room: None,
};

fn at(source: Source, height: u64) -> Snapshot {
    Snapshot::at(source, Height(height))
}

fn offers(blocks: &[(Source, u64, u64)], snapshots: &[Snapshot]) -> Offers {
    let mut offers = Offers { snapshots: snapshots.to_vec(), ..Offers::default() };
    for (source, first, last) in blocks {
        offers.add_blocks(*source, Height(*first), Height(*last));
    }
    offers
}

/// Returns offers with every block from `first` on.
fn from(first: u64, snapshots: &[Snapshot]) -> Offers {
    offers(&[(Peers, first, GOAL)], snapshots)
}

#[test]
fn a_node_gets_what_any_source_has() {
    let (old, new) = (at(Members, 80_000), at(Members, 90_000));
    let stranger = Snapshot { is_trusted: false, ..at(Peers, 95_000) };
    let pieces = [(Da, 70_000, GOAL), (Archive, 1, 500), (Local, 501, 70_000)];
    for (case, offers, expected) in [
        ("blocks alone", from(1, &[]), Ok(Way::Execute)),
        ("the ranges of all sources add up", offers(&pieces, &[]), Ok(Way::Execute)),
        ("a hole between them", offers(&pieces[..2], &[]), Err(Missing::Snapshot(Height(501)))),
        ("the newest snapshot", from(1, &[new, old]), Ok(Way::Import(0))),
        ("a download continues", from(1, &[new, Snapshot { is_begun: true, ..old }]), Ok(Way::Import(1))),
        ("its own snapshot", from(1, &[new, at(Local, 70_000)]), Ok(Way::Import(1))),
        ("too small a gain", from(1, &[at(Members, 1_999)]), Ok(Way::Execute)),
        ("any gain past pruned blocks", from(6, &[at(Archive, 5)]), Ok(Way::Import(0))),
        ("nothing follows the snapshot", from(80_002, &[old]), Err(Missing::Snapshot(Height(1)))),
        ("a stranger's snapshot", from(1, &[stranger]), Ok(Way::Execute)),
        ("even as the only way", from(2, &[stranger]), Err(Missing::Untrusted(Height(1)))),
        ("beside a trusted one", from(2, &[old, stranger]), Ok(Way::Import(0))),
    ] {
        assert_eq!(plan(&NEW_MEMBER, &offers), expected, "{case}");
    }
    let replaying = Node { min_gain: None, ..NEW_MEMBER };
    assert_eq!(plan(&replaying, &from(1, &[new])), Ok(Way::Execute));
    assert_eq!(plan(&replaying, &from(2, &[new])), Err(Missing::TakesNoSnapshot(Height(1))));
    let sequencer = Node { needs_from: Some(Height(89_000)), ..NEW_MEMBER };
    assert_eq!(plan(&sequencer, &from(89_001, &[new])), Err(Missing::Block(Height(89_000))));
}

#[test]
fn an_import_needs_room_for_the_download_and_a_second_state() {
    let large = Snapshot { bytes: 100 << 20, ..at(Members, 90_000) };
    let no_room = Err(Missing::NoRoom { block: Height(1), mebibytes: 200 });
    for (case, mebibytes, snapshot, with_blocks, without) in [
        ("enough", 200, large, Way::Import(0), Ok(Way::Import(0))),
        ("only for the download", 150, large, Way::Execute, no_room),
        ("its own snapshot", 150, Snapshot { source: Local, ..large }, Way::Import(0), Ok(Way::Import(0))),
    ] {
        let node = Node { room: Some(mebibytes << 20), ..NEW_MEMBER };
        assert_eq!(plan(&node, &from(1, &[snapshot])), Ok(with_blocks), "{case}");
        assert_eq!(plan(&node, &from(2, &[snapshot])), without, "{case}");
    }
}

#[test]
fn a_failed_snapshot_gives_way_to_an_older_one() {
    let failed = Snapshot { failures: 1, ..at(Peers, 90_000) };
    assert_eq!(plan(&NEW_MEMBER, &from(2, &[failed, at(Peers, 80_000)])), Ok(Way::Import(1)));
    assert_eq!(plan(&NEW_MEMBER, &from(2, &[failed])), Ok(Way::Import(0)));
}

#[test]
fn a_full_node_discards_its_history_only_as_a_last_resort() {
    let discards = Err(Missing::WouldDiscard(Height(5_001)));
    for (case, history, with_blocks, without) in [
        ("a few blocks", History::Free, Way::Import(0), Ok(Way::Import(0))),
        ("a retention", History::Kept, Way::Execute, Ok(Way::Import(0))),
        ("all blocks", History::Required, Way::Execute, discards),
    ] {
        let node = Node { role: Role::FullNode, executed: Height(5_000), history, ..NEW_MEMBER };
        assert_eq!(plan(&node, &from(1, &[at(Peers, 90_000)])), Ok(with_blocks), "{case}");
        assert_eq!(plan(&node, &from(5_002, &[at(Peers, 90_000)])), without, "{case}");
    }
}

#[test]
fn a_restore_produces_from_the_newest_snapshot() {
    let archived = [at(Archive, 40_000), at(Archive, 70_000), at(Archive, 99_000)];
    let of_peers = [at(Peers, 90_000), at(Peers, 99_000)];
    for (case, executes_from, offers, expected) in [
        ("history returns later", None, from(1, &archived), Way::Import(2)),
        ("only execution brings history back", Some(50_000), from(1, &archived), Way::Import(0)),
        ("all of it", Some(1), from(1, &archived), Way::Execute),
        ("as much as is left", Some(1), from(30_000, &archived), Way::Import(0)),
        ("blocks before a peer's snapshot", None, from(1, &of_peers), Way::Execute),
        ("only a pruning peer is left", None, from(80_000, &of_peers), Way::Import(1)),
    ] {
        let node = Node { role: Role::Restore { executes_from: executes_from.map(Height) }, ..NEW_MEMBER };
        assert_eq!(plan(&node, &offers), Ok(expected), "{case}");
    }
}

#[test]
fn history_is_rebuilt_from_the_genesis_or_a_snapshot() {
    let lowest = |first, snapshots: &[u64]| {
        rebuildable_from(Height(1), Height(first), snapshots.iter().copied().map(Height))
    };
    assert_eq!(lowest(1, &[300]), Some(Height(1)));
    assert_eq!(lowest(256, &[100, 300, 900]), Some(Height(301)));
    assert_eq!(lowest(256, &[100]), None);
}
