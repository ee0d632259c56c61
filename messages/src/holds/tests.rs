use super::*;

/// A member at block 1 000 that keeps 200 blocks, and whose other holds are all above those.
fn member() -> Facts {
    Facts {
        tip: Height(1_000),
        keep_blocks: Some(200),
        executed: Height(1_000),
        included: Height(990),
        snapshot: at(950),
        floor: Height(1),
        first_header: Height(1),
        ..Facts::default()
    }
}

fn witness() -> Facts {
    Facts {
        role: Role::Witness,
        prunes_headers: true,
        executed: Height(0),
        snapshot: None,
        voter_executed: at(999),
        floor: Height(801),
        ..member()
    }
}

fn external() -> Facts {
    Facts { role: Role::External, snapshot: None, durable: at(990), floor: Height(791), ..member() }
}

fn full() -> Facts {
    Facts { role: Role::Full, snapshot: None, ..member() }
}

const fn at(height: u64) -> Option<Height> {
    Some(Height(height))
}

#[test]
fn pruning_stops_below_the_lowest_hold() {
    use Holder::*;
    let keeping = Facts { prunes_headers: false, voter_executed: None, ..witness() };
    let away = Facts { voter_executed: at(500), pruned: Height(400), floor: Height(401), ..witness() };
    for (case, facts, released, prunable, limit) in [
        ("the setting", member(), 800, 800, Retention),
        ("all blocks", Facts { keep_blocks: None, ..member() }, 0, 0, Retention),
        ("a short chain", Facts { keep_blocks: Some(2_000), ..member() }, 0, 0, Retention),
        ("too few for a write", Facts { pruned: Height(795), ..member() }, 795, 795, Retention),
        ("a replay", Facts { executed: Height(600), ..member() }, 599, 599, Execution),
        ("DA lags", Facts { included: Height(700), ..member() }, 699, 699, Finality),
        ("DA has lost blocks", Facts { repost_data: at(300), ..member() }, 299, 299, Repost),
        ("a queued transaction", Facts { queue_checked: at(400), ..member() }, 400, 400, Queue),
        ("an old snapshot", Facts { snapshot: at(500), ..member() }, 499, 499, Snapshot),
        ("no snapshot", Facts { snapshot: at(0), pruned: Height(90), ..member() }, 90, 90, Snapshot),
        ("no room for one", Facts { snapshot: at(0), is_disk_short: true, ..member() }, 800, 800, Retention),
        (
            "an old one stays",
            Facts { snapshot: at(500), is_disk_short: true, ..member() },
            499,
            499,
            Snapshot,
        ),
        ("a transfer", Facts { transfer: at(300), ..member() }, 299, 299, Transfer),
        (
            "it yields to a full disk",
            Facts { transfer: at(300), is_disk_short: true, ..member() },
            800,
            800,
            Retention,
        ),
        ("the archive lags", Facts { archived: at(64), ..member() }, 64, 64, Archive),
        ("also on a full disk", Facts { archived: at(64), is_disk_short: true, ..member() }, 64, 64, Archive),
        ("an empty archive", Facts { archived: at(0), ..member() }, 0, 0, Archive),
        ("the log", Facts { logged_from: at(750), ..member() }, 800, 749, Log),
        ("a witness", witness(), 800, 800, Retention),
        ("the floor follows", Facts { floor: Height(700), ..witness() }, 800, 699, Floor),
        ("a voter is away", away, 400, 400, Member),
        ("its height is unknown", Facts { voter_executed: at(0), ..away }, 400, 400, Member),
        ("the witness's disk fills up", Facts { is_disk_short: true, ..away }, 400, 400, Member),
        ("a witness that keeps its blocks", keeping, 0, 0, Retention),
        ("it closes a gap", Facts { unfillable: at(50), pruned: Height(47), ..keeping }, 50, 50, Retention),
        ("but none in the first batch", Facts { unfillable: at(3), ..keeping }, 0, 0, Retention),
        ("nor a recent one", Facts { unfillable: at(900), ..keeping }, 800, 800, Retention),
        ("an external engine", external(), 790, 790, EngineDisk),
        ("its state is in memory", Facts { durable: at(0), ..external() }, 0, 0, EngineDisk),
        ("a full node", full(), 800, 800, Retention),
        ("its engine's state is in memory", Facts { durable: at(0), ..full() }, 0, 0, EngineDisk),
        ("unchecked epochs", Facts { unchecked_from: at(5), ..full() }, 800, 4, ForcedCheck),
        ("a light node", Facts { role: Role::Light, ..full() }, 0, 0, Retention),
    ] {
        let holds = Holds::of(&facts);
        let found = (holds.released().0, holds.prunable().0, holds.limit().map(|hold| hold.holder));
        assert_eq!(found, (released, prunable, Some(limit)), "{case}");
    }
}

#[test]
fn only_blocks_beyond_the_settings_count_as_held() {
    for (facts, held) in [
        (member(), 0),
        (Facts { keep_blocks: None, snapshot: at(0), ..member() }, 0),
        (Facts { pruned: Height(795), snapshot: at(796), ..member() }, 0),
        (Facts { snapshot: at(500), ..member() }, 301),
        (Facts { pruned: Height(600), floor: Height(1), ..witness() }, 200),
    ] {
        assert_eq!(Holds::of(&facts).held_blocks(), held, "{facts:?}");
    }
}

