//! Tests that planned restarts, hand-offs and stops log no warnings and leave no client without a reply.

use std::collections::BTreeMap;

use sim::process::DaNetwork;

use super::*;

/// Waits for a condition with `baton cluster wait`.
async fn wait(members: &Members, number: usize, until: &str) {
    let (code, output) = members.command(number, &["cluster", "wait", until, "--timeout", "60s"]).await;
    assert_eq!(code, Some(0), "n{number} {until}: {output}");
}

/// Sends SIGTERM to all members at once, and waits for their exits.
async fn stop_all(members: &mut Members) {
    for number in 0..members.count() {
        members.signal(number, Signal::TERM);
    }
    for number in 0..members.count() {
        assert_eq!(members.ended(number, PATIENCE).await, Some(0), "{}", members.tail(number));
    }
}

/// Returns the warnings and errors from all members' logs.
fn troubles(members: &Members) -> Vec<String> {
    let logs =
        (0..members.count()).map(|number| fs::read_to_string(members.log(number)).expect("it has a log"));
    let lines = logs.flat_map(|log| log.lines().map(str::to_owned).collect::<Vec<_>>());
    lines.filter(|line| line.contains(" WARN ") || line.contains("ERROR ")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planned_restarts_and_stops_log_no_warning() {
    let mut members = Members::new(Wish::of(3, &TIMES)).await;
    members.start_all().await;
    for number in 0..3 {
        wait(&members, number, "--can-stop").await;
        members.terminate(number).await;
        members.start(number, &[]);
        wait(&members, number, "--caught-up").await;
    }
    let leader = members.leader().await;
    let (code, output) = members.command(leader, &["handoff"]).await;
    assert_eq!(code, Some(0), "{output}");
    stop_all(&mut members).await;
    for number in 0..3 {
        members.start(number, &[]);
    }
    for number in 0..3 {
        wait(&members, number, "--caught-up").await;
    }
    let troubles = troubles(&members);
    assert!(troubles.is_empty(), "{}", troubles.join("\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_of_all_during_a_submission_logs_no_warning() {
    let mut network = DaNetwork::strict().await;
    // The members' timeouts are multiples of this time, and must outlast the halt.
    network.block_time = Duration::from_secs(2);
    let mut members = Members::on(&network, Wish::of(3, &TIMES)).await;
    members.start_all().await;
    members.drain().await;
    network.halt().await;
    // The next submission begins within a DA block time. It keeps the leader running after the others have exited.
    members.reach(members.height().await + 25).await;
    let earlier = troubles(&members);
    stop_all(&mut members).await;
    assert_eq!(troubles(&members), earlier);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_waits_at_a_stopping_node_is_answered() {
    let mut members = Members::new(Wish::of(3, &TIMES)).await;
    members.start_all().await;
    for round in 0..4 {
        // Alternate between the leader and a follower.
        let leader = members.leader().await;
        let number = (leader + round % 2) % 3;
        let url = format!("{}/tx?wait=committed", members.kv_url(number));
        let client = sim::process::http_client();
        let posts = (0..20).map(|post| {
            let (client, url) = (client.clone(), url.clone());
            tokio::spawn(async move {
                sleep(Duration::from_millis(post * 3)).await;
                let began = Instant::now();
                let sent = client.post(url).body(format!("r{round}p{post}=v")).send().await;
                match sent {
                    Ok(answer) => {
                        let status = answer.status().as_u16();
                        Some((status, answer.text().await.expect("the answer has a body")))
                    }
                    // The request arrived after the node had closed its port.
                    Err(_) if began.elapsed() < Duration::from_millis(300) => None,
                    Err(error) => panic!("it waited for nothing: {error:?}"),
                }
            })
        });
        let posts: Vec<_> = posts.collect();
        sleep(Duration::from_millis(30)).await;
        members.terminate(number).await;
        let mut answers: BTreeMap<u16, usize> = BTreeMap::new();
        for post in posts {
            let Some((status, body)) = post.await.expect("it is answered") else { continue };
            *answers.entry(status).or_default() += 1;
            assert!(status == 200 || status == 503 && body.contains("\"leader\""), "{status}: {body}");
        }
        assert!(answers.get(&200).is_some_and(|committed| *committed > 0), "{answers:?}");
        members.start(number, &[]);
        wait(&members, number, "--caught-up").await;
    }
}
