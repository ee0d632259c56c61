//! Old disks refuse to sign. A forced fork ends every member, and a restore can select its branch (P13).

use std::fs;

use sim::process::{Follower, Members, PATIENCE, Site, TIMES, Wish, hashes};

use super::copy;

/// Waits until a member refuses because of `words`, and returns its code.
async fn refusal(members: &Members, number: usize, words: &str) -> String {
    let code = async || {
        let (_, reasons) = members.answer(number, "/health/ready").await?;
        Some(reasons.split_once(words)?.1.split_once("code ")?.1.split(')').next()?.to_owned())
    };
    members.until(words, || async { code().await.is_some() }).await;
    code().await.expect("the refusal lasts")
}

#[tokio::test]
async fn a_forced_fork_is_audited_and_ends_all_members() {
    let (mut members, copies) =
        (Members::new(Wish::of(3, &TIMES)).await, tempfile::tempdir().expect("a directory"));
    let copy_of = |number: usize| copies.path().join(number.to_string());
    members.start_all().await;
    let copied_at = members.height().await;
    members.reach_everywhere(copied_at).await;
    for number in 0..2 {
        members.terminate(number).await;
        copy(members.home(number).root(), &copy_of(number));
    }
    (0..2).for_each(|number| members.start(number, &[]));
    members.leader().await;
    let goal = members.height().await + 5;
    let included = async || members.status(2).await?["da"]["included"].as_u64();
    members.until("final blocks", || async { included().await > Some(goal) }).await;
    for number in 0..3 {
        members.terminate(number).await;
    }

    for number in 0..2 {
        fs::remove_dir_all(members.home(number).root()).expect("it exists");
        copy(&copy_of(number), members.home(number).root());
        members.start(number, &[]);
        let code = refusal(&members, number, "DA has block").await;
        members.terminate(number).await;
        members.set_flags(number, &["--node.trust_tip", &code]);
    }
    (0..2).for_each(|number| members.start(number, &[]));
    members.reach(goal).await;

    members.start(2, &[]);
    let mut events = String::new();
    for number in 0..3 {
        assert_eq!(members.ended(number, PATIENCE).await, Some(70), "{}", members.tail(number));
        let own =
            fs::read_to_string(members.home(number).root().join("audit-events.jsonl")).expect("a journal");
        assert!(own.contains("the chain has forked"), "{own}");
        events += &own;
    }
    assert!(events.contains("trust the tip"), "{events}");
    members.start(2, &[]);
    refusal(&members, 2, "a member has another block").await;
}

#[tokio::test]
async fn a_disk_from_before_a_move_refuses_in_the_former_namespace() {
    let mut members = Members::new(Wish::of(1, &TIMES)).await;
    let home = members.home(0).root().to_owned();
    let old = home.with_file_name("old");
    members.start_all().await;
    members.drain().await;
    members.terminate(0).await;
    copy(&home, &old);

    let (code, output) = members.command(0, &["da", "move", "--yes", "--da.namespace=next"]).await;
    assert_eq!(code, Some(0), "{output}");
    members.set_flags(0, &["--da.namespace=next"]);
    members.start(0, &[]);
    let is_posted = || async { fs::read(home.join("data/moved.json")).is_ok_and(|due| due == b"[]") };
    members.until("the copy of a header", is_posted).await;
    members.terminate(0).await;

    fs::remove_dir_all(&home).expect("it exists");
    fs::rename(old, home).expect("it was copied");
    members.set_flags(0, &[]);
    members.start(0, &[]);
    refusal(&members, 0, "DA has block").await;
}

#[tokio::test]
async fn a_trusted_block_selects_the_later_branch_on_da() {
    let site = Site::new(&["--node.block_time=50ms", "--da.block_time=200ms"]).await;
    let (home, old) = (site.home.root(), site.home.root().with_file_name("old"));
    let chain = || hashes(&site.home, &site.genesis());
    // Produces until DA has a block above `goal`, and returns that block.
    let produce = async |goal: u64, env: &[(&str, String)]| {
        let node = site.start(env);
        let included = async || site.status().await?["da"]["included"].as_u64();
        site.until("final blocks", || async { included().await > Some(goal) }).await;
        node.terminate().await;
        chain()[usize::try_from(goal).expect("it is small")]
    };
    produce(2, &[]).await;
    copy(home, &old);
    let (false_height, false_hash) = produce(chain().len() as u64 + 5, &[]).await;
    let false_end = chain().len() as u64;

    fs::remove_dir_all(home).expect("it exists");
    fs::rename(old, home).expect("it was copied");
    let node = site.start(&[]);
    site.until("the refusal", || async { site.unready().await.contains("DA has block") }).await;
    let reason = site.unready().await;
    let code = reason.split_once("code ").and_then(|(_, code)| code.split(')').next()).expect("a code");
    node.terminate().await;
    let (height, hash) = produce(false_end, &[("BATON_NODE_TRUST_TIP", code.to_owned())]).await;

    let trusted = ("BATON_NODE_TRUSTED_BLOCK", format!("{height}:{hash}"));
    let mut full = Follower::new(&site.home.genesis(), &site.da_url(), &[]).await;
    let unknown = full.refused(&[&format!("--node.trusted_block={}:{hash}", height.next())]).await;
    assert!(unknown.contains("the DA node lacks"), "{unknown}");
    full.start_with(std::slice::from_ref(&trusted));
    full.reach(height.0).await;
    assert_eq!(full.status().await["follow"]["evidence"], 0);
    full.terminate().await;
    let other = full.refused(&[&format!("--node.trusted_block={false_height}:{false_hash}")]).await;
    assert!(other.contains("another branch"), "{other}");

    site.restore().await;
    let restored = produce(height.0 - 1, &[trusted, ("BATON_NODE_CATCHUP_TIMEOUT", "2m".to_owned())]).await;
    assert_eq!(restored, (height, hash));
}
