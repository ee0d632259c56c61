//! Tests the services on a chain whose third block has a new proposer.

use baton_messages::chain::{Block, Header, Signer};
use baton_messages::command::{Command, HeaderSignature};
use baton_messages::types::{Hash, Height};
use ed25519_dalek::{Signer as _, SigningKey};
use serde_json::json;

use super::node::{Setup, log, signer};
use super::services::base64;

fn rotated() -> (Setup, Signer) {
    let key = SigningKey::from_bytes(&[8; 32]);
    let (new, mut log) = (Signer::ed25519(key.verifying_key().as_bytes()), log());
    let Command::Block(third) = &mut log[2] else { panic!("the log begins with three blocks") };
    let header = Header { proposer_address: new.address.clone(), ..third.block.header().clone() };
    let signature = key.sign(&header.encode()).to_bytes().to_vec().into();
    let signature = HeaderSignature { height: header.height, hash: header.hash(), signature };
    third.block = Block::shared(header, third.block.data().clone());
    log.push(Command::Signature(signature));
    (Setup::new(log), new)
}

#[tokio::test]
async fn a_block_has_its_proposers_key_or_is_unavailable() {
    let (setup, new) = rotated();
    let store = setup.store.clone();
    setup
        .run(async |node| {
            let block = async |height| node.json("StoreService/GetBlock", json!({"height": height})).await;
            assert_eq!(block("3").await.0, 503);
            store.remember_signers(vec![new.clone()]).await.unwrap();
            for (height, key) in [("2", &signer().pub_key), ("3", &new.pub_key)] {
                assert_eq!(block(height).await.1["block"]["header"]["signer"]["pubKey"], base64(key));
            }
            let info = async || node.json("ConfigService/GetSignerInfo", json!({})).await;
            assert_eq!(info().await.1["address"], base64(&new.address));
            store.close();
            assert_ne!(info().await.1["address"], base64(signer().address));
        })
        .await;
}

#[tokio::test]
async fn the_state_names_the_proposer_after_its_block() {
    let (second, third) = (rotated().1.address, Hash::of(b"third key"));
    for (executed, named, expected) in
        [(3, Some(third), third.to_bytes()), (3, None, second.clone()), (1, Some(third), second)]
    {
        let (mut setup, _) = rotated();
        (setup.position.height, setup.next_proposer) = (Height(executed), named);
        setup
            .run(async |node| {
                let (_, answer) = node.json("StoreService/GetState", json!({})).await;
                assert_eq!(answer["state"]["nextProposerAddress"], base64(&expected), "{executed} {named:?}");
            })
            .await;
    }
}

#[tokio::test]
async fn a_witness_serves_the_first_proposers_blocks() {
    let (mut setup, _) = rotated();
    setup.signer.pub_key.clear();
    setup
        .run(async |node| {
            let block = async |height| node.json("StoreService/GetBlock", json!({"height": height})).await;
            assert_eq!(block("2").await.1["block"]["header"]["header"]["height"], "2");
            assert_eq!(block("3").await.0, 503);
        })
        .await;
}
