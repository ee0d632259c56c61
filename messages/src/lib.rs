//! Chain types, wire formats and the messages that Baton's actors exchange.
//!
//! This crate defines the messages, with one module per protocol. Their handlers are in the `actors` crate.
//! Codes in parentheses refer to the promises in `docs/internals/promises.md` and to the failure modes
//! in `docs/internals/hazards.md` (such as A6).

#![warn(unreachable_pub)]

pub mod amendment;
pub mod app_calls;
pub mod archive;
pub mod chain;
pub mod clock;
pub mod cluster;
pub mod codec;
pub mod command;
mod commitment;
pub mod control;
pub mod da;
pub mod da_deadline;
pub mod da_limit;
pub mod da_move;
pub mod da_network;
pub mod engine;
pub mod epoch;
pub mod executor;
pub mod facts;
pub mod floor;
pub mod follow;
pub mod forced;
pub mod forced_network;
pub mod genesis;
pub mod hint;
pub mod history;
pub mod holds;
pub mod keeper;
pub mod key_proof;
mod lane;
pub mod legacy;
pub mod mutation;
mod notices;
pub mod p2p;
pub mod pace;
pub mod pause;
pub mod raft;
pub mod reads;
pub mod reason;
pub mod relay;
pub mod repair;
pub mod report;
pub mod roots;
pub mod roster;
pub mod sequencer;
pub mod settings;
pub mod signer;
pub mod snapshot;
pub mod status;
pub mod supervisor;
pub mod sync;
pub mod syncer;
pub mod text;
pub mod timing;
pub mod tips;
pub mod types;
pub mod wire;
pub mod wrong_roots;
