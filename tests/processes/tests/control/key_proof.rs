//! The proof of a rotation through the control API.

use baton_messages::key_proof::ProveKey;
use baton_messages::types::Hash;
use baton_web::admin::key_proof::{PATH, Reply, Request};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_viewer_gets_proofs_of_the_members_keys_only() {
    let mut site = Site::local(1, &[]).await;
    site.members.start_all().await;
    let (own, challenge) = (baton_runtime::keys::address(site.members.home(0)).unwrap(), Hash([7; 32]));
    let post = || site.client("viewer").post(format!("{}{PATH}", site.url(0)));
    let prove = |address| post().json(&Request { prove: ProveKey { address, challenge } }).send();
    let reply: Reply = prove(own).await.unwrap().json().await.unwrap();
    assert!(reply.unwrap().proves(own, challenge));
    let refusal = prove(Hash([1; 32])).await.unwrap();
    assert_eq!(refusal.status(), 503);
    assert!(refusal.text().await.unwrap().contains("lacks that key"));
    assert_eq!(post().body("{}").send().await.unwrap().status(), 400);
}
