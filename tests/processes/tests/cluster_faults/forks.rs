//! A majority on old disks refuses to sign. If an operator forces it, the fork ends every member (P13).

use std::fs;

use sim::process::{Members, PATIENCE, TIMES, Wish};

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
