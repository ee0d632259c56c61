//! Commands refuse a pruned home whose engine could never reach the tip (P14, P15).

use baton_base::genesis;
use baton_runtime::place::open_options;
use baton_storage::Store;

use super::archive::SHORT_HISTORY;
use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_refuse_a_state_below_the_pruned_blocks() {
    let mut members =
        Members::new(three_members(&[&SHORT_HISTORY[..], &["--snapshot.keep=100"]].concat())).await;
    members.start_all().await;
    let files = members.home(0).clone();
    let home = files.root();
    let backup = members.log(0).with_file_name("backup");
    let first_snapshot = || async {
        let (_, list) = members.command(0, &["snapshot", "list"]).await;
        let line = list.lines().find(|line| line.ends_with("\tcomplete"))?;
        line.split('\t').next()?.parse::<u64>().ok()
    };
    members.until("a snapshot", || async { first_snapshot().await.is_some() }).await;
    let height = first_snapshot().await.expect("it is kept");
    let early = files.snapshots().join(height.to_string());
    let has_pruned =
        || async { members.complete_status(0).await["retention"]["first_block"].as_u64() > Some(height + 1) };
    members.until("the pruning of the blocks after the snapshot", has_pruned).await;
    for number in 0..3 {
        members.kill(number).await;
    }

    run_in(home, 78, &["snapshot", "restore", show(&early)]).await.reports("has pruned the blocks after");
    // Without its confirmation, `recover` only checks.
    run_in(home, 64, &["recover"]).await.reports("has the chain up to block");

    let genesis = genesis::load(&files.genesis()).expect("a genesis");
    let store = Store::open(open_options(&files, &genesis)).expect("the store opens");
    store.staging().clear_engine().expect("the store is writable");
    store.close();
    run_in(home, 78, &["backup", "create", show(&backup)]).await.reports("are pruned");
    run_in(home, 64, &["recover"]).await.reports("has the chain up to block");
    fs::remove_dir_all(files.snapshots()).expect("the member has snapshots");
    run_in(home, 78, &["recover"]).await.reports("this member's engine is behind");
}