#[test]
fn headers_and_missing_blocks_have_their_own_holds() {
    let deleting = Facts { prunes_headers: true, floor: Height(900), first_header: Height(850), ..member() };
    for (case, facts, need, first) in [
        ("headers stay by default", member(), Need::Headers, 0),
        ("the setting", deleting, Need::Headers, 800),
        ("a member is away", Facts { first_header: Height(40), ..deleting }, Need::Headers, 40),
        ("a repost", Facts { repost_headers: at(7), ..deleting }, Need::Headers, 7),
        ("a full node has no floor", Facts { prunes_headers: true, ..full() }, Need::Headers, 800),
        ("the floor", deleting, Need::Missing, 900),
        ("a queued transaction", Facts { queue_checked: at(50), ..deleting }, Need::Missing, 51),
    ] {
        assert_eq!(Holds::of(&facts).first(need), at(first), "{case}");
    }
}

#[test]
fn an_import_gives_up_no_history_that_the_settings_keep() {
    let retention = Some(Holder::Retention);
    let behind = Import { highest: Height(1_100), has_history: true, ..Import::default() };
    let stranded = Import { is_stranded: true, ..behind };
    let young = Import { has_history: false, has_state: true, ..behind };
    let explorer = Facts { keep_blocks: None, pruned: Height(300), ..full() };
    let restoring = Facts { role: Role::Restoring, ..explorer };
    for (case, facts, import, holder) in [
        ("it has joined by a snapshot", explorer, behind, retention),
        ("it waits for a source", explorer, stranded, retention),
        ("a new node", explorer, Import { has_history: false, ..behind }, None),
        ("a short outage", full(), behind, retention),
        ("its blocks are due anyway", full(), Import { highest: Height(1_200), ..behind }, None),
        ("a limited history gives way", full(), stranded, None),
        ("a few blocks that it has served", explorer, young, retention),
        ("they are no reason to wait", explorer, Import { is_stranded: true, ..young }, None),
        ("an engine without records", member(), behind, None),
        ("a member's receipts", member(), Import { keeps_records: true, ..young }, retention),
        ("no member has the blocks", member(), Import { keeps_records: true, ..stranded }, None),
        ("a restore", restoring, behind, None),
        ("a restore with all blocks", Facts { pruned: Height(0), ..restoring }, behind, retention),
    ] {
        let holds = Holds::of(&Facts { import: Some(import), ..facts });
        assert_eq!(holds.against(Need::History, facts.executed).map(|hold| hold.holder), holder, "{case}");
    }
}

#[test]
fn a_witness_serves_the_engine_that_survives_any_minority() {
    for (engines, voters, executed) in [
        (&[900, 100][..], 3, 100),
        (&[900], 3, 900),
        (&[900, 100, 899, 898], 5, 898),
        (&[900, 100, 899, 200], 5, 200),
        (&[900, 100, 899], 5, 100),
        (&[], 0, 0),
    ] {
        let heights = engines.iter().copied().map(Height).collect();
        assert_eq!(executed_after_any_loss(heights, voters), Height(executed), "{engines:?} of {voters}");
    }
}

#[test]
fn a_member_stays_while_its_last_copies_are_needed() {
    for (archived, fetched_from, holder) in [
        (None, None, None),
        (at(500), at(501), None),
        (at(499), None, Some(Holder::Archive)),
        (at(900), at(500), Some(Holder::Member)),
    ] {
        assert_eq!(against_removal(Height(500), archived, fetched_from).map(|hold| hold.holder), holder);
    }
}

#[test]
fn a_held_snapshot_never_makes_room() {
    for (case, stored, is_held, removed) in [
        ("the oldest first", &[10, 20][..], false, at(10)),
        ("a partial download", &[20, 90], true, at(90)),
        ("the last way back", &[20], true, None),
        ("the blocks replace it", &[20], false, at(20)),
        ("nothing is left", &[], false, None),
    ] {
        let stored: Vec<Height> = stored.iter().copied().map(Height).collect();
        assert_eq!(expendable_snapshot(&stored, at(20), is_held), removed, "{case}");
    }
}

#[test]
fn a_snapshot_must_reach_the_first_stored_block() {
    for (newest, pruned, lacks) in [(None, 0, false), (None, 5, true), (at(4), 5, true), (at(5), 5, false)] {
        assert_eq!(lacks_snapshot(newest, Height(pruned)), lacks, "{newest:?}, {pruned}");
    }
}

#[test]
fn every_long_standstill_is_a_warning_that_fits_a_report() {
    for holder in Holder::ALL.iter().copied() {
        assert_eq!(serde_json::json!(holder), holder.name());
        let limit = Some(Hold { holder, need: Need::Blocks, from: Height(7) });
        let mut view = RetentionView { limit, first_block: Height(u64::MAX), ..RetentionView::default() };
        view.pruning_stalled_seconds = 1_799;
        assert!(view.warnings().is_empty());
        view.pruning_stalled_seconds = 1_800;
        view.snapshots_stalled_seconds = 1_800;
        let warnings = view.warnings();
        assert!(warnings.len() == 2 && warnings.iter().all(|text| text.len() < 180), "{warnings:?}");
    }
}

#[test]
fn an_import_that_starts_over_is_no_progress() {
    let mut watch = ImportWatch::default();
    let view = |steps| ImportView { steps, ..ImportView::default() };
    let advanced = [0, 3, 3, 8, 1, 8, 9].map(|steps| watch.has_advanced(&view(steps)));
    assert_eq!(advanced, [false, true, false, true, false, false, true]);
}
