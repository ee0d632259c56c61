//! A single node signs through the fakes of AWS and GCP KMS.

use baton_messages::types::{Hash, Tx};
use signer_fixtures::{AwsKms, GcpKms};
use sim::process::{Follower, Members, Wish};

use super::{key_files, signer_at, wish};

/// Sends a transaction above both services' limits through DA to a full node.
async fn posts_a_large_block(flags: &[&str], env: Vec<(String, String)>, public: [u8; 32]) {
    let flags = [flags, &["--signer.signer_type=kms", "--signer.data_key_from=1"]].concat();
    let mut members = Members::new(Wish { env, ..wish(1, &flags) }).await;
    members.start_all().await;
    let value = "x".repeat(100_000);
    let tx = format!("large={value}");
    members.oracle.attempt(&Tx(tx.clone().into()));
    let post = sim::process::http_client().post(format!("{}/tx?wait=executed", members.kv_url(0)));
    assert_eq!(post.body(tx).send().await.expect("the node replies").status(), 200);

    let mut full =
        Follower::new(&members.home(0).genesis(), &members.da_url(), &["--da.block_time=1s"]).await;
    full.start();
    full.reach(members.height().await + 1).await;
    assert!(full.kv("/kv?key=large").await == (200, value));
    assert_eq!(signer_at(&full.rpc_url(), 1).await, Hash::of(&public).to_string());
    assert!(key_files(members.home(0).root()).is_empty());
    full.terminate().await;
    assert_eq!(members.verify().await.txs, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_block_above_the_limit_of_aws_kms_reaches_da() {
    let kms = AwsKms::start();
    let flags = [
        "--signer.kms.provider=aws",
        "--signer.kms.aws.key_id",
        AwsKms::ALIAS,
        "--signer.kms.aws.region",
        AwsKms::REGION,
        "--signer.kms.aws.endpoint",
        &kms.endpoint(),
    ];
    posts_a_large_block(&flags, kms.env(), kms.public()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_block_above_the_limit_of_gcp_kms_reaches_da() {
    let kms = GcpKms::start();
    let credentials = format!("--signer.kms.gcp.credentials_file={}", kms.credentials_file().display());
    let flags = [
        "--signer.kms.provider=gcp",
        "--signer.kms.gcp.key_name",
        GcpKms::KEY_NAME,
        "--signer.kms.gcp.endpoint",
        &kms.endpoint(),
        &credentials,
    ];
    posts_a_large_block(&flags, kms.env(), kms.public()).await;
}
