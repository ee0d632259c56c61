//! Tests network faults, clock offsets and suspended processes.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_suspended_leader_that_resumes_does_nothing_in_its_old_term() {
    let (members, load) = under_load(Wish::of(3, &TIMES)).await;
    for _ in 0..2 {
        let leader = members.leader().await;
        members.signal(leader, Signal::STOP);
        let next = successor(&members, leader).await;
        let height = members.height_of(next).await;
        members.reach(height + 5).await;
        members.signal(leader, Signal::CONT);
        members
            .until("the one that woke up follows", || async {
                members.height_of(leader).await > height + 5 && !does_lead(&members, leader).await
            })
            .await;
    }
    verify_recovery(members, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_in_the_minority_stops_with_a_reason_and_recovers() {
    let (members, load) = linked().await;
    let leader = members.leader().await;
    members.isolate(leader, Weather { cut: true, ..Weather::default() });
    let next = successor(&members, leader).await;
    let frozen = members.height_of(leader).await;
    members.reach(frozen + 10).await;
    assert!(members.height_of(leader).await <= frozen + 1, "it made blocks without a quorum");
    assert!(lacks_quorum(&members, leader).await, "{:?}", members.answer(leader, "/health/ready").await);
    let (code, _) = members.answer(next, "/health/leader").await.expect("the new leader answers");
    assert_eq!(code, 200);
    members.isolate(leader, Weather::default());
    verify_recovery(members, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_port_moves_the_lead_and_is_named() {
    let (members, load) = linked().await;
    let leader = members.leader().await;
    let others: Vec<usize> = (0..3).filter(|number| *number != leader).collect();
    for other in &others {
        members.weather(*other, leader, Weather { cut: true, ..Weather::default() });
    }
    let next = successor(&members, leader).await;
    for other in &others {
        let is_ready =
            || async { members.answer(*other, "/health/ready").await.is_some_and(|(code, _)| code == 200) };
        members.until("the majority serves", is_ready).await;
    }
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("bundle.tar").display().to_string();
    let (_, summary) = members.command(next, &["bundle", "--output", &file]).await;
    assert!(summary.contains("and produces blocks."), "{summary}");
    assert!(summary.contains(&format!("cannot call {}", members.name(leader))), "{summary}");
    members.isolate(leader, Weather::default());
    verify_recovery(members, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_way_and_flapping_links_stop_nobody_for_long() {
    let (members, load) = linked().await;
    // Block all traffic to the leader. The leader's own messages still reach the followers.
    let leader = members.leader().await;
    for other in (0..3).filter(|other| *other != leader) {
        members.weather(other, leader, Weather { deaf: true, ..Weather::default() });
        members.weather(leader, other, Weather { mute: true, ..Weather::default() });
    }
    let height = members.height().await;
    members.reach(height + 5).await;
    members.isolate(leader, Weather::default());
    // Flap the connection to one follower.
    let leader = members.leader().await;
    let follower = (leader + 1) % 3;
    let height = members.height().await;
    for round in 0..10 {
        let cut = round % 2 == 0;
        members.weather(leader, follower, Weather { cut, ..Weather::default() });
        members.weather(follower, leader, Weather { cut, ..Weather::default() });
        sleep(Duration::from_millis(300)).await;
    }
    members.reach(height + 10).await;
    verify_recovery(members, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moderate_delay_is_tolerated_and_excessive_delay_halts_safely() {
    let (members, load) = linked().await;
    let every = |weather| (0..3).for_each(|number| members.isolate(number, weather));
    every(Weather { delay: Duration::from_millis(15), loss: 2, ..Weather::default() });
    sleep(SEVERAL_ELECTIONS).await;
    let height = members.height().await;
    members.reach(height + 10).await;
    every(Weather { delay: Duration::from_millis(700), ..Weather::default() });
    // Followers still receive delayed heartbeats, but their replies reach the leader too late.
    members
        .until("the leader says why it halts", || async {
            for number in 0..3 {
                if lacks_quorum(&members, number).await {
                    return true;
                }
            }
            false
        })
        .await;
    let height = members.height().await;
    sleep(SEVERAL_ELECTIONS).await;
    assert!(members.height().await <= height + 1, "blocks are made without a quorum in time");
    every(Weather::default());
    verify_recovery(members, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clocks_an_hour_off_neither_stop_the_chain_nor_shift_its_time() {
    let mut members = Members::new(Wish::of(3, &TIMES)).await;
    for (number, minutes) in [(0, 60), (1, 0), (2, -60)] {
        let offset = (minutes * 60_000_i64).to_string();
        members.start(number, &[("BATON_CLOCK_OFFSET_MS", offset)]);
    }
    members.leader().await;
    let load = clients(&members);
    for _ in 0..3 {
        let leader = members.leader().await;
        let before = members.height().await;
        members.reach(before + 5).await;
        members.terminate(leader).await;
        let offset = (["60", "0", "-60"][leader].parse::<i64>().expect("a number") * 60_000).to_string();
        members.reach(before + 8).await;
        members.start(leader, &[("BATON_CLOCK_OFFSET_MS", offset)]);
        members.until("it is level", || async { members.height_of(leader).await > before + 8 }).await;
    }
    verify_recovery(members, load).await;
}
