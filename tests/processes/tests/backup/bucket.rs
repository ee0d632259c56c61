//! Tests the archive on a real S3 server: SeaweedFS, whose program `BATON_WEED` names.

use std::path::PathBuf;

use rustix::process::Signal;
use sim::process::Apart;

use super::archive::{Newcomer, SHORT_HISTORY, archive_snapshot};
use super::*;

const URL: &str = "s3://chains/a chain";
const ENDPOINT: &str = "http://127.0.0.1:8333";
/// The same objects through SeaweedFS's own API, which needs no signature.
const FILER: &str = "http://127.0.0.1:8888/buckets/chains/a%20chain";
const IDENTITIES: &str = r#"{"identities": [{"name": "anonymous", "actions": ["Read"]},
    {"name": "baton", "credentials": [{"accessKey": "id", "secretKey": "secret"}], "actions": ["Read", "Write", "List"]}]}"#;

fn start_server(directory: &Path) -> Child {
    fs::write(directory.join("s3.json"), IDENTITIES).expect("a file is written");
    let args = format!(
        "server -ip=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=32 -volume.max=40 -volume.minFreeSpace=0 -s3 \
         -dir={0} -s3.config={0}/s3.json -filer.localSocket={0}/filer.sock -s3.localSocket={0}/s3.sock",
        directory.display()
    );
    let program = PathBuf::from(std::env::var_os("BATON_WEED").expect("it was checked"));
    Child::of(
        &program,
        "weed",
        &args.split(' ').map(str::to_owned).collect::<Vec<_>>(),
        &[],
        &directory.join("log"),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archive_in_seaweedfs_survives_kills_outages_and_damage() {
    let test = "backup::bucket::an_archive_in_seaweedfs_survives_kills_outages_and_damage";
    if Apart::offline(test, &[("BATON_WEED", "seaweedfs")]) == Apart::Done {
        return;
    }
    let (directory, http) = (
        tempfile::tempdir().expect("a directory"),
        baton_ports::http::bare().no_proxy().build().expect("a client"),
    );
    let server = start_server(directory.path());
    let bucket = [
        "--archive.url",
        URL,
        "--archive.endpoint",
        ENDPOINT,
        "--archive.access_key_id=id",
        "--archive.interval=200ms",
    ];
    let mut wish = three_members(&[&SHORT_HISTORY[1..], &bucket].concat());
    wish.env.push(("BATON_ARCHIVE_SECRET_ACCESS_KEY".to_owned(), "secret".to_owned()));
    let mut members = Members::new(wish).await;
    let send = async |method: reqwest::Method, name: &str| {
        let reply = http.request(method, format!("{FILER}/{name}")).body("not Baton's").send().await;
        reply.is_ok_and(|reply| reply.status().is_success())
    };
    // The remains of killed uploads fill more than one page of a listing.
    let remains = |number: u32| format!("snapshots/3/{number:06}");
    for name in (0..1_100).map(remains) {
        members.until("the server", || send(reqwest::Method::PUT, &name)).await;
    }
    members.start_all().await;
    archive_snapshot(&members, 20).await;
    members.until("the removal", || async { !send(reqwest::Method::GET, &remains(1_099)).await }).await;

    // Each leader dies during a request, which the server handles afterwards.
    for _ in 0..3 {
        server.signal(Signal::STOP);
        members.reach(members.height().await + 25).await;
        let leader = members.leader().await;
        assert!(
            members.complete_status(leader).await["cluster"]["archive"]["lag_seconds"].as_u64() >= Some(1)
        );
        members.kill(leader).await;
        server.signal(Signal::CONT);
        archive_snapshot(&members, members.height().await).await;
        members.start(leader, &[]);
    }
    let public = format!("{ENDPOINT}/chains/a%20chain");
    let verify = ["backup", "verify", &public];
    run(0, &verify).await;

    assert!(send(reqwest::Method::DELETE, "blocks/000000/000000000032").await);
    run(70, &verify).await.reports("lacks block 32");
    assert!(send(reqwest::Method::PUT, "blocks/000000/000000000016").await);
    run(70, &verify).await.reports("000000000016 in the archive is damaged");
    let full = Newcomer::made_by(&["init", "--node.aggregator=false", "--archive.url", &public]).await;
    let _following = full.start(&["--snapshot.join_blocks=0"]);
    full.until("the damage", |status| status["tip"]["height"] == 15 && full.log().contains("checksum")).await;
    let repairs = || async {
        send(reqwest::Method::GET, "blocks/000000/000000000032").await
            || !send(reqwest::Method::DELETE, "head.json").await
    };
    members.until("the repair", repairs).await;
    let goal = members.height().await + 10;
    full.until("all blocks", |status| status["tip"]["height"].as_u64() >= Some(goal)).await;
    run(0, &verify).await;

    assert!(send(reqwest::Method::DELETE, "profile.json").await);
    members.until("a spot check", || send(reqwest::Method::GET, "profile.json")).await;
    let shows_age = || async {
        members.command(members.leader().await, &["cluster", "status"]).await.1.contains(" min ago")
    };
    members.until("the age of a whole check", shows_age).await;

    let wrong = [&["doctor", "--archive.secret_access_key=wrong"], &bucket[..]].concat();
    let found = run_in(members.home(0).root(), 78, &wrong).await.out;
    assert!(found.contains("SignatureDoesNotMatch"), "{found}");
}
