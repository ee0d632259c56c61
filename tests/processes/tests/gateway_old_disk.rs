//! Tests a start from an old copy of the disk while a gateway fails the reads of DA.

use std::fs;
use std::process::Command;

use gateway::{Body, Gateway, Reply};
use sim::process::Site;

#[tokio::test(flavor = "multi_thread")]
async fn a_gateways_error_confirms_no_old_disk() {
    let site = Site::new(&[]).await;
    let (home, copy) = (site.home.root(), site.home.root().with_file_name("copy"));
    let node = site.started().await;
    site.drain().await;
    node.terminate().await;
    assert!(Command::new("cp").arg("-a").arg(home).arg(&copy).status().expect("cp runs").success());

    let node = site.started().await;
    let (code, reply) = site.post("only=here", "executed").await;
    assert_eq!(code, 200, "{reply}");
    site.drain().await;
    node.terminate().await;
    let [headers, _] = site.on_da().await;
    fs::remove_dir_all(home).expect("the home exists");
    fs::rename(&copy, home).expect("the copy exists");

    let da = site.da_url().trim_start_matches("http://").parse().expect("a socket address");
    let gateway = Gateway::before(da);
    let failure = Reply { status: 500, body: Body::Message };
    gateway.inject_with(move |request| request.body.contains("blob.GetAll").then_some(failure));
    let _node = site.start_with_da(&gateway.url());
    let has_reason = async |words: &str| {
        let reasons = site.unready().await;
        assert!(!reasons.is_empty(), "the node trusts its old disk:\n{}", site.tail());
        reasons.contains(words)
    };
    site.until("a failed check", || has_reason("neither DA nor a member confirms")).await;
    assert!(gateway.injected() > 0);

    gateway.heal();
    site.until("the later block", || has_reason("DA has block")).await;
    let [after, _] = site.on_da().await;
    assert!(after.iter().all(|header| headers.contains(header)), "the node has posted another header");
}
