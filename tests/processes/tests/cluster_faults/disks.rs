//! Tests members whose disks hang, fill up, or are wiped, cloned or rolled back.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_hangs_costs_its_node_the_lead_and_not_the_chain() {
    let mut members = Members::new(Wish::of(3, &TIMES)).await;
    let marks: Vec<_> = (0..3).map(|number| members.log(number).with_extension("hang")).collect();
    for (number, mark) in marks.iter().enumerate() {
        members.start(number, &[("BATON_HANG_AT", format!("storage.before_append:{}", mark.display()))]);
    }
    let leader = members.leader().await;
    let load = clients(&members);
    sleep(Duration::from_secs(1)).await;
    fs::write(&marks[leader], "").expect("a mark");
    let began = Instant::now();
    let next = successor(&members, leader).await;
    let height = members.height_of(next).await;
    members.reach(height + 5).await;
    println!("a hanging disk: others made blocks after {:?}", began.elapsed());
    let (_, reason) =
        members.answer(leader, "/health/ready").await.expect("RPC answers with a disk that hangs");
    assert!(lacks_disk(&members, leader).await, "it does not say why: {reason}");
    fs::remove_file(&marks[leader]).expect("the mark");
    verify_recovery(members, load).await;
}

/// Hazard E3: the leader's actors hang. openraft runs on its own threads, so it is unaffected. The leader
/// must stop its heartbeats anyway, so that the followers elect a new leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_actors_stand_still_is_succeeded() {
    let mut members = Members::new(Wish::of(3, &TIMES)).await;
    let marks: Vec<_> = (0..3).map(|number| members.log(number).with_extension("hang")).collect();
    for (number, mark) in marks.iter().enumerate() {
        members.start(number, &[("BATON_HANG_AT", format!("sequencer.before_remove:{}", mark.display()))]);
    }
    let leader = members.leader().await;
    let load = clients(&members);
    fs::write(&marks[leader], "").expect("a mark");
    let next = successor(&members, leader).await;
    let height = members.height_of(next).await;
    members.reach(height + 5).await;
    fs::remove_file(&marks[leader]).expect("the mark");
    verify_recovery(members, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_low_on_disk_space_follows_but_does_not_lead() {
    let (mut members, load) = under_load(Wish::of(3, &TIMES)).await;
    let leader = members.leader().await;
    members.terminate(leader).await;
    // With less free space than `disk.min_free`, the member can follow but cannot lead.
    members.set_flags(leader, &["--disk.min_free", "1000000GiB"]);
    members.start(leader, &[]);
    members.until("it says what is wrong", || lacks_disk(&members, leader)).await;
    let next = members.leader().await;
    assert_ne!(next, leader);
    members.kill(next).await;
    let last = successor(&members, leader).await;
    assert_ne!(last, next);
    members.start(next, &[]);
    verify_recovery(members, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_member_stays_out_until_an_operator_replaces_it() {
    let mut members = Members::new(Wish { later: 1, ..Wish::of(3, &TIMES) }).await;
    members.start_all().await;
    let leader = members.leader().await;
    let lost = (leader + 1) % 3;
    // The member `lost` will lose its disk, including its queue. So the clients post only to the other
    // members.
    let urls: Vec<_> = (0..3).filter(|number| *number != lost).map(|number| members.kv_url(number)).collect();
    let load = Load::over(&urls, &members.oracle, 3, Duration::from_millis(20));
    members.kill(lost).await;
    members.replace_disk(lost).await;
    members.start(lost, &[]);
    // The cluster still associates the member's name with the lost disk, so the wiped node cannot join. Only
    // an operator can confirm that the disk is lost.
    sleep(SEVERAL_ELECTIONS).await;
    let voters = members.get(leader, "/raft/node").await.expect("it answers")["voters"].clone();
    assert_eq!(voters.as_array().map(Vec::len), Some(3), "a stranger votes: {voters}");
    assert_eq!(members.height_of(lost).await, 0, "a stranger was fed");

    members.start(3, &[]);
    joined(&members, 3).await;
    let leader = members.leader().await;
    let name = members.name(lost).to_owned();
    // A join is a change too, and the learner can see its own before the leader has finished it.
    let replace = || async {
        let (code, output) = members.command(leader, &["cluster", "replace", &name, "n3"]).await;
        assert!(code == Some(0) || output.contains("another change of the membership"), "{output}");
        code == Some(0)
    };
    members.until("the member is replaced", replace).await;
    let voters = members.get(leader, "/raft/node").await.expect("it answers")["voters"].clone();
    assert!(voters.to_string().contains("n3") && !voters.to_string().contains(&name), "{voters}");
    // The name is now free, so the wiped node joins as a learner.
    joined(&members, lost).await;
    let leader = members.leader().await;
    members.kill(leader).await;
    successor(&members, leader).await;
    members.start(leader, &[]);
    verify_recovery(members, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copied_disk_is_refused_while_the_chain_continues() {
    let (mut members, load) = under_load(Wish { later: 1, ..Wish::of(3, &TIMES) }).await;
    let leader = members.leader().await;
    let copied = (leader + 1) % 3;
    members.terminate(copied).await;
    // The copy uses the home directory and the ports of the fourth node.
    fs::remove_dir_all(members.home(3).root()).expect("there is a home");
    copy(members.home(copied).root(), members.home(3).root());
    // The copy runs at different addresses, so the original's peer list is invalid for it and prevents its
    // start. Remove that list from the copy's configuration.
    let config = members.home(3).config();
    let text = fs::read_to_string(&config).expect("there is a configuration");
    let lines: Vec<_> = text.lines().filter(|line| !line.contains("n0@127.0.0.1")).collect();
    fs::write(&config, lines.join("\n")).expect("it can be written");
    members.start(copied, &[]);
    let height = members.height().await;
    // Both disks are at the same start, so the members keep the one that connects first.
    members.reach_everywhere(height + 5).await;
    let name = members.name(copied).to_owned();
    members.set_flags(3, &["--evnode.raft.node_id", &name]);
    members.start(3, &[]);
    let refused = || async { (0..4).any(|number| is_refused(&members, number, Cause::Clone)) };
    members.until("the copy is refused with the reason", refused).await;
    let height = members.height().await;
    members.reach(height + 5).await;
    members.kill(3).await;
    members
        .until("the chain goes on with all three", || async { members.height_of(copied).await > height })
        .await;
    verify_recovery(members, load).await;
}

/// Hazard A11: a member's disk is restored from an old backup. Members can recognise an old copy by its lower
/// boot counter, which counts the starts on that disk. But here a service manager restarts the node
/// repeatedly, so the boot counter soon exceeds the original one. The rollback must be detected anyway.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolled_back_member_never_counts_towards_a_quorum() {
    // A snapshot would give the member everything that it has lost, and it would then rightly count again.
    let flags = [&TIMES[..], &["--raft.snapshot_threshold=1000000"]].concat();
    let (mut members, load) = under_load(Wish::of(3, &flags)).await;
    let leader = members.leader().await;
    let (reverted, other) = ((leader + 1) % 3, (leader + 2) % 3);
    members.terminate(reverted).await;
    let snapshot = tempfile::tempdir().expect("a directory");
    copy(&members.home(reverted).root().join("data"), snapshot.path());
    members.start(reverted, &[]);
    let height = members.height().await;
    members.reach(height + 20).await;
    // A follower learns only from status reports what another one has stored.
    let is_reported = || async {
        let status = members.status(other).await.unwrap_or_default();
        let rows = status["cluster"]["members"].as_array();
        rows.is_some_and(|rows| rows.iter().all(|row| row["height"].as_u64() > Some(height + 10)))
    };
    members.until("it has reported its progress", is_reported).await;
    members.kill(reverted).await;
    let data = members.home(reverted).root().join("data");
    fs::remove_dir_all(&data).expect("there is a store");
    copy(&snapshot.path().join("data"), members.home(reverted).root());
    for _ in 0..3 {
        members.start(reverted, &[]);
        // Only a start that opens the store raises the boot counter.
        members.until("an open store", || async { members.status(reverted).await.is_some() }).await;
        sleep(Duration::from_secs(2)).await;
        members.kill(reverted).await;
    }
    members.start(reverted, &[]);
    let name = members.name(reverted).to_owned();
    let lacks = format!("member=\"{name}\"");
    let found = || async {
        let is_found = |number: usize| {
            is_logged(&members.log(number), "ERROR", "baton_actors::consensus::raft::metrics", &[&lacks])
        };
        [leader, other].into_iter().any(is_found)
    };
    members.until("somebody notices what it lacks", found).await;
    // The two intact members continue. Then one intact member is killed. The remaining intact member must not
    // form a quorum with the rolled-back member.
    let height = members.height().await;
    members.reach(height + 5).await;
    members.kill(leader).await;
    sleep(SEVERAL_ELECTIONS).await;
    let height = members.height_of(other).await;
    sleep(SEVERAL_ELECTIONS).await;
    assert_eq!(members.height_of(other).await, height, "a block was committed with a disk that lacks others");
    members.kill(reverted).await;
    members.start(leader, &[]);
    members.until("the two go on", || async { members.height_of(other).await > height + 5 }).await;
    load.stop().await;
}
