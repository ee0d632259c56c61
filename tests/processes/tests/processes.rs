//! All tests that run real processes, or need the node's settings.
//!
//! They share one binary, because each test binary links the whole node.
#![allow(clippy::disallowed_methods, reason = "real processes live in real time")]
#![allow(clippy::disallowed_types, reason = "only the locks of the node are checked")]

mod any_language;
mod backup;
mod catch_up_node;
mod celestia;
mod cluster_faults;
mod cluster_kill;
mod cluster_long;
mod consistent_reads;
mod control;
mod da_cost;
mod da_outage;
mod damaged;
mod devnet;
mod disk;
mod doctor;
mod elections;
mod engine_api;
mod ev_reth;
mod evm_abuse;
mod evm_acknowledge;
mod evm_differential;
mod evm_extensions;
mod evm_fates;
mod evm_fees;
mod evm_flood;
mod evm_forks;
mod evm_full_node;
mod evm_history;
mod evm_kill;
mod evm_long;
mod evm_proofs;
mod evm_tip_cap;
mod follow;
mod follow_p2p;
mod follow_snapshot;
mod forced;
mod guide;
mod idle;
mod import;
mod inferred_engine;
mod interop;
mod join;
mod kill;
mod light_node;
mod malformed_input;
mod metrics;
mod one_url;
mod operator;
mod page;
mod production;
mod released_guides;
mod signer_service;
mod signers;
mod simulated_settings;
mod soak;
mod spending;
mod stacks;
mod timing;
mod traces;
mod two_machines;
mod verdict;
mod your_app;
