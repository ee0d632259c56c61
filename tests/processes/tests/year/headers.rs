//! Checks that DA and all nodes have one header per height, and that no blob is paid for twice.
//!
//! All headers on DA are read, and only the tips of nodes. A tip's hash covers the chain below it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use base64::prelude::{BASE64_STANDARD, Engine};
use baton_messages::chain::{DaHeaderEnvelope, SignedData};
use baton_messages::da::Namespace;
use baton_messages::types::Timestamp;
use serde_json::json;

use crate::da::Da;
use crate::settings::{data_namespace, header_namespace};
use crate::year::Year;

/// A blob of the chain: its lane and its block's height.
type Posted = (&'static str, u64);

#[derive(Default)]
pub struct Headers {
    /// The hash of each height, and its first source.
    hashes: RefCell<BTreeMap<u64, (String, String)>>,
    /// The blobs in the chain's present namespaces on its present network.
    posted: RefCell<BTreeSet<Posted>>,
    repeated: RefCell<BTreeSet<Posted>>,
    /// The times in the headers on DA, by height.
    times: RefCell<BTreeMap<u64, Timestamp>>,
    /// The height up to which `take_times` has returned them.
    timed_height: Cell<u64>,
}

impl Headers {
    fn observe(&self, height: u64, hash: &str, source: &str) {
        let mut hashes = self.hashes.borrow_mut();
        let (known, first) = hashes.entry(height).or_insert_with(|| (hash.to_owned(), source.to_owned()));
        assert!(
            height == 0 || known == hash,
            "P13: block {height} is {known} on {first}, and {hash} on {source}"
        );
    }

    /// Checks a header blob, and returns its height.
    fn observe_blob(&self, bytes: &[u8], source: &str) -> u64 {
        let envelope = DaHeaderEnvelope::decode(bytes).expect("a header");
        envelope.signed.verify_signer().expect("the signer is the proposer");
        let header = &envelope.signed.header;
        self.observe(header.height.0, &hex::encode(header.hash().to_bytes()), source);
        self.observe(header.height.0 - 1, &hex::encode(&header.last_header_hash), source);
        self.times.borrow_mut().insert(header.height.0, header.time);
        header.height.0
    }

    /// Returns the times of the blocks after those of the last call, as far as DA has shown them without a gap.
    pub fn take_times(&self) -> Vec<Timestamp> {
        let mut times = vec![];
        while let Some(time) = self.times.borrow_mut().remove(&(self.timed_height.get() + 1)) {
            self.timed_height.set(self.timed_height.get() + 1);
            times.push(time);
        }
        times
    }

    fn count(&self, blob: Posted) {
        if !self.posted.borrow_mut().insert(blob) {
            self.repeated.borrow_mut().insert(blob);
        }
    }

    /// Returns whether DA has a block's header, not counting a copy from before an allowed repost.
    pub fn is_posted(&self, height: u64) -> bool {
        self.posted.borrow().contains(&("header", height))
    }

    /// Lets these blocks be posted once more.
    pub fn allow_repost(&self, heights: RangeInclusive<u64>) {
        self.posted.borrow_mut().retain(|(_, height)| !heights.contains(height));
    }
}

impl Year {
    /// Reads the new blocks of the present and the former DA network. Returns the highest height that any source has shown.
    pub async fn scan_da(&self) -> u64 {
        for da in self.former_da.iter().chain([&self.da]) {
            self.scan(da).await;
        }
        self.headers.hashes.borrow().last_key_value().map_or(0, |(height, _)| *height)
    }

    async fn scan(&self, da: &Da) {
        let encode = |name: String| Namespace::of(&name).to_base64();
        let headers = encode(header_namespace(self.namespace_moves));
        let data = encode(data_namespace(self.namespace_moves));
        let mut namespaces: Vec<_> = (0..=self.namespace_moves).map(header_namespace).map(encode).collect();
        namespaces.push(data.clone());
        let head = da.height().await;
        for da_height in da.scanned_height.replace(head) + 1..=head {
            let blobs = match da.client.ask("blob.GetAll", json!([da_height, namespaces])).await {
                Err(error) if error.message.contains("not found") => continue,
                blobs => blobs.expect("the DA server replies"),
            };
            for blob in blobs.as_array().into_iter().flatten() {
                let bytes = BASE64_STANDARD.decode(blob["data"].as_str().expect("data")).expect("base64");
                let namespace = blob["namespace"].as_str().expect("a namespace");
                let posted = if namespace == data {
                    let signed = SignedData::decode(&bytes).expect("a block's data");
                    ("data", signed.data.metadata.expect("data has metadata").height.0)
                } else {
                    ("header", self.headers.observe_blob(&bytes, &format!("da{} at {da_height}", da.number)))
                };
                // Each member copies a header to a former namespace, so those do not count.
                if da.number == self.da.number && (namespace == headers || namespace == data) {
                    self.headers.count(posted);
                }
            }
        }
    }

    /// Panics if DA or a running node shows a second header for a height.
    pub async fn compare_headers(&self) {
        self.scan_da().await;
        for host in self.running() {
            let status = self.network.status(host).await;
            for header in [&status["tip"], &status["signer"]["guarded"]] {
                if let Some((height, hash)) = header["height"].as_u64().zip(header["hash"].as_str()) {
                    self.headers.observe(height, hash, &host.to_string());
                }
            }
            assert!(status["follow"]["fork"].is_null(), "P13: {host} reports a fork: {}", status["follow"]);
        }
    }

    /// Reports the blobs that were posted again since the last call, although no repost was due.
    pub async fn check_payments(&self) {
        self.scan_da().await;
        let repeated = self.headers.repeated.take();
        if let Some((first, last)) = repeated.first().zip(repeated.last()) {
            self.report(format!(
                "P7: {} blobs were paid for twice, from {first:?} to {last:?}",
                repeated.len()
            ));
        }
    }
}
