//! Checks that DA, members and the full node have one header per height.
//!
//! All headers on DA are read, and only the tips of nodes. A tip's hash covers the chain below it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use baton_messages::chain::DaHeaderEnvelope;
use baton_messages::da::Namespace;
use serde_json::json;
use sim::process::Eth;

use crate::year::Year;

pub const NAMESPACE: &str = "year-headers";

pub struct Headers {
    da: Eth,
    scanned_da_height: Cell<u64>,
    /// The hash of each height, and its first source.
    hashes: RefCell<BTreeMap<u64, (String, String)>>,
}

impl Headers {
    pub fn new(da: Eth) -> Self {
        Self { da, scanned_da_height: Cell::new(0), hashes: RefCell::default() }
    }

    fn observe(&self, height: u64, hash: &str, source: &str) {
        let mut hashes = self.hashes.borrow_mut();
        let (known, first) = hashes.entry(height).or_insert_with(|| (hash.to_owned(), source.to_owned()));
        assert!(
            height == 0 || known == hash,
            "P13: block {height} is {known} on {first}, and {hash} on {source}"
        );
    }

    /// Reads the new DA blocks. Returns the highest height that any source has shown.
    pub async fn scan_da(&self) -> u64 {
        let head = self.da.get("header.LocalHead", json!([])).await;
        let head = head["height"].as_str().map_or(0, |height| height.parse().expect("a number"));
        for da_height in self.scanned_da_height.replace(head) + 1..=head {
            let request = json!([da_height, [Namespace::of(NAMESPACE).to_base64()]]);
            let blobs = match self.da.ask("blob.GetAll", request).await {
                Err(error) if error.message.contains("not found") => continue,
                blobs => blobs.expect("the DA server replies"),
            };
            for blob in blobs.as_array().into_iter().flatten() {
                let bytes = BASE64_STANDARD.decode(blob["data"].as_str().expect("data")).expect("base64");
                let envelope = DaHeaderEnvelope::decode(&bytes).expect("a header");
                envelope.signed.verify_signer().expect("the signer is the proposer");
                let (header, source) = (&envelope.signed.header, format!("DA at {da_height}"));
                self.observe(header.height.0, &hex::encode(header.hash().to_bytes()), &source);
                self.observe(header.height.0 - 1, &hex::encode(&header.last_header_hash), &source);
            }
        }
        self.hashes.borrow().last_key_value().map_or(0, |(height, _)| *height)
    }
}

impl Year {
    /// Panics if DA or a running node shows a second header for a height.
    pub async fn compare_headers(&self) {
        self.headers.scan_da().await;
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
}
